"""The room: its code, who helps, and who gets nothing."""

import getpass
import json
import os
import pickle
import signal
import subprocess
from contextlib import ExitStack, contextmanager
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

import ffp2p

COLUMN = "salary_of_the_staff"
SETTINGS = {"layers": [20, 64], "objective": "softmax", "epochs": 20, "branches": 2, "n_jobs": 1}
OLD_MODEL = Path(__file__).parents[1] / "fixtures" / "listed-samples.safetensors"


def variables(home):
    folders = ("HOME", "XDG_STATE_HOME", "XDG_CACHE_HOME", "XDG_RUNTIME_DIR")
    Path(home).mkdir(exist_ok=True)
    return {**os.environ, **dict.fromkeys(folders, os.path.abspath(home))}


def on(home, *words, typed=""):
    line = [os.environ["FFP2P_PROGRAM"], *words]
    return subprocess.run(line, env=variables(home), input=typed, capture_output=True, text=True, check=True).stdout


def network():
    return {"no_mdns": True, "listen": "127.0.0.1:0", "rendezvous": os.path.abspath("meet")}


@contextmanager
def node(home, *words):
    """`ffp2p join` on another machine. Its events go to a file, so that it never waits for a reader."""
    near = ["--no-mdns", "--listen=127.0.0.1:0", f"--rendezvous={os.path.abspath('meet')}"]
    line = [os.environ["FFP2P_PROGRAM"], "join", "--json", "--threads=1", *near, *words]
    with (
        open(f"{home}.log", "w") as log,
        subprocess.Popen(line, env=variables(home), stdin=subprocess.DEVNULL, stdout=log) as process,
    ):
        try:
            yield process
        finally:
            process.kill()


def events_of(home):
    return [json.loads(line) for line in Path(f"{home}.log").read_text().splitlines(True) if line.endswith("\n")]


def files_of(*places):
    """The names and the contents of all files."""
    paths = [path for place in places for path in [Path(place), *Path(place).rglob("*")]]
    return b"".join(bytes(path) + (path.read_bytes() if path.is_file() else b"") for path in paths)


def staff():
    X = pd.DataFrame(np.random.default_rng(5).normal(size=(600, 20)), columns=[f"{COLUMN}_{at}" for at in range(20)])
    return X, X.iloc[:, :3].to_numpy().argmax(axis=1)


def test_a_code_is_entered_unseen_and_remembered(monkeypatch, capfd):
    own, other = ffp2p.room_code(), on("other", "room", "code").strip()
    assert own == ffp2p.room_code() != other
    with pytest.raises(ffp2p.SettingsError):
        ffp2p.join_room("")
    assert ffp2p.room_code() == own

    monkeypatch.setattr(getpass, "getpass", lambda prompt: other)
    assert ffp2p.join_room() is None
    assert ffp2p.room_code() == other
    ffp2p.join_room(own)
    assert ffp2p.room_code() == own
    assert capfd.readouterr() == ("", "")


def test_a_member_helps_and_a_stranger_gets_nothing(capfd):
    code = ffp2p.room_code()
    on("member", "room", "join", typed=f"{code}\n")
    events, process_lists, own = [], [], []

    def watch(event):
        events.append(event)
        if event["event"] == "ready":
            program = int(Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()[-1])
            process_lists.append(Path(f"/proc/{program}/cmdline").read_text())
            own.extend([event["peer"], program])
            # Paused, the first machine leaves the work to others, however fast it is.
            os.kill(program, signal.SIGUSR1)
        elif event["event"] == "chapter" and event["peer"] != own[0] and len(own) == 2:
            # The member is now known to be there. The stranger's job runs from its start to its end beside both.
            own.append(event["peer"])
            with node("rival", "--data=digits:600+100", "--layers=784,16", "--epochs=20", "--exit-when-done") as rival:
                assert rival.wait(300) == 0
            os.kill(own[1], signal.SIGUSR2)

    with ExitStack() as nodes:
        nodes.enter_context(node("member", "--wait", "--nice"))
        stranger = nodes.enter_context(node("stranger"))
        model = ffp2p.Classifier(share=True, callback=watch, verbose=True, **SETTINGS, **network()).fit(*staff())
        assert stranger.poll() is None

    assert len(own) == 3 and model.run_id_ in [event.get("run") for event in events_of("member")]
    of_strangers = files_of("stranger", "stranger.log", "rival", "rival.log")
    assert COLUMN.encode() not in of_strangers and model.run_id_[:16].encode() not in of_strangers
    [ready] = [event for event in events_of("rival") if event["event"] == "ready"]
    assert {event["peer"] for event in events_of("rival") if event["event"] == "chapter"} == {ready["peer"]}
    assert ready["run"][:16].encode() not in files_of("member", "member.log", "ffp2p")

    model.set_params(callback=None).save("model.safetensors")
    shown = [*capfd.readouterr(), events, process_lists, model, vars(model), model._repr_html_(), pickle.dumps(model)]
    shown += [files_of("model.safetensors", "member.log", *Path("ffp2p").rglob("*.jsonl"))]
    assert code not in str(shown) and code.replace("-", "") not in str(shown)


def test_the_first_shared_fit_makes_a_room_without_showing_its_code(capfd):
    events = []
    ffp2p.Classifier(share=True, callback=events.append, verbose=True, **SETTINGS, **network()).fit(*staff())
    said = str(capfd.readouterr())
    assert "room_code()" in said and ffp2p.room_code() not in said + str(events)


def test_a_pickle_with_an_allow_list_answers_but_does_not_share():
    X, y = staff()
    stored = pickle.dumps(ffp2p.Classifier(**SETTINGS).fit(X, y).set_params(share=True, allow="ours.txt", **network()))
    model = pickle.loads(stored)
    assert len(model.predict(X)) == len(X)
    calls = [lambda: model.fit(X, y), lambda: model.sweep(X, y, seed=[1]), lambda: model.predict(X, share_texts=True)]
    for call in calls:
        with pytest.raises(ffp2p.SettingsError, match="room remove"):
            call()
    assert model.set_params(allow=None).fit(X, y).model_hash_ == pickle.loads(stored).model_hash_


def test_an_old_model_is_pickled_and_saved_without_its_record_of_rows():
    model = ffp2p.load(OLD_MODEL)
    model.save("saved.safetensors")
    assert b"listed" in OLD_MODEL.read_bytes()
    assert b"listed" not in pickle.dumps(model) + Path("saved.safetensors").read_bytes()

    rows = pd.DataFrame({"x": [0.5, 150.5, 299.5]})
    for copy in (pickle.loads(pickle.dumps(model)), ffp2p.load("saved.safetensors")):
        assert copy.model_hash_ == model.model_hash_
        assert (copy.predict_proba(rows) == model.predict_proba(rows)).all()
