"""What `Classifier` and `Regressor` share: settings, training, and asking the model."""

import os
import sys
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Self

import numpy as np
import pandas as pd
import pyarrow as pa
from numpy.typing import NDArray
from sklearn.base import BaseEstimator
from sklearn.utils.validation import check_is_fitted

from . import _model_file
from ._errors import DataError, Ffp2pError, SettingsError, warn
from ._program import Event, flag_values, flags, last_event, run
from ._samples import FILLER, Samples, distinct, is_path, is_polars
from ._secret import VARIABLE, Secret, hidden
from ._watcher import Watcher

# These flags belong to the calls themselves.
RESERVED = ("data", "out", "json", "dry_run", "vary", "alone")
NETWORK_SETTINGS = ("peer", "swarm", "no_mdns", "rendezvous", "listen")
WEIGHTS = ("sample_weight", "class_weight")
ALLOW_IS_GONE = (
    "`allow` is gone, and this would share with the whole room; remove the other machines with `ffp2p room remove`, "
    "then call set_params(allow=None)"
)


@contextmanager
def _scratch() -> Iterator[Path]:
    with TemporaryDirectory(prefix="ffp2p-") as folder:
        yield Path(folder)


class Estimator(BaseEstimator):  # type: ignore[misc]
    _task: str

    def __init__(
        self,
        *,
        share: bool = False,
        secret: str | None = None,
        random_state: Any = None,
        n_jobs: int | None = None,
        verbose: bool | None = None,
        callback: Callable[[Event], object] | None = None,
        **settings: Any,
    ) -> None:
        """`settings` are the program's flags, such as `epochs=20`, `tune=True` or `time="5m"`.

        With `share`, the machines of this one's room help, and get the data. A `secret` takes the place of its code.
        `n_jobs` limits the threads. `verbose` turns the line of progress on or off. `callback` gets each event.
        """
        self.share = share
        self.secret = secret
        self.random_state = random_state
        self.n_jobs = n_jobs
        self.verbose = verbose
        self.callback = callback
        self._settings = {_keyword(name): value for name, value in settings.items()}

    def __setattr__(self, name: str, value: object) -> None:
        name = _keyword(name)
        if name != name.strip("_") or name in self._get_param_names() or hasattr(type(self), name):
            super().__setattr__(name, hidden(value) if name == "secret" else value)
        else:
            self._settings = {**self._settings, name: value}

    def __getattr__(self, name: str) -> Any:
        if name in self.__dict__.get("_settings", ()):
            return self._settings[name]
        raise AttributeError(f"{type(self).__name__!r} object has no attribute {name!r}")

    def __getstate__(self) -> dict[str, Any]:
        state = dict(super().__getstate__())
        if "_model" in state and _model_file.lists_samples(self._model):
            # An export leaves the record out.
            with _scratch() as folder:
                run("export", str(self._write_model(folder)), f"--out={folder / 'exported.safetensors'}")
                state["_model"] = (folder / "exported.safetensors").read_bytes()
        return state

    def get_params(self, deep: bool = True) -> dict[str, Any]:
        return {**super().get_params(deep), **self._settings}

    def set_params(self, **params: Any) -> Self:
        for name, value in params.items():
            setattr(self, name, value)
        return self

    def __sklearn_tags__(self) -> Any:
        tags = super().__sklearn_tags__()
        tags.input_tags.allow_nan = tags.input_tags.sparse = tags.input_tags.string = True
        return tags

    def fit(self, X: Any, y: Any = None, **unsupported: Any) -> Self:
        """Trains on an array, a frame, texts or the paths of photos, with `y`. A file or a folder brings its own labels."""
        # If the signature named `sample_weight`, ensembles such as bagging would rely on it.
        _refuse_weights(unsupported)
        if others := [name for name in unsupported if name not in WEIGHTS]:
            raise TypeError(f"fit() got an unexpected keyword argument {others[0]!r}; give settings to the estimator")
        self._train(X, y, None)
        return self

    def sweep(self, X: Any, y: Any = None, *, metric: str | None = None, **vary: Any) -> pd.DataFrame:
        """Trains each combination, as in `lr=[0.001, 0.003], seed=range(3)`, and keeps the best model and its settings.

        Returns a row for each run, the best first. `validation` has chosen the winner, so only `test` is its fair score.
        Both are scores by `metric`, which the column of that name tells.
        """
        vary = {_keyword(name): values for name, values in vary.items()}
        _refuse_secret(vary)
        _refuse_weights(vary)
        varies_state = "random_state" in vary
        if varies_state:
            vary["seed"] = vary.pop("random_state")
        vary = {name: list(values) if pd.api.types.is_list_like(values) else [values] for name, values in vary.items()}
        watcher, samples = self._train(X, y, vary, metric)
        comparison = watcher.latest["comparison"]

        runs = {own["run"]: own for own in comparison["runs"]}
        best = _varied(runs[comparison["best"]], vary, samples)
        if varies_state:
            best["random_state"] = best.pop("seed")
            self._settings = {name: value for name, value in self._settings.items() if name != "seed"}
        self.set_params(**best)
        self.best_params_ = best

        rows = []
        for rank, group in enumerate(comparison["groups"]):
            for own in (runs[run_id] for run_id in group["runs"]):
                settings = _varied(own, vary, samples)
                results = {name: own[name] for name in ("validation", "test", "state", "reason", "run", "model", "warnings")}
                of_group = {"within_noise": rank == 0 or group["within_noise"], "same_model_as": group["same_model_as"]}
                rows.append({**settings, **of_group, "metric": comparison["metric"], **results})
        return pd.DataFrame(rows)

    def embed(self, X: Any, layer: int | None = None, **options: Any) -> NDArray[np.float32]:
        """The outputs of a layer, by default the last. Layers count from 0."""
        return self._ask(X, "embeddings", {"layer": layer, **options})[0]

    def save(self, path: str | os.PathLike[str]) -> None:
        """Writes the model in the format of the ending: `.safetensors` for `load` and the program, `.onnx`, `.npz` or `.html`."""
        check_is_fitted(self)
        path = Path(path).expanduser().absolute()
        with _scratch() as folder:
            model = self._write_model(folder)
            if path.suffix.lower() in (".onnx", ".npz", ".html", ".htm"):
                run("export", str(model), f"--out={path}")
                return
            whole = folder / "whole.safetensors"
            run("export", str(model), f"--out={whole}")
            whole.write_bytes(_model_file.with_extras(whole.read_bytes(), self._extras()))
            run("export", str(whole), "--verbatim", f"--out={path}")

    def _encode_target(self, y: Any, name: str, taken: list[str]) -> tuple[Any, dict[str, pa.Array], dict[str, Any]]:
        """What `_set_model` needs of `y`, its columns, and the settings that describe them."""
        raise NotImplementedError

    def _extras(self) -> dict[str, Any]:
        feature_names = list(getattr(self, "feature_names_in_", []))
        return {"columns": self._columns, "keys": self._keys, "feature_names": feature_names}

    def _secret(self) -> str | None:
        """The secret of a shared call, if it has one in place of the room's code."""
        # An earlier version's estimator may have been pickled with a list that admits fewer machines.
        if self._settings.get("allow"):
            raise SettingsError(ALLOW_IS_GONE)
        secret: object = self.secret
        if isinstance(secret, Secret):
            return secret.reveal()
        if secret is not None:
            raise SettingsError("`secret` must be a string")
        return None

    def _threads(self) -> int | None:
        """Negative numbers count back from all cores, as in scikit-learn."""
        if self.n_jobs is None or self.n_jobs >= 0:
            return self.n_jobs
        return max(1, (os.cpu_count() or 1) + 1 + self.n_jobs)

    def _given(self) -> dict[str, Any]:
        given = _normalized({**self._settings, "allow": None})
        _refuse_weights(given)
        if reserved := [name for name in RESERVED if name in given]:
            raise SettingsError(f"`{reserved[0]}` is no setting here; give the data to `fit`, and a file to `save`")
        seed = self.random_state
        if isinstance(seed, np.random.RandomState):
            seed = seed.randint(2**31)
        return {"seed": seed, "threads": self._threads(), "task": self._task, **given}

    def _write_samples(self, X: Any, y: Any, folder: Path) -> tuple[Samples, Any, dict[str, Any]]:
        """The samples, what `_set_model` needs of `y`, and the settings that name the files."""
        if y is None:
            raise DataError(f"{type(self).__name__} requires y to be passed, but the target y is None")
        samples = Samples(X)
        name = getattr(y, "name", None)
        [name] = distinct([name if isinstance(name, str) and name else "target"], samples.names)
        if samples.count < 2:
            raise DataError(f"X has {samples.count} samples, and 1 sample is too few; add more")
        target, columns, settings = self._encode_target(y, name, samples.names)
        if (count := len(next(iter(columns.values())))) != samples.count:
            raise DataError(f"X has {samples.count} samples, and y has {count}; give one label for each")

        path = samples.write(folder, columns)
        source = {"data": f"csv:{path}"} if samples.photos is None else {"data": f"folder:{path}", "labels": "list"}
        return samples, target, settings | source

    def _train(self, X: Any, y: Any, vary: Mapping[str, list[Any]] | None, metric: str | None = None) -> tuple[Watcher, Samples | None]:
        settings = self._given()
        secret = self._secret() if self.share else None
        samples = target = None
        watcher = Watcher(self.verbose, self.callback)
        with _scratch() as folder:
            if not is_path(X):
                samples, target, named = self._write_samples(X, y, folder)
                watcher.explain = partial(samples.explain, folder=folder)
                # scikit-learn's users split the samples themselves. A sweep has to compare its runs.
                defaults = {"test_share": 0} if vary is None else {}
                settings = {**defaults, **samples.with_names(settings), **named}
                if samples.photos is None:
                    # Whoever hands over a column of numbers means it as an input.
                    settings["numeric"] = [*settings.get("numeric", []), "*"]
            elif y is None:
                settings["data"] = os.path.expanduser(X)
            else:
                raise DataError("a file or a folder brings its own labels; leave y out, and set `target` if need be")

            if vary is None:
                command = ["join", "--exit-when-done"] if self.share else ["train"]
            else:
                command = ["sweep", *([] if self.share else ["--alone"]), *flags({"metric": metric}), *_vary_flags(vary, samples)]
                settings = {name: value for name, value in settings.items() if name not in vary}
            if self.share:
                watcher.tell(f"{_admitted(secret)} can join this run, and they get its data")

            model = folder / "model.safetensors"
            try:
                run(*command, *flags(settings), f"--out={model}", on_event=watcher.take, secret=secret)
            except DataError as error:
                raise DataError(watcher.explain(str(error))) from None
            except KeyboardInterrupt:
                if self.share and "ready" in watcher.latest:
                    _stop_room(watcher.latest["ready"]["run"], settings, secret)
                raise
            finally:
                watcher.end_line()
            self._set_model(model, last_event("inspect", str(model)), target)

        if samples is not None:
            self._set_columns(samples.names if samples.photos is None else [], samples.columns or [])
        self.notes_ = watcher.notes
        self.history_ = watcher.history(self._facts["epochs"]) if vary is None else _curve(watcher.latest["comparison"])
        # A search fits hundreds of models. A run that was complete before is somebody's own, and stays.
        if samples is not None and command == ["train"] and "chapter" in watcher.latest and "store" not in settings:
            with suppress(Ffp2pError):
                run("runs", "rm", self.run_id_)
        if samples is not None:
            _warn_of_unused(samples, self._facts, settings)
        return watcher, samples

    def _set_model(self, model: Path, facts: Event, target: Any) -> None:
        """`facts` are the event of `inspect`. Subclasses check them first, so that a refusal changes nothing."""
        self._facts = facts
        self.__dict__.pop("best_params_", None)
        self._model = model.read_bytes()
        self.model_hash_: str = self._facts["model"]
        self.run_id_: str = self._facts["run"]
        inputs = self._facts.get("inputs", [])
        self._set_columns(inputs, inputs)

    def _set_columns(self, names: list[str], users_names: list[Any]) -> None:
        self._columns = names
        # Frames are matched by these. Without any, they are matched by position.
        self._keys = [repr(name) for name in users_names]
        for attribute in ("n_features_in_", "feature_names_in_"):
            self.__dict__.pop(attribute, None)
        if names:
            self.n_features_in_ = len(names)
        if users_names and all(isinstance(name, str) for name in users_names):
            self.feature_names_in_ = np.array(users_names, dtype=object)

    def _write_model(self, folder: Path) -> Path:
        (folder / "model.safetensors").write_bytes(self._model)
        return folder / "model.safetensors"

    def _write_inputs(self, samples: Samples, folder: Path) -> Path:
        if not self._columns:
            if samples.photos is None:
                raise DataError("this model has learnt from photos; give their paths, or a folder")
            return samples.write(folder, {})

        if samples.columns is not None and self._keys:
            names = _matched(samples.columns, self._keys, self._columns)
        elif len(samples.names) == len(self._columns):
            names = self._columns
        else:
            expected = f"{type(self).__name__} is expecting {len(self._columns)} features as input"
            raise DataError(f"X has {len(samples.names)} features, but {expected}")
        # A row without any value would get no answer.
        [filler] = distinct([FILLER], names)
        return samples.write(folder, {filler: pa.repeat(True, samples.count)}, names)

    def _announce_sharing(self, options: Mapping[str, Any]) -> tuple[dict[str, Any], str | None]:
        """If the `options` let other machines answer, says which, and returns the network's settings and the secret."""
        if not (options.get("share_photos") or options.get("share_texts")):
            return {}, None
        if not self.share:
            raise SettingsError("this sends the samples to other machines; set share=True to allow that")
        given = {**self._settings, **options}
        network = {name: given.get(name) for name in NETWORK_SETTINGS}
        secret = self._secret()
        Watcher(False, None).tell(f"{_admitted(secret)} can help, and they get the model and the samples")
        return network, secret

    def _ask(
        self, X: Any, flag: str, options: Mapping[str, Any], added: dict[str, Any] | None = None
    ) -> tuple[NDArray[Any], Any]:
        """The array that this flag of `predict` writes, and the index of its rows.

        If any answer is a guess, `added` gets the column `note`, which says why.
        """
        check_is_fitted(self)
        samples = None if is_path(X) else Samples(X, wants_photos=not self._columns)
        options = _normalized(options)
        _refuse_secret(options)
        network, secret = self._announce_sharing(options)
        files: list[str] = []
        failures: list[str] = []
        warnings: list[str] = []
        guesses: dict[int, str] = {}

        def take(event: Event) -> None:
            if event.get("event") == "warning":
                warnings.append(event["message"])
            elif "error" in event:
                failures.append(event["error"])
            elif "row" in event:
                guesses[event["row"] - 1] = event["note"] or ""
            elif "file" in event:
                files.append(event["file"])

        with _scratch() as folder:
            source = Path(X).expanduser() if samples is None else self._write_inputs(samples, folder)
            settings = {"threads": self._threads(), "date_order": self._settings.get("date_order"), **options}
            # With `outputs`, the program prints no line for each row.
            settings |= {**network, "outputs": folder / "outputs.npy", flag: folder / f"{flag}.npy"}
            explain = partial(samples.explain, folder=folder) if samples else str
            try:
                paths = ["--", str(self._write_model(folder)), str(source)]
                run("predict", *flags(settings), *paths, on_event=take, secret=secret)
            except SettingsError:
                if not failures:
                    raise
                raise DataError(explain(failures[0])) from None
            array = np.load(folder / f"{flag}.npy")
        for message in warnings:
            warn(explain(message))
        if guesses and added is not None:
            added["note"] = [guesses.get(row) for row in range(len(array))]
        return array, samples.index if samples else files or None

    def _frame(self, X: Any, columns: Mapping[Any, Any], index: Any) -> Any:
        frame = pd.DataFrame(dict(columns))
        if is_polars(X):
            return sys.modules["polars"].from_pandas(frame)
        return frame if index is None else frame.set_axis(index)


def _keyword(name: str) -> str:
    """A setting's name, which may be spelt as its flag."""
    return name.replace("-", "_")


def _normalized(settings: Mapping[str, Any]) -> dict[str, Any]:
    """The settings that have a value."""
    return {_keyword(name): value for name, value in settings.items() if value is not None}


def _refuse_secret(options: Mapping[str, Any]) -> None:
    """Options become the command line, which other users can read."""
    if "secret" in options:
        raise SettingsError("`secret` is no option of a call; give it to the estimator")


def _refuse_weights(options: Mapping[str, Any]) -> None:
    for name in WEIGHTS:
        if options.get(name) is not None:
            raise SettingsError(f"`{name}` is not supported; set balance=True to weigh all classes equally, or repeat samples")


def _admitted(secret: str | None) -> str:
    if secret or os.environ.get(VARIABLE):
        return "only the machines that have the secret"
    return "only the machines that have the code of `ffp2p.room_code()`"


def _stop_room(run_id: str, settings: Mapping[str, Any], secret: str | None) -> None:
    """Otherwise the helpers would go on, and a plain `ffp2p join` here would look for the temporary samples."""
    with suppress(Ffp2pError):
        run("stop", *flags({"run": run_id} | {name: settings.get(name) for name in NETWORK_SETTINGS}), secret=secret)


def _warn_of_unused(samples: Samples, facts: Event, settings: Mapping[str, Any]) -> None:
    declared = [name for setting in ("ignore", "group_by", "time_column") for name in settings.get(setting, [])]
    if unread := samples.unread([*facts.get("inputs", []), *declared]):
        warn(f"the model does not read {', '.join(unread)}; `notes_` says why, and `ignore` silences this")


def _matched(given: list[Any], keys: list[str], columns: list[str]) -> list[str]:
    """The names in the file for a frame's columns. Those that the training had get the names that they had there."""
    known = defaultdict(list)
    for key, column in zip(keys, columns, strict=True):
        known[key].append(column)
    others = distinct(given, columns)
    return [(known[repr(name)] or [other]).pop(0) for name, other in zip(given, others, strict=True)]


def _vary_flags(vary: Mapping[str, list[Any]], samples: Samples | None) -> Iterator[str]:
    for name, values in vary.items():
        if not values:
            raise SettingsError(f"`{name}` has no value; give it at least one")
        for value in values:
            yield f"--vary={name}={_spelt(name, value, samples)}"


def _spelt(name: str, value: Any, samples: Samples | None) -> str:
    """A setting's value as the program gets it."""
    return ",".join(flag_values(samples.with_names({name: value})[name] if samples else value))


def _varied(own: Event, vary: Mapping[str, list[Any]], samples: Samples | None) -> dict[str, Any]:
    """The user's values that a run of the comparison has."""
    return {name: _typed(name, own["settings"].get(name.replace("_", "-")), vary[name], samples) for name in vary}


def _typed(name: str, text: str | None, values: list[Any], samples: Samples | None) -> Any:
    """The user's value for which the program has printed this text; None if the setting does not apply to the run."""
    if text is None:
        return None
    for value in values:
        if _spelt(name, value, samples) == text:
            return value
    for value in values:
        with suppress(TypeError, ValueError):
            if np.float32(value) == np.float32(text):
                return value
    if name == "batch_size":
        # The program has capped it at the training set.
        return int(text)
    return values[0] if len(values) == 1 else text


def _curve(comparison: Event) -> pd.DataFrame:
    [best] = [own for own in comparison["runs"] if own["run"] == comparison["best"]]
    return pd.DataFrame(best["curve"], columns=["epoch", comparison["curve_metric"]]).set_index("epoch")
