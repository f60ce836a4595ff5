#!/usr/bin/env python3
"""Prints the values with which src/ff/src/backbone/tokens/tests.rs compares each operation of a transformer.

    python tests/lab/dinov2_reference.py > src/ff/src/backbone/tokens/reference.json

The network is a narrow DINOv2 with made-up weights. Needs torch and transformers.
"""
import json
import tempfile

import numpy as np
import torch
from safetensors.torch import load_file
from transformers import Dinov2Config, Dinov2Model

SIDE = 42
SAMPLES = 48


def made_up(name, count):
    """Numbers from -1 to 1, as in the test."""
    at = np.arange(count) + sum(name.encode())
    return torch.tensor((at * at % 1009 * 31 + at * 7) % 2003 / 1001 - 1, dtype=torch.float32)


def narrow_model(blocks):
    """The model, and the shapes of its tensors."""
    config = Dinov2Config(hidden_size=128, num_hidden_layers=blocks, num_attention_heads=2, image_size=518)
    shapes = published_shapes(config)
    weights = {}
    for name, shape in shapes.items():
        size = 0.2 if len(shape) in (2, 4) else 1.0
        weights[name] = size * made_up(name, int(np.prod(shape))).view(shape)
    return Dinov2Model.from_pretrained(None, config=config, state_dict=weights).eval(), shapes


def main():
    torch.set_grad_enabled(False)
    model, shapes = narrow_model(blocks=6)
    first = model.encoder.layer[0]
    query, key, value, projection, _, down = [part for part in first.modules() if isinstance(part, torch.nn.Linear)]
    inputs = {}
    outputs = {}

    def record(module, given, result):
        inputs[module] = given[0]
        outputs[module] = result

    for module in (query, key, value, projection, down, first.norm1, first.norm2, *model.encoder.layer):
        module.register_forward_hook(record)
    model(made_up("photo", SIDE * SIDE * 3).view(1, SIDE, SIDE, 3).permute(0, 3, 1, 2))
    # By the number of operations that have run.
    values = {
        1: inputs[first.norm1],
        2: torch.cat([outputs[query], outputs[key], outputs[value]], -1),
        3: inputs[projection],
        4: inputs[first.norm2],
        5: inputs[down],
        6: outputs[first],
        16: outputs[model.encoder.layer[2]],
    }
    for count, tensor in values.items():
        sampled = tensor.flatten()[::tensor.numel() // SAMPLES + 1]
        values[count] = [round(number, 4) for number in sampled.tolist()]
    print(json.dumps({"shapes": shapes, "values": values}))


def published_shapes(config):
    """The tensors under the names that a saved model has."""
    with tempfile.TemporaryDirectory() as folder:
        Dinov2Model(config).save_pretrained(folder)
        return {name: list(tensor.shape) for name, tensor in load_file(f"{folder}/model.safetensors").items()}


if __name__ == "__main__":
    main()
