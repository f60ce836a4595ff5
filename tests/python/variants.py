#!/usr/bin/env python3
"""Whether a few steps of each variant of Forward-Forward give the weights that PyTorch's autograd gives.

    python tests/python/variants.py target/debug/ffp2p

A batch holds all samples, and there are two classes. So no random number decides a batch or a wrong label.
Needs numpy, safetensors and torch.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

import numpy as np
import torch
from safetensors.torch import load_file
from torch.nn.functional import cross_entropy, one_hot, softplus

SAMPLES, SIDE, WIDTH, STEPS, LR, HEAD_LR = 40, 6, 16, 6, 0.05, 0.1
FLAGS = [
    "--recipe=none", "--store=none", "--json", f"--layers={SIDE * SIDE},{WIDTH},{WIDTH}", f"--batch-size={SAMPLES}",
    f"--epochs={STEPS}", "--wire=f32", "--delta=f32", "--weight-decay=0", "--head-weight-decay=0", "--peer-normalization=0",
]  # fmt: skip
# The power of the outputs that the goodness adds up.
POWERS = {"squares": 2, "activities": 1}
LOSSES = [("hinton", "--threshold", 1), ("hinton", "--threshold", 0.5), ("symba", "--symba-alpha", 4), ("symba", "--symba-alpha", 9)]


def scaled(rows, power):
    return rows / ((rows**power).mean(1, keepdim=True) + 1e-12) ** (1 / power)


def passes(pixels, labels):
    """The positive, the negative and the neutral inputs, one below the other."""
    slots = [one_hot(labels, 2), one_hot(1 - labels, 2), torch.full((SAMPLES, 2), 0.5)]
    return scaled(torch.cat([torch.cat([label, pixels[:, 2:]], 1) for label in slots]), 2)


def layer_loss(positive, negative, loss, setting):
    """The loss of a layer, times the constant that ffp2p leaves to the learning rate."""
    if loss == "hinton":
        return (softplus(setting * WIDTH - positive) + softplus(negative - setting * WIDTH)).mean() / 2
    return softplus(setting * (negative - positive) / WIDTH).mean() * WIDTH / (2 * setting)


def trained_by_torch(start, inputs, labels, power, loss, setting):
    tensors = {name: tensor.double().requires_grad_() for name, tensor in start.items()}
    heads = [tensor for name, tensor in tensors.items() if "head" in name]
    layers = [tensor for name, tensor in tensors.items() if "head" not in name]
    # This momentum is ffp2p's smoothed gradient, which begins at 0.
    optimizer = torch.optim.SGD([{"params": layers, "lr": LR / 10}, {"params": heads, "lr": HEAD_LR / 10}], momentum=0.9)
    schedule = torch.optim.lr_scheduler.LambdaLR(optimizer, lambda step: min(1, 2 * (STEPS - step) / STEPS))
    for _ in range(STEPS):
        optimizer.zero_grad()
        rows = inputs
        for layer in range(2):
            outputs = torch.relu(rows @ tensors[f"layers.{layer}.weight"].T + tensors[f"layers.{layer}.bias"])
            positive, negative, _ = (outputs**power).sum(1).chunk(3)
            layer_loss(positive, negative, loss, setting).backward()
            rows = scaled(outputs.detach(), power)
            # The first layer passes no logits up, so each of the two heads learns alone.
            cross_entropy(rows[2 * SAMPLES :] @ tensors[f"heads.{layer}.weight"].T, labels).backward()
        optimizer.step()
        schedule.step()
    return tensors


def main(program):
    random = np.random.default_rng(1)
    labels = np.arange(SAMPLES) % 2
    images = random.integers(0, 200, (SAMPLES, SIDE, SIDE), dtype=np.uint8)
    images[labels == 1, 3:] += 55
    inputs = passes(torch.tensor(images.reshape(SAMPLES, -1) / 255), torch.tensor(labels))

    with tempfile.TemporaryDirectory() as folder:
        data, model = Path(folder, "set.npz"), Path(folder, "model.safetensors")
        np.savez(data, x_train=images, y_train=labels, x_test=images // 2, y_test=labels)

        def trained(*flags):
            model.unlink(missing_ok=True)
            command = [program, "train", f"--data=npz:{data}", f"--out={model}", *FLAGS, *flags]
            subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
            return {name: tensor.clone() for name, tensor in load_file(model).items()}

        start = trained("--lr=0", "--head-lr=0")
        for goodness, power in POWERS.items():
            for loss, flag, setting in LOSSES:
                flags = [f"--goodness={goodness}", f"--loss={loss}", f"{flag}={setting}"]
                found = trained(f"--lr={LR}", f"--head-lr={HEAD_LR}", *flags)
                expected = trained_by_torch(start, inputs, torch.tensor(labels), power, loss, setting)
                errors = []
                for name, tensor in expected.items():
                    moved = (tensor.detach() - start[name]).abs().max().item()
                    errors.append((tensor.detach() - found[name]).abs().max().item() / max(moved, 1e-6))
                print(f"{' '.join(flags)}: differs by {max(errors):.0e} of the largest change")
                assert max(errors) < 1e-3


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]) if len(sys.argv) == 2 else __doc__)
