"""How much faster four machines tune than one: all five at the same time, imitated as in lab.py, with audits on.

    sudo python3 tests/lab/tuning.py target/release/ffp2p folder:DIR [FLAG...]

The machine alone goes on after the others have finished. Keep the host as busy then, or it may gain from that.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

from lab import Alone, took
from machines import LAN, Machines
from process import Process

NODES, QUOTA = 4, 0.38


def together(machines, program, spec, folder):
    """Seconds from the first step to the last, and the model's hash."""
    join = [program, "join", "--json", "--threads=1", "--store=none", *spec]
    nodes = [Process(machines, number, [*join, f"--rendezvous={folder}/{number}"]) for number in range(NODES)]
    try:
        seconds, events = took(nodes)
        for node, done in zip(nodes, events):
            last = {event["event"]: event for _, event in node.events}
            own, traffic = last["contribution"], (done["bytes_in"] + done["bytes_out"]) / 1e6
            print(f"share {own['share']}, own speed-up {own['speedup']}, {traffic:.0f} MB sent and received, "
                  f"peak {node.threads()[1]:.0f} MiB, accuracy {last['eval']['softmax_accuracy']}")
        print(f"together {seconds:.0f} s", flush=True)
        return seconds, events[0]["model"]
    finally:
        for node in nodes:
            node.stop()


def main(program, data, *flags):
    program, spec = str(Path(program).resolve()), [f"--data={data}", "--tune", *flags]
    # This leaves the weights and the reduced photos in the cache, so that all start together.
    subprocess.run([program, "sim", "--nodes=1", "--gflops=10", *spec], check=True, stdout=subprocess.DEVNULL)
    with tempfile.TemporaryDirectory() as folder, Machines([QUOTA] * (NODES + 1), LAN) as machines:
        single = Alone(machines, NODES, program, spec)
        seconds, model = together(machines, program, spec, folder)
        alone, own = single.wait()
    assert own == model, "another model than alone"
    print(f"alone {alone:.0f} s: {alone / seconds:.2f} times as fast, with the same model")


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) > 2 else __doc__)
