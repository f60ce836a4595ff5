"""Writes tests/data/parquet. Needs fastparquet, pandas, pillow, polars and pyarrow."""

import io
import json
import random
from datetime import date, time
from decimal import Decimal
from pathlib import Path
from typing import Any
from uuid import UUID

import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
from PIL import Image

FOLDER = Path(__file__).parent.parent / "data" / "parquet"


def write(name: str, columns: Any, features: Any = None, **options: Any) -> None:
    table = pa.table(columns)
    path = FOLDER / f"{name}.parquet"
    path.parent.mkdir(parents=True, exist_ok=True)
    with pq.ParquetWriter(path, table.schema, store_schema=False, write_statistics=False, **options) as writer:
        writer.write_table(table, {"plants": 16, "photos": 6}.get(name.split("/")[0]))
        if features:
            writer.add_key_value_metadata({"huggingface": json.dumps({"info": {"features": features}})})


def write_csv(name: str, columns: Any) -> None:
    pa.table(columns).to_pandas(integer_object_nulls=True).to_csv(FOLDER / f"{name}.csv", index=False)


def png(number: int) -> bytes:
    colour = tuple(200 + number if channel == number % 3 else number for channel in range(3))
    file = io.BytesIO()
    Image.new("RGB", (8, 8), colour).save(file, "PNG")
    return file.getvalue()


def plants() -> None:
    draw = random.Random(1)
    kinds = [row % 3 for row in range(60)]
    columns = {
        "height": [round(draw.gauss(10 + 8 * kind, 2), 1) for kind in kinds],
        "width": [round(draw.gauss(6 - kind, 0.5), 2) for kind in kinds],
        "leaves": [draw.randint(3, 8) + 2 * kind for kind in kinds],
        "soil": [draw.choice(["clay", "sand"]) for _ in kinds],
        "species": [["fern", "ivy", "rose"][kind] for kind in kinds],
    }
    write("plants", columns)
    write_csv("plants", columns)
    options = {"partition_cols": ["soil", "species"], "basename_template": "data_{i}.parquet"}
    pd.DataFrame(columns).to_parquet(FOLDER / "partitioned", write_statistics=False, **options)


def photos() -> None:
    features = {"image": {"_type": "Image"}, "label": {"_type": "ClassLabel", "names": ["red", "green", "blue"]}}
    for name, rows in {
        "train-00000-of-00002": range(15),
        "train-00001-of-00002": range(15, 30),
        "validation-00000-of-00001": range(30, 36),
        "test-00000-of-00001": range(36, 42),
    }.items():
        images = [{"bytes": png(row), "path": f"{row}.png"} for row in rows]
        labels = [-1 if name.startswith("test") else row % 3 for row in rows]
        write(f"photos/data/{name}", {"image": images, "label": labels}, features)


def types() -> None:
    columns = {
        "bool": [True, None, False, True],
        "int": [-(2**63), None, 0, 7],
        "u32": pa.array([2**32 - 1, 0, 1, 2], pa.uint32()),
        "u64": pa.array([2**64 - 1, 0, 1, 2], pa.uint64()),
        "f64": [1e-5, float("nan"), 1e16, 1e15],
        "f32": pa.array([0.1, None, float("-inf"), 2.5e7], pa.float32()),
        "f16": pa.array([0.1, None, -0.0, 3.14], pa.float16()),
        "decimal": [Decimal("-0.05"), None, Decimal("12.30"), Decimal(0)],
        "date": [date(2024, 2, 29), None, date(1969, 12, 31), date(2000, 1, 1)],
        "time": [time(1, 2, 3), None, time(23, 59, 59, 500), time()],
        "moment": pa.array([0, None, -1000, 1_700_000_000_000], pa.timestamp("ms")),
        "day": pa.array([0, None, 86_400_000, 0], pa.timestamp("ms")),
        "uuid": pa.array([UUID(int=3**80 + row).bytes for row in range(4)], pa.uuid()),
        "text": ["grün", None, "grüner", ""],
        "word": ["one", "three", None, "seventeen"],
        "category": pa.array(["a", "b", None, "a"]).dictionary_encode(),
        "null": [None] * 4,
    }
    write("types", columns, compression="none")
    write_csv("types", columns)
    write("brotli", {"a": [1]}, compression="brotli")
    codecs = {name: ["zstd", "gzip", "lz4"][index % 3] for index, name in enumerate(columns)}
    write("codecs", columns, compression=codecs, use_deprecated_int96_timestamps=True, store_decimal_as_integer=True)
    encodings = {
        "int": "DELTA_BINARY_PACKED",
        "f32": "BYTE_STREAM_SPLIT",
        "f16": "BYTE_STREAM_SPLIT",
        "uuid": "DELTA_BYTE_ARRAY",
        "text": "DELTA_BYTE_ARRAY",
        "word": "DELTA_LENGTH_BYTE_ARRAY",
    }
    write("encodings", columns, use_dictionary=False, column_encoding=encodings, data_page_version="2.0")


def nested() -> None:
    columns = {
        "tags": [["a", "b"], None, [None, "c"]],
        "classes": [[1, 0], [], [0]],
        "make": [b"BMW", b"P1", None],
        "audio": [{"bytes": b"RIFF", "path": "a.wav"}] * 3,
        "photo": [None, png(0), png(1)],
        "second": [{"bytes": png(0), "path": None}] * 3,
        "point": [{"x": 1}] * 3,
        "map": pa.array([[("a", 1)]] * 3, pa.map_(pa.string(), pa.int8())),
        "grid": [[[1]]] * 3,
        "vector": [[0.5]] * 3,
        "raw": [b"\x00\xff"] * 3,
        "__index_level_0__": [7, 8, 9],
    }
    classes = {"_type": "List", "feature": {"_type": "ClassLabel", "names": ["cat", "dog"]}}
    write("nested", columns, {"audio": {"_type": "Audio"}, "classes": classes}, compression="none")


def times() -> None:
    moments = pd.Series(pd.to_datetime(["2024-03-10 09:59:59", "2024-03-10 10:00:00", None, "1880-01-01 00:00:00"]))
    zones = ["America/Los_Angeles", "Asia/Kolkata", "UTC"]
    frame = pd.DataFrame({zone: moments.dt.tz_localize("UTC").dt.tz_convert(zone) for zone in zones})
    frame["span"] = pd.to_timedelta(["1 days 02:03:04", "-1s", None, "0s"])
    frame.to_csv(FOLDER / "times.csv", index=False)
    frame.to_parquet(FOLDER / "times.parquet")
    frame.to_parquet(FOLDER / "times_fastparquet.parquet", engine="fastparquet", compression="lz4")
    pl.from_pandas(frame).write_parquet(FOLDER / "times_polars.parquet")

    frame = pd.DataFrame({unit: pd.period_range("1969-12-31", periods=2, freq=unit) for unit in "YQMD"})
    frame["offset"] = moments[:2].dt.tz_localize("-03:30")
    frame["seconds"] = pd.to_timedelta([1, 90], unit="s").as_unit("s")
    frame.to_csv(FOLDER / "periods.csv", index=False)
    frame.to_parquet(FOLDER / "periods.parquet")


def declared() -> None:
    frame = pd.DataFrame({"zip": [101, 202], "town": ["7", "8"], "code": ["01", "02"], "size": [1, 1]})
    frame = frame.astype({"zip": "category", "town": "category"})
    frame.to_parquet(FOLDER / "categories.parquet")
    frame.to_parquet(FOLDER / "categories_fastparquet.parquet", engine="fastparquet")
    pq.write_table(pa.table(frame).replace_schema_metadata(), FOLDER / "categories_arrow.parquet")
    columns = {
        "tags": [["AC|DC", 'a "b", c'], [], None, ["x"]],
        "numbers": [[3, 12], [], None, [7, None]],
        "hot": [[1.0, 0.0], [float("nan"), 1.0], None, [0.0, 1.0]],
        "bits": [[True, False], [], None, [False]],
        "embedding": [[0.25, 1.0]] * 4,
        "label": ["a;b", "", None, "a"],
    }
    write("lists", columns)
    write("nested_label", {"size": [1, 2], "class": [{"name": "a"}] * 2, "year": [3, 4]})
    write("embedding", {"embedding": [[0.25, 1.0]] * 2, "label": ["a", "b"]})
    rows = range(30)
    write("masks", {"mask": [png(row // 3) for row in rows], "image": [*map(png, rows)], "label": [0, 1, 2] * 10})
    for name, zones in {"unknown_zone": {"a": "Mars/Olympus"}, "zones": {"a": "Z", "b": "dateutil/CET"}}.items():
        times = {column: pa.array([0], pa.timestamp("ms", zone)) for column, zone in zones.items()}
        pq.write_table(pa.table(times), FOLDER / f"{name}.parquet")
    partition = pa.table(pd.DataFrame({"size": [1], "zip": ["10115"]})).drop_columns("zip")
    pq.write_table(partition, FOLDER / "without_zip.parquet")


def refused() -> None:
    text = "a" * 2**20
    repeated = pa.DictionaryArray.from_arrays([0] * 2000, [text])
    write("repeated", {"a": repeated}, compression="zstd", dictionary_pagesize_limit=2**22)
    write("long_row", {"a": [[text] * 70]}, compression="zstd")
    write("long_list", {"a": pa.ListArray.from_arrays([0, 10**7], pa.repeat(0, 10**7))})
    options = {"use_dictionary": False, "column_encoding": "DELTA_BYTE_ARRAY"}
    write("long_prefixes", {"a": [text] * 70}, compression="zstd", **options)


if __name__ == "__main__":
    plants()
    photos()
    types()
    nested()
    times()
    declared()
    refused()
