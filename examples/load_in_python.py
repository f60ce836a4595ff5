#!/usr/bin/env python3
"""Ask an exported model what pictures show, with numpy alone.

    pip install numpy pillow
    python examples/load_in_python.py model.safetensors photo.png another.jpg
    python examples/load_in_python.py model.safetensors path/to/mnist

Prints the likeliest class of each picture and its probability, as `ffp2p predict` does. For a folder with the IDX test
files of MNIST (t10k-*), packed or not, prints the accuracy of both classifiers, which is what `ffp2p eval` prints, to
within a sample that rounding decides.

The network is: where the spec asks for it, subtract each image's mean and scale the rest to mean
square 1; write the label over the first pixels, or before them where labels have slots of
their own; scale the row to mean square 1; then for each layer h = relu(W x + b), goodness =
sum(h^2), and h scaled to mean square 1 goes up (with `--goodness activities`: sum(h), and mean 1). With shards, each group of neurons is scaled by
itself. A network trained for the softmax objective has no label in its input: its heads' answers
are summed over all layers, or the last one's is taken. With batch normalisation (and so with
convolutions) a layer is: product, pooling, running mean and variance, bias, ReLU; the last head
answers, from the map averaged to 4 x 4 places, with `mlp` through a hidden layer, with `conv` through two
convolutions, of which the first reads up to 7 x 7. Where images are whitened, the first layer reads the means and
differences of 2 x 2 pixels, colour by colour.
"""
import gzip
import json
import pathlib
import sys

import numpy as np


def load(path):
    """The metadata and the tensors of a safetensors file: the header's length, the header, and all numbers."""
    data = pathlib.Path(path).read_bytes()
    start = 8 + int.from_bytes(data[:8], "little")
    header = json.loads(data[8:start])
    metadata, tensors = header.pop("__metadata__"), {}
    for name, it in header.items():
        begin, end = it["data_offsets"]
        tensors[name] = np.frombuffer(data[start + begin : start + end], "<f4").reshape(it["shape"])
    return metadata, tensors


def on_background(image, metadata):
    """The planes of an image, inverted if it is dark on light and the model learnt light on dark, or the reverse."""
    grey = image.astype(int).sum(axis=0) // len(image)
    edge = np.sort(np.concatenate([grey[0], grey[-1], grey[1:-1, 0], grey[1:-1, -1]]))
    low, high, middle = edge[len(edge) // 4], edge[len(edge) * 3 // 4], (grey.min() + grey.max()) // 2
    learnt = json.loads(metadata.get("ffp2p.background", "{}"))
    if "dark" in learnt and low > middle:
        paper, ink, new_paper, new_ink = low, grey.min(), learnt["dark"], 255
    elif "light" in learnt and high <= middle < grey.max():
        paper, ink, new_paper, new_ink = high, grey.max(), learnt["light"], 0
    else:
        return image
    strength = np.clip((image.astype(int) - paper) * 255 // (ink - paper), 0, 255)
    return image if abs(paper - new_paper) < 48 else new_paper + np.trunc((new_ink - new_paper) * strength / 255)


def picture(path, metadata):
    """A picture as the model sees it, planes x rows x columns: on white, cut to the centred square and resized."""
    from PIL import Image, ImageOps

    planes, rows, columns = (int(n) for n in metadata["ffp2p.image"].split("x"))
    image = ImageOps.exif_transpose(Image.open(path))
    if image.mode.startswith("I"):
        bits = json.loads(metadata["ffp2p.spec"])["form"].get("conventions", {}).get("bits", 16)
        image = Image.fromarray(np.clip(np.asarray(image) >> (bits - 8), 0, 255).astype(np.uint8))
    image = image.convert("RGBA")
    image = Image.alpha_composite(Image.new("RGBA", image.size, "white"), image).convert("RGB")
    image = ImageOps.fit(image, (columns, rows), Image.Resampling.BOX)
    image = np.asarray(image).transpose(2, 0, 1) if planes == 3 else np.asarray(image.convert("L"))[None]
    return on_background(image, metadata)


def read_idx(folder, stem):
    """The bytes of an IDX file as an array, packed or not."""
    for name in (stem, stem + ".gz"):
        path = pathlib.Path(folder) / name
        if path.exists():
            data = path.read_bytes()
            data = gzip.decompress(data) if name.endswith(".gz") else data
            shape = np.frombuffer(data, ">u4", data[3], 4)
            return np.frombuffer(data, np.uint8, offset=4 + 4 * data[3]).reshape(shape)
    sys.exit(f"{folder}: there is no {stem}, packed or not")


def scaled(x, groups=1, power=2):
    """Each group of each row with mean square 1, or with mean 1 for a power of 1; rows of zeros stay zero."""
    parts = x.reshape(len(x), groups, -1)
    rms = (parts**power).mean(axis=2, keepdims=True) ** (1 / power)
    return (parts / np.where(rms > 0, rms, 1)).reshape(x.shape)


POWERS = {"squares": 2, "activities": 1}


def pass_up(x, layers, network):
    """The goodness (one per image) and the outputs of every layer."""
    power = POWERS[network.get("contrast", {}).get("goodness", "squares")]
    for weight, bias in layers:
        h = np.maximum(x @ weight.T + bias, 0)
        x = scaled(h, network["shards"], power)
        yield (h**power).sum(axis=1), x


def convolved(x, weight, pools):
    """Images (N x planes x rows x columns) filtered by 3 x 3 places and pooled by 2 x 2."""
    padded = np.pad(x, ((0, 0), (0, 0), (1, 1), (1, 1)))
    patches = np.lib.stride_tricks.sliding_window_view(padded, (3, 3), axis=(2, 3))
    x = np.einsum("ncyxij,ocij->noyx", patches, weight, optimize=True)
    if not pools:
        return x
    n, c, h, w = x.shape
    return x[:, :, : h // 2 * 2, : w // 2 * 2].reshape(n, c, h // 2, 2, w // 2, 2).max(axis=(3, 5))


def averaged(x, most):
    """Maps as their heads read them: so many averages a side, or the side where that is less."""
    for axis in (2, 3):
        side = x.shape[axis]
        count = min(most, side)
        parts = [range(i * side // count, -(-(i + 1) * side // count)) for i in range(count)]
        x = np.stack([x.take(part, axis).mean(axis) for part in parts], axis)
    return x


COLOURS = np.array([[1, 1, 1], [1, 0, -1], [1, -2, 1]]) / np.sqrt([[3], [2], [6]])
DEVIATIONS = [[3.0, 0.7, 0.75, 0.3], [1.1, 0.075, 0.09, 0.05], [0.55, 0.05, 0.055, 0.05]]


def whitened(x):
    """Images (N x planes x rows x columns) as mean and differences of 2 x 2 pixels for each colour, above
    and below zero, in units of their deviations."""
    planes = x.shape[1]
    colours = np.einsum("kc,ncyx->nkyx", COLOURS, np.broadcast_to(x, (len(x), 3, *x.shape[2:])))
    a = np.pad(colours[:, :planes], ((0, 0), (0, 0), (0, 1), (0, 1)), mode="edge")
    a, b, c, d = a[..., :-1, :-1], a[..., :-1, 1:], a[..., 1:, :-1], a[..., 1:, 1:]
    values = np.stack([a + b + c + d, a - b + c - d, a + b - c - d, a - b - c + d], axis=2)
    values /= 2 * np.array(DEVIATIONS)[:planes, :, None, None]
    both = np.maximum(np.stack([values, -values], axis=3), 0)
    return both.reshape(len(x), -1, *x.shape[2:]).astype(np.float32)


def views(images, count):
    """The images, their mirror images, and both moved by a pixel down and right, and up and left."""
    padded = np.pad(images, ((0, 0), (0, 0), (1, 1), (1, 1)), mode="reflect")
    height, width = images.shape[2:]
    for view in range(count):
        at, mirrored = [1, 0, 2][view // 2], view % 2 == 1
        source = padded[..., ::-1] if mirrored else padded
        yield source[:, :, at : at + height, at : at + width]


def by_maps(x, network, get):
    """The logits of the last head of a network with batch normalisation."""
    words = network["layers"]
    if network.get("whiten", False):
        x = whitened(x)
    for i, word in enumerate(words[1:]):
        # A pair, such as 64c3p2+64c3, has a convolution `first` below the layer's own.
        parts = str(word).split("+")
        for part, name in zip(parts, [f"layers.{i}.first", f"layers.{i}"][-len(parts) :]):
            weight, bias, mean, var = (get(f"{name}.{of}") for of in ("weight", "bias", "running_mean", "running_var"))
            if weight.ndim == 4:
                x = convolved(x, weight, part.endswith("p2"))
            else:
                x = (x.reshape(len(x), -1) @ weight.T)[:, :, None, None]
            x = (x - mean[:, None, None]) / np.sqrt(var + 1e-5)[:, None, None]
            x = np.maximum(x + bias[:, None, None], 0)
    head, shards = network.get("head", "linear"), network["shards"]
    contrast = network.get("contrast", {})
    if contrast.get("goodness_head"):
        # In each shard, each class owns a group of channels.
        goodness = (x ** POWERS[contrast["goodness"]]).mean(axis=(2, 3)).reshape(len(x), shards, -1).mean(axis=1)
        edges = np.arange(1, network["classes"]) * goodness.shape[1] // network["classes"]
        return contrast["scale"] * np.stack([group.mean(axis=1) for group in np.split(goodness, edges, axis=1)], axis=1)
    x = averaged(x, 7 if head == "conv" else 4)
    for layer in {"linear": [], "mlp": ["head"], "conv": ["head", "head.next"]}[head]:
        # Each shard has hidden units of its own, which read its channels alone.
        weight = get(f"layers.{i}.{layer}.weight")
        mean, var = (get(f"layers.{i}.{layer}.running_{of}")[:, None, None] for of in ("mean", "var"))
        parts = zip(np.split(x, shards, axis=1), np.split(weight, shards))
        if weight.ndim == 4:
            parts = [convolved(part, own, False) for part, own in parts]
        else:
            parts = [(part.reshape(len(x), -1) @ own.T)[:, :, None, None] for part, own in parts]
        x = np.maximum((np.concatenate(parts, axis=1) - mean) / np.sqrt(var + 1e-5), 0)
        x = averaged(x, 4)
    return x.reshape(len(x), -1) @ get(f"heads.{i}.weight").T


def scores(images, network, tensors):
    """The scores of each class by the heads (one neutral pass), and by goodness (one pass per label) or, with
    the softmax objective, by the last head alone."""
    get, depth = tensors.get, range(len(network["layers"]) - 1)
    layers = [(get(f"layers.{i}.weight"), get(f"layers.{i}.bias")) for i in depth]
    heads = [get(f"heads.{i}.weight") for i in depth]
    classes, strength = network["classes"], network["label_strength"]
    x = images.reshape(len(images), -1).astype(np.float32) / 255
    if network.get("contrast_normalization", False):
        x = scaled(x - x.mean(axis=1, keepdims=True))
    prepared = scaled
    if network.get("standardized", False):
        x, prepared = (x * 255 - 128) / 32, np.asarray
    if network.get("norm") == "batch":
        shape = [int(n) for n in str(network["layers"][0]).split("x")]
        x = x.reshape(len(x), *(shape if len(shape) == 3 else (shape[0], 1, 1)))
        seen = views(x, network.get("views", 1))
        if network.get("contrast_normalization", False):
            seen = [it - it.mean(axis=(1, 2, 3), keepdims=True) for it in seen]
        logits = np.mean([by_maps(prepared(it), network, get) for it in seen], axis=0)
        return logits, logits
    if network["objective"] == "softmax":
        outputs = [out for _, out in pass_up(prepared(x), layers, network)]
        logits = [out @ head.T for out, head in zip(outputs, heads)]
        return np.mean(logits, axis=0), logits[-1]
    first = 1 if len(layers) > 1 else 0
    if network["label_embedding"] == "none":
        outputs = [out for _, out in pass_up(prepared(x), layers, network)]
        logits = sum(out @ head.T for out, head in zip(outputs[first:], heads[first:]))
        return logits, logits
    if network["label_embedding"] == "append":
        x = np.pad(x, ((0, 0), (classes, 0)))
    x[:, :classes] = strength / classes
    outputs = [out for _, out in pass_up(scaled(x), layers, network)]
    logits = sum(out @ head.T for out, head in zip(outputs[first:], heads[first:]))
    goodness = []
    for label in range(classes):
        x[:, :classes] = 0
        x[:, label] = strength
        good = [good for good, _ in pass_up(scaled(x), layers, network)]
        goodness.append(sum(good[first:]))
    return logits, np.transpose(goodness)


def probabilities(images, metadata, tensors):
    """N x classes for images (N x planes x rows x columns, 0 to 255), by the classifier of the run."""
    spec = json.loads(metadata["ffp2p.spec"])
    found = scores(images, spec["network"], tensors)[spec["classifier"] == "goodness"].astype(float)
    powers = np.exp(found - found.max(axis=1, keepdims=True))
    return powers / powers.sum(axis=1, keepdims=True)


def main():
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    metadata, tensors = load(sys.argv[1])
    if "ffp2p.table" in metadata:
        sys.exit("this model is asked about rows of a table: export it as ONNX for that")
    if "ffp2p.backbone" in metadata:
        sys.exit("this model reads the features of a pretrained network: export it as ONNX, which contains both")
    if "ffp2p.task" in metadata:
        sys.exit("this model predicts a number or several labels: export it as ONNX for that")
    if "layers.0.stem.weight" in tensors:
        sys.exit("this model is a ResNet: export it as ONNX, or with --format timm")
    if pathlib.Path(sys.argv[2]).is_dir():
        return judge(sys.argv[2], metadata, tensors)
    names = json.loads(metadata["ffp2p.classes"])
    for path in sys.argv[2:]:
        (found,) = probabilities(picture(path, metadata)[None], metadata, tensors)
        print(f"{path}: {names[found.argmax()]} {100 * found.max():.1f} %")


def judge(folder, metadata, tensors):
    """Prints the accuracy on the test images of MNIST."""
    print("model", metadata["ffp2p.model"])
    network = json.loads(metadata["ffp2p.spec"])["network"]
    images = read_idx(folder, "t10k-images-idx3-ubyte")
    labels = read_idx(folder, "t10k-labels-idx1-ubyte")
    right = np.zeros(2)
    for at in range(0, len(labels), 1000):
        part = slice(at, at + 1000)
        right += [(it.argmax(axis=1) == labels[part]).sum() for it in scores(images[part], network, tensors)]
    other = "last layer" if network["objective"] == "softmax" else "goodness"
    print(f"{'softmax':10} {100 * right[0] / len(labels):.2f} %")
    if network["objective"] == "softmax" or network["label_embedding"] != "none":
        print(f"{other:10} {100 * right[1] / len(labels):.2f} %")


if __name__ == "__main__":
    main()
