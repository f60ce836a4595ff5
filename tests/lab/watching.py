"""What it costs a run to be watched: processor time of the process that serves the page of `ffp2p up`, with three readers
of its events, and of the same process without any page.

    python3 tests/lab/watching.py target/release/ffp2p [pairs]

The rule: each pair trains the same run twice, one after the other; its figure is the difference as a share of what the run
and its nodes took. Linux only. The readers' own time is left out.
"""

import os
import re
import resource
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

READERS = 3
RUN = ["--nodes=4", "--data=digits:20000+1000", "--epochs=3", "--threads=1", "--store=none", "--no-mdns"]


def read(url):
    """Takes all events to the last, as a page does."""
    try:
        with urllib.request.urlopen(url.replace("?", "events?")) as events:
            while events.read(1 << 16):
                pass
    except OSError:
        pass  # the run is over


def own_time(process, last):
    """Keeps the processor time of a process alone in `last`, until it ends."""
    while process.poll() is None:
        try:
            with open(f"/proc/{process.pid}/stat") as stat:
                fields = stat.read().rsplit(")", 1)[1].split()
        except OSError:
            return
        # utime and stime, the 14th and 15th field of all.
        last[0] = (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
        time.sleep(0.05)


def seconds(program, watched):
    """Processor time of the process that shows a run."""
    with tempfile.TemporaryDirectory() as folder:
        page = "127.0.0.1:0" if watched else "none"
        own = [f"--out={folder}/model", f"--rendezvous={folder}/meet", f"--dashboard={page}"]
        run = subprocess.Popen([program, "up", *RUN, *own], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        readers, own = [], [0.0]
        clock = threading.Thread(target=own_time, args=(run, own))
        clock.start()
        for line in run.stdout:
            found = re.search(r"watch it at (\S+)", line)
            if found and not readers:
                readers = [threading.Thread(target=read, args=found.groups()) for _ in range(READERS)]
                for reader in readers:
                    reader.start()
        code = run.wait()
        for thread in [clock, *readers]:
            thread.join()
        if code != 0 or len(readers) != (READERS if watched else 0):
            sys.exit(f"watching: the run failed ({code})")
        return own[0]


def main():
    program, pairs = sys.argv[1], int(sys.argv[2]) if len(sys.argv) > 2 else 5
    shares = []
    for _ in range(pairs):
        before = resource.getrusage(resource.RUSAGE_CHILDREN)
        alone, watched = seconds(program, False), seconds(program, True)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        a_run = (after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime) / 2
        shares.append((watched - alone) / a_run)
        print(f"{alone:.2f} s alone, {watched:.2f} s watched, of {a_run:.1f} s in all: {shares[-1]:.2%}", flush=True)
    print(f"middle {statistics.median(shares):.2%}, lowest {min(shares):.2%}, highest {max(shares):.2%}")


if __name__ == "__main__":
    main()
