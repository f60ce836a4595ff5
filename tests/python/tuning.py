#!/usr/bin/env python3
"""Whether the README's lines for photos work on three machines, one of which is killed, and what their model is worth.

    unshare -rn python tests/python/tuning.py target/debug/ffp2p WEIGHTS

WEIGHTS is model.safetensors of timm/resnet18.tv_in1k; only the first machine has it. Needs numpy, onnxruntime,
pillow and safetensors, and a network namespace of its own. With timm installed, its answers are compared too.
"""

import importlib.util
import json
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import numpy as np
import onnxruntime
from manual import ROOT, start
from PIL import Image
from safetensors.numpy import load_file

SIDE = 96


def make_files(folder, weights):
    random = np.random.default_rng(1)
    for number in range(20):
        path = folder / "cells" / ["pale", "red"][number % 2] / f"{number}.png"
        path.parent.mkdir(parents=True, exist_ok=True)
        tones = random.integers(0, [255, 255 - 90 * (number % 2), 255], (12, 16, 3), np.uint8)
        Image.fromarray(tones).resize((128, 100)).save(path)
    Image.open(path).resize((400, 300)).save(folder / "photo.jpg")
    models = folder / "first/.cache/ffp2p/models"
    models.mkdir(parents=True)
    shutil.copy(weights, models / "resnet18.safetensors")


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
    lines = [line for block in blocks for line in block.splitlines() if line.startswith("ffp2p ")]
    at = next(at for at, line in enumerate(lines) if "--tune" in line)
    quick, tune, join, export, predict = lines[at - 1 : at + 4]
    run(quick, program, folder, "first")
    nodes = [start(command, program, folder, home) for command, home in [(tune, "first"), (join, "b"), (join, "c")]]
    try:
        first, second, third = nodes
        # It has the photos and the weights from its peers, and holds a part of the work if any was left.
        until(third, r"\(this node\) took|done in")
        kill(third)
        said = until(first, r"quick \d+\.\d %")
        for words in ("the photos leave this machine", "with four such machines"):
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
    assert model_in(run(f"ffp2p verify {file}", program, folder, "b")) == model
    return file


def by_timm(file, photos):
    import timm
    import torch

    network = timm.create_model("resnet18", num_classes=2, checkpoint_path=str(file)).eval()
    prepare = timm.data.create_transform(SIDE, crop_pct=1.0, interpolation="bicubic")
    with torch.no_grad():
        return network(torch.stack([prepare(photo) for photo in photos])).softmax(1).numpy()


def compare_exports(program, folder, file, weights):
    paths = sorted(folder.glob("cells/*/1?.png"))
    said = run(f"ffp2p predict {file} --json {' '.join(map(str, paths))}", program, folder, "d")
    ours = [json.loads(line)["probability"] for line in said.splitlines()]
    photos = [Image.open(path) for path in paths]
    run(f"ffp2p export {file} --out tuned.onnx", program, folder, "d")
    session = onnxruntime.InferenceSession(folder / "tuned.onnx")
    planes = [np.ascontiguousarray(np.asarray(photo).transpose(2, 0, 1))[None] for photo in photos]
    # The graph resizes in floating point, so some pixels are rounded the other way.
    np.testing.assert_allclose([session.run(None, {"image": it})[1].max() for it in planes], ours, atol=1e-2)
    run(f"ffp2p export {file} --format timm --out timm.safetensors", program, folder, "d")
    shapes = {name: it.shape for name, it in load_file(weights).items() if "num_batches" not in name}
    found = {name: it.shape for name, it in load_file(folder / "timm.safetensors").items()}
    assert found == shapes | {"fc.weight": (2, 512), "fc.bias": (2,)}
    if importlib.util.find_spec("timm"):
        np.testing.assert_allclose(by_timm(folder / "timm.safetensors", photos).max(1), ours, atol=1e-4)
        print("timm agrees")


def main(program, weights):
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    program = Path(program).resolve()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        make_files(folder, weights)
        compare_exports(program, folder, follow_readme(program, folder), weights)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) == 3 else __doc__)
