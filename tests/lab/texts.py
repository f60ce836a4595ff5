#!/usr/bin/env python3
"""Text beside its rivals: accuracy and time, or the speed of the encoder. Everything runs on one thread.

    python tests/lab/texts.py target/release/ffp2p SET...            # folders with train.csv and test.csv: text,label
    python tests/lab/texts.py --speed target/release/ffp2p SET...

The rivals choose their regularisation on a fifth of the training rows. Needs torch, transformers, scikit-learn,
and for --speed onnx and onnxruntime.
"""

import argparse
import csv
import json
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import tempfile
import time

import numpy as np
import torch
import transformers
from huggingface_hub import constants, hf_hub_download
from sklearn.feature_extraction.text import TfidfVectorizer
from sklearn.linear_model import LogisticRegression
from sklearn.model_selection import GridSearchCV, ShuffleSplit
from sklearn.svm import LinearSVC
from threadpoolctl import threadpool_limits

ENGLISH = "sentence-transformers/all-MiniLM-L6-v2"
BATCH = 32
ROUNDS = 3


def timed(work, *arguments):
    began = time.perf_counter()
    return work(*arguments), time.perf_counter() - began


def read(path):
    with open(path, newline="") as file:
        return list(zip(*list(csv.reader(file))[1:], strict=True))


def train(folder, *flags, keeps_features=False):
    if not keeps_features:
        shutil.rmtree(CACHE / "ffp2p/data", ignore_errors=True)
    command = [ARGS.program, "train", "--json", "--store=none", "--threads=1", "--data", folder, *flags]
    variables = os.environ | {"XDG_CACHE_HOME": CACHE, "HF_HOME": constants.HF_HOME}
    return subprocess.check_output(command, env=variables, input="", text=True)


def in_pytorch(name):
    network = transformers.AutoModel.from_pretrained(name).eval()
    return lambda batch: network(**batch.convert_to_tensors("pt")).last_hidden_state.numpy()


def in_onnxruntime():
    import onnxruntime
    from onnxruntime.quantization import quantize_dynamic
    from onnxruntime.transformers.optimizer import optimize_model

    published = hf_hub_download("Xenova/all-MiniLM-L6-v2", "onnx/model.onnx")
    fused = optimize_model(published, num_heads=12, hidden_size=384).model
    quantize_dynamic(fused, CACHE / "int8.onnx", extra_options={"DefaultTensorType": 1})
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    session = onnxruntime.InferenceSession(CACHE / "int8.onnx", options)
    return lambda batch: session.run(None, dict(batch.convert_to_tensors("np")))[0]


def embed(forward, tokenizer, tokens):
    """The last block's mean, in batches that are sorted by length."""
    order = np.argsort([len(ids) for ids in tokens.input_ids])
    sums = []
    for at in range(0, len(order), BATCH):
        batch = tokenizer.pad({key: [rows[row] for row in order[at:at + BATCH]] for key, rows in tokens.items()})
        mask = np.array(batch.attention_mask, np.float32)
        sums.append((mask[:, None] @ forward(batch))[:, 0])
    sums = np.concatenate(sums)[np.argsort(order)]
    return sums / np.linalg.norm(sums, axis=1, keepdims=True)


def accuracies(folder):
    train(folder, "--epochs=1", keeps_features=True)  # Imports the encoder.
    said, seconds = timed(train, folder)
    *_, score = (event for event in map(json.loads, said.splitlines()) if event["event"] == "eval")
    name = re.search(r"--features (\S+/\S+)", said)[1]
    tokenizer = transformers.AutoTokenizer.from_pretrained(name)
    forward = in_pytorch(name)
    texts, labels = read(folder / "train.csv")
    test_texts, test_labels = read(folder / "test.csv")

    def tuned(model, strengths, encode):
        search = GridSearchCV(model, {"C": strengths}, cv=ShuffleSplit(1, test_size=0.2, random_state=0))
        return search.fit(encode(texts), labels).score(encode(test_texts), test_labels)

    def tf_idf():
        words = TfidfVectorizer(ngram_range=(1, 2), sublinear_tf=True).fit(texts)
        return tuned(LinearSVC(), [0.3, 1, 10], words.transform)

    def embeddings(texts):
        return embed(forward, tokenizer, tokenizer(list(texts), truncation=True, max_length=256))

    probe = timed(tuned, LogisticRegression(max_iter=1000), [1, 10, 100], embeddings)
    results = [(score["softmax_accuracy"], seconds), probe, timed(tf_idf)]
    print(folder.name, *(f"{100 * share:.1f} ({took:.0f} s)" for share, took in results), sep=" | ", flush=True)


def speeds(folder):
    """Ours is the time that a run gains if its features are cached. No side counts its tokenizer."""
    texts = list({*read(folder / "train.csv")[0], *read(folder / "test.csv")[0]})
    tokenizer = transformers.AutoTokenizer.from_pretrained(ENGLISH)
    tokens = tokenizer(texts, truncation=True, max_length=256)
    rivals = {"PyTorch": in_pytorch(ENGLISH), "onnxruntime int8": in_onnxruntime()}
    flags = ["--epochs=1", "--features", ENGLISH]
    train(folder, *flags)
    ratios = {name: [] for name in rivals}
    for _ in range(ROUNDS):
        ours = timed(train, folder, *flags)[1] - timed(lambda: train(folder, *flags, keeps_features=True))[1]
        for name, forward in rivals.items():
            ratios[name].append(timed(embed, forward, tokenizer, tokens)[1] / ours)
    medians = (f"{statistics.median(found):.2f} times {name}" for name, found in ratios.items())
    print(f"{folder.name}: {len(texts) / ours:.0f} texts a second", *medians, sep=", ", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--speed", action="store_true")
    parser.add_argument("program")
    parser.add_argument("sets", nargs="+", type=pathlib.Path)
    ARGS = parser.parse_args()
    torch.set_num_threads(1)
    transformers.logging.disable_progress_bar()
    with tempfile.TemporaryDirectory() as scratch, torch.inference_mode(), threadpool_limits(1):
        CACHE = pathlib.Path(scratch)
        for path in ARGS.sets:
            (speeds if ARGS.speed else accuracies)(path)
