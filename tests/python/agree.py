#!/usr/bin/env python3
"""Whether a model says the same in other programs: ffp2p predict, onnxruntime, OpenCV, NumPy, and PyTorch if it is installed.

    python tests/python/agree.py target/debug/ffp2p path/to/t10k-images-idx3-ubyte

Trains dense networks for each objective and classifier and a convolutional one, and asks all of them about 10,000
images. All labels have to be equal, and all probabilities to within 1e-5; to within 1e-4 where goodness classifies: it
is a sum of hundreds, of which a float keeps seven digits. Needs numpy, onnxruntime, opencv-python-headless and pillow; PyTorch: safetensors.
"""
import json
import pathlib
import subprocess
import sys
import tempfile

import cv2
import numpy as np
import onnxruntime
from PIL import Image

EXAMPLES = pathlib.Path(__file__).parents[2] / "examples"
sys.path.insert(0, str(EXAMPLES))
import load_in_python  # noqa: E402

MODELS = {
    "dense, goodness": ["--layers", "784,100,100", "--shards", "2"],
    "dense, by goodness": ["--layers", "784,200,200", "--classifier", "goodness"],
    "activities": ["--layers", "784,100,100", "--shards", "2", "--goodness", "activities"],
    "SymBa, by the goodness of activities": ["--layers", "784,200,200", "--loss", "symba", "--goodness", "activities", "--classifier", "goodness"],
    "hybrids": ["--layers", "784,100,100,100", "--negative-data", "hybrids"],
    "goodness head": ["--layers", "1x28x28,16c3p2+32c3,32c3p2", "--goodness-head"],
    "goodness head of activities": ["--layers", "1x28x28,24c3p2,48c3,64", "--goodness-head", "--goodness", "activities", "--shards", "2"],
    "three layers, by goodness": ["--layers", "784,200,200,200", "--classifier", "goodness"],
    "dense, softmax": ["--layers", "784,100,100", "--objective", "softmax"],
    "convolutional": ["--layers", "1x28x28,8c3p2+16c3,16c3,40", "--objective", "softmax", "--head", "mlp", "--whiten",
                      "--views", "2"],
    "heads with filters": ["--layers", "1x28x28,16c3p2,16c3", "--objective", "softmax", "--head", "conv",
                           "--shards", "2", "--keep-brightness"],
}


def by_onnx(ffp2p, model, images):
    """Names and probabilities by onnxruntime."""
    file = model.with_suffix(".onnx")
    subprocess.run([ffp2p, "export", model, "--out", file], check=True, stdout=subprocess.DEVNULL)
    session = onnxruntime.InferenceSession(file)
    names = json.loads(session.get_modelmeta().custom_metadata_map["ffp2p.classes"])
    parts = [session.run(None, {"image": images[at : at + 500]}) for at in range(0, len(images), 500)]
    labels, probabilities = (np.concatenate(part) for part in zip(*parts))
    return names, labels, probabilities


def by_opencv(model, images):
    """Probabilities by OpenCV, image by image."""
    network = cv2.dnn.readNetFromONNX(str(model.with_suffix(".onnx")))
    for image in images:
        network.setInput(image[None])
        yield network.forward("probabilities")[0]


def check_table(ffp2p, folder):
    """A missing number is the same in ONNX as in `predict`."""
    table, new, model = folder / "table.csv", folder / "new.csv", folder / "table.safetensors"
    table.write_text("x,y,kind\n" + "".join(f"{i % 3 * 10 + i % 7},{i % 5},{'abc'[i % 3]}\n" for i in range(200)))
    new.write_text("x,y\n22,\n,3\n")
    for words in (["train", "--store=none", "--epochs=5", f"--data=csv:{table}", "--out", model],
                  ["export", model, "--out", folder / "table.onnx"], ["predict", model, new, "--json"]):
        said = subprocess.run([ffp2p, *words], check=True, stdout=subprocess.PIPE, text=True).stdout
    _, found = onnxruntime.InferenceSession(folder / "table.onnx").run(None, {"row": [[22, np.nan], [np.nan, 3]]})
    np.testing.assert_allclose(found.max(1), [json.loads(line)["probability"] for line in said.splitlines()], atol=1e-5)


def check_photos(ffp2p, folder, images, crop):
    """An ONNX file with a backbone takes photos of any size, and answers as `predict` does."""
    model, sizes = folder / "backbone.safetensors", [(320, 240), (100, 333), (1001, 700), (224, 224)]
    for number, image in enumerate(images[:24]):
        path = folder / "coloured" / "ab"[number % 2] / f"{number:02}.png"
        path.parent.mkdir(parents=True, exist_ok=True)
        planes = np.stack([image[0], images[number + 30][0], 255 - image[0]], axis=2)
        Image.fromarray(planes).resize(sizes[number // 2 % 4]).save(path)
    paths = sorted((folder / "coloured").glob("*/*"))[::3]
    for words in (["train", "--store=none", "--epochs=10", f"--crop={crop}", f"--data=folder:{folder / 'coloured'}", "--out", model],
                  ["export", model, "--out", model.with_suffix(".onnx")], ["predict", model, *paths, "--json", "--precise"]):
        said = subprocess.run([ffp2p, *words], check=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True).stdout
    photos = [np.ascontiguousarray(np.asarray(Image.open(path)).transpose(2, 0, 1)) for path in paths]
    session = onnxruntime.InferenceSession(model.with_suffix(".onnx"))
    ours = [json.loads(line)["probability"] for line in said.splitlines()]
    # A feature near the middle between two bytes may be rounded the other way.
    np.testing.assert_allclose([session.run(None, {"image": it[None]})[1].max() for it in photos], ours, atol=5e-3)
    np.testing.assert_allclose([it.max() for it in by_opencv(model, photos)], ours, atol=5e-3)
    print(f"a backbone, --crop {crop}: onnxruntime and OpenCV agree on {len(paths)} photos of four sizes")


def by_numpy(model, images):
    """Probabilities by the example for NumPy."""
    file = load_in_python.load(model)
    parts = [load_in_python.probabilities(images[at : at + 500], *file) for at in range(0, len(images), 500)]
    return np.concatenate(parts)


def by_torch(model, images):
    """Probabilities by PyTorch, or nothing where it is not installed."""
    try:
        import torch
    except ImportError:
        return None
    from load_in_pytorch import Model

    network = Model(model)
    with torch.no_grad():
        parts = [network(torch.tensor(images[at : at + 500])) for at in range(0, len(images), 500)]
    return torch.cat(parts).numpy()


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    ffp2p, file = sys.argv[1], pathlib.Path(sys.argv[2])
    images = load_in_python.read_idx(file.parent, file.name.removesuffix(".gz"))[:, None]
    with tempfile.TemporaryDirectory() as folder:
        folder = pathlib.Path(folder)
        check_table(ffp2p, folder)
        check_photos(ffp2p, folder, images, "true")
        check_photos(ffp2p, folder, images, "false")
        photos = folder / "photos"
        photos.mkdir()
        for number, image in enumerate(images):
            Image.fromarray(image[0]).save(photos / f"{number:05}.png", compress_level=1)
        for name, flags in MODELS.items():
            model = folder / "model.safetensors"
            train = [ffp2p, "train", "--data", "digits:3000+500", "--epochs", "2", "--store", "none", "--out", model]
            subprocess.run(train + flags, check=True, stdout=subprocess.DEVNULL)
            said = subprocess.run([ffp2p, "predict", model, photos, "--json", "--top", "10"], check=True,
                                  capture_output=True, text=True).stdout.splitlines()
            names, labels, probabilities = by_onnx(ffp2p, model, images)
            ours = np.zeros_like(probabilities)
            for row, line in zip(ours, said, strict=True):
                for it in json.loads(line)["top"]:
                    row[names.index(it["label"])] = it["probability"]
            bound = 1e-4 if "goodness" in flags else 1e-5
            others = [("onnxruntime", probabilities), ("NumPy", by_numpy(model, images)),
                      ("PyTorch", by_torch(model, images))]
            for other, found in others:
                if found is None:
                    continue
                equal = int((found.argmax(1) == ours.argmax(1)).sum())
                worst = np.abs(found - ours).max()
                print(f"{name}: {equal} of {len(images)} labels equal in {other}, probabilities to within {worst:.1e}")
                if equal < len(images) or worst > bound:
                    sys.exit("they do not agree")
            assert (labels == probabilities.argmax(1)).all()
            np.testing.assert_allclose(list(by_opencv(model, images[:50])), ours[:50], atol=10 * bound)


if __name__ == "__main__":
    main()
