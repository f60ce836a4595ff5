#!/usr/bin/env python3
"""Classifies photos with a tuned transformer, after `ffp2p export MODEL --format transformers --out FOLDER`.

    python examples/load_in_transformers.py FOLDER PHOTO...

Needs torch, torchvision, transformers and pillow.
"""

import sys

import torch
from PIL import Image, ImageOps
from safetensors.torch import load_file
from torchvision.transforms.functional import center_crop
from transformers import AutoImageProcessor, AutoModelForImageClassification

# The classifier reads the tokens after this many blocks, unless the configuration lists others.
DEPTHS = (4, 6, 8, 10, 12)


def standardized(tokens: torch.Tensor) -> torch.Tensor:
    return torch.layer_norm(tokens, tokens.shape[-1:], eps=1e-6)


def main(folder: str, *paths: str) -> None:
    torch.set_grad_enabled(False)
    whole = AutoModelForImageClassification.from_pretrained(folder)
    config = whole.config
    is_siglip = config.model_type == "siglip"
    model = whole.vision_model if is_siglip else whole.base_model
    prepare = AutoImageProcessor.from_pretrained(folder)
    classifier = load_file(f"{folder}/classifier.safetensors")
    for path in paths:
        photo = ImageOps.exif_transpose(Image.open(path)).convert("RGB")
        # The crop of transformers lies one pixel apart from that of the training for some shapes.
        pixels = prepare(photo, do_center_crop=False, return_tensors="pt")["pixel_values"]
        outputs = model(center_crop(pixels, [prepare.crop_size["height"]]), output_hidden_states=True)
        features = []
        for depth in getattr(config, "classifier_depths", DEPTHS):
            tokens = standardized(outputs.hidden_states[depth][0])
            features += [tokens.mean(0)] if is_siglip else [tokens[0], tokens[1:].mean(0)]
        if is_siglip and outputs.pooler_output is not None:
            features.append(standardized(outputs.pooler_output[0]))
        scores = classifier["classifier.weight"] @ torch.cat(features) + classifier["classifier.bias"]
        print(path, config.id2label[int(scores.argmax())], f"{scores.softmax(0).max():.4f}")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
