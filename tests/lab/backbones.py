#!/usr/bin/env python3
"""Milliseconds a photo for the features of a DINOv2 on one thread: ffp2p, PyTorch and onnxruntime, in turns.

    python tests/lab/backbones.py target/release/ffp2p [SIDE] [REPOSITORY]

ffp2p is timed as a whole command, with an empty cache of features less with a full one, so its time includes decoding.
Needs torch, transformers, onnx, onnxruntime and pillow.
"""
import os
import pathlib
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile
import time

import numpy as np
import onnxruntime
import torch
from onnxruntime.quantization import quantize_dynamic
from PIL import Image
from transformers import Dinov2Model

REPOSITORY = sys.argv[3] if sys.argv[3:] else None
PHOTOS = 96
BATCH = 8
TURNS = 3


class Tokens(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.network = Dinov2Model.from_pretrained(REPOSITORY or "facebook/dinov2-small")

    def forward(self, photos):
        return self.network(photos).last_hidden_state


def by_ffp2p(program, side, folder):
    def seconds():
        command = [program, "train", f"--data=folder:{folder / 'photos'}", f"--features={REPOSITORY or 'dinov2'}",
                   f"--resolution={side}", "--epochs=1", "--threads=1", "--store=none"]
        before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
        subprocess.run(command, env=os.environ | {"XDG_CACHE_HOME": str(folder)}, check=True,
                       stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
        return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before

    for features in folder.glob("ffp2p/data/features-*"):
        shutil.rmtree(features)
    return (seconds() - seconds()) / PHOTOS


def timed(run_batch, repeats=3):
    began = time.process_time()
    for _ in range(repeats):
        run_batch()
    return (time.process_time() - began) / (repeats * BATCH)


def by_onnxruntime(path, batch):
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    session = onnxruntime.InferenceSession(path, options)
    return lambda: timed(lambda: session.run(None, {"photos": batch.numpy()}))


def compare(program, side, folder):
    for number, pixels in enumerate(np.random.default_rng(1).integers(0, 256, (PHOTOS, 8, 8, 3), np.uint8)):
        path = folder / "photos" / "ab"[number % 2] / f"{number}.jpg"
        path.parent.mkdir(parents=True, exist_ok=True)
        Image.fromarray(pixels).resize((side, side)).save(path)
    network = Tokens().eval()
    batch = torch.randn(BATCH, 3, side, side)
    torch.onnx.export(network, (batch,), folder / "floats.onnx", input_names=["photos"], dynamo=False)
    quantize_dynamic(folder / "floats.onnx", folder / "bytes.onnx", op_types_to_quantize=["MatMul"])
    systems = {
        "ffp2p": lambda: by_ffp2p(program, side, folder),
        "PyTorch": lambda: timed(lambda: network(batch)),
        "onnxruntime": by_onnxruntime(folder / "floats.onnx", batch),
        "onnxruntime, 8 bits": by_onnxruntime(folder / "bytes.onnx", batch),
    }
    # The first turn downloads and warms up.
    turns = [{name: measure() for name, measure in systems.items()} for _ in range(1 + TURNS)][1:]
    for name in systems:
        ratios = sorted(turn[name] / turn["ffp2p"] for turn in turns)
        print(f"{name}: {1000 * statistics.median(turn[name] for turn in turns):.0f} ms, "
              f"{statistics.median(ratios):.2f} times ffp2p's ({ratios[0]:.2f} to {ratios[-1]:.2f})")


def main():
    if len(sys.argv) not in (2, 3, 4):
        sys.exit(__doc__)
    torch.set_num_threads(1)
    torch.set_grad_enabled(False)
    with tempfile.TemporaryDirectory() as folder:
        compare(sys.argv[1], int(sys.argv[2]) if sys.argv[2:] else 168, pathlib.Path(folder))


if __name__ == "__main__":
    main()
