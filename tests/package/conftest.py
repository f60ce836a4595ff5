"""The tests of the Python package: `FFP2P_PROGRAM=target/debug/ffp2p python -m pytest`."""

import json
import os
import subprocess
import tempfile

import numpy as np
import pandas as pd
import pytest

os.environ["FFP2P_PROGRAM"] = os.path.abspath(os.environ["FFP2P_PROGRAM"])


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    """Each test has a machine of its own, and must leave no temporary file."""
    scratch = tmp_path / "scratch"
    scratch.mkdir()
    for name in ("XDG_STATE_HOME", "XDG_CACHE_HOME", "XDG_RUNTIME_DIR"):
        monkeypatch.setenv(name, str(tmp_path))
    monkeypatch.setenv("HF_HUB_OFFLINE", "1")
    monkeypatch.delenv("FFP2P_SECRET", raising=False)
    monkeypatch.setattr(tempfile, "tempdir", str(scratch))
    monkeypatch.chdir(tmp_path)
    yield tmp_path
    assert not list(scratch.glob("ffp2p*"))


@pytest.fixture
def command():
    """Runs a line of the program, and returns its events."""

    def run(line):
        words = [os.environ["FFP2P_PROGRAM"], *line.split()]
        done = subprocess.run(words, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return [json.loads(line) for line in done.stdout.splitlines()] if "--json" in words else done.stdout

    return run


@pytest.fixture
def trained(command):
    """The hash of the model that `ffp2p train` makes with these flags."""
    return lambda flags: next(event for event in command(f"train {flags} --json") if event["event"] == "done")["model"]


@pytest.fixture
def houses():
    draw = np.random.default_rng(1)
    rows = 300
    frame = pd.DataFrame(
        {
            "area": draw.normal(100, 20, rows).round(1),
            "rooms": pd.array([None if draw.random() < 0.1 else draw.integers(1, 6) for _ in range(rows)], "Int64"),
            "zip": pd.Categorical(draw.choice([10115, 20095, 80331, 50667], rows)),
            "street": draw.choice(["north", "south, upper", "Küste"], rows),
            "sold": pd.to_datetime(draw.integers(1.6e9, 1.7e9, rows), unit="s", utc=True).tz_convert("Asia/Tokyo"),
            "wait": pd.to_timedelta(draw.integers(0, 9e6, rows), unit="s"),
        }
    ).set_axis([f"house {at}" for at in range(rows)])
    rate = frame.zip.astype(int).map({10115: 3, 20095: 1, 80331: 4, 50667: 2})
    return frame.assign(price=(frame.area * rate + draw.normal(0, 5, rows)).round())
