"""Runs the program, and reads its events. No process outlives a call."""

import functools
import importlib.metadata
import json
import numbers
import os
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterable, Mapping
from typing import IO, Any

import numpy as np

from ._errors import BY_KIND, Ffp2pError, SettingsError, StoppedError
from ._secret import VARIABLE

Event = dict[str, Any]

# These commands store a checkpoint and leave when their standard input ends, even if this process was killed.
TRAINING_COMMANDS = ("train", "join", "sweep")
LEAVING_SECONDS = 20

# Flags that take no value, not even `false`.
BARE_FLAGS = ("share-photos", "share-texts", "nice", "no-mdns", "fast", "precise", "dashboard")

# For failures without an event, such as an unknown flag.
BY_EXIT_CODE: dict[int, type[Ffp2pError]] = {2: SettingsError, 130: StoppedError}

# Larger floats are not spelt as whole numbers, since no flag takes such a count.
MAX_WHOLE = 2**64

# This process's ends of the pipes to running programs. The lock keeps a fork from copying a pipe that is not yet listed.
_pipes: set[IO[bytes]] = set()
_pipes_lock = threading.RLock()


def _release_pipes() -> None:
    """A forked child must not hold the pipes, or their programs would not notice that its parent was killed."""
    with open(os.devnull, "r+b") as nothing:
        for pipe in _pipes:
            if not pipe.closed:
                os.dup2(nothing.fileno(), pipe.fileno(), inheritable=False)
    _pipes.clear()
    _pipes_lock.release()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_pipes_lock.acquire, after_in_parent=_pipes_lock.release, after_in_child=_release_pipes)


@functools.cache
def _installed_program() -> str | None:
    for distribution in importlib.metadata.distributions(name="ffp2p"):
        for file in distribution.files or []:
            if file.name in ("ffp2p", "ffp2p.exe") and os.path.isfile(path := str(file.locate())):
                return path
    return shutil.which("ffp2p")


def program() -> str:
    """The program of this package's wheel, unless FFP2P_PROGRAM names another."""
    path = os.environ.get("FFP2P_PROGRAM") or _installed_program()
    if not path:
        raise Ffp2pError("the program ffp2p is missing; install the package again, or name it in FFP2P_PROGRAM")
    return path


def flag_values(value: object) -> list[str]:
    """The values of a flag. Several numbers are one list, as in `--layers`; other items each repeat the flag."""
    if isinstance(value, os.PathLike):
        return [os.fsdecode(value)]
    if isinstance(value, np.ndarray) and value.ndim == 0:
        value = value[()]
    # Libraries for searches give every number as a float.
    if isinstance(value, float | np.floating) and abs(float(value)) < MAX_WHOLE and float(value).is_integer():
        return [str(int(value))]
    if isinstance(value, str) or not isinstance(value, Iterable):
        return [str(value).lower() if isinstance(value, bool | np.bool_) else str(value)]
    items = list(value)
    texts = [text for item in items for text in flag_values(item)]
    return [",".join(texts)] if items and all(isinstance(item, numbers.Number) for item in items) else texts


def flags(settings: Mapping[str, object]) -> list[str]:
    words = []
    for name, value in settings.items():
        flag = name.replace("_", "-")
        is_switch = isinstance(value, bool | np.bool_)
        if is_switch and value:
            words.append(f"--{flag}")
        elif value is not None and flag == "layers":
            words.append(f"--layers={','.join(flag_values(value))}")
        elif value is not None and not (is_switch and flag in BARE_FLAGS):
            words += [f"--{flag}={text}" for text in flag_values(value)]
    return words


def run(command: str, *words: str, on_event: Callable[[Event], None] | None = None, secret: str | None = None) -> None:
    """Runs a command to its end. An exception, also from `on_event`, ends the command first."""
    is_training = command in TRAINING_COMMANDS
    line = [program(), command, "--json", *(["--stop-on-eof"] if is_training else []), *words]
    variables = {**os.environ, "FFP2P_MESSAGES": "json", **({VARIABLE: secret} if secret else {})}
    failure: Event = {}

    with tempfile.TemporaryFile() as log:
        with _pipes_lock:
            process = subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, env=variables)
            pipes = {pipe for pipe in (process.stdin, process.stdout) if pipe}
            _pipes.update(pipes)
        try:
            for text in process.stdout or []:
                # A program that is killed may leave half a line.
                event = json.loads(text) if text.endswith(b"\n") else {}
                if event.get("event") == "error":
                    failure = event
                elif event and on_event:
                    on_event(event)
            process.wait()
        finally:
            _end(process, LEAVING_SECONDS if is_training else 0)
            _pipes.difference_update(pipes)
        if process.returncode == 0:
            return
        log.seek(0)
        said = log.read().decode(errors="replace").strip()

    if failure:
        raise BY_KIND.get(failure["kind"], Ffp2pError)(failure["message"])
    raise _failure(process.returncode, said)


def run_plain(*words: str, typed: str = "") -> str:
    """The output of a short command without events. `typed` is its standard input, which no process list shows."""
    done = subprocess.run([program(), *words], input=typed, capture_output=True, encoding="utf-8", check=False)
    if done.returncode != 0:
        raise _failure(done.returncode, done.stderr)
    return done.stdout


def _failure(exit_code: int, said: str) -> Ffp2pError:
    # The parser's later paragraphs are about the command line.
    reason = said.partition("\nUsage:")[0].strip() or f"the program ended with code {exit_code}"
    return BY_EXIT_CODE.get(exit_code, Ffp2pError)(reason)


def _end(process: subprocess.Popen[bytes], patience: float) -> None:
    with process:
        try:
            process.communicate(timeout=patience)
        except subprocess.TimeoutExpired:
            pass
        finally:
            process.kill()
            process.wait()


def last_event(command: str, *words: str) -> Event:
    events: list[Event] = []
    run(command, *words, on_event=events.append)
    return events[-1]
