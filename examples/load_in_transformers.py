#!/usr/bin/env python3
"""Classifies photos with a tuned DINOv2, after `ffp2p export MODEL --format transformers --out FOLDER`.

    python examples/load_in_transformers.py FOLDER PHOTO...

Needs torch, torchvision, transformers and pillow.
"""

import sys

import torch
from PIL import Image, ImageOps
from safetensors.torch import load_file
from torchvision.transforms.functional import center_crop
from transformers import AutoImageProcessor, AutoModel

# The classifier reads the tokens after this many blocks.
DEPTHS = (4, 6, 8, 10, 12)


def main(folder: str, *paths: str) -> None:
    torch.set_grad_enabled(False)
    model = AutoModel.from_pretrained(folder)
    prepare = AutoImageProcessor.from_pretrained(folder)
    classifier = load_file(f"{folder}/classifier.safetensors")
    for path in paths:
        photo = ImageOps.exif_transpose(Image.open(path)).convert("RGB")
        # The crop of transformers lies one pixel apart from that of the training for some shapes.
        pixels = prepare(photo, do_center_crop=False, return_tensors="pt")["pixel_values"]
        states = model(center_crop(pixels, [prepare.crop_size["height"]]), output_hidden_states=True).hidden_states
        features = []
        for depth in DEPTHS:
            tokens = model.layernorm(states[depth][0])
            features += [tokens[0], tokens[1:].mean(0)]
        scores = classifier["classifier.weight"] @ torch.cat(features) + classifier["classifier.bias"]
        print(path, model.config.id2label[int(scores.argmax())], f"{scores.softmax(0).max():.4f}")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
