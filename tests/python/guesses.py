"""Whether the program, the Python package and an ONNX export agree on missing values, and on which answers are guesses.

    python tests/python/guesses.py PROGRAM [SEED...]

Needs onnxruntime, and what the package needs.
"""

import json
import os
import subprocess
import sys
import tempfile
import warnings
from pathlib import Path

import numpy as np
import onnxruntime
import pandas as pd

ROWS = 400
FLAGS = ["--target=y", "--missing=a=-999", "--missing=777", "--store=none", "--epochs=10", "--out=m.safetensors"]


def run(program, *words):
    return subprocess.run([program, *words], check=True, capture_output=True, text=True).stdout


def table(random, walks, step):
    """Only `b` has blanks."""
    rows = pd.DataFrame({
        "day": pd.date_range("2021-06-01", periods=ROWS, freq=step),
        "a": random.lognormal(size=ROWS).round(2),
        "b": np.where(random.random(ROWS) < 0.1, 777, random.normal(size=ROWS).round(2)),
        "kind": random.choice(["x", "y", "z"], ROWS),
    })
    noise = random.normal(size=ROWS)
    return rows.assign(y=3 * rows.a + (rows.kind == "x") + (noise.cumsum() if walks else noise))


def spoilt(random, rows):
    rows = rows.drop(columns="y")
    for column, cells in {"a": [np.nan, -999, 777, 5000, -40], "b": [np.nan, 777, -999], "kind": [None, "w"]}.items():
        for cell in cells:
            rows.loc[random.choice(ROWS, 8), column] = cell
    rows.loc[:9, "day"] += pd.DateOffset(years=1)
    rows.loc[10:19, "day"] -= pd.DateOffset(months=1)
    return rows


def field(rows, name, category):
    if category is not None:
        return rows[name] == category
    if name in rows:
        return rows[name]
    column, part = name.rstrip(")").split(" (")
    return rows[column].dt.day_of_week + 1 if part == "weekday" else getattr(rows[column].dt, part)


def check(program, seed):
    import ffp2p

    random = np.random.default_rng(seed)
    walks = seed % 2 == 1
    # A training of hours lies within one year and one month, so neither is an input.
    rows = table(random, walks, "h" if seed % 4 == 3 else "D")
    rows.to_csv("t.csv", index=False)
    asked = spoilt(random, rows)
    asked.to_csv("new.csv", index=False)
    run(program, "train", "t.csv", *FLAGS, "--time-column=day")
    run(program, "export", "m.safetensors", "--out=m.onnx")

    said = pd.DataFrame(map(json.loads, run(program, "predict", "m.safetensors", "new.csv", "--json").splitlines()))
    expected = said[["value", "low", "high"]].to_numpy(float)
    guesses = said.guess.notna().to_numpy()
    assert np.array_equal(guesses, np.isnan(expected[:, 1])) and guesses[asked.a == -999].all()
    assert not guesses[asked.b == 777].all() and (guesses[-30:].all() or not walks)
    assert guesses[10:20].all() or not walks

    session = onnxruntime.InferenceSession("m.onnx")
    fields = json.loads(session.get_modelmeta().custom_metadata_map["ffp2p.table"])
    numbers = np.stack([field(asked, name, category) for name, _, _, category in fields], axis=1).astype(float)
    np.testing.assert_allclose(np.stack(session.run(None, {"row": numbers}), axis=1), expected, atol=1e-3 * rows.y.std())

    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        frame = ffp2p.load("m.safetensors").predict_frame(asked)
    np.testing.assert_array_equal(frame[["prediction", "low", "high"]], expected)
    assert np.array_equal(frame.note.notna(), guesses) and any("a guess" in str(it.message) for it in caught)

    run(program, "predict", "m.safetensors", "new.csv", "--out=answers.parquet")
    assert np.array_equal(pd.read_parquet("answers.parquet").note.notna(), guesses)
    print(f"seed {seed}: all agree, on {guesses.sum()} guesses too")


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    built = os.environ["FFP2P_PROGRAM"] = str(Path(sys.argv[1]).resolve())
    sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "src/python"))
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        for own in sys.argv[2:] or [1, 2, 3]:
            check(built, int(own))
