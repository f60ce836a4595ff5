"""Steps 2 to 5 of the manual's overnight job, with a power cut.

usage: overnight.py PROGRAM WORK --weights DIR [--pcs 4] [--share 0.15] [--minutes 90] -- --data DIR --tune

The machines are those of stopwatch.py. Only the laptop has the data and the weights. It leaves as soon as `status` allows.
When 60 % of the job is done, all PCs are killed and started again. WORK keeps the homes, the events and the model.
Prints the minutes at which each thing happened, and fails if the model comes later than --minutes.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

from stopwatch import Machine

POLL_SECONDS = 30


class Night:
    def __init__(self, options):
        self.options = options
        self.work = options.work.resolve()
        self.work.mkdir()
        secret = self.work / "secret"
        secret.write_text("the night shift")
        self.network = ["--no-mdns", "--rendezvous", str(self.work / "meet"), f"--secret={secret}"]
        self.pcs = [Machine(self.work / f"pc{number}", options.share, None) for number in range(options.pcs)]
        self.laptop = Machine(self.work / "laptop", options.share, options.weights)
        self.began = time.monotonic()

    def minutes(self):
        return (time.monotonic() - self.began) / 60

    def report(self, text):
        print(f"{self.minutes():5.1f} min  {text}", flush=True)

    def join(self, machine, flags):
        machine.start([self.options.program, "join", "--listen", "127.0.0.1:0", *self.network, *flags])

    def on_laptop(self, *command):
        """The last event of a command, if it has any."""
        output = subprocess.run(
            [self.options.program, *command, *self.network, "--json"],
            env={"HOME": str(self.laptop.folder), "HF_HUB_OFFLINE": "1"},
            capture_output=True,
            text=True,
            check=False,
        )
        return json.loads(output.stdout.splitlines()[-1]) if output.stdout else {}

    def wait_until(self, has_happened):
        while not has_happened():
            if self.minutes() > self.options.minutes:
                sys.exit("the time is over")
            time.sleep(POLL_SECONDS)

    def run(self, flags):
        for pc in self.pcs:
            self.join(pc, ["--wait"])
        self.join(self.laptop, [*flags, "--time", f"{self.options.minutes}m"])
        self.wait_until(lambda: "ready" in self.laptop.first or self.laptop.process.poll() is not None)
        if "ready" not in self.laptop.first:
            sys.exit(f"the laptop has given up; see {self.work}")
        self.report("the run has begun")
        self.wait_until(lambda: self.on_laptop("status").get("first_can_leave"))
        self.laptop.process.send_signal(signal.SIGINT)
        self.laptop.process.wait()
        self.report("the laptop has left")

        self.wait_until(lambda: self.on_laptop("status").get("percent", 0) >= 60)
        for pc in self.pcs:
            pc.process.kill()
        for pc in self.pcs:
            pc.process.wait()
            self.join(pc, ["--wait"])
        self.report("all PCs have restarted")

        self.wait_until(lambda: any("done" in pc.first for pc in self.pcs))
        self.report("a PC has the model")
        saved = self.on_laptop("export", "--out", str(self.work / "model.safetensors"))
        self.report(f"the laptop has exported model {saved['model']}")
        if self.minutes() > self.options.minutes:
            sys.exit("the model came too late")

    def end(self):
        for machine in [self.laptop, *self.pcs]:
            machine.stop()


def main():
    if "--" not in sys.argv:
        sys.exit(__doc__)
    if "OVERNIGHT_INSIDE" not in os.environ:
        os.execvpe("unshare", ["unshare", "-n", sys.executable, *sys.argv], {**os.environ, "OVERNIGHT_INSIDE": "1"})
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("program")
    parser.add_argument("work", type=Path)
    parser.add_argument("--weights", required=True)
    parser.add_argument("--pcs", type=int, default=4)
    parser.add_argument("--share", type=float, default=0.15)
    parser.add_argument("--minutes", type=int, default=90)
    cut = sys.argv.index("--")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    night = Night(parser.parse_args(sys.argv[1:cut]))
    try:
        night.run(sys.argv[cut + 1 :])
    finally:
        night.end()


if __name__ == "__main__":
    main()
