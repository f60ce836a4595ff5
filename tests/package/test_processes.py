"""Errors, warnings, interruptions, secrets and the room."""

import os
import pickle
import select
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import numpy as np
import pytest
from sklearn.base import clone
from sklearn.pipeline import make_pipeline

import ffp2p

WORD = "correct horse battery staple"
LONG = {"layers": [784, 64], "epochs": 12, "n_jobs": 1}
DIGITS = "digits:2000+100"


def children(parent="self"):
    return [child for task in Path(f"/proc/{parent}/task").iterdir() for child in (task / "children").read_text().split()]


def test_refusals_are_typed(houses):
    X = houses.drop(columns="price")
    for settings, error in [
        ({"epoks": 3}, ffp2p.SettingsError),
        ({"epochs": 0}, ffp2p.SettingsError),
        ({"out": "model"}, ffp2p.SettingsError),
        ({"categorical": "absent"}, ffp2p.DataError),
        ({"share": True, "secret": ""}, ffp2p.SettingsError),
    ]:
        with pytest.raises(error):
            ffp2p.Regressor(**settings).fit(X, houses.price)
    with pytest.raises(ffp2p.DivergedError):
        ffp2p.Classifier(lr=1e6, **LONG).fit(DIGITS)
    with pytest.raises(ffp2p.DataError):
        ffp2p.Classifier().fit("absent.csv")
    with pytest.raises(ffp2p.DataError, match="area"):
        ffp2p.Regressor(epochs=1).fit(X, houses.price).predict(X.drop(columns="area"))
    assert not children()


def test_warnings_name_the_caller_and_come_once_for_a_column(houses):
    X = houses[["area", "street"]]
    with pytest.warns(ffp2p.Ffp2pWarning, match="area") as caught:
        model = ffp2p.Classifier(epochs=2).fit(X, X.area > 100)
    assert caught[0].filename == __file__
    with pytest.warns(ffp2p.Ffp2pWarning, match="`street` is doubtful in 299 more rows") as caught:
        model.predict(X.assign(street="new"))
    assert len(caught) == 1
    with pytest.warns(ffp2p.Ffp2pWarning, match="does not read id;"):
        ffp2p.Regressor(epochs=1, ignore="street").fit(X.assign(id=X.index, same=1), houses.price)


def test_a_warning_has_no_escape_codes(houses):
    X = houses[["area"]].assign(**{"\x1b[2J": [f"code{at}" for at in range(300)]})
    with pytest.warns(ffp2p.Ffp2pWarning, match=r"does not read \\x1b\[2J") as caught:
        ffp2p.Regressor(epochs=1).fit(X, houses.price)
    assert not any("\x1b" in str(warning.message) for warning in caught)


def test_progress_is_one_line(capsys):
    ffp2p.Classifier(verbose=True, **LONG).fit(DIGITS)
    said = capsys.readouterr().err
    assert said.count("\n") == 1 and said.count("\r") > 1 and "done, accuracy 0." in said


def test_an_interrupt_ends_the_program_and_the_same_call_resumes(trained, request):
    # A shell starts its background jobs with SIGINT ignored.
    inherited = signal.signal(signal.SIGINT, signal.default_int_handler)
    request.addfinalizer(lambda: signal.signal(signal.SIGINT, inherited))

    def interrupt(event):
        if event["event"] == "eval" and event["epoch"] == 2:
            os.kill(os.getpid(), signal.SIGINT)

    # The program waits for its reader, so it cannot finish before the interrupt.
    settings = {**LONG, "epochs": 40, "chapter_steps": 1, "batch_size": 50}
    with pytest.raises(KeyboardInterrupt):
        ffp2p.Classifier(callback=interrupt, **settings).fit(DIGITS)
    assert not children()

    events = []
    model = ffp2p.Classifier(callback=events.append, **settings).fit(DIGITS)
    [restored] = [event for event in events if event["event"] == "restored"]
    assert 0 < restored["shards"][0] < 1600 and model.history_.index.tolist() == list(range(1, 41))
    flags = f"{DIGITS} --layers 784,64 --epochs 40 --chapter-steps 1 --batch-size 50 --store none"
    assert model.model_hash_ == trained(flags)


def test_the_program_ends_when_python_is_killed():
    script = f"import ffp2p; ffp2p.Classifier(epochs=99999, callback=print).fit('{DIGITS}')"
    variables = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), "TMPDIR": os.getcwd()}
    with subprocess.Popen([sys.executable, "-uc", script], stdout=subprocess.PIPE, env=variables) as python:
        next(line for line in python.stdout if b"'ready'" in line)
        [program] = children(python.pid)
        ended = os.pidfd_open(int(program))
        python.kill()
    assert select.select([ended], [], [], 60)[0]


def test_the_program_ends_although_a_fork_outlives_python():
    script = f"""if True:
        import os, sys, ffp2p
        def fork(event):
            if event["event"] == "ready" and os.fork() == 0:
                print(os.getpid())
                sys.stdin.read()
                os._exit(0)
        ffp2p.Classifier(epochs=99999, callback=fork).fit("{DIGITS}")
    """
    variables = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), "TMPDIR": os.getcwd()}
    pipe = subprocess.PIPE
    with subprocess.Popen([sys.executable, "-uc", script], stdin=pipe, stdout=pipe, env=variables, text=True) as python:
        fork = python.stdout.readline().strip()
        [program] = set(children(python.pid)) - {fork}
        ended = os.pidfd_open(int(program))
        python.kill()
        assert select.select([ended], [], [], 60)[0]


def test_a_secret_is_in_no_text_or_pickle():
    model = ffp2p.Classifier(share=True).set_params(secret=WORD)
    for own in (model, clone(model), make_pipeline(ffp2p.Classifier(secret=WORD))):
        shown = [repr(own), own._repr_html_(), str(own.get_params()), str(vars(own)), str(pickle.dumps(own))]
        assert not any("horse" in text for text in shown)
    with pytest.raises(ffp2p.SettingsError, match="FFP2P_SECRET"):
        pickle.loads(pickle.dumps(model)).fit(DIGITS)
    for secret in (np.int64(123456), bytearray(b"123456")):
        assert "123456" not in repr(ffp2p.Classifier(secret=secret))


def test_a_secret_is_on_no_command_line(houses):
    model = ffp2p.Regressor(epochs=1).fit(houses[["area"]], houses.price)
    for call in (model.predict, model.sweep):
        with pytest.raises(ffp2p.SettingsError) as refusal:
            call(houses[["area"]], secret=WORD)
        assert "horse" not in str(refusal.value)


def test_a_shared_prediction_keeps_the_settings_of_the_network(houses, monkeypatch, capsys):
    model = ffp2p.Regressor(epochs=1).fit(houses[["area"]], houses.price)
    # This program only says what it was given.
    Path("echo").write_text('#!/bin/sh\necho "$@" >words; exit 1\n')
    Path("echo").chmod(0o755)
    monkeypatch.setenv("FFP2P_PROGRAM", os.path.abspath("echo"))
    with pytest.raises(ffp2p.SettingsError, match="share=True"):
        model.predict(houses[["area"]], **{"share-texts": True})
    model.set_params(share=True, listen="127.0.0.1:0", **{"no-mdns": True})
    with pytest.raises(ffp2p.Ffp2pError):
        model.predict(houses[["area"]], share_texts=True)
    assert {"--listen=127.0.0.1:0", "--no-mdns"} <= set(Path("words").read_text().split())
    assert "only the machines that have the code" in capsys.readouterr().err


@pytest.mark.parametrize("method", ["fit", "sweep"])
def test_nothing_listens_unasked(method):
    files, sockets = [], []

    def look(event):
        tables = "".join(Path("/proc/net", table).read_text() for table in ("tcp", "udp"))
        [program] = children()
        # The program may end meanwhile.
        with suppress(OSError):
            for file in Path(f"/proc/{program}/fd").iterdir():
                files.append(os.readlink(file))
                if files[-1].startswith("socket:[") and f" {files[-1][8:-1]} " in tables:
                    sockets.append(files[-1])

    model = ffp2p.Classifier(callback=look, layers=[784, 16], epochs=2)
    getattr(model, method)(DIGITS, **({"seed": [1, 2]} if method == "sweep" else {}))
    assert files and not sockets and np.isfinite(model.history_.accuracy).all()


def test_a_helper_in_another_namespace_is_killed_and_the_model_is_the_same():
    variables = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)}
    words = ["unshare", "-rn", sys.executable, str(Path(__file__).with_name("room.py"))]
    done = subprocess.run(words, env=variables, capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "only the machines that have the secret" in done.stderr and "that have the code" in done.stderr
