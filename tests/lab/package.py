"""What the Python package adds to the program's own time, on a generated table.

    PYTHONPATH=src/python python tests/lab/package.py target/release/ffp2p [ROWS]

The program reads the same table from a Parquet file. It answers into the array that the package reads.
"""

import os
import statistics
import subprocess
import sys
import tempfile
import time

import numpy as np
import pandas as pd

import ffp2p

ROUNDS = 3
SINGLE_ROWS = 50


def seconds(call):
    began = time.perf_counter()
    call()
    return time.perf_counter() - began


def main():
    program = os.environ["FFP2P_PROGRAM"] = os.path.abspath(sys.argv[1])
    rows = int(sys.argv[2]) if sys.argv[2:] else 1_000_000
    draw = np.random.default_rng(1)
    X = pd.DataFrame(draw.normal(size=(rows, 8))).add_prefix("number ")
    X["town"] = pd.Categorical.from_codes(draw.integers(0, 30, rows), [f"town {at}" for at in range(30)])
    X["kind"] = draw.choice(["flat", "house", "farm"], rows)
    y = (X["number 0"] * X["number 1"] + X.town.cat.codes % 3).rename("price")
    X.assign(price=y).to_parquet("table.parquet")
    X.to_parquet("new.parquet")

    def command(line):
        return lambda: subprocess.run([program, *line.split()], check=True, capture_output=True)

    model = ffp2p.Regressor(epochs=1, store="none", verbose=False)
    train = "train table.parquet --target price --task regression --test-share 0 --epochs 1 --store none --out model"
    for name, own, wrapped in [
        ("fit", command(train), lambda: model.fit(X, y)),
        ("predict", command("predict model new.parquet --outputs answers.npy"), lambda: model.predict(X)),
    ]:
        pairs = [(seconds(own), seconds(wrapped)) for _ in range(ROUNDS)]
        ratios = sorted(round(second / first, 3) for first, second in pairs)
        print(f"{name}: {statistics.median(first for first, _ in pairs):.1f} s for the program, ratios {ratios}")
    single = statistics.median(seconds(lambda: model.predict(X[:1])) for _ in range(SINGLE_ROWS))
    print(f"one row: {1000 * single:.0f} ms")


with tempfile.TemporaryDirectory() as folder:
    sys.argv[1] = os.path.abspath(sys.argv[1])
    os.chdir(folder)
    main()
