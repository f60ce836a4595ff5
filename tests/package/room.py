"""Trains with a helper in a second network namespace, and kills that helper. It needs a namespace of its own."""

import json
import os
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

import numpy as np

import ffp2p

WORD = "correct horse battery staple"
SETTINGS = {"layers": [200, 256, 256], "objective": "softmax", "epochs": 30, "branches": 2, "n_jobs": 1}


def start_helper():
    home = Path("helper").absolute()
    home.mkdir()
    variables = {"PATH": os.environ["PATH"], "HOME": str(home), "XDG_RUNTIME_DIR": str(home), "FFP2P_SECRET": WORD}
    script = """echo; read _; ip addr add 10.78.0.2/24 dev far; ip link set lo up; ip link set far up
        exec "$0" join --wait --json --threads 1 >helper.log"""
    words = ["unshare", "-n", "sh", "-ec", script, os.environ["FFP2P_PROGRAM"]]
    helper = subprocess.Popen(words, env=variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    helper.stdout.readline()
    link = f"""ip link add near type veth peer name far netns {helper.pid}
        ip addr add 10.78.0.1/24 dev near; ip link set lo up; ip link set near up"""
    subprocess.run(["sh", "-ec", link], check=True)
    helper.stdin.write(b"\n")
    helper.stdin.flush()
    return helper


def program():
    return int(Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()[-1])


def interrupt(event):
    if event["event"] == "chapter":
        raise KeyboardInterrupt


def main():
    draw = np.random.default_rng(5)
    X = draw.normal(size=(3000, 200))
    y = X[:, :3].argmax(axis=1)
    helper = start_helper()
    own = []

    def watch(event):
        kind = event["event"]
        if kind == "ready":
            own.append(event["peer"])
            assert WORD not in Path(f"/proc/{program()}/cmdline").read_text()
            # Paused, the first machine leaves all work to the helper, however fast it is.
            os.kill(program(), signal.SIGUSR1)
        elif kind == "chapter" and event["peer"] not in own and helper.poll() is None:
            helper.kill()
            helper.wait()
            os.kill(program(), signal.SIGUSR2)

    try:
        shared = ffp2p.Classifier(share=True, secret=WORD, callback=watch, **SETTINGS).fit(X, y)
        assert helper.poll() == -signal.SIGKILL
    finally:
        helper.kill()
    assert shared.model_hash_ == ffp2p.Classifier(store="none", **SETTINGS).fit(X, y).model_hash_

    with suppress(KeyboardInterrupt):
        ffp2p.Classifier(share=True, epochs=99999, callback=interrupt).fit(X[:100, :3], y[:100])
    kept = subprocess.check_output([os.environ["FFP2P_PROGRAM"], "runs", "--kept", "--json"]).splitlines()
    assert [run["stopped"] for run in map(json.loads, kept) if not run["complete"]] == [True], kept


main()
