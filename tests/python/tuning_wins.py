#!/usr/bin/env python3
"""Whether federated tuning with uneven classes beats the quick model of all photos.

    unshare -rn python tests/python/tuning_wins.py target/debug/ffp2p RESNET DINOV2 PHOTOS [--pooled]

PHOTOS is a tar file with train/ and test/, of which 300 training photos are used. Of two federated machines,
each has four fifths of half of the classes, and one fifth of the others. Needs what tuning.py needs.
--pooled also tunes on all photos on one machine, which doubles the time.
"""

import json
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from manual import start
from tuning import give_weights, kill, run, until

BATCH = 16
COUNT = 300


def deal(folder):
    """Makes the sets `all`, `left` and `right`. Their own test splits only have to exist."""
    classes = sorted((folder / "photos/train").iterdir())
    for number, path in enumerate(classes):
        for at, photo in enumerate(sorted(path.iterdir())[: COUNT // len(classes) + 1]):
            own = "left" if (at % 5 > 0) == (2 * number < len(classes)) else "right"
            for place in [f"{own}/train", "all/train"] if at else ["left/test", "right/test", "all/test"]:
                (folder / place / path.name).mkdir(parents=True, exist_ok=True)
                shutil.copy(photo, folder / place / path.name)
    shutil.rmtree(folder / "photos/train")


def federate(program, folder):
    flags = f"--tune --placement federated --branches 2 --epoch-steps {COUNT // BATCH} --image-size 98 --threads 1"
    homes = ["left", "right"]
    commands = [f"ffp2p join --data folder:{home} {flags} --out {home}.safetensors" for home in homes]
    nodes = [start(command, program, folder, "home") for command in commands]
    try:
        for node in nodes:
            until(node, r"model [0-9a-f]{64}")
    finally:
        for node in nodes:
            kill(node)


def main(program, resnet, dinov2, photos, pooled=None):
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    program = Path(program).resolve()
    with tempfile.TemporaryDirectory() as name, tarfile.open(photos) as archive:
        folder = Path(name)
        archive.extractall(folder / "photos")
        deal(folder)
        give_weights(folder / "home", resnet, dinov2)

        def accuracy(model):
            said = run(f"ffp2p eval {model}.safetensors --data folder:photos/test --json", program, folder, "home")
            return 100 * json.loads(said.splitlines()[-1])["softmax_accuracy"]

        run("ffp2p train --data folder:all --out quick.safetensors", program, folder, "home")
        federate(program, folder)
        quick, federated = map(accuracy, ["quick", "left"])
        print(f"quick {quick:.1f} %, federated {federated:.1f} %")
        assert federated > quick
        if pooled:
            said = run("ffp2p train --data folder:all --tune --out pooled.safetensors", program, folder, "home")
            tuned = accuracy("pooled")
            print(f"pooled {tuned:.1f} %")
            assert "the result is the mean of both models" in said and tuned > quick


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) in (5, 6) else __doc__)
