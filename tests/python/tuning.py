#!/usr/bin/env python3
"""Whether the README's lines for photos work on three machines, one of which is killed, and what their model is worth.

    unshare -rn python tests/python/tuning.py target/debug/ffp2p RESNET DINOV2

Those are model.safetensors of timm/resnet18.tv_in1k and facebook/dinov2-small; only the first machine has them.
Needs numpy, onnxruntime, pillow, safetensors, timm and transformers, and a network namespace of its own.
"""

import json
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import numpy as np
import onnxruntime
import timm
import torch
from manual import ROOT, start
from PIL import Image
from safetensors.numpy import load_file
from transformers import pipeline

SIDE = 96


def make_files(folder):
    random = np.random.default_rng(1)
    for number in range(20):
        path = folder / "cells" / ["pale", "red"][number % 2] / f"{number}.png"
        path.parent.mkdir(parents=True, exist_ok=True)
        tones = random.integers(0, [255, 255 - 90 * (number % 2), 255], (12, 16, 3), np.uint8)
        Image.fromarray(tones).resize((128, 100)).save(path)
    # No model can tell these from the pale ones, so the quick model leaves room for a tuning.
    random = np.random.default_rng(2)
    (folder / "cells/wan").mkdir()
    for number in range(10):
        tones = random.integers(0, 255, (12, 16, 3), np.uint8)
        Image.fromarray(tones).resize((128, 100)).save(folder / f"cells/wan/w{number}.png")
    Image.open(path).resize((400, 300)).save(folder / "photo.jpg")


def give_weights(home, resnet, dinov2):
    models = home / ".cache/ffp2p/models"
    models.mkdir(parents=True)
    shutil.copy(resnet, models / "resnet18.safetensors")
    shutil.copy(dinov2, models / "dinov2.safetensors")


def run(command, program, folder, home):
    print(command, flush=True)
    process = start(command, program, folder, home)
    said = process.communicate()[0]
    assert process.returncode == 0, said
    return said


def until(node, pattern):
    """What a node says up to this pattern."""
    said = ""
    while not re.search(pattern, said):
        line = node.stdout.readline()
        assert line, said
        said += line
    return said


def model_in(said):
    return re.search(r"model ([0-9a-f]{64})", said)[1]


def kill(node):
    """The node is a child of `timeout`."""
    subprocess.run(["pkill", "-KILL", "-P", str(node.pid)], check=True)
    node.wait()


def follow_readme(program, folder):
    blocks = re.findall(r"```sh\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL)
    lines = [line.split("#")[0].strip() for block in blocks for line in block.splitlines() if line.startswith("ffp2p ")]
    at = next(at for at, line in enumerate(lines) if "--tune" in line)
    tune, join, export, predict = lines[at : at + 4]
    # These photos are fewer than the example's.
    predict = predict.rsplit(maxsplit=1)[0] + " photo.jpg"
    run("ffp2p train --data folder:cells --out quick.safetensors", program, folder, "first")
    nodes = [start(command, program, folder, home) for command, home in [(tune, "first"), (join, "b"), (join, "c")]]
    try:
        first, second, third = nodes
        # It has the photos and the weights from its peers, and holds a part of the work if any was left.
        until(third, r"\(this node\) took|done in")
        kill(third)
        said = until(first, r"model [0-9a-f]{64}")
        for words in ("the photos leave this machine", "with four such machines", "the result is the"):
            assert words in said, said
        model = model_in(said)
        assert model_in(until(second, r"model [0-9a-f]{64}")) == model
        assert "trained" in run("ffp2p status", program, folder, "d")
        run(export, program, folder, "b")
        assert "red" in run(predict, program, folder, "d")
    finally:
        for node in nodes:
            node.terminate()
            node.communicate()
    file = predict.split()[2]
    assert model_in(run(f"ffp2p verify {file} --data folder:cells", program, folder, "first")) == model


def early_fit_gives_the_same_run(program, folder):
    """With an empty cache, `join` fits the quick model before it has the features of the test photos."""
    runs = []
    for command, home in [("join", "uncached"), ("train", "first")]:
        node = start(f"ffp2p {command} --data folder:cells --tune --store none --json", program, folder, home)
        said = until(node, '"event":"ready"')
        kill(node)
        assert not re.search(r'"stage":"quick-model".*"stage":"(features|select)"', said, re.DOTALL), said
        runs += re.findall(r'"run":"(\w{64})"', said)[-1:]
    assert runs[0] == runs[1]


def by_timm(file, photos):
    network = timm.create_model("resnet18", num_classes=2, checkpoint_path=str(file)).eval()
    prepare = timm.data.create_transform(SIDE, crop_pct=1.0, interpolation="bicubic")
    with torch.no_grad():
        return network(torch.stack([prepare(photo) for photo in photos])).softmax(1).numpy()


def answers_of_onnx_agree(program, folder, flags):
    """Tunes a model. Returns some photos, and the probabilities of its answers for them."""
    run(f"ffp2p train --data folder:cells --tune --compare false {flags} --out tuned", program, folder, "first")
    paths = sorted(folder.glob("cells/*/1?.png"))
    said = run(f"ffp2p predict tuned --json --precise {' '.join(map(str, paths))}", program, folder, "first")
    ours = [json.loads(line)["probability"] for line in said.splitlines()]
    run("ffp2p export tuned --out tuned.onnx", program, folder, "first")
    session = onnxruntime.InferenceSession(folder / "tuned.onnx")
    planes = [np.ascontiguousarray(np.asarray(Image.open(path)).transpose(2, 0, 1))[None] for path in paths]
    # The graph resizes in floating point, so some pixels are rounded the other way.
    np.testing.assert_allclose([session.run(None, {"image": it})[1].max() for it in planes], ours, atol=1e-2)
    return paths, ours


def shapes_in(file):
    return {name: it.shape for name, it in load_file(file).items() if "num_batches" not in name}


def export_resnet(program, folder, weights):
    paths, ours = answers_of_onnx_agree(program, folder, "--features resnet18")
    run("ffp2p export tuned --format timm --out timm.safetensors", program, folder, "d")
    assert shapes_in(folder / "timm.safetensors") == shapes_in(weights) | {"fc.weight": (2, 512), "fc.bias": (2,)}
    np.testing.assert_allclose(by_timm(folder / "timm.safetensors", map(Image.open, paths)).max(1), ours, atol=1e-4)
    print("timm agrees")


def export_dinov2(program, folder, weights):
    paths, ours = answers_of_onnx_agree(program, folder, "--epochs 4")
    Image.new("RGB", (99, 99), "white").save(folder / "wall.png")
    assert "unlike the training photos" in run("ffp2p predict tuned wall.png", program, folder, "first")
    said = run("ffp2p export tuned --format transformers --out dinov2", program, folder, "first")
    assert "can differ from those of `predict`; they agree on" in said, said
    head = {"classifier.weight": (2, 768), "classifier.bias": (2,)}
    assert shapes_in(folder / "dinov2/model.safetensors") == shapes_in(weights) | head
    script = ROOT / "examples/load_in_transformers.py"
    lines = subprocess.check_output([sys.executable, script, folder / "dinov2", *paths]).splitlines()
    np.testing.assert_allclose([float(line.split()[-1]) for line in lines], ours, atol=1e-2)
    answers = pipeline("image-classification", str(folder / "dinov2"))(list(map(str, paths)))
    assert [ranked[0]["label"] for ranked in answers] == [path.parent.name for path in paths]
    said = run("ffp2p export tuned --format transformers --out unfitted", program, folder, "uncached")
    assert "was not fitted" in said, said
    assert shapes_in(folder / "unfitted/model.safetensors") == shapes_in(weights) | head
    print("transformers agrees")


def main(program, resnet, dinov2):
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    program = Path(program).resolve()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        make_files(folder)
        give_weights(folder / "first", resnet, dinov2)
        follow_readme(program, folder)
        give_weights(folder / "uncached", resnet, dinov2)
        early_fit_gives_the_same_run(program, folder)
        shutil.rmtree(folder / "cells/wan")
        export_resnet(program, folder, resnet)
        export_dinov2(program, folder, dinov2)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) == 4 else __doc__)
