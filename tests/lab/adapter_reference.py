#!/usr/bin/env python3
"""Prints PyTorch's gradients for a group of two blocks with adapters, for src/ff/src/backbone/tokens/tuning_tests.rs.

    python tests/lab/adapter_reference.py > src/ff/src/backbone/tokens/gradients.json

The blocks are those of transformers, narrow and with made-up weights. Needs torch and transformers.
"""
import json
import math

import torch
from dinov2_reference import made_up, narrow_model
from torch.nn import functional

CHANNELS = 128
RANK = 8
PHOTOS = 12
TOKENS = 10
CLASSES = 3
SAMPLES = 16

parameters = {}


def parameter(name, *shape):
    parameters[name] = (0.1 * made_up(name, math.prod(shape))).view(shape).requires_grad_()
    return parameters[name]


def adapt(name, modules, shift=0):
    """One adapter for modules whose outputs stand side by side. It reads a LayerNorm's output without its bias."""
    outputs = sum(module.out_features for module in modules)
    down = parameter(f"{name}.down", RANK, modules[0].in_features)
    up = parameter(f"{name}.up", RANK, outputs)
    bias = parameter(f"{name}.bias", 1, outputs)

    def add_term(module, given, result):
        term = (given[0] - shift) @ down.T @ up + bias
        return result + term.chunk(len(modules), -1)[modules.index(module)]

    for module in modules:
        module.register_forward_hook(add_term)


def main():
    model, _ = narrow_model(blocks=6)
    tokens = made_up("tokens", PHOTOS * TOKENS * CHANNELS).view(PHOTOS, TOKENS, CHANNELS)
    for number, block in enumerate(model.encoder.layer[4:]):
        *qkv, projection, first, second = [part for part in block.modules() if isinstance(part, torch.nn.Linear)]
        adapt(f"{number}.qkv", qkv, block.norm1.bias)
        adapt(f"{number}.proj", [projection])
        adapt(f"{number}.fc1", [first], block.norm2.bias)
        adapt(f"{number}.fc2", [second])
        tokens = block(tokens)
    tokens = functional.layer_norm(tokens, [CHANNELS], eps=1e-6)
    pooled = torch.cat([tokens[:, 0], tokens[:, 1:].mean(1)], 1)
    features = functional.batch_norm(pooled, None, None, training=True) + parameter("head.bias", 1, 2 * CHANNELS)
    logits = features @ parameter("output", 2 * CHANNELS, CLASSES)
    functional.cross_entropy(logits, torch.arange(PHOTOS) % CLASSES).backward()
    sampled = {name: value.grad.flatten()[:: value.numel() // SAMPLES + 1] for name, value in parameters.items()}
    print(json.dumps({name: [float(f"{x:.3g}") for x in values.tolist()] for name, values in sampled.items()}))


if __name__ == "__main__":
    main()
