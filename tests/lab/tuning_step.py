"""A step of `--tune` against PyTorch's for the same stages and heads: on one thread, in turns.

    python3 tests/lab/tuning_step.py target/release/ffp2p folder:DIR

Needs torch and timm. Both train batches of 32 photos of 96 x 96 pixels.
"""

import json
import statistics
import subprocess
import sys
import time

import timm
import torch
from torch import nn

TURNS, STEPS, CLASSES = 3, 5, 10


def head(channels):
    if channels == 512:
        return nn.Sequential(nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.BatchNorm1d(512), nn.Linear(512, CLASSES))
    hidden = [nn.Linear(4 * channels, 256, bias=False), nn.BatchNorm1d(256), nn.ReLU()]
    return nn.Sequential(nn.AdaptiveAvgPool2d(2), nn.Flatten(), *hidden, nn.Linear(256, CLASSES))


def torch_stepper():
    """A function that trains one step and returns its seconds."""
    net = timm.create_model("resnet18").to(memory_format=torch.channels_last)
    stem = nn.Sequential(net.conv1, net.bn1, net.act1, net.maxpool, net.layer1)
    stages = nn.ModuleList([stem, net.layer2, net.layer3, net.layer4])
    heads = nn.ModuleList(map(head, [64, 128, 256, 512]))
    optimizer = torch.optim.AdamW([*stages.parameters(), *heads.parameters()], 1e-3, fused=True)
    photos = torch.randn(32, 3, 96, 96).contiguous(memory_format=torch.channels_last)
    labels = torch.randint(CLASSES, (32,))

    def step():
        began, below = time.perf_counter(), photos
        optimizer.zero_grad()
        for stage, own in zip(stages, heads):
            below = stage(below.detach())
            nn.functional.cross_entropy(own(below), labels, label_smoothing=0.1).backward()
        optimizer.step()
        return time.perf_counter() - began

    return step


def main(program, data):
    torch.set_num_threads(1)
    step = torch_stepper()
    step()
    words = [program, "bench", "step", "--json", "--threads=1", "--rounds=3", f"--data={data}", "--tune"]
    for _ in range(TURNS):
        said = subprocess.run([*words, "--image-size=96", "--batch-size=32"], check=True, stdout=subprocess.PIPE).stdout
        ours = 1000 * json.loads(said.splitlines()[-1])["step_seconds"]
        theirs = 1000 * statistics.median(step() for _ in range(STEPS))
        print(f"ffp2p {ours:.0f} ms, PyTorch {theirs:.0f} ms: {theirs / ours:.2f} times as fast", flush=True)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) == 3 else __doc__)
