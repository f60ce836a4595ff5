"""Turns arrays, frames and lists of photos into files that the program reads."""

import os
import re
import shutil
import sys
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
from scipy import sparse
from sklearn.utils import check_array

from ._errors import DataError

PHOTO_ENDINGS = (".jpg", ".jpeg", ".png", ".webp", ".bmp", ".gif", ".tif", ".tiff", ".heic", ".heif", ".ppm", ".pgm")
TABLE = "table.parquet"
PHOTOS = "photos"
FILLER = "ffp2p filler"
PEEKED_ROWS = 10_000
COLUMN_SETTINGS = ("categorical", "numeric", "ignore", "text", "time_column", "group_by")


def is_path(X: object) -> bool:
    return isinstance(X, str | os.PathLike)


def is_polars(X: object) -> bool:
    polars = sys.modules.get("polars")
    return polars is not None and isinstance(X, polars.DataFrame | polars.Series)


def from_polars(data: Any) -> Any:
    """A frame or a series of Polars as Arrow's table or array. Arrow has no integers of 128 bits."""
    polars = sys.modules["polars"]
    if isinstance(data, polars.DataFrame):
        return pa.table({column.name: from_polars(column) for column in data})
    if str(data.dtype) in ("Int128", "UInt128"):
        narrow = data.cast(polars.Int64, strict=False)
        data = narrow if narrow.null_count() == data.null_count() else data.cast(polars.Float64)
    return data.to_frame().to_arrow().column(0)


def _native_type(dtype: Any) -> Any:
    if not isinstance(dtype, np.dtype):
        return dtype
    if dtype.type is np.longdouble:
        return np.dtype(float)
    return dtype if dtype.isnative else dtype.newbyteorder("=")


def native(values: Any) -> Any:
    """An array, a series or a frame in types that Arrow has: in this machine's byte order, and no wider than doubles."""
    if isinstance(values, pd.DataFrame):
        changed = {name: _native_type(dtype) for name, dtype in values.dtypes.items() if _native_type(dtype) is not dtype}
        return values.astype(changed) if changed else values
    dtype = _native_type(values.dtype)
    return values if dtype is values.dtype else values.astype(dtype)


def _as_frame(X: Any) -> pd.DataFrame | None:
    """`X` as a frame of pandas, if its columns have names."""
    if isinstance(X, pd.DataFrame):
        return X
    if isinstance(X, np.ndarray) and X.dtype.names and X.ndim == 1:
        return pd.DataFrame({name: native(X[name]) for name in X.dtype.names})
    if is_polars(X) and len(X.shape) == 2:
        X = from_polars(X)
    is_foreign_table = hasattr(X, "__arrow_c_stream__") and hasattr(X, "columns")
    if is_foreign_table or isinstance(X, pa.Table | pa.RecordBatch | pa.RecordBatchReader):
        return pa.table(X).to_pandas(types_mapper=pd.ArrowDtype)
    return None


@contextmanager
def _convertible() -> Iterator[None]:
    try:
        yield
    except (pa.ArrowInvalid, pa.ArrowNotImplementedError, pa.ArrowTypeError) as error:
        raise DataError(f"X cannot be stored as a table ({error}); use numbers, dates, categories or text") from error


def unused(name: str, taken: Container[str]) -> str:
    """`name`, with underscores added until it is not taken."""
    while name in taken:
        name += "_"
    return name


def distinct(names: Iterable[object], taken: Iterable[str] = ()) -> list[str]:
    """Names as the program reads them: trimmed, not empty, all different, and without the comma of its flags."""
    used = set(taken)
    found = []
    for name in names:
        text = str(name).encode(errors="replace").decode().replace(",", ";")
        text = unused(text.strip().removeprefix("__index_") or "unnamed", used)
        used.add(text)
        found.append(text)
    return found


def _storable(frame: pd.DataFrame) -> pd.DataFrame:
    frame = native(frame.set_axis([str(at) for at in range(frame.shape[1])], axis=1))
    for name, dtype in frame.dtypes.items():
        if isinstance(dtype, pd.SparseDtype):
            frame[name] = frame[name].sparse.to_dense()
        elif isinstance(dtype, pd.CategoricalDtype) and dtype.categories.inferred_type in ("interval", "period"):
            frame[name] = frame[name].cat.rename_categories(str)
        elif dtype.kind in "Oc":
            try:
                pa.array(frame[name], from_pandas=True)
            except (pa.ArrowException, OverflowError):
                # Arrow has no type for mixed values, and the program reads them from their text.
                frame[name] = frame[name].map(str, na_action="ignore")
    return frame


class Samples:
    """The samples of `fit` or `predict` that are in memory: a table, or the paths of photos."""

    def __init__(self, X: Any, wants_photos: bool | None = None) -> None:
        """Unless a model says so, a list holds photos if all its items are paths, or end as the names of photos do."""
        self.index = X.index if isinstance(X, pd.DataFrame | pd.Series) else None
        self.photos: list[Path] | None = None
        # The user's names of the columns; `None` for an array.
        self.columns: list[Any] | None = None

        with _convertible():
            frame = _as_frame(X)
        if frame is None:
            frame = self._from_array(X, wants_photos)
        else:
            self.columns = frame.columns.tolist()
        if frame.shape[1] == 0:
            raise DataError("X has no columns; give it at least one")

        own_name = None if self.columns else getattr(X, "name", None)
        unnamed = [own_name] if isinstance(own_name, str) else [f"x{at}" for at in range(frame.shape[1])]
        self.names = distinct(self.columns or unnamed)
        self._frame = _storable(frame)
        self.count = len(frame)

    def _from_array(self, X: Any, wants_photos: bool | None) -> pd.DataFrame:
        if np.ma.is_masked(X):
            X = X.astype(float if X.dtype.kind in "biuf" else object).filled(np.nan)
        array = X.toarray() if sparse.issparse(X) else np.asarray(X, dtype=object if isinstance(X, list | tuple) else None)
        if array.ndim == 1 and array.dtype.kind in "OUT" and all(is_path(it) or pd.isna(it) is True for it in array):
            look_like_photos = all(not isinstance(it, str) or it.lower().endswith(PHOTO_ENDINGS) for it in array)
            if look_like_photos if wants_photos is None else wants_photos:
                self.photos = [Path(str(it)).expanduser().absolute() for it in array]
            return pd.DataFrame(array.astype(object))
        array = check_array(array, dtype=None, ensure_all_finite=False, input_name="X")
        return pd.DataFrame(native(array), copy=False).infer_objects()

    def with_names(self, settings: Mapping[str, Any]) -> dict[str, Any]:
        """The settings, with the user's names and positions of columns replaced by those in the file."""
        by_name = {**dict(enumerate(self.names)), **dict(zip(self.columns or [], self.names, strict=False))}
        renamed = dict(settings)
        for setting in COLUMN_SETTINGS:
            if (value := settings.get(setting)) is not None and self.photos is None:
                is_one = not pd.api.types.is_list_like(value) or (isinstance(value, tuple) and value in by_name)
                renamed[setting] = [by_name.get(name, name) for name in ([value] if is_one else value)]
        return renamed

    def unread(self, read: Iterable[str]) -> list[str]:
        """The columns that vary, and are not among those that are `read`."""
        others = set(self.names).difference(read) if self.photos is None else ()
        left = (at for at, name in enumerate(self.names) if name in others)
        return [self.names[at] for at in left if self._frame.iloc[:, at].head(PEEKED_ROWS).map(str).nunique() > 1]

    def write(self, folder: Path, added: Mapping[str, pa.Array], names: Sequence[str] | None = None) -> Path:
        """Writes them with the `added` columns. `names` replace their own. Returns the file or folder to read."""
        if self.photos is not None:
            return self._link_photos(folder / PHOTOS, added)
        frame = self._frame.set_axis(list(names or self.names), axis=1)
        with _convertible():
            table = pa.Table.from_pandas(frame, preserve_index=False)
            for name, column in added.items():
                table = table.append_column(name, column)
            pq.write_table(table, folder / TABLE, write_statistics=False, use_dictionary=False)
        return folder / TABLE

    def _link_photos(self, folder: Path, labels: Mapping[str, pa.Array]) -> Path:
        folder.mkdir()
        names = []
        for at, photo in enumerate(self.photos or []):
            if not photo.is_file():
                raise DataError(f"{photo} is no file; give the path of each photo")
            # The program tells a photo's format by its content, and answers in the order of the names.
            names.append(f"{at:08}.jpg")
            try:
                (folder / names[-1]).symlink_to(photo)
            except OSError:
                # Windows allows links only with a privilege.
                shutil.copyfile(photo, folder / names[-1])
        if labels:
            pq.write_table(pa.table({self.names[0]: names, **labels}), folder / "labels.parquet")
        return folder

    def explain(self, message: str, folder: Path) -> str:
        """A message about the files in `folder`, with the names that the user knows."""
        if photos := self.photos:
            link = rf"({re.escape(os.path.join(folder, PHOTOS, ''))})?\b(\d{{8}})\.jpg"
            message = re.sub(link, lambda found: str(photos[int(found[2])]), message)
        message = message.replace(f", {FILLER}", "")
        return message.replace(str(folder / TABLE), "X").replace(str(folder / PHOTOS), "X")
