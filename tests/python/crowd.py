#!/usr/bin/env python3
"""Thirty-two nodes train one run, eight of them are killed while they train, and the others end with the model of `train`.

    crowd.py PROGRAM

It needs a release build. `SEED` chooses the victims.
"""
import json
import os
import queue
import random
import subprocess
import sys
import tempfile
import threading
from contextlib import ExitStack

NODES, KILLS = 32, 8
SILENCE_SECONDS = 600
RUN = ["--data=digits:19200+500", "--objective=softmax", "--layers=784,512,512,512,512", "--epochs=8", "--branches=16"]


def start(stack, command, home, number, events):
    os.mkdir(home)
    environment = {"PATH": os.environ["PATH"], "HOME": home, "FFP2P_SECRET": "the room of the lab"}
    words = [*command, "--threads=1", "--json"]
    node = stack.enter_context(subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, env=environment))
    stack.callback(node.kill)

    def read():
        for line in node.stdout:
            # A killed node may leave half a line.
            if line.endswith(b"\n"):
                events.put((number, json.loads(line)))
        events.put((number, {"event": "ended"}))

    threading.Thread(target=read, daemon=True).start()
    return node


def main(program):
    chance = random.Random(int(os.environ.get("SEED", "1")))
    alone = subprocess.run([program, "train", "--json", "--store=none", *RUN], check=True, capture_output=True)
    expected = next(event["model"] for event in map(json.loads, alone.stdout.splitlines()) if event["event"] == "done")

    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        join = [program, "join", "--no-mdns", "--listen=127.0.0.1:0", f"--rendezvous={folder}/meet"]
        events = queue.Queue()
        commands = [[*join, "--wait"]] * (NODES - 1) + [[*join, *RUN]]
        nodes = [start(stack, command, f"{folder}/{number}", number, events) for number, command in enumerate(commands)]
        killed, done = set(), set()
        while len(killed) + len(done) < NODES:
            number, event = events.get(timeout=SILENCE_SECONDS)
            if number in killed:
                continue
            assert event["event"] != "ended", f"node {number} has ended by itself"
            if event["event"] == "training" and len(killed) < KILLS and number not in done and chance.random() < 0.4:
                nodes[number].kill()
                killed.add(number)
            elif event["event"] == "done":
                assert event["model"] == expected, f"node {number} has {event['model']}, not {expected}"
                done.add(number)
    assert len(killed) == KILLS, f"only {len(killed)} were killed"
    print(f"{len(done)} nodes have the model of train, {expected[:12]}; {sorted(killed)} were killed")


if __name__ == "__main__":
    main(sys.argv[1])
