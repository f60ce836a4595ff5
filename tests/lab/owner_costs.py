#!/usr/bin/env python3
"""What a photo costs the machine that shares its features, and the speed-ups that follow. Linux.

    unshare -rn python3 tests/lab/owner_costs.py target/release/ffp2p FOLDER [--models DIR] [-- FLAGS]

The first machine has a low priority and no audits, so that it does little but deal. Its own photos are counted out at
the helpers' cost. The speed-ups are computed for laptops of five cores, of which one takes 230 ms for a photo.
"""
import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any, NamedTuple

HELPERS = 4
CORES = 5
PHOTO_S = 0.23
AUDITED = 0.05
LINKS = {"gigabit": 125e6, "Wi-Fi": 12.5e6}


class Costs(NamedTuple):
    """Of a photo, for the first machine."""
    reading_s: float
    dealing_s: float
    photo_bytes: float


def speed_up(machines: int, costs: Costs, link: float, audit_time: float) -> float:
    """The first machine reads alone. The features then have the highest rate that fits it, the helpers and the link."""
    def fits(rate: float) -> bool:
        own_audits = min(AUDITED * rate, audit_time)
        cross_checks = 2 * (AUDITED * rate - own_audits)
        spare = 1 - own_audits - (rate + cross_checks) * costs.dealing_s / PHOTO_S
        sent = rate - spare + cross_checks
        return spare >= 0 and sent <= machines - 1 and sent * CORES / PHOTO_S * costs.photo_bytes <= link
    rate = max(tenths / 10 for tenths in range(10 * machines) if fits(tenths / 10))
    return round((costs.reading_s + PHOTO_S) / (costs.reading_s + PHOTO_S / rate), 1)


def cpu(process: subprocess.Popen[str]) -> float:
    return time.clock_gettime(~process.pid << 3 | 2)


def sent_bytes() -> int:
    return int(Path("/proc/net/dev").read_text().split("lo:")[1].split()[0])


def wait_for(process: subprocess.Popen[str], is_it: Callable[[dict[str, Any]], bool]) -> dict[str, Any]:
    assert process.stdout
    return next(filter(is_it, map(json.loads, process.stdout)))


def measure(stack: ExitStack, options: argparse.Namespace, flags: list[str]) -> Costs:
    homes = Path(stack.enter_context(tempfile.TemporaryDirectory()))

    def start(name: str, niceness: int, *words: str) -> subprocess.Popen[str]:
        shutil.copytree(options.models, homes / name / ".cache/ffp2p/models")
        env = {"PATH": os.environ["PATH"], "HOME": str(homes / name), "XDG_RUNTIME_DIR": str(homes), "HF_HUB_OFFLINE": "1",
               "FFP2P_SECRET": "the room of the lab"}
        command = ["nice", f"-{niceness}", options.program, "join", "--json", "--threads=1", "--no-mdns", *words]
        process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=env))
        stack.callback(process.kill)
        return process

    helpers = [start(f"helper-{number}", 0, "--wait") for number in range(HELPERS)]
    owner = start("owner", 6, f"--data={options.folder}", "--share-photos", "--audit=0", *flags)
    wait_for(owner, lambda event: event.get("stage") == "features")
    before_s, helpers_s, before_bytes = cpu(owner), sum(map(cpu, helpers)), sent_bytes()
    wait_for(owner, lambda event: event.get("stage") not in (None, "features"))
    owner_s, helpers_s, traffic = cpu(owner) - before_s, sum(map(cpu, helpers)) - helpers_s, sent_bytes() - before_bytes
    tally = wait_for(owner, lambda event: "computed the features" in event.get("message", ""))["message"]
    own, *others = (int(count.replace(",", "")) for count in re.findall(r" of (\d[\d,]*)", tally))
    dealt, helper_s = sum(others), helpers_s / sum(others)
    dealing_s, reading_s = (owner_s - own * helper_s) / dealt, before_s / (own + dealt)
    print(f"{dealt} photos were dealt out and {own} kept. Each took {traffic / dealt / 1e3:.1f} kB, {1e3 * helper_s:.1f} ms of "
          f"a helper, and of the first machine {1e3 * reading_s:.2f} ms before the features and {1e3 * dealing_s:.2f} ms during them")
    return Costs(reading_s, dealing_s, traffic / dealt)


def main() -> None:
    cut = sys.argv.index("--") if "--" in sys.argv else len(sys.argv)
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("program")
    parser.add_argument("folder")
    parser.add_argument("--models", default=Path.home() / ".cache/ffp2p/models")
    parser.add_argument("--audit-time", type=float, default=0.5, help="its share of time for audits; 1 up to version 0.7")
    options = parser.parse_args(sys.argv[1:cut])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with ExitStack() as stack:
        costs = measure(stack, options, sys.argv[cut + 1:])
    for name, link in LINKS.items():
        print(name, {count: speed_up(count, costs, link, options.audit_time) for count in (4, 16, 32, 64)})


if __name__ == "__main__":
    main()
