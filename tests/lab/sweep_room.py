"""What a room gains on a sweep: the time from Enter to the full table, against one machine. Linux with cgroup v1, as root.

    sudo unshare -n python3 tests/lab/sweep_room.py target/release/ffp2p 32 [--runs 64] [--mbit 100] -- FLAGS

The runs differ in their seed. Each node has a CPU quota and a clock that is slowed as much, so it stands for a machine with one
core. Seconds and --mbit, one medium for all, are by that clock. One machine needs the CPU time of `train` for each run; that is
measured on a few seeds, with as many cores busy as the room uses.
"""

import argparse
import json
import math
import os
import re
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from lab import slow_clock

NETWORK = """ip link add name lan type veth peer name far; echo 1 >/proc/sys/net/ipv6/conf/far/disable_ipv6
ip addr add 10.77.0.1/24 dev lan; for it in lo far lan; do ip link set $it up; done; ip route add 224.0.0.0/4 dev lan"""
QUOTA_US = 4_000
SETTLE_S = 2
BASELINE_ROUNDS = 2
REMOVAL_S = 30


def remove_group(group: Path) -> None:
    """A killed node's children may outlast it for a moment."""
    deadline = time.monotonic() + REMOVAL_S
    while (group / "tasks").read_text() and time.monotonic() < deadline:
        time.sleep(0.1)
    group.rmdir()


def start(stack: ExitStack, home: Path, words: list[str], share: float | None = None) -> subprocess.Popen[bytes]:
    home.mkdir()
    if share:
        group = Path(f"/sys/fs/cgroup/cpu/sweep-{os.getpid()}-{home.name}")
        group.mkdir()
        stack.callback(remove_group, group)
        (group / "cpu.cfs_period_us").write_text(str(int(QUOTA_US / share)))
        (group / "cpu.cfs_quota_us").write_text(str(QUOTA_US))
        words = ["sh", "-c", 'echo $$ >"$0"/cgroup.procs; exec "$@"', str(group), *words]
    env = {"PATH": os.environ["PATH"], "HOME": str(home), "XDG_RUNTIME_DIR": str(home), "FFP2P_SECRET": "the room of the lab"}
    log = stack.enter_context(home.with_suffix(".log").open("w"))
    process = stack.enter_context(subprocess.Popen([*words, "--threads=1", "--json"], stdout=log, stderr=log, env=env))
    stack.callback(process.kill)
    return process


def events(home: Path, kind: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in re.findall(f'(?m)^{{"event":"{kind}".*}}\n', home.with_suffix(".log").read_text())]


def cpu_seconds(processes: list[subprocess.Popen[bytes]]) -> float:
    stats = (Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split() for process in processes)
    return sum(int(fields[11]) + int(fields[12]) for fields in stats) / os.sysconf("SC_CLK_TCK")


def baseline(stack: ExitStack, folder: Path, train: list[str], cores: int) -> tuple[float, set[str]]:
    """The mean CPU time of `train` on the first seeds, and their models."""
    seconds = []
    for first in range(1, BASELINE_ROUNDS * cores, cores):
        seeds = range(first, first + cores)
        for process in [start(stack, folder / f"train{seed}", [*train, f"--seed={seed}"]) for seed in seeds]:
            _, _, usage = os.wait4(process.pid, 0)
            seconds.append(usage.ru_utime + usage.ru_stime)
    models = {events(folder / f"train{seed}", "done")[0]["model"] for seed in range(1, len(seconds) + 1)}
    return sum(seconds) / len(seconds), models


def measure(stack: ExitStack, options: argparse.Namespace, flags: list[str]) -> dict[str, Any]:
    folder = Path(options.keep or stack.enter_context(tempfile.TemporaryDirectory()))
    rate = options.cores / options.nodes
    clock = slow_clock(rate, str(folder))
    medium = f"; tc qdisc add dev lo root tbf rate {options.mbit * rate}mbit burst 70kb latency {100 / rate}ms"
    subprocess.run(["sh", "-ec", NETWORK + (medium if options.mbit else "")], check=True)
    train_s, models = baseline(stack, folder, [options.program, "train", *flags], math.ceil(options.cores))

    def node(number: int, words: list[str]) -> subprocess.Popen[bytes]:
        return start(stack, folder / f"node{number}", [*clock, options.program, *words, f"--node-name=node{number}"], rate)

    nodes = [node(number, ["join", "--wait"]) for number in range(1, options.nodes)]
    time.sleep(SETTLE_S / rate)
    began, idle_s = time.monotonic(), cpu_seconds(nodes)
    nodes.append(node(0, ["sweep", *flags, f"--vary=seed=1..{options.runs}"]))
    while not (tables := events(folder / "node0", "comparison")):
        if any(process.poll() is not None for process in nodes):
            sys.exit("a node has ended; --keep DIR keeps the logs")
        time.sleep(0.5)

    seconds = (time.monotonic() - began) * rate
    used_s = cpu_seconds(nodes) - idle_s
    statuses = [Path(f"/proc/{process.pid}/status").read_text() for process in nodes]
    sent = next(line for line in Path("/proc/net/dev").read_text().splitlines() if "lo:" in line).split()[9]
    return {
        "train_s": round(train_s, 2),
        "seconds": round(seconds, 1),
        "speedup": round(options.runs * train_s / seconds, 1),
        "cpu_against_train": round(used_s / options.runs / train_s, 2),
        "traffic_mb": int(sent) // 10**6,
        "peak_mb": max(int(peak) for status in statuses for peak in re.findall(r"VmHWM:\s*(\d+)", status)) // 1024,
        "same_hashes": models <= {run["model"] for run in tables[0]["runs"]},
    }


def main() -> None:
    if os.readlink("/proc/self/ns/net") == os.readlink(f"/proc/{os.getppid()}/ns/net"):
        sys.exit("this changes the network's devices, so start it with `unshare -n`")
    cut = sys.argv.index("--")
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("program")
    parser.add_argument("nodes", type=int)
    parser.add_argument("--runs", type=int, default=64)
    parser.add_argument("--cores", type=float, default=1.7, help="for all nodes together")
    parser.add_argument("--mbit", type=float, default=0)
    parser.add_argument("--keep", help="a new folder for the logs")
    with ExitStack() as stack:
        print(json.dumps(measure(stack, parser.parse_args(sys.argv[1:cut]), sys.argv[cut + 1:])))


if __name__ == "__main__":
    main()
