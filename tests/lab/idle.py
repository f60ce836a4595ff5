#!/usr/bin/env python3
"""The share of a core that a node takes once its run is done, among four imitated machines.

    sudo python3 tests/lab/idle.py PROGRAM...

Several programs are measured at the same time, each on a network of its own.
"""

import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from machines import LAN, Machines
from process import Process

NODES = 4
SETTLE_S = 30
MEASURE_S = 30


def processor_seconds(nodes):
    files = [file for node in nodes for file in Path(f"/proc/{node.process.pid}/task").glob("*/schedstat")]
    return sum(int(file.read_text().split()[0]) for file in files) / 1e9


def start(stack, program, name):
    folder = stack.enter_context(tempfile.TemporaryDirectory())
    machines = stack.enter_context(Machines([1] * NODES, LAN, name))
    words = [program, "join", "--json", "--threads=1", "--store=none", "--data=digits:2000+100", "--epochs=4"]
    nodes = [Process(machines, number, [*words, f"--rendezvous={folder}/{number}"]) for number in range(NODES)]
    for node in nodes:
        stack.callback(node.stop)
    return nodes


def main(programs):
    with ExitStack() as stack:
        runs = [start(stack, program, f"idle{number}") for number, program in enumerate(programs)]
        for nodes in runs:
            for node in nodes:
                node.wait_for("done")
        time.sleep(SETTLE_S)
        before = [processor_seconds(nodes) for nodes in runs]
        time.sleep(MEASURE_S)
        for program, nodes, earlier in zip(programs, runs, before):
            print(f"{program}: {(processor_seconds(nodes) - earlier) / NODES / MEASURE_S:.2%} of a core")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]) if len(sys.argv) > 1 else __doc__)
