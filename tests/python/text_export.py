#!/usr/bin/env python3
"""Whether the ONNX export of a text model answers as `ffp2p predict` does, in the example and with other columns.

    python tests/python/text_export.py PROGRAM [NETWORK...]

Needs onnxruntime and tokenizers 1.0 or newer.
"""

import csv
import json
import os
import pathlib
import random
import subprocess
import sys
import tempfile

import onnxruntime
from tokenizers import Tokenizer

ROOT = pathlib.Path(__file__).resolve().parents[2]
WORDS = ["my", "parcel", "please", "refund", "log", "in", "thanks", "the", "urgent", "a", "我的", "😀"]


def run(*words):
    return subprocess.check_output(words, env=os.environ | {"XDG_CACHE_HOME": os.getcwd()}, input="", text=True)


def answers(program, network, *flags):
    run(program, "train", "--data=rows.csv", "--store=none", "--features", network, "--out=m.safetensors", *flags)
    run(program, "export", "m.safetensors", "--out=m.onnx")
    return [json.loads(line) for line in run(program, "predict", "m.safetensors", "rows.csv", "--json", "--precise").splitlines()]


def check(expected, found):
    for answer, (label, probability) in zip(expected, found, strict=True):
        of_same_class = float(probability) if label == answer["label"] else 1 - float(probability)
        assert abs(of_same_class - answer["probability"]) < 0.01, (answer, label, probability)


def compare(program, network):
    draw = random.Random(1)
    # Every length around the ends of the tiny networks' chunks, and one beyond any limit.
    texts = [" ".join(draw.choices(WORDS, k=count)) for count in [1500, 300, *range(10)]]
    texts += [("a " * count).strip() for count in [*range(28, 35), *range(59, 66)]]
    rows = [(text, at % 7, draw.choice(WORDS), draw.choice("xy")) for at, text in enumerate(texts)]
    with open("rows.csv", "w", newline="") as file:
        csv.writer(file).writerows([("body", "months", "subject", "label"), *rows])

    expected = answers(program, network, "--text=body", "--ignore=months,subject", "--test-share=0")
    for part in [slice(None), slice(2, 3), slice(3, 6)]:
        lines = run(sys.executable, ROOT / "examples/text_in_onnx.py", "m.onnx", *texts[part]).splitlines()
        check(expected[part], map(str.split, lines))

    expected = answers(program, network, "--text=body,subject", "--test-share=0")
    session = onnxruntime.InferenceSession("m.onnx")
    tokenizer = Tokenizer.from_str(session.get_modelmeta().custom_metadata_map["ffp2p.tokenizer"])
    encoded = tokenizer.compile().encode_batch([text for body, _, subject, _ in rows for text in (body, subject)])
    [probabilities] = session.run(["probabilities"], {
        "row": [[months] for _, months, _, _ in rows],
        "input_ids": [text.ids for text in encoded],
        "attention_mask": [text.attention_mask for text in encoded],
    })
    check(expected, [("x", first) for first, _ in probabilities])
    print(f"{network}: the export agrees on {len(rows)} rows")


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    path = pathlib.Path(sys.argv[1]).resolve()
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        for name in sys.argv[2:] or [ROOT / f"tests/encoders/tiny-{family}" for family in ("bert", "roberta")]:
            compare(path, name)
