#!/usr/bin/env python3
"""A step of the paper's network and of each variant against PyTorch's, on one thread, in turns. Needs torch.

    python3 tests/lab/variant_steps.py PROGRAM MNIST-FOLDER
"""

import json
import statistics
import subprocess
import sys
from pathlib import Path

TURNS = 3
SAME = ["--batch-size=100", "--threads=1"]
PAPER = "--layers=784,2000,2000,2000,2000"

# The recipe, the PyTorch program, and the flags of both.
VARIANTS = [
    ("paper", ["plain_torch.py"], [PAPER]),
    ("paper", ["plain_torch.py"], [PAPER, "--goodness=activities"]),
    ("paper", ["plain_torch.py"], [PAPER, "--loss=symba"]),
    ("paper", ["plain_torch.py"], [PAPER, "--negative-data=hybrids"]),
    ("images", ["plain_torch_maps.py", "--whiten"], ["--layers=1x28x28,80c3p2+80c3,240c3p2+240c3", "--goodness-head"]),
]


def last_line(*words):
    return json.loads(subprocess.check_output(words).splitlines()[-1])


def main(program, mnist):
    for recipe, (script, *own), flags in VARIANTS:
        bench = [program, "bench", "step", "--json", "--rounds=3", f"--recipe={recipe}", f"--data=mnist:{mnist}"]
        plain = [sys.executable, Path(__file__).with_name(script), "--seconds=3", *own]
        ratios = []
        for _ in range(TURNS):
            ours = last_line(*bench, *SAME, *flags)["step_seconds"]
            theirs = 100 / last_line(*plain, *SAME, *flags)["samples_per_second"]
            ratios.append(theirs / ours)
            print(f"ffp2p {1000 * ours:.0f} ms, PyTorch {1000 * theirs:.0f} ms", flush=True)
        spread = f"{min(ratios):.2f} to {max(ratios):.2f}"
        print(f"{' '.join(flags)}: {statistics.median(ratios):.2f} times as fast ({spread})", flush=True)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) == 3 else __doc__)
