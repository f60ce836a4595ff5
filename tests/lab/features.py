#!/usr/bin/env python3
"""The features of ffp2p next to those of PyTorch, and its accuracy next to logistic regression on them.

    python tests/lab/features.py target/release/ffp2p FOLDER

FOLDER has train/CLASS and test/CLASS. Needs timm, scikit-learn and blake3.
"""
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time

import blake3
import numpy as np
import timm
import torch
from PIL import Image, ImageOps
from sklearn.linear_model import LogisticRegression

HASH, FEATURES, SCALE = 32, 512, 64


def by_ffp2p(program, folder, paths):
    """The accuracy of a training on the last stage, and the feature bytes that it cached."""
    with tempfile.TemporaryDirectory() as cache:
        command = [program, "train", f"--data=folder:{folder}", "--features=resnet18", "--layers=512,256", "--store=none", "--json"]
        said = subprocess.run(command, env=os.environ | {"XDG_CACHE_HOME": cache}, check=True, stdout=subprocess.PIPE,
                              stdin=subprocess.DEVNULL).stdout
        (file,) = pathlib.Path(cache).glob("ffp2p/data/features-*/content")
        records = np.fromfile(file, np.uint8).reshape(-1, HASH + FEATURES + HASH)
    known = {bytes(record[:HASH]): record[HASH:-HASH] for record in records}
    keys = [blake3.blake3(b"\x10", key=blake3.blake3(path.read_bytes()).digest()).digest() for path in paths]
    scores = [event for event in map(json.loads, said.splitlines()) if event["event"] == "eval"]
    return scores[-1]["softmax_accuracy"], np.stack([known[key] for key in keys])


def by_torch(paths):
    """The features, and the seconds for a photo on one thread."""
    torch.set_num_threads(1)
    network = timm.create_model("resnet18.a1_in1k", pretrained=True, num_classes=0).eval()
    prepare = timm.data.create_transform(**timm.data.resolve_model_data_config(network))
    began = time.perf_counter()
    with torch.no_grad():
        found = [network(prepare(ImageOps.exif_transpose(Image.open(path)).convert("RGB"))[None]) for path in paths]
    return torch.cat(found).numpy(), (time.perf_counter() - began) / len(paths)


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    program, folder = sys.argv[1], pathlib.Path(sys.argv[2])
    paths = sorted(folder.glob("train/*/*")) + sorted(folder.glob("test/*/*"))
    accuracy, ours = by_ffp2p(program, folder, paths)
    theirs, seconds = by_torch(paths)
    values = (ours / SCALE) ** 2
    cosines = (values * theirs).sum(1) / np.linalg.norm(values, axis=1) / np.linalg.norm(theirs, axis=1)
    print(f"{len(paths)} photos: cosine to PyTorch {np.median(cosines):.5f} (median), {cosines.min():.5f} (lowest); "
          f"{100 * (ours == 255).mean():.3f} % of the bytes are clipped; PyTorch takes {1000 * seconds:.0f} ms a photo")
    labels = np.array([path.parent.name for path in paths])
    is_train = np.array([path.parent.parent.name == "train" for path in paths])
    regression = LogisticRegression(max_iter=5000).fit(theirs[is_train], labels[is_train])
    print(f"ffp2p {100 * accuracy:.2f} %, logistic regression {100 * regression.score(theirs[~is_train], labels[~is_train]):.2f} %")


if __name__ == "__main__":
    main()
