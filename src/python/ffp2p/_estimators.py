"""The two estimators, and loading one."""

import os
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
from numpy.typing import NDArray
from sklearn.base import ClassifierMixin, RegressorMixin
from sklearn.utils import check_array, column_or_1d

from . import _model_file
from ._base import Estimator
from ._errors import DataError, SettingsError
from ._labels import Labels, as_array, encode
from ._program import Event, last_event
from ._samples import from_polars, is_polars, native, unused


class Classifier(ClassifierMixin, Estimator):  # type: ignore[misc]
    """Predicts a class, or several labels if `y` is a matrix of 0 and 1 or holds lists. `__init__` has the settings."""

    _task = "classification"

    def __sklearn_tags__(self) -> Any:
        tags = super().__sklearn_tags__()
        tags.classifier_tags.multi_label = True
        return tags

    def __setstate__(self, state: dict[str, Any]) -> None:
        super().__setstate__(state)
        # Version 0.8 left the classes of a file or a folder unsorted.
        if "_labels" in state:
            self._set_labels(self._labels, self._facts)

    def predict(self, X: Any, **options: Any) -> NDArray[Any]:
        """The answers in the form of `y`. `options` are flags of `ffp2p predict`, such as `precise=True`."""
        probabilities = self.predict_proba(X, **options)
        if np.isnan(probabilities).any():
            raise DataError("a row of the file has no answer; `predict_frame` shows which")
        return self._labels.decode(probabilities, self._facts.get("threshold", 0))

    def predict_proba(self, X: Any, **options: Any) -> NDArray[np.float64]:
        """A column for each of `classes_`."""
        return self._probabilities(self._ask(X, "outputs", options)[0])

    def predict_frame(self, X: Any, **options: Any) -> Any:
        """`prediction` and `confidence`, with the index of `X`. Several labels each get `confidence_LABEL`.

        If any answer is a guess, a column `note` says why.
        """
        added: dict[str, Any] = {}
        outputs, index = self._ask(X, "outputs", options, added)
        probabilities = self._probabilities(outputs)
        labels = self._labels
        threshold = self._facts.get("threshold", 0)
        if labels.form == "class":
            dtype = labels.dtype if isinstance(labels.dtype, pd.api.extensions.ExtensionDtype) else None
            answers = pd.Series(labels.decode(probabilities, threshold), dtype=dtype)
            confidences = {"confidence": probabilities.max(axis=1)}
        else:
            answers = pd.Series(labels.lists(probabilities >= threshold))
            confidences = {}
            for label, column in zip(labels.classes, probabilities.T, strict=True):
                confidences[unused(f"confidence_{label}", confidences)] = column
        return self._frame(X, {"prediction": answers.mask(np.isnan(outputs[:, 0])), **confidences, **added}, index)

    def _probabilities(self, outputs: NDArray[np.float64]) -> NDArray[np.float64]:
        probabilities = outputs[:, self._places]
        if self._labels.form == "class":
            # The program's sums are 1 only to the precision of float32, which `log_loss` rejects in doubles.
            probabilities /= probabilities.sum(axis=1, keepdims=True)
        return probabilities

    def _encode_target(self, y: Any, name: str, taken: list[str]) -> tuple[Any, dict[str, pa.Array], dict[str, Any]]:
        labels, columns = encode(y, name, taken)
        if labels.form == "class":
            # Without `classes`, -1 beside 0 and 1 would mean "no label".
            return labels, columns, {"target": name, "classes": len(labels.classes)}
        return labels, columns, {"task": "multilabel", "target": list(columns)}

    def _set_model(self, model: Path, facts: Event, target: Any) -> None:
        if facts["task"] == "regression":
            raise SettingsError("a Classifier cannot predict a number; use a Regressor")
        self._set_labels(target or Labels.from_names(facts["classes"], facts["task"] == "multilabel"), facts)
        super()._set_model(model, facts, target)

    def _set_labels(self, labels: Labels, facts: Event) -> None:
        labels = labels.in_order()
        self._places = labels.places(facts["classes"])
        self._labels: Labels = labels
        self.classes_ = labels.classes

    def _extras(self) -> dict[str, Any]:
        classes = [it if isinstance(it, str | int | float) else str(it) for it in self.classes_.tolist()]
        labels = {"classes": classes, "names": self._labels.names, "form": self._labels.form}
        return {**super()._extras(), "labels": labels}


class Regressor(RegressorMixin, Estimator):  # type: ignore[misc]
    """Predicts a number, and an interval around it. `__init__` has the settings."""

    _task = "regression"

    def predict(self, X: Any, **options: Any) -> NDArray[np.float64]:
        """`options` are flags of `ffp2p predict`, such as `precise=True`."""
        return self._ask(X, "outputs", options)[0][:, 0].copy()

    def predict_interval(self, X: Any, **options: Any) -> Any:
        """`low` and `high` of a 90 % prediction interval, with the index of `X`. They are NaN for a guess, and after too
        few samples.
        """
        outputs, index = self._ask(X, "outputs", options)
        return self._frame(X, {"low": outputs[:, 1], "high": outputs[:, 2]}, index)

    def predict_frame(self, X: Any, **options: Any) -> Any:
        """`prediction`, `low` and `high`, with the index of `X`. If any answer is a guess, a column `note` says why."""
        added: dict[str, Any] = {}
        outputs, index = self._ask(X, "outputs", options, added)
        return self._frame(X, dict(zip(("prediction", "low", "high"), outputs.T, strict=True)) | added, index)

    def _encode_target(self, y: Any, name: str, taken: list[str]) -> tuple[Any, dict[str, pa.Array], dict[str, Any]]:
        if is_polars(y):
            y = from_polars(y).to_pandas()
        numbers = native(column_or_1d(check_array(y, ensure_2d=False, input_name="y"), warn=True))
        return None, {name: pa.array(numbers.astype(int) if numbers.dtype == bool else numbers)}, {"target": name}

    def _set_model(self, model: Path, facts: Event, target: Any) -> None:
        if facts["task"] != "regression":
            raise SettingsError("a Regressor predicts a number; use a Classifier")
        super()._set_model(model, facts, target)


def load(path: str | os.PathLike[str]) -> Classifier | Regressor:
    """The estimator for a `.safetensors` file of `save` or of the program."""
    path = Path(path).expanduser().absolute()
    facts = last_event("inspect", str(path))
    model = Regressor() if facts["task"] == "regression" else Classifier()
    extras = _model_file.extras(path.read_bytes())
    saved = extras.get("labels")
    model._set_model(path, facts, saved and Labels(as_array(saved["classes"]), saved["names"], saved["form"], int))
    if extras:
        model._set_columns(extras["columns"], extras["feature_names"])
        model._keys = extras["keys"]
    return model
