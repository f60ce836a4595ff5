"""The training step of convolutions with local losses in plain PyTorch: what `ffp2p bench step` is measured against.

Product, pooling, batch normalisation, ReLU, and a head with a hidden layer on the averaged map; no gradient
crosses a layer; made-up images. Prints one JSON line. Needs only `torch`.

    python3 tests/lab/plain_torch_maps.py --layers 3x32x32,64c3p2,64c3,256c3p2,256c3,256c3p2,256c3 --threads 1
"""

import argparse
import json
import time

import torch
from torch import nn

CLASSES, LR, FILTERS_LR, DECAY, SMOOTHING, UNITS, SAMPLES = 10, 0.003, 0.03, 0.02, 0.1, 256, 50_000


class Layer(nn.Module):
    """Filters, and a head that judges what they make."""

    def __init__(self, read, word, side):
        super().__init__()
        self.lower = nn.Identity()
        if "+" in word:
            first, word = word.split("+")
            lower = Layer(read, first, side)
            self.lower = nn.Sequential(lower.filters, lower.pool, lower.norm, nn.ReLU())
            read, side = lower.channels, lower.side
        filters, pools = word.removesuffix("p2"), word.endswith("p2")
        channels, side = int(filters.removesuffix("c3")), side // 2 if pools else side
        self.filters = nn.Conv2d(read, channels, 3, padding=1, bias=False)
        self.pool = nn.MaxPool2d(2) if pools else nn.Identity()
        self.norm = nn.BatchNorm2d(channels)
        places = min(4, side) ** 2
        self.head = nn.Sequential(
            nn.AdaptiveAvgPool2d(min(4, side)),
            nn.Flatten(),
            nn.Linear(channels * places, UNITS, bias=False),
            nn.BatchNorm1d(UNITS, affine=False),
            nn.ReLU(),
            nn.Linear(UNITS, CLASSES, bias=False),
        )
        self.channels, self.side = channels, side

    def forward(self, x):
        return torch.relu(self.norm(self.pool(self.filters(self.lower(x)))))


class GoodnessHead(nn.Module):
    """The mean square of each class's channels."""

    def forward(self, x):
        return 4 * x.square().mean((2, 3)).unflatten(1, (CLASSES, -1)).mean(2)


class Muon(torch.optim.Optimizer):
    """Filters follow their smoothed gradient, made orthogonal (Jordan et al. 2024)."""

    def __init__(self, parameters):
        super().__init__(parameters, {})

    @torch.no_grad()
    def step(self):
        for filters in self.param_groups[0]["params"]:
            moment = self.state[filters].setdefault("moment", torch.zeros_like(filters))
            moment.lerp_(filters.grad, 0.1)
            x = moment.flatten(1)
            x = x / (x.norm() + 1e-12)
            for _ in range(3):
                products = x @ x.T
                x = 3.4445 * x + (-4.7750 * products + 2.0315 * products @ products) @ x
            filters.mul_(1 - FILTERS_LR * DECAY).add_(x.view_as(filters), alpha=-FILTERS_LR)


def rounded(states):
    """Activations as one byte each, with a scale a sample."""
    scale = states.amax((1, 2, 3), keepdim=True) / 255
    return (states / scale.clamp_min(1e-30) + 0.5).to(torch.uint8).float() * scale


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--layers", default="3x32x32,64c3p2,64c3,256c3p2,256c3,256c3p2,256c3")
    parser.add_argument("--batch-size", type=int, default=50)
    parser.add_argument("--threads", type=int, default=1)
    parser.add_argument("--wire", choices=["u8", "f32"], default="u8")
    parser.add_argument("--memory", choices=["planes", "channels-last"], default="channels-last")
    parser.add_argument("--optimizer", choices=["muon", "adam"], default="muon")
    parser.add_argument("--whiten", action="store_true")
    parser.add_argument("--seconds", type=float, default=10.0)
    parser.add_argument("--goodness-head", action="store_true")
    args = parser.parse_args()
    torch.set_num_threads(args.threads)
    torch.manual_seed(1)
    image, *words = args.layers.split(",")
    planes, side, _ = map(int, image.split("x"))
    layers, read, height = [], planes * (8 if args.whiten else 1), side
    for word in words:
        layers.append(Layer(read, word, height))
        if args.goodness_head:
            layers[-1].head = GoodnessHead()
        read, height = layers[-1].channels, layers[-1].side
    form = torch.channels_last if args.memory == "channels-last" else torch.contiguous_format
    layers = [layer.to(memory_format=form) for layer in layers]
    optimizers = []
    for layer in layers:
        filters = [it for it in layer.parameters() if it.dim() == 4] if args.optimizer == "muon" else []
        others = [it for it in layer.parameters() if not any(it is own for own in filters)]
        own = [Muon(filters)] if filters else []
        optimizers.append([torch.optim.AdamW(others, LR, weight_decay=DECAY), *own])
    criterion = nn.CrossEntropyLoss(label_smoothing=SMOOTHING)
    data = torch.randint(256, (SAMPLES, planes, side, side), dtype=torch.uint8)
    whitening = torch.randn(8 * planes, planes, 2, 2)
    every_label = torch.randint(CLASSES, (SAMPLES,))

    def step():
        samples = torch.randint(SAMPLES, (args.batch_size,))
        x, labels = data[samples].float() / 255, every_label[samples]
        x = (x - x.mean((1, 2, 3), keepdim=True)) / x.std((1, 2, 3), keepdim=True)
        x = x.to(memory_format=form)
        if args.whiten:
            x = torch.relu(nn.functional.conv2d(nn.functional.pad(x, (0, 1, 0, 1), "replicate"), whitening))
        for layer, rules in zip(layers, optimizers):
            states = layer(x)
            layer.zero_grad()
            criterion(layer.head(states), labels).backward()
            for rule in rules:
                rule.step()
            x = states.detach()
            x = rounded(x) if args.wire == "u8" else x

    for _ in range(3):
        step()
    times, end = [], time.perf_counter() + args.seconds
    while time.perf_counter() < end:
        began = time.perf_counter()
        step()
        times.append(time.perf_counter() - began)
    middle = sorted(times)[len(times) // 2]
    print(json.dumps({"layers": args.layers, "batch_size": args.batch_size, "threads": args.threads, "samples_per_second": args.batch_size / middle}))


main()
