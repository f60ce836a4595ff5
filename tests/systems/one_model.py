#!/usr/bin/env python3
"""Whether the programs for all systems train the same bytes, alone and in one run.

    unshare -rn python3 tests/systems/one_model.py NATIVE STATIC ARM WINDOWS

The static program runs in an empty root folder, the one for ARM under qemu, and the one for Windows under Wine.
If FFP2P_DINOV2 is the absolute path of DINOv2's weights, they also compute its features.
"""
import json
import os
import pathlib
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import threading
import zlib

# Seconds for one command, or for one awaited event.
LIMIT = 300

DENSE = ["--data=digits:300+50", "--layers=784,32,32", "--epochs=2"]
CONVOLUTIONS = ["--data=digits:64+16", "--recipe=images", "--layers=1x28x28,4c3p2+4c3,8c3p2", "--epochs=1"]
SHARED = ["--data=digits:400+50", "--layers=1x28x28,4c3p2,8c3p2", "--objective=softmax", "--batch-size=20", "--branches=2", "--epochs=150"]


class Node:
    def __init__(self, command):
        self.process = subprocess.Popen([*command, "--json"], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        self.events, self.news, self.is_over = [], threading.Condition(), False
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for line in self.process.stdout:
            with self.news:
                self.events.append(json.loads(line))
                self.news.notify_all()
        with self.news:
            self.is_over = True
            self.news.notify_all()

    def wait(self, name, **fields):
        def found():
            return next((it for it in self.events if it["event"] == name and fields.items() <= it.items()), None)

        with self.news:
            self.news.wait_for(lambda: found() or self.is_over, LIMIT)
            assert found(), f"no {name} {fields} from {self.process.args}: {self.events[-10:]}"
            return found()


def run(*command):
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=LIMIT)
    assert done.returncode == 0, (command, done.stdout[-2000:], done.stderr[-2000:])
    return done.stdout


def model(*command):
    events = map(json.loads, run(*command, "--json").splitlines())
    return [it["model"] for it in events if it["event"] == "done"][-1]


def set_up(work, native, static, arm, windows):
    """The command that starts each system's program."""
    os.environ["FFP2P_SECRET"] = "the room of the test"
    os.environ.update(HOME=str(work), TMPDIR=str(work), WINEPREFIX=str(work / "wine"), WINEDEBUG="-all", WINEDLLOVERRIDES="mscoree,mshtml=")
    for name in [it for it in os.environ if it.startswith("XDG_")]:
        del os.environ[name]
    os.chdir(work)
    pathlib.Path("root").mkdir()
    shutil.copy(static, "root/ffp2p")
    shutil.copy(windows, "ffp2p.exe")
    run("x86_64-w64-mingw32-gcc", "-shared", "-o", "bcryptprimitives.dll", pathlib.Path(__file__).with_name("bcryptprimitives.c"), "-ladvapi32")
    # Wine's services stay, and would hold the pipes of the first command open.
    pathlib.Path("wine").mkdir()
    for command in [["wineserver", "-p"], ["wine", "wineboot"]]:
        subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, timeout=LIMIT, check=True)
    return {
        "native": [native],
        "static": ["env", "HOME=/", "TMPDIR=/tmp", "chroot", "root", "/ffp2p"],
        "arm": ["qemu-aarch64", arm],
        "windows": ["wine", "ffp2p.exe"],
    }


def alone(systems):
    for flags in [DENSE, [*DENSE, "--products=i8"], CONVOLUTIONS, [*CONVOLUTIONS, "--products=f32"]]:
        models = {name: model(*command, "train", "--store=none", *flags) for name, command in systems.items()}
        print("alone:", models, flush=True)
        assert len(set(models.values())) == 1


def on_features(systems, weights):
    """The features of a transformer. The emulator is slow, so there are only four photos."""
    for number in range(4):
        write_png(pathlib.Path("few", "ab"[number % 2], f"{number}.png"), 60 * number)
    shutil.copy(weights, "dinov2.safetensors")
    flags = ["--data=folder:few", "--features=dinov2.safetensors", "--layers=3072,4", "--epochs=1", "--test-share=0.5"]
    models = {}
    for name in ["native", "arm", "windows"]:
        shutil.rmtree(".cache/ffp2p/data", ignore_errors=True)
        models[name] = model(*systems[name], "train", "--store=none", *flags)
    print("on features:", models, flush=True)
    assert len(set(models.values())) == 1


def together(systems, nodes):
    def join(name):
        flags = ["--no-mdns", "--threads=1", "--silence=10", f"--node-name={name}"]
        address = "--listen=127.0.0.1:4477" if name == "arm" else "--peer=127.0.0.1:4477"
        nodes[name] = Node([*systems[name], "join", *SHARED, *flags, address])

    # One after the other, so that each is sure to train a part, however slow its emulator is.
    for name in ["arm", "windows", "static", "native"]:
        join(name)
        nodes[name].wait("chapter", peer=nodes[name].wait("ready")["peer"])
        nodes[name].process.send_signal(signal.SIGKILL if name == "windows" else signal.SIGUSR1)
    nodes["windows"].process.wait()
    join("windows")
    nodes["windows"].wait("ready")
    for name in ["static", "native"]:
        nodes[name].process.send_signal(signal.SIGUSR2)
    models = {name: node.wait("done")["model"] for name, node in nodes.items()}
    print("together, with a kill and a restart:", models, flush=True)
    assert set(models.values()) == {model(*systems["native"], "train", "--store=none", *SHARED)}
    run(*systems["windows"], "export", "--no-mdns", "--peer=127.0.0.1:4477", "--out=.\\shared.safetensors")
    assert json.loads(run(*systems["native"], "inspect", "shared.safetensors", "--json"))["model"] == models["native"]
    for node in nodes.values():
        node.process.send_signal(signal.SIGINT)
    assert [node.process.wait(LIMIT) for node in nodes.values()] == [0] * len(nodes)


def write_png(path, shade):
    def chunk(kind, content):
        return struct.pack(">I", len(content)) + kind + content + struct.pack(">I", zlib.crc32(kind + content))

    path.parent.mkdir(parents=True, exist_ok=True)
    header, rows = struct.pack(">IIBBBBB", 6, 6, 8, 0, 0, 0, 0), (b"\0" + bytes(range(shade, shade + 6))) * 6
    path.write_bytes(b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", header) + chunk(b"IDAT", zlib.compress(rows)) + chunk(b"IEND", b""))


def on_windows(systems, nodes):
    windows, native = systems["windows"], systems["native"]
    for number in range(20):
        write_png(pathlib.Path("wine/drive_c/My pets", ["cat", "dog"][number % 2], f"{number}.png"), number + 200 * (number % 2))
    data = "--data=folder:C:\\My pets"
    made = model(*windows, "up", "-n2", "--nice", "--no-mdns", "--dashboard=none", data, "--out=C:\\pets.safetensors")
    assert made == model(*native, "train", "--store=none", "--data=folder:wine/drive_c/My pets")
    run(*windows, "export", "--no-mdns", "--out=pets.onnx")
    answers = [json.loads(run(*windows, "predict", "C:\\pets.safetensors", "C:\\My pets\\dog\\1.png", "--json")),
               json.loads(run(*native, "predict", "wine/drive_c/pets.safetensors", "wine/drive_c/My pets/dog/1.png", "--json"))]
    assert len({(it["label"], it["probability"]) for it in answers}) == 1, answers
    run(*windows, "projects", "add", "pets", "C:\\My pets")
    assert "dog" in run(*windows, "projects", "show", "pets")

    node = nodes["windows"] = Node([*windows, "join", "--no-mdns", "--data=digits:200+50", "--layers=784,16", "--epochs=90000"])
    node.wait("chapter")
    run(*windows, "pause")
    node.wait("peer", state="paused")
    node.process.send_signal(signal.SIGINT)
    assert node.process.wait(LIMIT) == 130
    run(*windows, "forget", "--all", "--projects")
    assert not list(pathlib.Path("wine/drive_c/users").rglob("ffp2p*"))
    print("Windows: up, export, predict, projects, pause, Ctrl-C and forget work", flush=True)


def main():
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    programs, nodes = [os.path.abspath(it) for it in sys.argv[1:]], {}
    # A background job ignores SIGINT, and the nodes would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as work:
        try:
            systems = set_up(pathlib.Path(work), *programs)
            alone(systems)
            if weights := os.environ.get("FFP2P_DINOV2"):
                on_features(systems, weights)
            together(systems, nodes)
            on_windows(systems, nodes)
        finally:
            for node in nodes.values():
                node.process.kill()
            subprocess.run(["wineserver", "-k"], check=False)


if __name__ == "__main__":
    main()
