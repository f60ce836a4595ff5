"""The Parquet files of `predict --out`, as pandas and Polars read them."""

from pathlib import Path

import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from PIL import Image

ANSWERS = ["prediction", "prediction_low", "prediction_high"]


@pytest.mark.parametrize("options", [{}, {"row_group_size": 70, "compression": "zstd"}])
def test_a_parquet_file_keeps_its_types_and_its_index(houses, command, options):
    houses.to_parquet("houses.parquet")
    command("train houses.parquet --target price --epochs 2 --out model")
    asked = houses.assign(tags=[["a", "b"]] * 300, month=pd.Period("2024-05"), place=[{"x": 1.5}] * 300)
    asked.to_parquet("asked.parquet", **options)
    command("predict model asked.parquet --out answers.parquet")

    answers = pd.read_parquet("answers.parquet")
    pd.testing.assert_frame_equal(answers.drop(columns=ANSWERS), pd.read_parquet("asked.parquet"))
    assert answers.prediction.tolist() == [row["value"] for row in command("predict model asked.parquet --json")]
    assert pl.read_parquet("answers.parquet")["prediction"].to_list() == answers.prediction.tolist()

    command("predict model answers.parquet --out again.parquet")
    assert pd.read_parquet("again.parquet").prediction_prediction.equals(answers.prediction)
    command("predict model asked.parquet --out answers.csv")
    assert pd.read_csv("answers.csv", index_col=0).index.tolist() == houses.index.tolist()


def test_spark_and_duckdb_find_the_answers(houses, command):
    houses.to_parquet("houses.parquet")
    command("train houses.parquet --target price --epochs 1 --out model")
    metadata = {b"org.apache.spark.sql.parquet.row.metadata": b"{}", b"owner": b"sales"}
    asked = pa.Table.from_pandas(houses.assign(Prediction=1), preserve_index=False)
    pq.write_table(asked.replace_schema_metadata(metadata), "asked.parquet")
    command("predict model asked.parquet --out answers.parquet")

    footer = pq.read_metadata("answers.parquet")
    assert set(footer.metadata) - {b"ARROW:schema"} == {b"owner"}
    assert footer.schema.names[-4:] == ["Prediction", "prediction_prediction", *ANSWERS[1:]]


def test_a_csv_file_gets_numbers_and_strings(command):
    rows = "".join(f"{at % 7}.5,{at % 3},00{at % 2},{at % 2}\n" for at in range(60))
    Path("t.csv").write_text("size,count,code,kind\n" + rows)
    command("train t.csv --epochs 2 --out model")
    Path("new.csv").write_text("size,count,code,note\n1.5,,001,=1+1\n,,,\n2,2,000,\n")
    command("predict model new.csv --out answers.parquet")

    answers = pl.read_parquet("answers.parquet")
    # The last two say why an answer is a guess, or why there is none.
    assert answers.dtypes == [pl.Float64, pl.Int64, pl.String, pl.String, pl.Int64, pl.Float64, pl.String, pl.String]
    assert [row[:4] for row in answers.rows()] == [(1.5, None, "001", "=1+1"), (None,) * 4, (2, 2, "000", None)]
    assert answers["prediction"].is_null().to_list() == answers["error"].is_not_null().to_list() == [False, True, False]


def test_photos_get_a_row_each(command):
    command("train digits:200+20 --layers 784,16 --epochs 1 --out model")
    Image.new("L", (28, 28)).save("a.png")
    command("predict model a.png --top 2 --out answers.parquet")
    [answer] = pl.read_parquet("answers.parquet").to_dicts()
    [expected] = command("predict model a.png --json")
    assert (answer["file"], answer["prediction"], answer["error"]) == ("a.png", int(expected["label"]), None)
    assert answer["confidence"] == pytest.approx(expected["probability"], 1e-6) and "prediction_2" in answer
