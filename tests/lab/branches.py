"""Accuracy by the length of a run and its number of branches.

    python3 tests/lab/branches.py target/release/ffp2p --epochs 2,8,20 --data mnist:DIR --objective softmax

Prints a row for each length: the mean of the seeds for each number of branches, and half their range. Runs use one thread and are
scored after their last epoch. Other flags go to `ffp2p train`.
"""

import argparse
import json
import statistics
import subprocess
import sys


def accuracy(program, flags):
    """Percent right on the test set, or None if the settings are refused, as with more branches than steps."""
    done = subprocess.run([program, "train", "--json", "--store=none", "--threads=1", *flags], capture_output=True, text=True)
    if done.returncode == 2:
        print(done.stderr.strip(), file=sys.stderr)
        return None
    if done.returncode:
        raise SystemExit(done.stderr)
    scores = [it for it in map(json.loads, done.stdout.splitlines()) if it["event"] == "eval"]
    return 100 * scores[-1]["softmax_accuracy"]


def cell(scores):
    if None in scores:
        return "refused"
    spread = f" ± {(max(scores) - min(scores)) / 2:.2f}" if len(scores) > 1 else ""
    return f"{statistics.mean(scores):.2f}{spread}"


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0], allow_abbrev=False)
    parser.add_argument("program")
    parser.add_argument("--epochs", required=True, help="lengths, separated by commas")
    parser.add_argument("--branches", default="1,2,4,8")
    parser.add_argument("--seeds", type=int, default=3)
    args, flags = parser.parse_known_args()
    counts = args.branches.split(",")
    print(f"| epochs | {' | '.join(counts)} |\n|{'---|' * (len(counts) + 1)}")
    for epochs in args.epochs.split(","):
        print(f"| {epochs} |", end="", flush=True)
        for count in counts:
            run = [*flags, f"--epochs={epochs}", f"--branches={count}"]
            scores = [accuracy(args.program, [*run, f"--seed={seed + 1}"]) for seed in range(args.seeds)]
            print(f" {cell(scores)} |", end="", flush=True)
        print()


if __name__ == "__main__":
    main()
