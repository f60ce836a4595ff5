#!/usr/bin/env python3
"""A step of the paper's network against PyTorch's, on one thread, in turns. Needs torch.

    python3 tests/lab/paper_step.py PROGRAM MNIST-FOLDER
"""

import json
import statistics
import subprocess
import sys
from pathlib import Path

TURNS = 3
SAME = ["--layers=784,2000,2000,2000,2000", "--batch-size=100", "--threads=1"]


def last_line(*words):
    return json.loads(subprocess.check_output(words).splitlines()[-1])


def main(program, mnist):
    bench = [program, "bench", "step", "--json", "--rounds=3", "--recipe=paper", f"--data=mnist:{mnist}"]
    plain = [sys.executable, Path(__file__).with_name("plain_torch.py"), "--seconds=3"]
    ratios = []
    for _ in range(TURNS):
        ours = last_line(*bench, *SAME)["step_seconds"]
        theirs = 100 / last_line(*plain, *SAME)["samples_per_second"]
        ratios.append(theirs / ours)
        print(f"ffp2p {1000 * ours:.0f} ms, PyTorch {1000 * theirs:.0f} ms", flush=True)
    print(f"{statistics.median(ratios):.2f} times as fast ({min(ratios):.2f} to {max(ratios):.2f})")


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) == 3 else __doc__)
