"""How much faster several machines are than one: measured on one host that imitates them.

Each case trains one spec twice: alone, by `ffp2p train` on a machine of its own under the first machine's quota,
and together, by `ffp2p join` on every machine. Both run at the same time, because a shared host is not as fast in
one minute as in the next: while one trains alone, the others train together, three times; the middle of those
runs counts. Audits are on, unless the case says otherwise. Times run from the first step to the first `done`. Prints a table and writes
it as CSV and SVG. The variables MNIST and PHOTOS name the folders of those cases.

    sudo python3 tests/lab/lab.py target/release/ffp2p --out target/lab          # all cases
    sudo python3 tests/lab/lab.py target/release/ffp2p --only all-layers
    sudo python3 tests/lab/lab.py target/release/ffp2p --only negatives --once   # a third of the time, no hash compared

`--once` leaves out the last score of the machine alone, and so understates short runs with the goodness objective.
`--stretch-timers` slows the nodes' clocks by their quota, so that heartbeats cost them what they cost a whole core. It needs `cc`.

The rule: a figure is a ratio of two times under the same quota, and the models of both have the same hash.
"""

import argparse
import csv
import json
import os
import statistics
import subprocess
import sys
import tempfile
from dataclasses import dataclass, replace
from itertools import pairwise
from pathlib import Path

from machines import LAN, WIFI, Link, Machines
from plot import bars
from process import Process


@dataclass(frozen=True)
class Spec:
    """What is trained. With generated digits, an epoch is a chapter of `steps` steps of `batch` samples."""

    layers: str
    batch: int
    steps: int
    epochs: int
    data: str = ""


@dataclass(frozen=True)
class Case:
    """Machines (shares of the first one's speed), what joins them, and what they train."""

    name: str
    speeds: tuple
    placement: str
    trained: Spec
    shards: int
    link: Link = LAN
    # On two cores, three of five machines share a core, and each must still get its whole quota.
    quota: float = 0.3
    wire: str = "u8"
    more: tuple = ("--delta=f32",)
    audit: int = 5
    stretches_timers: bool = False

    def spec(self):
        """The flags; the model does not depend on the placement."""
        it = self.trained
        if not it.layers:
            return (f"--data={it.data}", *self.more)
        data = it.data or f"digits:{it.batch * it.steps}+100"
        return (
            f"--data={data}", f"--layers={it.layers}", f"--shards={self.shards}",
            f"--epochs={it.epochs}", f"--batch-size={it.batch}", f"--chapter-steps={it.steps}", f"--wire={self.wire}",
            *self.more,
        )

    def foretell(self, program, alone_s, *more):
        """What `ffp2p sim` says of this case on machines that take so long alone."""

        def rehearse(gflops, *more):
            speeds = ",".join(f"{gflops * speed:.4f}" for speed in self.speeds)
            link = f"{self.link.mbit}/{self.link.delay_ms}/{self.link.loss_per_mille / 10}"
            flags = [f"--nodes={len(self.speeds)}", f"--gflops={speeds}", f"--link={link}", f"--placement={self.placement}"]
            words = [program, "sim", "--json", *flags, f"--audit={self.audit}", *more, *self.spec()]
            told = subprocess.run(words, capture_output=True, text=True, check=True)
            return json.loads(told.stdout.splitlines()[-1])

        gflops = 10.0 * rehearse(10.0)["alone_seconds"] / alone_s
        return {**rehearse(gflops, *more), "gflops": gflops}


SMALL = Spec("784,280,280,280,280", batch=500, steps=40, epochs=100)
"""A chapter is an epoch of 20,000 samples, the default's most, and there are 100 of them, as in the paper. What a step
and a checkpoint cost besides the training does not get less with a network so small, so steps are few."""

TWELVE = replace(SMALL, layers="784,288,288,288,288")
"""For eight machines, which eight shards keep busy less well than twelve."""

LARGE = Spec("784,2000,2000,2000,2000", batch=500, steps=40, epochs=4)
"""Shards are worth spreading where they are large; checkpoints then are, too."""

SHORT = replace(LARGE, epochs=2)
"""For many slow machines, which take long alone."""

LONG = replace(LARGE, epochs=6)
"""Enough chapters for the first and the last, in which some wait, to weigh little."""

IMAGES = Spec("1x28x28,64c3p2,64c3,256c3p2,256c3", batch=64, steps=160, epochs=3)
"""The convolutions of `--recipe images` without pairs, in chapters of about as many samples as it has with four branches."""

MANY = Spec("784,1000,1000,1000,1000", batch=500, steps=40, epochs=12)
"""Sixteen machines train four chapters at once, so they need more of them. Narrower layers keep the run alone short."""

MNIST = Spec("784,1000,1000,1000,1000", batch=100, steps=200, epochs=6, data=f"mnist:{os.environ.get('MNIST', 'mnist')}")
"""The default batches and chapters, on the files in the folder that the variable MNIST names."""

PAPER = replace(MNIST, layers="784,784,784,784,784", steps=120, epochs=20)
"""The paper's hundred chapters, on a narrower network and with a fifth of its epochs."""

BRIEF = replace(MNIST, layers="784,500,500,500,500", steps=100, epochs=5)

PHOTOS = Spec("", batch=0, steps=0, epochs=1, data=f"folder:{os.environ.get('PHOTOS', 'photos')}")
"""The recipe chooses everything."""

BRANCHES = ("--objective=softmax", "--branches=4")

RUNS = 3

EQUAL, UNEQUAL = (1, 1, 1, 1), (1, 1, 0.5, 0.25)

SHARDS = 5
"""Of up to ten, five give four and eight machines the most equal contiguous pieces of LARGE (ceilings 3.95 and 7.90)."""

CASES = [
    Case("4 machines, all-layers, LAN", EQUAL, "all-layers", SMALL, 2),
    Case("4 machines, all-layers, Wi-Fi", EQUAL, "all-layers", SMALL, 2, link=WIFI),
    Case("speeds 1, 1, 0.5, 0.25, all-layers, LAN", UNEQUAL, "all-layers", SMALL, 2),
    Case("4 machines, 4 branches, LAN", EQUAL, "all-layers", LONG, 1, more=BRANCHES),
    Case("4 machines, 4 branches, Wi-Fi", EQUAL, "all-layers", LONG, 1, link=WIFI, more=BRANCHES),
    Case("4 machines, convolutions, 4 branches, Wi-Fi", EQUAL, "all-layers", IMAGES, 1, link=WIFI,
         more=("--recipe=images", "--branches=4")),
    Case("speeds 1, 1, 0.5, 0.25, 4 branches, LAN", UNEQUAL, "all-layers", LONG, 1, more=BRANCHES),
    Case("4 machines, MNIST, LAN", EQUAL, "all-layers", MNIST, 1, more=BRANCHES),
    Case("4 machines, the paper", EQUAL, "all-layers", PAPER, 2, more=("--recipe=paper",)),
    Case("4 machines, 100 epochs", EQUAL, "all-layers", replace(PAPER, steps=600, epochs=100), 2,
         more=("--recipe=paper", "--extra-lag=6")),  # The recipe's own lag, which typed chapter lengths switch off.
    Case("4 machines, tuning", EQUAL, "all-layers", PHOTOS, 1, more=("--tune",)),
    Case("4 machines, --tune without audits", EQUAL, "all-layers", PHOTOS, 1, more=("--tune",), audit=0),
    Case("4 machines, --tune over Wi-Fi", EQUAL, "all-layers", PHOTOS, 1, link=WIFI, more=("--tune",)),
    Case("8 machines, --tune", (1,) * 8, "all-layers", PHOTOS, 1, quota=0.18, more=("--tune",)),
    *(Case(f"4 machines, {kind} negatives", EQUAL, "all-layers", BRIEF, 1, more=(f"--negatives={kind}",))
      for kind in ("random", "fixed", "adaptive")),
    Case("8 machines, 4 branches, LAN", (1,) * 8, "all-layers", MANY, 1, quota=0.18,
         more=(*BRANCHES, "--first-chapter-steps=4")),
    Case("16 machines, 4 branches, LAN", (1,) * 16, "all-layers", MANY, 1, quota=0.1, more=BRANCHES),
    Case("4 machines, single-layer, one shard a layer, LAN", EQUAL, "single-layer", LARGE, 1, wire="u4"),
    Case("4 machines, single-layer, LAN", EQUAL, "single-layer", LARGE, SHARDS, wire="u4"),
    Case("speeds 1, 1, 0.5, 0.25, single-layer, LAN", UNEQUAL, "single-layer", LARGE, SHARDS, wire="u4"),
    Case("4 machines, single-layer, Wi-Fi", EQUAL, "single-layer", SHORT, SHARDS, link=WIFI, wire="u4"),
    Case("8 machines, single-layer, LAN", (1,) * 8, "single-layer", SHORT, SHARDS, quota=0.18, wire="u4"),
    Case("8 machines, all-layers, LAN", (1,) * 8, "all-layers", TWELVE, 3, quota=0.18),
]
"""With a third of a core a machine spends much of it on bytes, whatever the link: `single-layer` sends half a byte a value."""


class Alone:
    """A machine that trains alone, as long as it takes."""

    def __init__(self, machines, number, program, spec):
        self.run = Process(machines, number, [program, "train", "--json", "--threads=1", "--store=none", *spec])

    def chapter_ends(self) -> dict[int, float]:
        """The time at which each chapter ended."""
        return {it["chapter"]: at for at, it in self.run.events if it["event"] == "chapter"}

    def short_chapters(self) -> int:
        """The number of chapters that the first one is cut into; 0 if it is whole."""
        short = self.run.first("short-chapters")
        return len(short[1]["ends"]) + 1 if short else 0

    def pace(self):
        """Stops it. Returns the seconds that the whole run would take, if it went on as it has, less the last score."""
        began, ready = self.run.first("ready")
        skipped = self.short_chapters()
        self.run.wait_for("chapter", chapter=skipped)
        ends = self.chapter_ends()
        self.run.process.kill()
        self.run.process.wait()
        steps = ready["steps"]
        since = began
        if skipped:
            # Short chapters cost more for each step, so they do not set the pace.
            steps -= ready["chapter_steps"]
            since = ends[skipped - 1]
        last = max(ends)
        done = (last + 1 - skipped) * ready["chapter_steps"]
        return since - began + (ends[last] - since) * max(1, steps / done)

    def share_between(self, start: float, end: float) -> float:
        """The share of its finished run that it did between two times."""
        began, _ = self.run.first("ready")
        done, _ = self.run.first("done")
        parts = list(pairwise([began, *self.chapter_ends().values(), done]))
        # Whole chapters are equal work. Short ones and the last score count as the time that they took.
        work = [last - first for first, last in parts]
        whole = slice(self.short_chapters(), -1)
        work[whole] = [statistics.mean(work[whole])] * len(work[whole])
        within = [max(0, min(end, last) - max(start, first)) / (last - first) for first, last in parts]
        return sum(share * weight for share, weight in zip(within, work)) / sum(work)

    def wait(self):
        """Seconds from the first step to the last, and the model's hash."""
        done, event = self.run.wait_for("done")
        began, _ = self.run.first("ready")
        self.run.stop()
        return done - began, event["model"]


def join(case, program, folder):
    """The command of a node, which finds others by multicast only."""
    flags = ["--json", "--threads=1", "--store=none", f"--placement={case.placement}", f"--rendezvous={folder}"]
    return [program, "join", *flags, f"--audit={case.audit}", *case.spec()]


def took(nodes):
    """Seconds from the first step to the last, once all are done, and what each then said."""
    done = [node.wait_for("done") for node in nodes]
    began = min(it[0] for it in (node.first("training") for node in nodes) if it)
    return min(at for at, _ in done) - began, [event for _, event in done]


def slow_clock(rate: float, folder: str) -> list[str]:
    """The words before a command whose clock is to run at `rate`."""
    Path(folder).mkdir(exist_ok=True)
    library = f"{folder}/slow_clock.so"
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("slow_clock.c"), "-ldl"], check=True)
    return ["env", f"LD_PRELOAD={library}", f"CLOCK_RATE={rate}"]


def together(case, program, machines, folder, *flags):
    """All machines of a case train once: how long, which model, and what it cost each."""
    clock = slow_clock(case.quota, folder) if case.stretches_timers else []
    commands = [[*clock, *join(case, program, f"{folder}/{number}"), *flags] for number in range(len(case.speeds))]
    nodes = [Process(machines, number, command) for number, command in enumerate(commands)]
    seconds, events = took(nodes)
    used = [node.threads() for node in nodes]
    accounts = [node.first("contribution")[1]["time"] for node in nodes]
    spent = {name: statistics.mean(it[name] for it in accounts) for name in accounts[0]}
    last = max(node.first("done")[0] for node in nodes) - min(node.first("done")[0] for node in nodes)
    score = [event for _, event in nodes[0].events if event["event"] == "eval"][-1]
    print(f"{seconds:.1f} s, last node {last:.1f} s later,", score, flush=True)
    for account, (_, peak) in zip(accounts, used):
        print(f"    {peak:.0f} MiB", account, flush=True)
    for node in nodes:
        node.stop()
    return {
        "seconds": seconds,
        "last_node_later_s": last,
        "ended": min(node.first("done")[0] for node in nodes),
        "model": events[0]["model"],
        "megabytes_a_link_and_epoch": max(e["bytes_in"] + e["bytes_out"] for e in events) / 1e6 / case.trained.epochs,
        "gossip_percent": 100 * sum(e["gossip_in"] for e in events) / sum(e["bytes_in"] for e in events),
        "network_cpu_s": sum(times["network"] for times, _ in used),
        "cpu_s": sum(sum(times.values()) for times, _ in used),
        "peak_memory_mb": max(peak for _, peak in used),
        **spent,
    }


def in_company(single, case, program, machines):
    """Waits for the machine alone, and keeps the host as busy as it was."""
    others = [Alone(machines, number, program, case.spec()) for number in range(len(case.speeds))]
    try:
        return single.wait()
    finally:
        for other in others:
            other.run.process.kill()
            other.run.process.wait()


def measure(case, program, once):
    """One line of the table."""
    shares = [case.quota * speed for speed in (*case.speeds, 1)]
    # This fills the caches, so that all machines start together.
    subprocess.run([program, "sim", "--nodes=1", "--gflops=10", "--chapters=1", *case.spec()], check=True, capture_output=True)
    with tempfile.TemporaryDirectory() as folder, Machines(shares, case.link) as machines:
        single, runs = Alone(machines, len(case.speeds), program, case.spec()), []
        while len(runs) < (1 if once else RUNS):
            runs.append(together(case, program, machines, f"{folder}/{len(runs)}"))
        alone_s, model = (single.pace(), runs[0]["model"]) if once else in_company(single, case, program, machines)
    if any(run["model"] != model for run in runs):
        raise RuntimeError(f"{case.name}: another model than alone")
    ratios = []
    if not once:
        # A host whose speed drifts from run to run distorts the ratios of whole times, but not these.
        beside = [run for run in runs if run["ended"] < single.run.first("done")[0]]
        ratios = [1 / single.share_between(run["ended"] - run["seconds"], run["ended"]) for run in beside]
        print("against the machine alone in the same minutes:", *(f"{ratio:.2f}" for ratio in ratios), flush=True)
        print("against its whole time:", *(f"{alone_s / run['seconds']:.2f}" for run in runs), flush=True)
    found = {key: statistics.median(run[key] for run in runs) for key in runs[0] if key not in ("model", "ended")}
    speed_ups = [alone_s / run["seconds"] for run in runs]
    told = case.foretell(program, alone_s)
    ceiling, predicted = told["ceiling"], told["speed_up"]
    speed_up = statistics.median(speed_ups)
    return {
        "case": case.name, "machines": len(case.speeds), "placement": case.placement, "link": case.link.name, "wire": case.wire,
        "quota": case.quota, "timers": "stretched" if case.stretches_timers else "real",
        "alone_s": round(alone_s, 1), "together_s": round(found.pop("seconds"), 1), "runs": len(runs),
        "speed_up": round(speed_up, 2), "lowest": round(min(speed_ups), 2), "highest": round(max(speed_ups), 2),
        "in_the_same_minutes": round(statistics.median(ratios), 2) if ratios else "",
        "gflops": round(told["gflops"], 1),
        "predicted": round(predicted, 2), "ceiling": round(ceiling, 2), "share": round(speed_up / ceiling, 3),
        **{key: round(value, 2) for key, value in found.items()},
    }


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("program", type=Path)
    parser.add_argument("--only", default="", help="cases whose name contains this")
    parser.add_argument("--once", action="store_true", help="one run, against the pace of the machine alone meanwhile")
    parser.add_argument("--quota", type=float, help="share of a core for each machine; 1 needs more cores than machines")
    parser.add_argument("--stretch-timers", action="store_true", help="slow the clocks of the nodes by their quota")
    parser.add_argument("--flags", default="", help="further settings of the run, as --flags='--epochs=3 --seed=2'")
    parser.add_argument("--out", type=Path, help="folder for lab.csv and lab.svg")
    args = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("lab: it makes network namespaces and quotas; run it as root")
    lines = []
    for case in CASES:
        if args.only not in case.name:
            continue
        case = replace(case, more=(*case.more, *args.flags.split()), stretches_timers=args.stretch_timers)
        try:
            line = measure(replace(case, quota=args.quota or case.quota), str(args.program.resolve()), args.once)
        except RuntimeError as error:
            print(f"{case.name}: not measured: {error}", file=sys.stderr)
            continue
        lines.append(line)
        print("  ".join(f"{key} {value}" for key, value in line.items()), flush=True)
        if args.out:
            args.out.mkdir(parents=True, exist_ok=True)
            with open(args.out / "lab.csv", "w", newline="") as file:
                writer = csv.DictWriter(file, lines[0].keys())
                writer.writeheader()
                writer.writerows(lines)
            (args.out / "lab.svg").write_text(bars(lines))


if __name__ == "__main__":
    main()
