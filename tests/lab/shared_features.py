#!/usr/bin/env python3
"""From photos on one machine to the quick model on four, beside one such machine alone at the same time.

    sudo python3 tests/lab/shared_features.py target/release/ffp2p FOLDER [--kill] [--cold]

Every machine starts with an empty cache, but with the pretrained networks of --models.
"""
import argparse
import shutil
import tempfile
import time
from pathlib import Path

from machines import LAN, Machines
from process import Process

MACHINES = 4
KILL_AFTER_S = 20


def notes(process, words):
    return [event["message"] for _, event in list(process.events) if words in event.get("message", "")]


def measure(args, machines, homes, processes):
    def start(number, *words):
        home = homes / str(number)
        variables = [f"HOME={home}", f"XDG_CACHE_HOME={home}", f"XDG_RUNTIME_DIR={home}", "HF_HUB_OFFLINE=1",
                     "FFP2P_SECRET=the room of the lab"]
        command = ["env", *variables, args.program, *words, "--json", "--threads=1", "--store=none"]
        processes.append(Process(machines, number, command))
        return processes[-1]

    for number in range(MACHINES + 1):
        (homes / str(number)).mkdir(mode=0o700)
        if number in (0, MACHINES) or not args.cold:
            shutil.copytree(args.models, homes / str(number) / "ffp2p/models")
    data = f"--data=folder:{args.folder}"
    began = time.monotonic()
    alone = start(MACHINES, "train", data)
    nodes = [start(0, "join", data, "--share-photos", "--name=lab")]
    nodes += [start(number, "join", "--run=lab", f"--node-name=helper-{number}") for number in range(1, MACHINES)]
    if args.kill:
        doomed = nodes.pop()
        while not notes(doomed, "computing the features") and doomed.process.poll() is None:
            time.sleep(1)
        time.sleep(KILL_AFTER_S)
        doomed.process.kill()
    ends = [node.wait_for("done") for node in nodes]
    together = max(at for at, _ in ends) - began
    print(*notes(nodes[0], "computed the features"))
    print(f"the run began after {nodes[0].first('ready')[0] - began:.0f} s, and all had the model after {together:.0f} s",
          flush=True)
    at, reference = alone.wait_for("done")
    assert all(event["model"] == reference["model"] for _, event in ends), (ends, reference)
    print(f"alone {at - began:.0f} s, with the same model: {(at - began) / together:.2f} times as fast")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("folder")
    parser.add_argument("--quota", type=float, default=0.3, help="each machine's share of a core")
    parser.add_argument("--models", default=Path.home() / ".cache/ffp2p/models")
    parser.add_argument("--kill", action="store_true", help="kill a helper at its work")
    parser.add_argument("--cold", action="store_true", help="helpers fetch the pretrained networks, too")
    args = parser.parse_args()
    processes = []
    with tempfile.TemporaryDirectory() as homes, Machines([args.quota] * (MACHINES + 1), LAN) as machines:
        try:
            measure(args, machines, Path(homes), processes)
        finally:
            for process in processes:
                process.stop()


if __name__ == "__main__":
    main()
