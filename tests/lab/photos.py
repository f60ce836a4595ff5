"""The benchmark that decides the recipes for photos: accuracy against CPU time.

usage: photos.py PROGRAM SOURCES WORK [--sets NAME...] [--recipes NAME...] [--try NAME=FLAGS]

SOURCES has a folder for each set, with train/CLASS/ and test/CLASS/. docs/reference/RESULTS.md names their origins.
WORK keeps samples, features, checkpoints and results, so an interrupted benchmark continues where it stopped.
Several processes may share it, each with its own sets. Delete a folder in WORK/runs to measure that again.
It fails if --tune is over 1.5 points below the default on a set.
"""

import argparse
import hashlib
import itertools
import json
import os
import resource
import shutil
import subprocess
from pathlib import Path
from statistics import mean
from typing import NamedTuple


class PhotoSet(NamedTuple):
    name: str
    train: int
    test: int
    chooses: bool
    # Those of --tune without further flags.
    epochs: int
    is_small: bool = False


class Recipe(NamedTuple):
    flags: str
    # The recipe whose cached features this one uses. Its time is added.
    after: str | None = None


class Result(NamedTuple):
    accuracy: float
    seconds: float


MAX_LOSS = 1.5
SETS = [
    PhotoSet("groceries", train=324, test=324, chooses=True, epochs=6),
    PhotoSet("cifar10", train=400, test=500, chooses=True, epochs=6, is_small=True),
    PhotoSet("blood-cells", train=2000, test=400, chooses=True, epochs=3),
    PhotoSet("hand-signs", train=150, test=300, chooses=False, epochs=6),
    PhotoSet("solar-cells", train=240, test=300, chooses=False, epochs=6),
    PhotoSet("eurosat", train=2000, test=800, chooses=False, epochs=4, is_small=True),
]
RECIPES = {
    "fastest": Recipe("--features resnet18-i8"),
    "fast": Recipe("--features resnet18-i8+dinov2", after="fastest"),
    "default": Recipe(""),
    "tune": Recipe("--tune", after="default"),
    "tune-long": Recipe("--tune --epochs {tripled}", after="default"),
}


def sample(source: Path, target: Path, count: int) -> None:
    """Copies photos from each class in turn, in the order of their names' hashes."""
    if target.exists():
        return
    classes = [
        sorted(folder.iterdir(), key=lambda file: hashlib.sha256(file.name.encode()).digest())
        for folder in sorted(source.iterdir())
    ]
    files = [file for row in itertools.zip_longest(*classes) for file in row if file]
    partial = target.with_suffix(".part")
    for file in files[:count]:
        folder = partial / file.parent.name
        folder.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, folder)
    partial.rename(target)


def cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


class Benchmark:
    def __init__(self, program: Path, sources: Path, work: Path) -> None:
        self.program = program.resolve()
        self.sources = sources
        self.work = work.resolve()

    def folder(self, photos: PhotoSet, name: str) -> Path:
        if photos.is_small and name == "fast":
            # It is the same run.
            name = "default"
        return self.work / "runs" / photos.name / name

    def result(self, photos: PhotoSet, name: str) -> Result | None:
        folder = self.folder(photos, name)
        if not (folder / "accuracy").exists():
            return None
        seconds = sum(map(float, (folder / "seconds").read_text().split()))
        after = RECIPES[name].after
        if after and (earlier := self.result(photos, after)):
            seconds += earlier.seconds
        return Result(float((folder / "accuracy").read_text()), seconds)

    def run(self, photos: PhotoSet, name: str) -> None:
        if self.result(photos, name):
            return
        data = self.work / "data" / photos.name
        for split, count in ("train", photos.train), ("test", photos.test):
            sample(self.sources / photos.name / split, data / split, count)
        folder = self.folder(photos, name)
        folder.mkdir(parents=True, exist_ok=True)
        command = [str(self.program), "train", "--data", str(data), "--threads", "1", "--json", "--store", "store"]
        home = self.work / "home"
        env = os.environ | {"XDG_CACHE_HOME": str(home / "cache"), "XDG_STATE_HOME": str(home / "state")}
        flags = RECIPES[name].flags.format(tripled=3 * photos.epochs)
        before = cpu_seconds()
        try:
            with (folder / "events").open("a") as log:
                subprocess.run(command + flags.split(), cwd=folder, env=env, stdout=log, check=True)
        finally:
            with (folder / "seconds").open("a") as times:
                print(cpu_seconds() - before, file=times)
        events = [json.loads(line) for line in (folder / "events").read_text().splitlines()]
        last = [event for event in events if event["event"] == "eval"][-1]
        (folder / "accuracy").write_text(str(100 * last["softmax_accuracy"]))

    def print_table(self) -> None:
        names = [photos.name + ("" if photos.chooses else "\\*") for photos in SETS]
        print("| recipe |", " | ".join(names), "| mean | CPU minutes |")
        print("|---" * (len(SETS) + 3) + "|")
        for name in RECIPES:
            results = [self.result(photos, name) for photos in SETS]
            cells = [f"{result.accuracy:.1f}" if result else "" for result in results]
            done = [result for result in results if result]
            if len(done) == len(SETS):
                cells.append(f"{mean(result.accuracy for result in done):.1f}")
                cells.append(f"{mean(result.seconds for result in done) / 60:.1f}")
            print(f"| {name} |", " | ".join(cells), "|")

    def gains_of_tuning(self, over: str) -> dict[str, float]:
        """Points, for each set on which both recipes have run."""
        pairs = {photos.name: (self.result(photos, "tune"), self.result(photos, over)) for photos in SETS}
        return {name: tuned.accuracy - other.accuracy for name, (tuned, other) in pairs.items() if tuned and other}

    def check(self) -> None:
        for name, gain in self.gains_of_tuning(over="default").items():
            if gain < -MAX_LOSS:
                raise SystemExit(f"--tune loses {-gain:.1f} points on {name}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in "program", "sources", "work":
        parser.add_argument(name, type=Path)
    parser.add_argument("--sets", nargs="*", choices=[photos.name for photos in SETS])
    parser.add_argument("--recipes", nargs="*", choices=list(RECIPES))
    parser.add_argument("--try", dest="trial", metavar="NAME=FLAGS", help="run other flags instead")
    args = parser.parse_args()
    names = list(RECIPES) if args.recipes is None else args.recipes
    if args.trial:
        name, flags = args.trial.split("=", 1)
        RECIPES[name] = Recipe(flags)
        names = [name]
    benchmark = Benchmark(args.program, args.sources, args.work)
    for name, photos in itertools.product(names, SETS):
        if args.sets is None or photos.name in args.sets:
            benchmark.run(photos, name)
    benchmark.print_table()
    benchmark.check()


if __name__ == "__main__":
    main()
