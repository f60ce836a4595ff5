"""The speed-up that a person with a stopwatch sees: from Enter on the first machine until its model file exists.

    stopwatch.py PROGRAM 0.5,0.5,0.25,0.125 [--mbit 100] [--weights DIR] [--warm] [--alone SECONDS] -- --data DIR --tune

Machines are shares of a core (cgroup v1, as root), in a network namespace of their own. The first has the data and the
pretrained weights, and types the flags. The others have empty homes and type `join --wait`. With --mbit, all share
one medium of that rate, as on Wi-Fi. `train` starts at the same moment with the first machine's share, and runs freely once
the others are done; its time is its processor time divided by that share. --alone gives that processor time instead.

Prints one JSON line. `efficiency` is the speed-up divided by the sum of the shares, in units of the first.
"""
import argparse
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import threading
import time

PERIOD_US = 20_000
LAST_WAIT_S = 600
ONLY_FOR_NODES = {"--share-photos": 0, "--placement": 1, "--audit": 1}  # flag: number of values


class Machine:
    def __init__(self, folder, share, weights):
        self.folder = folder
        self.share = share
        self.first = {}
        self.last = {}
        self.group = pathlib.Path(f"/sys/fs/cgroup/cpu/stopwatch-{os.getpid()}-{folder.name}")
        self.group.mkdir()
        (self.group / "cpu.shares").write_text("200000")
        (self.group / "cpu.cfs_period_us").write_text(str(PERIOD_US))
        (self.group / "cpu.cfs_quota_us").write_text(str(int(share * PERIOD_US)))
        folder.mkdir()
        if weights:
            shutil.copytree(weights, folder / ".cache/ffp2p/models")

    def start(self, command):
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder), "HF_HUB_OFFLINE": "1",
                       "FFP2P_SECRET": "the room of the lab"}
        self.began = time.monotonic()
        self.process = subprocess.Popen(
            ["sh", "-c", f'echo $$ >{self.group}/cgroup.procs; exec "$@"', "sh", *command, "--threads", "1", "--json"],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=environment)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        with open(self.folder.with_suffix(".log"), "a", buffering=1) as log:
            for line in self.process.stdout:
                at = round(time.monotonic() - self.began, 1)
                log.write(f"{at} {line}")
                if line.startswith("{"):
                    event = json.loads(line)
                    self.first.setdefault(event.get("event"), at)
                    self.last[event.get("event")] = event

    def processor_seconds(self):
        fields = pathlib.Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")

    def run_freely(self):
        (self.group / "cpu.cfs_quota_us").write_text("-1")

    def stop(self):
        self.run_freely()
        self.process.kill()
        self.process.wait()
        self.group.rmdir()


def for_train(flags):
    flags = list(flags)
    for flag, values in ONLY_FOR_NODES.items():
        if flag in flags:
            at = flags.index(flag)
            del flags[at:at + 1 + values]
    return flags


def until_all_have_the_model(first: Machine, helpers: list[Machine]) -> float:
    """Waits for the helpers, and returns the seconds since Enter on the first machine."""
    limit = time.monotonic() + LAST_WAIT_S
    while not all("done" in helper.last for helper in helpers):
        if time.monotonic() > limit:
            sys.exit("a helper did not get the model")
        time.sleep(0.1)
    return time.monotonic() - first.began


def measure(options, flags, folder, started):
    shares = [float(share) for share in options.shares.split(",")]
    model = folder / "model.safetensors"
    join = [options.program, "join", "--no-mdns", "--listen", "127.0.0.1:0", "--rendezvous", str(folder / "meet")]

    def start(name, share, weights, command):
        machine = Machine(folder / name, share, weights)
        machine.start(command)
        started.append(machine)
        return machine

    helpers = [start(f"helper{at}", share, options.weights if options.warm else None, [*join, "--wait"]) for at, share in enumerate(shares[1:])]
    first = start("first", shares[0], options.weights, [*join, *flags, "--out", str(model)])
    alone = None if options.alone else start("alone", shares[0], options.weights, [options.program, "train", *for_train(flags)])
    while not (model.exists() and "done" in first.last):
        if not first.reader.is_alive() or time.monotonic() - first.began > options.limit:
            sys.exit(f"no model: {first.folder.with_suffix('.log').read_text()[-400:]}")
        time.sleep(0.1)
    together = time.monotonic() - first.began
    used = [machine.processor_seconds() for machine in [first, *helpers]]
    everywhere = until_all_have_the_model(first, helpers) if options.last else None
    if alone:
        alone.run_freely()
        alone.reader.join(options.limit)
        if alone.last.get("done", {}).get("model") != first.last["done"]["model"]:
            sys.exit("`train` ended with another model, or with none")
    work = options.alone or alone.processor_seconds()
    speed_up = work / shares[0] / together
    loopback = next(line for line in pathlib.Path("/proc/net/dev").read_text().splitlines() if "lo:" in line)
    return {
        "speed_up": round(speed_up, 2),
        "efficiency": round(speed_up * shares[0] / sum(shares), 2),
        "together_s": round(together),
        **({"speed_up_to_the_last": round(work / shares[0] / everywhere, 2), "last_s": round(everywhere)} if everywhere else {}),
        "before_the_run_s": round(first.first["ready"]),
        "alone_processor_s": round(work),
        "work_against_alone": round(sum(used) / work, 2),
        "busy": [round(seconds / share / together, 2) for seconds, share in zip(used, shares)],
        "traffic_mb": int(loopback.split(":")[1].split()[0]) // 10**6,
        "accuracy": first.last.get("eval", {}).get("softmax_accuracy"),
        "model": first.last["done"]["model"][:12],
    }


def isolate(mbit):
    """Starts this script again in a network namespace of its own, whose one link has this rate."""
    if "STOPWATCH_INSIDE" not in os.environ:
        os.execvpe("unshare", ["unshare", "-n", sys.executable, *sys.argv], {**os.environ, "STOPWATCH_INSIDE": "1"})
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    if mbit:
        subprocess.run(f"tc qdisc add dev lo root tbf rate {mbit}mbit burst 128kb latency 200ms".split(), check=True)


def main():
    if "--" not in sys.argv:
        sys.exit(__doc__)
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("program")
    parser.add_argument("shares")
    parser.add_argument("--mbit", type=float)
    parser.add_argument("--weights")
    parser.add_argument("--warm", action="store_true", help="the helpers have the weights too")
    parser.add_argument("--alone", type=float)
    parser.add_argument("--last", action="store_true", help="also time it until the last machine has the model")
    parser.add_argument("--limit", type=float, default=3000)
    parser.add_argument("--logs", help="a folder for each machine's events")
    cut = sys.argv.index("--")
    options = parser.parse_args(sys.argv[1:cut])
    isolate(options.mbit)
    started = []
    with tempfile.TemporaryDirectory() as name:
        try:
            print(json.dumps(measure(options, sys.argv[cut + 1:], pathlib.Path(name), started)))
        finally:
            for machine in started:
                machine.stop()
            if options.logs:
                os.makedirs(options.logs, exist_ok=True)
                for log in pathlib.Path(name).glob("*.log"):
                    shutil.copy(log, options.logs)


if __name__ == "__main__":
    main()
