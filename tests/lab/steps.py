"""A step of a ResNet and one of the `images` recipe against PyTorch's for the same layers, heads and batch, in turns.

    python3 tests/lab/steps.py target/release/ffp2p folder:PHOTOS folder:CIFAR THREADS

Needs torch and timm. FFP2P_KERNEL=avx2 ONEDNN_MAX_CPU_ISA=AVX2 ATEN_CPU_CAPABILITY=avx2 MKL_ENABLE_INSTRUCTIONS=AVX2
limits both to AVX2.
"""

import json
import statistics
import subprocess
import sys
import time
from pathlib import Path

import timm
import torch
from torch import nn

TURNS, STEPS, CLASSES, SIDE = 3, 3, 10, 128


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
    optimizer = torch.optim.SGD([*stages.parameters(), *heads.parameters()], 0.01, 0.9, weight_decay=5e-4, fused=True)
    photos = torch.randn(32, 3, SIDE, SIDE).contiguous(memory_format=torch.channels_last)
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


def last_line(*words):
    return json.loads(subprocess.run(words, check=True, stdout=subprocess.PIPE).stdout.splitlines()[-1])


def compare(name, ours, theirs):
    """Both give the seconds of a step."""
    times = [(ours(), theirs()) for _ in range(TURNS)]
    for own, other in times:
        print(f"{name}: ffp2p {1000 * own:.0f} ms, PyTorch {1000 * other:.0f} ms: {other / own:.2f} times as fast", flush=True)


def main(program, photos, images, threads):
    torch.set_num_threads(int(threads))
    step = torch_stepper()
    step()

    def bench(*flags):
        return last_line(program, "bench", "step", "--json", f"--threads={threads}", "--rounds=2", *flags)["step_seconds"]

    def tuning():
        return bench(f"--data={photos}", "--tune", "--features=resnet18", f"--image-size={SIDE}", "--batch-size=32")

    compare("tuning", tuning, lambda: statistics.median(step() for _ in range(STEPS)))
    same = ["--layers=3x32x32,64c3p2+64c3,256c3p2+256c3", "--batch-size=16"]
    plain = [sys.executable, Path(__file__).with_name("plain_torch_maps.py"), *same, "--whiten", "--seconds=2"]
    compare(
        "images",
        lambda: bench(f"--data={images}", "--recipe=images", *same),
        lambda: 16 / last_line(*plain, f"--threads={threads}")["samples_per_second"],
    )


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) == 5 else __doc__)
