#!/usr/bin/env python3
"""Compares text encoders with `transformers`: the token ids and the features of 1,000 varied texts.

    python tests/python/text_encoders.py PROGRAM NETWORK...
    python tests/python/text_encoders.py --fixtures tests/encoders     # writes the networks of the Rust tests

The cache names a text's features by the hash of its token ids, so finding them there proves the ids.
Needs torch, transformers and blake3.
"""

import csv
import json
import os
import pathlib
import random
import subprocess
import sys
import tempfile

import numpy as np
import torch
import transformers
from blake3 import blake3

PIECES = [
    "My parcel hasn't arrived yet.", "Please refund the $1,299.50!", "I can't log in", "THIS IS URGENT",
    "Größenänderung der Straße", "où est ma commande ?", "cafe\u0301", "我的订单还没有到", "ありがとうございます", "배송",
    "Спасибо за помощь", "أين طلبي", "धन्यवाद", "ขอบคุณ", "İstanbul", "😀", "👩\u200d👩\u200d👧", "ﬁ ＦＵＬＬ ½", "zero\u200bwidth",
    "https://example.org/a?b=c", "<b>bold</b>", '"quoted"', "snake_case", "=SUM(A1)", "[SEP]", "</s>", "thanks :-)",
]
GAPS = [" ", " ", " ", ", ", "\n", "\n\n", "\t", "  ", "\u00a0", ""]
HASH_BYTES = 32
MAX_CHUNKS = 4


def varied_texts(count):
    draw = random.Random(1)
    lengths = [[60, 300][at // 250 % 2] if at % 250 == 0 else draw.randint(1, 3) for at in range(count)]
    starts = ["".join(draw.choice(PIECES) + draw.choice(GAPS) for _ in range(length)) for length in lengths]
    return [f"{start} no {at}" for at, start in enumerate(starts)]


def reference(network, tokenizer, text):
    """The ids that count, and the mean token after three blocks (docs/reference/TEXT.md)."""
    config = network.config
    first_position = config.pad_token_id + 1 if "roberta" in config.model_type else 0
    chunk = min(config.max_position_embeddings - first_position, 256) - 2
    start, *ids, end = tokenizer(text).input_ids
    ids = ids[:MAX_CHUNKS * chunk]
    blocks = sorted({-(-part * config.num_hidden_layers // 3) for part in (1, 2, 3)})
    sums = 0
    for at in range(0, max(len(ids), 1), chunk):
        states = network(torch.tensor([[start, *ids[at:at + chunk], end]]), output_hidden_states=True).hidden_states
        sums += torch.cat([states[block].sum(1) for block in blocks])
    return ids, torch.nn.functional.normalize(sums).numpy()


def compare(program, name, folder):
    texts = varied_texts(1000)
    with open(folder / "texts.csv", "w", newline="") as file:
        csv.writer(file).writerows([("text", "label"), *zip(texts, "ab" * 500, strict=True)])
    hub = os.environ.get("HF_HOME", pathlib.Path.home() / ".cache/huggingface")
    command = [program, "train", "--data", folder / "texts.csv", "--features", name, "--epochs=1", "--store=none"]
    network = transformers.AutoModel.from_pretrained(name).eval()
    tokenizer = transformers.AutoTokenizer.from_pretrained(name)
    subprocess.check_output(command, env=os.environ | {"XDG_CACHE_HOME": folder, "HF_HOME": hub}, input="")
    [cache] = folder.glob("ffp2p/data/features-*/content")
    records = np.fromfile(cache, np.uint8).reshape(len(texts), -1)
    cached = {record[:HASH_BYTES].tobytes(): record[HASH_BYTES:-HASH_BYTES].view("<i2") for record in records}
    cosines = []
    for text in texts:
        ids, expected = reference(network, tokenizer, text)
        key = blake3(np.array([len(ids), *ids], "<u4").tobytes()).digest()
        assert key in cached, f"{name} has other token ids for {text!r}"
        cosines.append((cached[key].reshape(expected.shape) / 32767 * expected).sum(1).min())
    print(f"{name}: equal ids; cosine {np.mean(cosines):.4f}, at least {min(cosines):.4f}", flush=True)
    assert min(cosines) >= 0.995


def write_fixtures(folder):
    texts = varied_texts(200)
    tokenizers = {"bert": transformers.BertTokenizer, "distilbert": transformers.BertTokenizer,
                  "roberta": transformers.RobertaTokenizer, "xlm-roberta": transformers.XLMRobertaTokenizer}
    for family, kind in tokenizers.items():
        tokenizer = kind().train_new_from_iterator(texts, 300)
        torch.manual_seed(1)
        config = transformers.AutoConfig.for_model(
            family, vocab_size=len(tokenizer), hidden_size=16, num_hidden_layers=4, num_attention_heads=2,
            max_position_embeddings=34, pad_token_id=tokenizer.pad_token_id,
            **{"hidden_dim" if family == "distilbert" else "intermediate_size": 32})
        # With a head, the names of the tensors have a prefix.
        model = (transformers.AutoModel if family == "bert" else transformers.AutoModelForMaskedLM).from_config(config)
        for parameter in model.parameters():
            parameter += 0.2 * torch.randn_like(parameter)
        path = folder / f"tiny-{family}"
        model.half().save_pretrained(path)
        tokenizer.backend_tokenizer.save(str(path / "tokenizer.json"), pretty=False)
        expected = []
        for text in ["", *texts[:6]]:
            ids, features = reference(model.float().eval().base_model, tokenizer, text)
            expected.append({"text": text, "ids": ids, "features": features.astype(float).round(4).ravel().tolist()})
        (path / "expected.json").write_text(json.dumps(expected, ensure_ascii=False) + "\n")


if __name__ == "__main__":
    torch.set_grad_enabled(False)
    transformers.logging.set_verbosity_error()
    transformers.logging.disable_progress_bar()
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    elif sys.argv[1] == "--fixtures":
        write_fixtures(pathlib.Path(sys.argv[2]))
    else:
        for network_name in sys.argv[2:]:
            with tempfile.TemporaryDirectory() as scratch:
                compare(sys.argv[1], network_name, pathlib.Path(scratch))
