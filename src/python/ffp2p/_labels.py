"""The user's labels, their names in the program, and the way back."""

import re
import unicodedata
from dataclasses import dataclass, replace
from typing import Any, Literal

import numpy as np
import pandas as pd
import pyarrow as pa
from numpy.typing import NDArray
from scipy import sparse
from sklearn.utils import column_or_1d
from sklearn.utils.multiclass import check_classification_targets

from ._errors import DataError
from ._samples import distinct, from_polars, is_polars, native

NUMBER = re.compile(r"[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?")
# An empty cell, a spreadsheet's error, a list, and a number with other marks than one point.
REINTERPRETED = re.compile(r"|#[A-Za-z].*|\[.*|[-+−]?[\d.]*\d[,'’ ][\d,.'’ ]*\d|[-+−]?\d+(\.\d+){2,}|−.*")



def _key(name: str) -> object:
    """The program takes `1` and `1.0` for one class."""
    return float(name) if NUMBER.fullmatch(name) else name


def as_array(labels: list[Any]) -> NDArray[Any]:
    """An array that changes no label, as NumPy would do with mixed types."""
    labels = [label.item() if isinstance(label, np.number | np.bool_) else label for label in labels]
    types = {type(label) for label in labels}
    # NumPy turns whole numbers into floats if some are beyond int64.
    if types in ({float}, {bool}) or (types == {int} and np.array(labels).dtype.kind != "f"):
        return np.array(labels)
    return np.fromiter(labels, dtype=object, count=len(labels))


def _order(labels: list[Any]) -> list[int]:
    """The positions that sort the labels. Those of mixed types are sorted by their text."""
    try:
        return sorted(range(len(labels)), key=lambda at: labels[at])
    except TypeError:
        return sorted(range(len(labels)), key=lambda at: str(labels[at]))


def _is_plain(name: str) -> bool:
    is_clean = name == unicodedata.normalize("NFC", name).strip() and name.isprintable()
    return is_clean and not REINTERPRETED.fullmatch(name)


def _names(labels: NDArray[Any]) -> list[str]:
    """The labels as they are spelt, so that the command trains the same model. If it would misread any, all get a number."""
    names = [str(label) for label in labels]
    if all(map(_is_plain, names)) and len({_key(name) for name in names}) == len(names):
        return names
    return [f"class {at:04} {re.sub(r'[^a-zA-Z0-9]+', ' ', name)}".strip() for at, name in enumerate(names)]


@dataclass
class Labels:
    classes: NDArray[Any]
    # The program's name of each class.
    names: list[str]
    # One class for each sample, a matrix of 0 and 1, or a list of labels for each sample.
    form: Literal["class", "matrix", "lists"] = "class"
    dtype: Any = None

    @classmethod
    def from_names(cls, names: list[str], is_multilabel: bool) -> "Labels":
        """For a model that was trained on files."""
        are_whole = all(re.fullmatch(r"0|-?[1-9][0-9]{0,17}", name) for name in names)
        labels: list[Any] = [int(name) for name in names] if are_whole else list(names)
        if {name.lower() for name in names} == {"false", "true"} and len(names) == 2:
            labels = [name.lower() == "true" for name in names]
        classes = as_array(labels)
        return cls(classes, names, "lists" if is_multilabel else "class")

    def in_order(self) -> "Labels":
        """These labels with sorted classes, as scikit-learn's metrics expect. A matrix keeps the order of its columns."""
        if self.form == "matrix":
            return self
        order = _order(list(self.classes))
        return replace(self, classes=self.classes[order], names=[self.names[at] for at in order])

    def places(self, found: list[str]) -> list[int]:
        """Where each class is among the model's."""
        places = {_key(name): at for at, name in enumerate(found)} | {name: at for at, name in enumerate(found)}
        lost = [name for name in self.names if name not in places and _key(name) not in places]
        if lost:
            raise DataError(f"no sample of the class `{lost[0]}` could be used; check its samples, or leave them out")
        return [places[name if name in places else _key(name)] for name in self.names]

    def decode(self, probabilities: NDArray[np.float64], threshold: float) -> NDArray[Any]:
        if self.form == "class":
            return self.classes[probabilities.argmax(axis=1)]
        are_present = probabilities >= threshold
        return are_present.astype(self.dtype) if self.form == "matrix" else self.lists(are_present)

    def lists(self, are_present: NDArray[np.bool_]) -> NDArray[np.object_]:
        return np.fromiter((self.classes[row].tolist() for row in are_present), dtype=object, count=len(are_present))


def encode(y: Any, name: str, taken: list[str]) -> tuple[Labels, dict[str, pa.Array]]:
    """The labels of `y`, and their columns for the program. A single one has this `name`; none has a `taken` one."""
    if is_polars(y):
        y = from_polars(y)
    if isinstance(y, pa.Table | pa.RecordBatch | pa.Array | pa.ChunkedArray):
        y = y.to_pandas()
    if sparse.issparse(y):
        y = y.toarray()
    if isinstance(y, list | tuple) and not _is_matrix(y):
        y = pd.Series(as_array(list(y)))
    if not isinstance(y, pd.Series | pd.DataFrame):
        y = np.asarray(y)
    y = native(y)

    if y.ndim == 2 and y.shape[1] > 1:
        return _encode_matrix(pd.DataFrame(y), taken)
    if not isinstance(y, pd.Series):
        y = column_or_1d(y, warn=True)
    if y.dtype == object and len(y) and isinstance(next(iter(y)), list | set | frozenset | np.ndarray):
        return _encode_lists(y, name)

    codes, found = pd.factorize(y)
    if (codes < 0).any():
        raise DataError("y contains NaN or None; leave out the samples without a label")
    if y.dtype.kind == "f":
        check_classification_targets(np.asarray(found, dtype=float))
    has_own_type = isinstance(y.dtype, np.dtype) and y.dtype.kind in "iufbSU"
    seen = np.asarray(found) if has_own_type else as_array(list(found))
    order = _order(list(seen))
    ranks = np.argsort(order).astype(np.int32)
    classes = seen[order]
    if len(classes) < 2:
        raise DataError("y has only one class; add samples of another")

    labels = Labels(classes, _names(classes), dtype=y.dtype)
    return labels, {name: pa.DictionaryArray.from_arrays(ranks[codes], labels.names)}


def _is_matrix(rows: Any) -> bool:
    if not all(isinstance(row, list | np.ndarray) for row in rows) or len({len(row) for row in rows}) != 1:
        return False
    # Beside strings, NumPy would turn a NaN into the label "nan".
    if _has_gap(rows):
        return False
    return len(rows[0]) == 1 or all(value in (0, 1) for row in rows for value in row)


def _has_gap(rows: Any) -> bool:
    return any(pd.isna(label) is True for row in rows for label in row)


def _encode_matrix(y: pd.DataFrame, taken: list[str]) -> tuple[Labels, dict[str, pa.Array]]:
    if not y.isin([0, 1]).all(axis=None):
        raise DataError("Unknown label type: several columns of y may hold only 0 and 1; train a model for each")
    names = distinct((unicodedata.normalize("NFC", it) if isinstance(it, str) else f"label {it}" for it in y.columns), taken)
    matrix = y.to_numpy()
    columns = {name: pa.array(matrix[:, at].astype(np.int8)) for at, name in enumerate(names)}
    return Labels(as_array(y.columns.tolist()), names, "matrix", matrix.dtype), columns


def _encode_lists(y: Any, name: str) -> tuple[Labels, dict[str, pa.Array]]:
    if not all(pd.api.types.is_list_like(row) for row in y):
        raise DataError("y mixes lists with other values; give each sample a list of labels, which may be empty")
    rows = [row.tolist() if isinstance(row, np.ndarray) else row for row in y]
    if _has_gap(rows):
        raise DataError("a list in y contains NaN or None; remove those, or leave out the samples whose labels are unknown")
    seen = list({label for row in rows for label in row})
    classes = as_array([seen[at] for at in _order(seen)])
    labels = Labels(classes, _names(classes), "lists")
    by_label = dict(zip(classes.tolist(), labels.names, strict=True))
    return labels, {name: pa.array([[by_label[label] for label in row] for row in rows], pa.list_(pa.string()))}
