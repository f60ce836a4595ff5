"""Whether a typed table gives the same predictions from CSV, JSON Lines and Parquet, whichever was trained on.

    python tests/python/typed_tables.py PROGRAM [SEED...]

Needs pandas and pyarrow.
"""

import json
import os
import random
import subprocess
import sys
import tempfile
from datetime import date, timedelta
from pathlib import Path

import pandas as pd

ROWS = 240
FORMATS = ["csv", "jsonl", "parquet"]
ZONES = ["America/Los_Angeles", "Asia/Tokyo", "Australia/Lord_Howe", "Europe/Berlin", "Asia/Kathmandu"]
LABELS = ["AC|DC", "Food, Drink", 'a "b" [c]']
TASKS = {"classes": "classification", "number": "regression", "lists": "multilabel", "bits": "multilabel"}


def table(draw, target):
    def column(value):
        return [None if draw.random() < 0.05 else value() for _ in range(ROWS)]

    moments = pd.to_datetime(column(lambda: draw.randrange(1_700_000_000, 1_730_000_000)), unit="s", utc=True)
    frame = pd.DataFrame(
        {
            "size": column(lambda: round(draw.gauss(0, 3), 3)),
            "count": pd.array(column(lambda: draw.randrange(900)), "Int64"),
            "colour": pd.Categorical(column(lambda: draw.choice(["red", "dark, blue", "grün"]))),
            "zip": pd.Categorical(column(lambda: draw.choice([10115, 20095, 80331, 50667]))),
            "is_new": pd.array(column(lambda: draw.random() < 0.5), "boolean"),
            "day": column(lambda: date(2020, 1, 1) + timedelta(draw.randrange(1500))),
            "wait": pd.to_timedelta(column(lambda: draw.randrange(-9000, 900_000)), unit="s"),
            "seen": moments.tz_convert(draw.choice(ZONES)),
        }
    )
    bits = list(zip(frame.seen.dt.hour.between(8, 19), frame["size"] > 0, frame.zip == 20095))
    targets = {
        "classes": ["open" if own[0] else "closed" for own in bits],
        "number": [round(10 * own[0] + 5 * own[2] + draw.random(), 2) for own in bits],
        "lists": [[name for name, bit in zip(LABELS, own) if bit] for own in bits],
        "bits": [[float(bit) for bit in own] for own in bits],
    }
    frame["target"] = [None if draw.random() < 0.2 else value for value in targets[target]]
    return frame


def write(frame):
    frame.to_parquet("rows.parquet")
    # pandas' own JSON would turn the times into UTC.
    with open("rows.jsonl", "w") as file:
        for row in frame.astype(object).where(frame.notna(), None).to_dict("records"):
            print(json.dumps(row, default=str), file=file)
    # Among labels, CSV needs a word for a null, because an empty cell means that none applies.
    if any(isinstance(value, list) for value in frame.target):
        frame = frame.assign(target=frame.target.map(json.dumps))
    frame.to_csv("rows.csv", index=False)


def run(*words):
    homes = dict.fromkeys(["XDG_CACHE_HOME", "XDG_STATE_HOME"], os.getcwd())
    done = subprocess.run(words, check=False, env=os.environ | homes, input="", text=True, capture_output=True)
    assert done.returncode == 0, (words, done.stderr)
    return done.stdout


def predict(program, model, form):
    answers = map(json.loads, run(program, "predict", model, f"rows.{form}", "--json").splitlines())
    return [[answer.get(key) for key in ("label", "probability", "probabilities", "value")] for answer in answers]


def check(program, seed, target):
    write(table(random.Random(f"{seed} {target}"), target))
    expected = None
    for trained in FORMATS:
        # Only Parquet can say that numbers are categories.
        declared = [] if trained == "parquet" else ["--categorical=zip"]
        model = f"{seed}-{target}-{trained}.safetensors"
        flags = [f"--task={TASKS[target]}", "--epochs=2", "--store=none", f"--out={model}", *declared]
        run(program, "train", f"--data=rows.{trained}", *flags)
        for asked in FORMATS:
            found = predict(program, model, asked)
            expected = expected or found
            assert found == expected, f"seed {seed}, {target}: trained on {trained}, asked about {asked}"
    assert len(expected) == ROWS and len(set(map(str, expected))) > ROWS // 4
    if target == "lists":
        assert sorted(expected[0][2]) == sorted(LABELS), expected[0]


def main():
    program = str(Path(sys.argv[1]).resolve())
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        for seed in sys.argv[2:] or ["1"]:
            for target in TASKS:
                check(program, seed, target)
                print(f"seed {seed}, {target}: equal")


if __name__ == "__main__":
    main()
