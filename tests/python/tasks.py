"""Whether the metrics of regression and multilabel models equal scikit-learn's, and their ONNX exports answer as `predict` does.

    python tests/python/tasks.py PROGRAM

Needs numpy, onnxruntime, pillow and scikit-learn.
"""

import csv
import json
import os
import sys
import tempfile
from pathlib import Path

import numpy as np
import onnxruntime
from PIL import Image
from sklearn import metrics
from text_export import ROOT, run

LABELS = ["a", "b", "c"]
TESTED = 80


def write(folder, names, rows):
    Path(folder).mkdir(exist_ok=True)
    for side, own in [("train", rows[TESTED:]), ("test", rows[:TESTED])]:
        with open(f"{folder}/{side}.csv", "w", newline="") as file:
            csv.writer(file).writerows([names, *own])


def predict(program, *asked):
    """The answers, as arrays that are named as the outputs of an export."""
    answers = [json.loads(line) for line in run(program, "predict", "m", "--json", *asked).splitlines()]
    if "value" in answers[0]:
        return {name: np.array([answer[name] for answer in answers], float) for name in ("value", "low", "high")}
    return {
        "probabilities": np.array([[answer["probabilities"][name] for name in LABELS] for answer in answers]),
        "labels": np.array([np.isin(LABELS, [own["label"] for own in answer["labels"]]) for answer in answers]),
    }


def metrics_of(answers, truth):
    if "value" in answers:
        return {
            "r2": metrics.r2_score(truth, answers["value"]),
            "mae": metrics.mean_absolute_error(truth, answers["value"]),
            "rmse": metrics.root_mean_squared_error(truth, answers["value"]),
            "coverage": np.mean((answers["low"] <= truth) & (truth <= answers["high"])),
        }
    return {
        "micro_f1": metrics.f1_score(truth, answers["labels"], average="micro"),
        "macro_f1": metrics.f1_score(truth, answers["labels"], average="macro"),
        "map": metrics.average_precision_score(truth, answers["probabilities"]),
    }


def check(program, folder, flags, asked, inputs, truth, tolerance):
    task = "multilabel" if truth.ndim == 2 else "regression"
    run(program, "train", "--data", folder, "--task", task, "--target=target", "--store=none", "--out=m", *flags)
    run(program, "export", "m", "--out=m.onnx")
    answers = predict(program, *asked, "--precise")
    exported = onnxruntime.InferenceSession("m.onnx").run(list(answers), inputs)
    for (name, own), other in zip(answers.items(), exported, strict=True):
        if name == "labels":
            assert np.mean(own != other) <= tolerance
        else:
            np.testing.assert_allclose(other, own, rtol=0, atol=tolerance * truth.std(), err_msg=name)

    expected = metrics_of(predict(program, *asked), truth[:TESTED])
    found = json.loads(run(program, "eval", "m", "--data", folder, "--json").splitlines()[-1])["metrics"]
    assert found.keys() == expected.keys()
    for name, value in expected.items():
        np.testing.assert_allclose(found[name], value, rtol=1e-6, err_msg=name)
    print(folder, task, "agrees:", found)


def cells(truth):
    return truth if truth.ndim == 1 else ["|".join(np.array(LABELS)[row]) for row in truth]


def compare(program):
    random = np.random.default_rng(1)
    columns = random.normal(size=(400, 3))
    noisy = columns + 0.5 * random.normal(size=columns.shape)
    for truth in [1e9 + noisy[:, 0], 1000 * np.exp(noisy[:, 0]), noisy > 0.5]:
        write("table", ["x", "y", "z", "target"], [[*row, cell] for row, cell in zip(columns, cells(truth), strict=True)])
        check(program, "table", ["--epochs=5"], ["table/test.csv"], {"row": columns[:TESTED]}, truth, 1e-3)

    Path("photos").mkdir()
    tones = random.integers(150, size=(200, 3))
    photos = (tones[:, None, None] + random.integers(100, size=(200, 60, 60, 3))).astype(np.uint8)
    for number, photo in enumerate(photos):
        Image.fromarray(photo).save(f"photos/{number}.png")
    asked = [f"photos/{number}.png" for number in range(TESTED)]
    inputs = {"image": photos[:TESTED].transpose(0, 3, 1, 2).copy()}
    flags = ["--features", ROOT / "tests/encoders/tiny-dinov2", "--tune", "--image-size=32", "--epochs=2"]
    noisy = tones + 30 * random.normal(size=tones.shape)
    for truth in [noisy[:, 0], noisy > 90]:
        write("photos", ["file", "target"], [[f"{number}.png", cell] for number, cell in enumerate(cells(truth))])
        check(program, "photos", flags, asked, inputs, truth, 0.05)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    built = Path(sys.argv[1]).resolve()
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        compare(built)
