"""Whether an installed ffp2p trains on two nodes, and gives the model of one. It prints the model's hash.

    python3 tests/systems/installed.py ffp2p
    python3 tests/systems/installed.py qemu-aarch64 /usr/bin/ffp2p
"""

import contextlib
import json
import subprocess
import sys
import tempfile
import threading

SPEC = ["--data=digits:600+100", "--layers=784,32,32", "--epochs=10", "--placement=single-layer"]
NODE = ["--no-mdns", "--listen=127.0.0.1:0", "--rendezvous=meet"]

# Seconds for one command.
LIMIT = 300


@contextlib.contextmanager
def started(folder, *args):
    with subprocess.Popen([*sys.argv[1:], *args, "--json"], cwd=folder, stdout=subprocess.PIPE) as process:
        timer = threading.Timer(LIMIT, process.kill)
        timer.start()
        try:
            yield process
        finally:
            timer.cancel()
            process.kill()


def awaited(process, name):
    for event in map(json.loads, process.stdout):
        if event["event"] == name:
            return event
    sys.exit(f"{process.args} ended without the event {name}")


def main(folder):
    with started(folder, "train", "--store=none", *SPEC) as alone:
        model = awaited(alone, "done")["model"]
    join = ["join", "--new", "--store=none", "--threads=1", *SPEC, *NODE]
    with started(folder, *join) as first, started(folder, *join) as second:
        # A node stalls if nobody reads its output.
        ends = []
        reader = threading.Thread(target=lambda: ends.append(awaited(second, "done")))
        reader.start()
        ends.append(awaited(first, "done"))
        reader.join()
        assert [end["model"] for end in ends] == [model] * 2, ends
        assert all(end["bytes_in"] > 0 for end in ends), ends
    print(model)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch:
        main(scratch)
