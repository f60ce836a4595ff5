"""Follows a training: its one line of progress, its warnings and its history."""

import json
import math
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterable
from pathlib import Path

import pandas as pd

from ._errors import warn
from ._program import Event

# A shorter training shows no progress, unless `verbose` is set.
QUIET_SECONDS = 1
HISTORY_EVENTS = ("ready", "short-chapters", "chapter", "eval", "metrics")


def scores(event: Event) -> dict[str, float]:
    return dict(event["metrics"]) if event["event"] == "metrics" else {"accuracy": event["softmax_accuracy"]}


class Watcher:
    def __init__(self, verbose: bool | None, callback: Callable[[Event], object] | None) -> None:
        is_notebook = "ipykernel" in sys.modules
        self._stream = sys.stdout if is_notebook else sys.stderr
        is_watched = is_notebook or (self._stream is not None and self._stream.isatty())
        is_wanted = is_watched if verbose is None else verbose
        self._shown_from = time.monotonic() + (0 if verbose else QUIET_SECONDS) if is_wanted else math.inf
        self._callback = callback
        self._line = ""
        self._score = ""
        self._told: set[str] = set()
        self._events: list[Event] = []
        # Replaces the names of temporary files.
        self.explain: Callable[[str], str] = str
        self.notes: list[str] = []
        self.latest: dict[str, Event] = {}

    def take(self, event: Event) -> None:
        kind = event["event"]
        self.latest[kind] = event
        if kind in HISTORY_EVENTS:
            self._events.append(event)

        if kind == "note":
            self.notes.append(self.explain(event["message"]))
            if event.get("kind") == "exposure":
                self.tell(event["message"])
        elif kind == "warning" or (kind == "remark" and self._names_a_file(event["message"])):
            self.end_line()
            warn(self.explain(event["message"]))
        elif kind in ("eval", "metrics"):
            self._score = "".join(f", {name} {score:.3f}" for name, score in scores(event).items() if score is not None)
        elif kind in ("job", "progress", "done", "comparison"):
            self._show()

        if self._callback:
            self._callback(event)

    def _names_a_file(self, remark: str) -> bool:
        """A remark on one of the given photos, such as a damaged one, deserves a warning."""
        return self.explain(remark) != remark

    def tell(self, text: str) -> None:
        """Prints a line once, whatever `verbose` is."""
        if text not in self._told:
            self._told.add(text)
            self.end_line()
            print(f"ffp2p: {text}", file=self._stream, flush=True)

    def _show(self) -> None:
        job = self.latest.get("job", {})
        is_done = "done" in self.latest or "comparison" in self.latest
        state = "done" if is_done else f"{job.get('percent', 0)} %, {job.get('stage', 'training')}"
        machines = self.latest.get("progress", {}).get("peers", 1)
        line = f"ffp2p: {state}{self._score}" + (f", {machines} machines" if machines > 1 else "")
        if line != self._line and time.monotonic() >= self._shown_from:
            print("\r" + line.ljust(len(self._line)), end="", file=self._stream, flush=True)
            self._line = line

    def end_line(self) -> None:
        if self._line:
            print(file=self._stream, flush=True)
            self._line = ""

    def history(self, epochs: int) -> pd.DataFrame:
        """From the run's log if there is one, because that also has the calls before an interruption."""
        store = self.latest.get("done", {}).get("store")
        log = Path(store).parent / "events.jsonl" if store else None
        logged = _logged(log) if log and log.is_file() else []
        is_own = any(event.get("run") == self.latest["ready"]["run"] for event in logged)
        return _by_epoch([*logged, *self._events] if is_own else self._events, epochs)


def _logged(log: Path) -> list[Event]:
    events = []
    with log.open("rb") as lines:
        for line in lines:
            try:
                event = json.loads(line)
            except ValueError:
                # A crash has cut this line short.
                continue
            if event.get("event") in HISTORY_EVENTS:
                events.append(event)
    return events


def _by_epoch(events: Iterable[Event], epochs: int) -> pd.DataFrame:
    """Each layer's mean loss, and the scores. A chapter counts for the epoch in which it ends."""
    rows: dict[int, dict[str, float]] = defaultdict(dict)
    losses: dict[tuple[int, int], dict[object, float]] = defaultdict(dict)
    ready: Event = {}
    ends: list[int] = []
    for event in events:
        if event["event"] == "ready":
            ready = event
            ends = [*range(ready["chapter_steps"], ready["steps"], ready["chapter_steps"]), ready["steps"]]
        elif event["event"] == "short-chapters":
            ends = sorted({*ends, *event["ends"]})
        elif event["event"] != "chapter":
            rows[event["epoch"]].update(scores(event))
        elif event["chapter"] < len(ends) and event["loss"] is not None:
            epoch = math.ceil(ends[event["chapter"]] * epochs / ready["steps"])
            layer = ready["shards"][event["shard"]][0]
            losses[epoch, layer][event["shard"], event["chapter"]] = event["loss"]

    for (epoch, layer), found in losses.items():
        rows[epoch][f"loss_{layer}"] = sum(found.values()) / len(found)
    return pd.DataFrame.from_dict(rows, orient="index").sort_index().sort_index(axis=1).rename_axis("epoch")
