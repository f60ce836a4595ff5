#!/usr/bin/env python3
"""Whether a few steps of each variant of Forward-Forward give the weights that PyTorch's autograd gives.

    python tests/python/variants.py target/debug/ffp2p

A batch holds all samples, and there are two classes. So no random number decides a batch or a wrong label.
Only hybrids need ffp2p's random numbers, which this script computes again. Needs blake3, numpy, safetensors and torch.
"""

import struct
import subprocess
import sys
import tempfile
from pathlib import Path

import numpy as np
import torch
from blake3 import blake3
from safetensors.torch import load_file
from torch.nn.functional import batch_norm, conv2d, cross_entropy, one_hot, softplus

SAMPLES, SIDE, WIDTH, STEPS, LR, HEAD_LR = 40, 6, 16, 6, 0.05, 0.1
FLAGS = [
    "--recipe=none", "--store=none", "--json", f"--batch-size={SAMPLES}",
    f"--epochs={STEPS}", "--wire=f32", "--delta=f32", "--weight-decay=0", "--head-weight-decay=0", "--products=f32",
]  # fmt: skip
DENSE = [f"--layers={SIDE * SIDE},{WIDTH},{WIDTH}", "--peer-normalization=0"]
CONVOLUTIONS = [f"--layers=1x{SIDE}x{SIDE},4c3+6c3,8c3", "--goodness-head", "--goodness-scale=3", "--label-smoothing=0.1"]
# The passes that blur a mask of this size.
BLURS = 1
# The power of the outputs that the goodness adds up.
POWERS = {"squares": 2, "activities": 1}
LOSSES = [("hinton", "--threshold", 1), ("hinton", "--threshold", 0.5), ("symba", "--goodness-scale", 4), ("symba", "--goodness-scale", 9)]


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


def random_bytes(purpose, epoch, count):
    """The beginning of one of ffp2p's streams, for the seed 1."""
    key = blake3(struct.pack("<Q", 1), derive_key_context="ffp2p 1 counter-based random numbers").digest()
    return blake3(struct.pack("<BIIQ", purpose, 0, 0, epoch), key=key).digest(count)


def with_hybrids(pixels, labels, step):
    """The images in the order of a step, above their hybrids; and their labels."""
    order = list(range(SAMPLES))
    for last, (word,) in zip(range(SAMPLES - 1, 0, -1), struct.iter_unpack("<I", random_bytes(2, step, 4 * SAMPLES))):
        other = word * (last + 1) >> 32
        order[last], order[other] = order[other], order[last]

    noise = np.frombuffer(random_bytes(4, step, 64 * SAMPLES), np.uint8).reshape(SAMPLES, 64)[:, : SIDE * SIDE]
    field = np.where(noise % 2 == 0, 16383, -16383)
    for distance in [1, SIDE] * BLURS:
        field = (field + np.roll(field, -distance, 1)) // 2
    images = scaled(pixels[order], 2)
    return torch.cat([images, scaled(torch.where(torch.tensor(field < 0), images.roll(-1, 0), images), 2)]), labels[order]


def dense_loss(tensors, rows, labels, power, loss, setting):
    total = 0
    for layer in range(2):
        outputs = torch.relu(rows @ tensors[f"layers.{layer}.weight"].T + tensors[f"layers.{layer}.bias"])
        positive, negative, *neutral = (outputs**power).sum(1).split(SAMPLES)
        rows = scaled(outputs.detach(), power)
        # The first layer passes no logits up, so each of the two heads learns alone.
        logits = rows.split(SAMPLES)[2 if neutral else 0] @ tensors[f"heads.{layer}.weight"].T
        total += layer_loss(positive, negative, loss, setting) + cross_entropy(logits, labels)
    return total


def goodness_head_loss(tensors, pixels, labels, power):
    total, maps = 0, scaled(pixels, 2).view(SAMPLES, 1, SIDE, SIDE)
    for names in (["layers.0.first", "layers.0"], ["layers.1"]):
        maps = maps.detach()
        for name in names:
            products = conv2d(maps, tensors[f"{name}.weight"], padding=1)
            maps = torch.relu(batch_norm(products, None, None, training=True) + tensors[f"{name}.bias"][:, None, None])
        total += cross_entropy(3 * (maps**power).reshape(SAMPLES, 2, -1).mean(2), labels, label_smoothing=0.1)
    return total


def trained_by_torch(start, loss_of):
    """`loss_of` takes the tensors and the step, and gives the sum of the layers' losses."""
    tensors = {name: tensor.double().requires_grad_() for name, tensor in start.items() if "running" not in name}
    heads = [tensor for name, tensor in tensors.items() if "head" in name]
    layers = [tensor for name, tensor in tensors.items() if "head" not in name]
    # This momentum is ffp2p's smoothed gradient, which begins at 0.
    optimizer = torch.optim.SGD([{"params": layers, "lr": LR / 10}, {"params": heads, "lr": HEAD_LR / 10}], momentum=0.9)
    schedule = torch.optim.lr_scheduler.LambdaLR(optimizer, lambda step: min(1, 2 * (STEPS - step) / STEPS))
    for step in range(STEPS):
        optimizer.zero_grad()
        loss_of(tensors, step).backward()
        optimizer.step()
        schedule.step()
    return tensors


def variants(pixels, labels, goodness, power):
    """The flags of each variant of a goodness, with its loss for `trained_by_torch`."""
    for loss, flag, setting in LOSSES:
        flags = [*DENSE, f"--goodness={goodness}", f"--loss={loss}", f"{flag}={setting}"]
        given = (power, loss, setting)
        yield flags, lambda tensors, _, given=given: dense_loss(tensors, passes(pixels, labels), labels, *given)
        yield (
            [*flags, "--negative-data=hybrids"],
            lambda tensors, step, given=given: dense_loss(tensors, *with_hybrids(pixels, labels, step), *given),
        )
    yield [*CONVOLUTIONS, f"--goodness={goodness}"], lambda tensors, _: goodness_head_loss(tensors, pixels, labels, power)


def main(program):
    random = np.random.default_rng(1)
    labels = np.arange(SAMPLES) % 2
    images = random.integers(0, 200, (SAMPLES, SIDE, SIDE), dtype=np.uint8)
    images[labels == 1, 3:] += 55
    pixels = torch.tensor(images.reshape(SAMPLES, -1) / 255)

    with tempfile.TemporaryDirectory() as folder:
        data, model = Path(folder, "set.npz"), Path(folder, "model.safetensors")
        np.savez(data, x_train=images, y_train=labels, x_test=images // 2, y_test=labels)

        def trained(*flags):
            model.unlink(missing_ok=True)
            command = [program, "train", f"--data=npz:{data}", f"--out={model}", *FLAGS, *flags]
            subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
            return {name: tensor.clone() for name, tensor in load_file(model).items()}

        for goodness, power in POWERS.items():
            for flags, loss_of in variants(pixels, torch.tensor(labels), goodness, power):
                start = trained("--lr=0", "--head-lr=0", *flags)
                found = trained(f"--lr={LR}", f"--head-lr={HEAD_LR}", *flags)
                expected = trained_by_torch(start, loss_of)
                errors = []
                for name, tensor in expected.items():
                    moved = (tensor.detach() - start[name]).abs().max().item()
                    errors.append((tensor.detach() - found[name]).abs().max().item() / max(moved, 1e-6))
                print(f"{' '.join(flags)}: differs by {max(errors):.0e} of the largest change")
                assert max(errors) < 1e-3


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]) if len(sys.argv) == 2 else __doc__)
