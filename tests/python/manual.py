#!/usr/bin/env python3
"""Whether the commands of README, NETWORK and DATA run as they are printed.

    unshare -rn python tests/python/manual.py target/debug/ffp2p

Each `ffp2p` line of an `sh` block goes to a shell, in a folder with the files that the pages name. Each `join` gets a home of
its own, as on another machine, and stays until the end of its page. Needs numpy, pillow, and a network namespace of its own.
Blocks with `--tune`, and those around them in the README, are left to tuning.py.
"""
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import urllib.request

import numpy as np
from PIL import Image

ROOT = pathlib.Path(__file__).parents[2]
PAGES = ["README.md", "docs/NETWORK.md", "docs/DATA.md"]

# Seconds for one command.
LIMIT = "1800"

# The whole default run takes minutes on a slow machine.
SHORTENED = {"ffp2p up": "ffp2p up --epochs 1"}


def make_files(folder):
    random = np.random.default_rng(1)
    for number in range(20):
        path = folder / "pets" / ["cat", "dog"][number % 2] / f"{number}.jpg"
        path.parent.mkdir(parents=True, exist_ok=True)
        Image.fromarray(random.integers(0, 120 + 120 * (number % 2), (12, 12, 3), np.uint8)).save(path)
    Image.open(path).resize((400, 300)).save(folder / "photo.jpg")
    rows = (f"{at % 3 + random.random():.1f},{random.random():.1f},{'abc'[at % 3]}\n" for at in range(60))
    (folder / "iris.csv").write_text("length,width,species\n" + "".join(rows))
    rows = (f"{50 + at},{['garden', 'garden;view', ''][at % 3]},{1000 * at + random.integers(9000)}\n" for at in range(60))
    (folder / "houses.csv").write_text("area,extras,price\n" + "".join(rows))
    (folder / "new.csv").write_text("length,width\n0.5,0.5\n")


def commands(page):
    blocks = re.findall(r"```sh\n(.*?)```", (ROOT / page).read_text(), re.S)
    blocks = [block for block in blocks if not re.search(r"--tune|\bcells\b|\Affp2p join\n", block)]
    blocks = [block.replace("cargo run -- ", "ffp2p ") for block in blocks]
    found = [line for block in blocks for line in block.splitlines() if line.startswith("ffp2p ")]
    assert found, f"{page} has no commands"
    return found


def start(command, program, folder, home, terminal=None):
    variables = {"PATH": f"{program.parent}:{os.environ['PATH']}", "HOME": str(folder / home), "XDG_RUNTIME_DIR": str(folder)}
    return subprocess.Popen(["sh", "-c", f"exec timeout --foreground -s KILL {LIMIT} {command}"], cwd=folder, env=variables, text=True,
                            stdin=terminal or subprocess.DEVNULL, stdout=terminal or subprocess.PIPE, stderr=subprocess.STDOUT)


def open_page(command, program, folder):
    """Plain `ffp2p` serves its page only to a person at a terminal."""
    screen, terminal = os.openpty()
    process = start(command, program, folder, "machine-0", terminal)
    os.close(terminal)
    with open(screen) as lines:
        address = next(found[0] for line in lines if (found := re.search(r"http://\S+", line)))
        assert b"New project" in urllib.request.build_opener(urllib.request.ProxyHandler({})).open(address).read()
        process.terminate()
        process.wait()


def follow(page, program, folder):
    nodes, models = [], set()
    try:
        for command in commands(page):
            print(f"{page}: {command}", flush=True)
            if command.split("#")[0].strip() == "ffp2p":
                open_page(command, program, folder)
            elif command.startswith("ffp2p join"):
                nodes.append(start(command, program, folder, f"machine-{len(nodes)}"))
                said = ""
                while not (done := re.search(r"done in .*?\b([0-9a-f]{64})\b", said, re.S)):
                    line = nodes[-1].stdout.readline()
                    assert line, said
                    said += line
                models.add(done[1])
            else:
                process = start(SHORTENED.get(command, command), program, folder, "machine-0")
                said = process.communicate()[0]
                assert process.returncode == 0, said
    finally:
        for node in nodes:
            node.send_signal(signal.SIGTERM)
            node.communicate()
    assert len(models) <= 1 and all(node.returncode == 0 for node in nodes), (models, nodes)


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for page in sys.argv[2:] or PAGES:
        with tempfile.TemporaryDirectory() as folder:
            make_files(pathlib.Path(folder))
            follow(page, pathlib.Path(sys.argv[1]).resolve(), pathlib.Path(folder))


if __name__ == "__main__":
    main()
