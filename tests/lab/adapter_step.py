#!/usr/bin/env python3
"""A step of `--tune` against PyTorch's for the same groups, adapters and batch: one thread, in turns.

    python tests/lab/adapter_step.py target/release/ffp2p folder:PHOTOS [SIDE] [base]

Needs torch. PyTorch is spared the joint head and the preparation of the photos.
"""
import json
import statistics
import subprocess
import sys
import time

import torch
from torch import nn
from torch.nn import functional

NETWORK, CHANNELS = ("facebook/dinov2-base", 768) if sys.argv[4:] == ["base"] else ("dinov2", 384)
RANK = 8
BATCH = 16
CLASSES = 10
TURNS = 3


class Product(nn.Module):
    def __init__(self, inputs, outputs, is_tuned):
        super().__init__()
        self.frozen = nn.Linear(inputs, outputs).requires_grad_(False)
        adapter = nn.Sequential(nn.Linear(inputs, RANK, bias=False), nn.Linear(RANK, outputs))
        self.adapter = adapter if is_tuned else None

    def forward(self, tokens):
        return self.frozen(tokens) + self.adapter(tokens) if self.adapter else self.frozen(tokens)


class Block(nn.Module):
    def __init__(self, is_tuned):
        super().__init__()
        self.norm = nn.LayerNorm(CHANNELS).requires_grad_(False)
        self.qkv = Product(CHANNELS, 3 * CHANNELS, is_tuned)
        self.projection = Product(CHANNELS, CHANNELS, is_tuned)
        self.first = Product(CHANNELS, 4 * CHANNELS, is_tuned)
        self.second = Product(4 * CHANNELS, CHANNELS, is_tuned)
        self.layer_scale = torch.rand(CHANNELS)

    def forward(self, tokens):
        qkv = self.qkv(self.norm(tokens)).view(BATCH, -1, 3, CHANNELS // 64, 64).permute(2, 0, 3, 1, 4)
        attended = functional.scaled_dot_product_attention(*qkv).transpose(1, 2).flatten(2)
        tokens = tokens + self.layer_scale * self.projection(attended)
        return tokens + self.layer_scale * self.second(functional.gelu(self.first(self.norm(tokens))))


def torch_stepper(side):
    """A function that trains one step and returns its seconds."""
    embedding = nn.Conv2d(3, CHANNELS, 14, 14).requires_grad_(False)
    groups = nn.ModuleList([nn.Sequential(*(Block(False) for _ in range(4)))])
    groups.extend(nn.Sequential(*(Block(True) for _ in range(4))) for _ in range(2))
    heads = nn.ModuleList(nn.Sequential(nn.BatchNorm1d(2 * CHANNELS), nn.Linear(2 * CHANNELS, CLASSES)) for _ in groups)
    optimizer = torch.optim.AdamW([*groups.parameters(), *heads.parameters()], 1e-5, fused=True)
    photos = torch.randn(BATCH, 3, side, side)
    labels = torch.randint(CLASSES, (BATCH,))

    def step():
        began = time.perf_counter()
        optimizer.zero_grad()
        tokens = functional.pad(embedding(photos).flatten(2), (1, 0), value=1).transpose(1, 2).contiguous()
        for group, head in zip(groups, heads):
            tokens = group(tokens.detach())
            standardized = functional.layer_norm(tokens, [CHANNELS])
            pooled = torch.cat([standardized[:, 0], standardized[:, 1:].mean(1)], 1)
            functional.cross_entropy(head(pooled), labels, label_smoothing=0.1).backward()
        optimizer.step()
        return time.perf_counter() - began

    return step


def main(program, photos, side="112"):
    torch.set_num_threads(1)
    step = torch_stepper(int(side))
    step()
    bench = [program, "bench", "step", "--json", "--threads=1", "--rounds=3", f"--data={photos}", "--tune"]
    bench += [f"--features={NETWORK}", "--compare=false", f"--image-size={side}", f"--batch-size={BATCH}"]
    for _ in range(TURNS):
        ours = json.loads(subprocess.check_output(bench).splitlines()[-1])["step_seconds"]
        theirs = statistics.median(step() for _ in range(3))
        print(f"ffp2p {1000 * ours:.0f} ms, PyTorch {1000 * theirs:.0f} ms: {theirs / ours:.2f} times as fast")


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:4]) if len(sys.argv) in (3, 4, 5) else __doc__)
