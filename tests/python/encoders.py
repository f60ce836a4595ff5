#!/usr/bin/env python3
"""Compares each family of encoders with `transformers`: the features, and the exports of quick and tuned models.

    python tests/python/encoders.py PROGRAM                          # tiny networks with random weights
    python tests/python/encoders.py PROGRAM PHOTOS NETWORK...        # only the features, of real networks and photos
    python tests/python/encoders.py --fixtures tests/encoders        # writes the networks of the Rust tests

Needs torch, torchvision, transformers, onnxruntime and pillow.
"""

import contextlib
import csv
import io
import json
import os
import pathlib
import runpy
import subprocess
import sys
import tempfile

import numpy as np
import onnxruntime
import torch
import transformers
from PIL import Image, ImageOps

EXAMPLE = runpy.run_path(str(pathlib.Path(__file__).parents[2] / "examples/load_in_transformers.py"))
PHOTOS = 12
HASH_BYTES = 32


def run(*words):
    command = [PROGRAM, *map(str, words)]
    folders = {name: os.getcwd() for name in ("XDG_CACHE_HOME", "XDG_STATE_HOME")}
    return subprocess.check_output(command, env=os.environ | folders, stdin=subprocess.DEVNULL, text=True)


def write_photos(pictures, side):
    paths = [pathlib.Path("photos", "ab"[at % 2], f"{at:02}.png") for at in range(len(pictures))]
    for path, picture in zip(paths, pictures, strict=True):
        path.parent.mkdir(parents=True, exist_ok=True)
        ImageOps.fit(picture.convert("RGB"), (side, side)).save(path)
    return sorted(paths)


def reference_image(side):
    y, x, plane = np.indices((side, side, 3))
    return 64 + (x // (5 + 2 * plane) * 37 + y // (7 - plane) * 91 + x // 16 * (y // 12) * 53) % 128


def vectors_of(network, processor, pictures):
    """The features as floats, by photo and vector, and the scale of each vector, as in `readout` of ffp2p-ff."""
    pixels = torch.tensor((np.stack(pictures) / 255 - processor.image_mean) / processor.image_std)
    family = network.config.model_type
    options = {} if family == "dinov2" else {"interpolate_pos_encoding": True}
    outputs = network(pixels.float().permute(0, 3, 1, 2), output_hidden_states=True, **options)
    depth = network.config.num_hidden_layers
    stages = min(depth, 4)
    vectors = []
    scales = []
    for stage in range(1, stages + 1):
        tokens = EXAMPLE["standardized"](outputs.hidden_states[depth * stage // stages])
        if "siglip" not in family:
            vectors.append(tokens[:, 0])
            scales.append(24 if stage < stages else 16)
            tokens = tokens[:, 1:]
        vectors.append(tokens.mean(1))
        scales.append(24 if stage < stages else 16)
    if "siglip" in family:
        vectors.append(EXAMPLE["standardized"](outputs.pooler_output))
        scales.append(16)
    return torch.stack(vectors, 1), torch.tensor(scales)[:, None]


def expectation(name, pictures, native_side):
    network = transformers.AutoModel.from_pretrained(name).float()
    network = getattr(network, "vision_model", network)
    processor = transformers.AutoImageProcessor.from_pretrained(name)
    expected, scales = vectors_of(network, processor, pictures)
    origin, _ = vectors_of(network, processor, [reference_image(native_side)])
    return expected, origin, scales / origin.abs().clamp(min=1)


def check_features(name, paths, native_side):
    pictures = [np.asarray(Image.open(path)) for path in paths]
    run("train", "--data=photos", "--features", name, "--resolution", len(pictures[0]), "--out=quick.safetensors")
    expected, origin, scales = expectation(name, pictures, native_side)
    [cache] = pathlib.Path("ffp2p/data").glob("features-*/content")
    records = np.fromfile(cache, np.uint8).reshape(len(paths), -1)[:, HASH_BYTES:-HASH_BYTES]
    found = (torch.tensor(records).float().view(expected.shape) - 128) / scales + origin
    # The cache has its own order.
    order = torch.cdist(expected.flatten(1), found.flatten(1)).argmin(1)
    assert len(set(order.tolist())) == len(paths), name
    whole = torch.cosine_similarity(found[order].flatten(1), expected.flatten(1))
    each = torch.cosine_similarity(found[order], expected, 2).mean(0)
    print(f"{name}: cosine {whole.mean():.4f}; worst photo {whole.min():.4f}, worst vector {each.min():.4f}")
    assert whole.min() >= 0.99 and each.min() >= 0.99, each


def confidences(model, paths):
    """Those of `predict`, which the ONNX export must share."""
    run("predict", model, "photos", "--out=answers.csv", "--precise")
    with open("answers.csv", encoding="utf-8-sig") as answers:
        own = [float(row["confidence"]) for row in csv.DictReader(answers)]
    run("export", model, "--out=model.onnx")
    pixels = np.stack([np.asarray(Image.open(path)) for path in paths]).transpose(0, 3, 1, 2)
    [exported] = onnxruntime.InferenceSession("model.onnx").run(["probabilities"], {"image": pixels})
    np.testing.assert_allclose(exported.max(1), own, atol=0.02)
    return own


def check_exports(name, paths, side):
    confidences("quick.safetensors", paths)
    flags = ["--tune", "--compare=false", "--batch-size=4", "--lr=0.005", "--out=tuned.safetensors"]
    run("train", "--data=photos", "--features", name, "--resolution", side, *flags)
    # A model is all but certain of the photos that it has learnt.
    paths = write_photos(noise(2), side)
    own = confidences("tuned.safetensors", paths)
    run("export", "tuned.safetensors", "--format=transformers", "--out=exported")
    _, loading = transformers.AutoModelForImageClassification.from_pretrained("exported", output_loading_info=True)
    assert not any(loading.values()), loading
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        EXAMPLE["main"]("exported", *paths)
    np.testing.assert_allclose([float(line.split()[-1]) for line in printed.getvalue().splitlines()], own, atol=0.01)


def noise(seed):
    pixels = np.random.default_rng(seed).integers(0, 256, (PHOTOS, 3, 3, 3), np.uint8)
    return [Image.fromarray(picture) for picture in pixels]


def tiny_networks(width=64):
    """Each with a number format and a resolution. Their own is 48."""
    sizes = {"hidden_size": width, "intermediate_size": width + 16, "num_attention_heads": 2}
    sizes |= {"image_size": 48, "patch_size": 8}
    dinov2 = transformers.Dinov2Config(**sizes, num_hidden_layers=6, mlp_ratio=2)
    yield transformers.Dinov2Model(dinov2), torch.float32, 48
    vit = transformers.ViTConfig(**sizes, num_hidden_layers=2, qkv_bias=False, layer_norm_eps=0.05)
    yield transformers.ViTForImageClassification(vit), torch.float16, 64
    siglip = sizes | {"num_hidden_layers": 5}
    text = sizes | {"num_hidden_layers": 1, "vocab_size": 8}
    yield transformers.SiglipModel(transformers.SiglipConfig(vision_config=siglip, text_config=text)), torch.bfloat16, 40


def save(network, dtype):
    for name, parameter in network.named_parameters():
        is_gain = "norm" in name and name.endswith("weight") or "lambda" in name
        is_matrix = parameter.dim() > 1 and not any(word in name for word in ("position", "cls", "probe"))
        parameter.normal_(float(is_gain), parameter[0].numel() ** -0.5 if is_matrix else 0.3)
    name = f"tiny-{network.config.model_type}"
    network.to(dtype).save_pretrained(name)
    transformers.ViTImageProcessor(size=48, image_mean=[0.4, 0.5, 0.6], image_std=[0.2, 0.3, 0.4]).save_pretrained(name)
    return name


def write_fixtures():
    for network, dtype, side in tiny_networks(16):
        name = save(network, dtype)
        photo = (np.arange(3 * side * side) // 7 % 256).reshape(3, side, side).transpose(1, 2, 0)
        expected, origin, scales = expectation(name, [photo], 48)
        features = (128 + scales * (expected - origin)).round().clamp(0, 255).int().flatten().tolist()
        pathlib.Path(name, "expected.json").write_text(json.dumps({"side": side, "features": features}) + "\n")


def main(photos=None, *names):
    for name in names:
        files = sorted(pathlib.Path(photos).resolve().rglob("*.jpg"))
        pictures = [Image.open(files[at * len(files) // PHOTOS]) for at in range(PHOTOS)]
        with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
            check_features(name, write_photos(pictures, 224), 224)
    for network, dtype, side in [] if names else tiny_networks():
        with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
            name = save(network, dtype)
            paths = write_photos(noise(1), side)
            check_features(name, paths, 48)
            check_exports(name, paths, side)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    torch.manual_seed(1)
    torch.set_grad_enabled(False)
    transformers.logging.set_verbosity_error()
    transformers.logging.disable_progress_bar()
    if sys.argv[1] == "--fixtures":
        os.chdir(sys.argv[2])
        write_fixtures()
    else:
        PROGRAM = os.path.abspath(sys.argv[1])
        main(*sys.argv[2:])
