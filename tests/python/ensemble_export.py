"""Whether the ONNX export of a mean of a quick and a tuned model answers as `ffp2p predict` does.

    python tests/python/ensemble_export.py PROGRAM

Needs numpy, onnxruntime and pillow.
"""

import json
import os
import sys
import tempfile
from pathlib import Path

import numpy as np
import onnxruntime
from PIL import Image
from text_export import ROOT, run


def compare(program):
    random = np.random.default_rng(1)
    photos = {}
    for number in range(120):
        path = Path("pets", ["cat", "dog"][number % 2], f"{number}.png")
        path.parent.mkdir(parents=True, exist_ok=True)
        tone = 50 * (number % 2) + random.integers(100)
        photos[path] = (tone + random.integers(100, size=(60, 70, 3))).astype(np.uint8)
        Image.fromarray(photos[path]).save(path)
    networks = "+".join(str(ROOT / f"tests/encoders/tiny-{family}") for family in ("siglip", "dinov2"))
    run(program, "train", "--data=pets", "--store=none", "--features", networks, "--tune", "--image-size=32", "--out=m")
    run(program, "export", "m", "--out=m.onnx")
    session = onnxruntime.InferenceSession("m.onnx")
    assert "ffp2p.quick.spec" in session.get_modelmeta().custom_metadata_map
    labels, found = session.run(None, {"image": np.stack(list(photos.values())).transpose(0, 3, 1, 2).copy()})
    answers = map(json.loads, run(program, "predict", "m", "--json", "--precise", *photos).splitlines())
    of_cat = [answer["probability"] if answer["label"] == "cat" else 1 - answer["probability"] for answer in answers]
    np.testing.assert_allclose(found[:, 0], of_cat, atol=0.02)
    np.testing.assert_array_equal(labels, found.argmax(1))
    print(f"the export agrees on {len(photos)} photos")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    built = Path(sys.argv[1]).resolve()
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        compare(built)
