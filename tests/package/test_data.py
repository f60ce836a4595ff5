"""What goes into an estimator, and what comes back."""

import datetime
import shutil
from pathlib import Path

import numpy as np
import onnxruntime
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from PIL import Image

import ffp2p

pytestmark = pytest.mark.filterwarnings("ignore::ffp2p.Ffp2pWarning")
ENCODERS = Path(__file__).parents[1] / "encoders"


def clusters(count, rows=90):
    codes = np.arange(rows) % count
    return np.random.default_rng(2).normal(size=(rows, count)) + 30 * np.eye(count)[codes], codes


def test_a_frame_gives_the_model_and_the_answers_of_the_command(houses, command, trained):
    X = houses.drop(columns="price")
    model = ffp2p.Regressor().fit(X, houses.price)
    houses.to_parquet("houses.parquet")
    assert model.model_hash_ == trained("houses.parquet --target price --test-share 0 --out model")
    assert ffp2p.Regressor().fit(pl.from_pandas(X), pl.from_pandas(houses.price)).score(X, houses.price) > 0.95

    answers = model.predict_frame(houses.iloc[:, ::-1])
    assert answers.index.equals(houses.index) and model.score(X, houses.price) > 0.95
    assert answers.prediction.tolist() == [row["value"] for row in command("predict model houses.parquet --json")]
    assert model.predict_interval(X).equals(answers[["low", "high"]]) and (answers.low < answers.high).all()
    assert model.predict_frame(pl.from_pandas(X))["prediction"].to_list() == answers.prediction.tolist()
    assert list(model.history_.columns) == ["loss_0", "loss_1"] and model.history_.index[0] == 1
    assert model.embed(X, layer=0).shape == (300, 128)


@pytest.mark.parametrize("labels", [["<=50K", ">50K"], ["#1", "#2"], [1.0, 2.0, 10.0], [True, False], [-1, 1]])
def test_classes_give_the_model_of_the_command(labels, trained):
    X, codes = clusters(len(labels))
    frame = pd.DataFrame(X).add_prefix("f").assign(kind=[labels[code] for code in codes])
    frame.to_parquet("t.parquet")
    model = ffp2p.Classifier(epochs=3, random_state=7).fit(frame.drop(columns="kind"), frame.kind)
    assert model.model_hash_ == trained("t.parquet --test-share 0 --epochs 3 --seed 7")


@pytest.mark.parametrize(
    "labels",
    [
        ["", " ", "a ", "a"],
        ["1", "1.0", "01", "#N/A"],
        ["NA", "None", "?", "null", "nan"],
        ["Cat", "cat", "=1+1", "猫", 'a,"b";c|d'],
        ["1,000", "2,000"],
        ["é", "e\u0301"],
        ["two\nlines", "['x']"],
        [-1, 0, 1, -999],
        [2**70, 3],
        [1, 2**63 + 1, 2**63 + 2],
        [1, "1", None.__class__],
        [(1, 2), (3, 4)],
        [datetime.date(2024, 1, 1), datetime.date(2020, 5, 5)],
        [pd.Timestamp("2024-01-01", tz="UTC"), pd.Timestamp("2020-05-05", tz="UTC")],
        list(range(100, 2600, 100)),
    ],
    ids=repr,
)
def test_labels_come_back_as_they_went_in(labels):
    X, codes = clusters(len(labels), 20 * len(labels))
    y = [labels[code] for code in codes]
    for given in (y, pd.Series(y)):
        model = ffp2p.Classifier(epochs=30).fit(X, given)
        assert model.predict(X).tolist() == y
        assert model.classes_[model.predict_proba(X).argmax(axis=1)].tolist() == y


@pytest.mark.parametrize("wrap", [list, pd.Categorical, lambda y: pd.Series(y, dtype="Int64")])
def test_whole_numbers_stay_numbers(wrap):
    X, codes = clusters(2)
    y = wrap(codes) if wrap is list else pd.Series(wrap(codes))
    ffp2p.Classifier(epochs=30, tune=np.False_).fit(X, y).save("model.safetensors")
    assert ffp2p.load("model.safetensors").score(X, codes) == ffp2p.Classifier(epochs=30).fit(X, y).score(X, y) == 1


@pytest.mark.parametrize(("labels", "loaded"), [([1, 2**63 + 1, 2**63 + 2], None), ([(1, 2), (3, 4)], ["(1, 2)", "(3, 4)"])])
def test_a_saved_label_is_itself_or_its_text(labels, loaded):
    X, codes = clusters(len(labels))
    ffp2p.Classifier(epochs=1).fit(X, [labels[code] for code in codes]).save("model.safetensors")
    assert ffp2p.load("model.safetensors").classes_.tolist() == (loaded or labels)


def test_the_booleans_of_a_file_stay_booleans():
    X, codes = clusters(2)
    frame = pd.DataFrame(X).add_prefix("x")
    frame.assign(sold=codes == 1).to_parquet("table.parquet")
    assert ffp2p.Classifier(epochs=30).fit("table.parquet").score(frame, codes == 1) == 1


def test_a_declared_type_of_label_survives():
    X, codes = clusters(2)
    y = pd.Series(pd.Categorical.from_codes(codes, ["small", "large", "unused"], ordered=True))
    answers = ffp2p.Classifier(epochs=10).fit(X, y).predict_frame(X)
    assert answers.prediction.equals(y) and answers.confidence.min() > 0.5


def test_columns_may_have_any_names():
    X, codes = clusters(8, 160)
    names = [0, "0", ("a", 1), " a ", "a", "", "target", "__index_level_0__"]
    frame = pd.DataFrame(X, columns=names)
    model = ffp2p.Classifier(epochs=10).fit(frame, codes)
    assert model.score(frame, codes) == model.score(X, codes) == model.score(frame.iloc[:, ::-1], codes) == 1
    model.save("model.safetensors")
    assert ffp2p.load("model.safetensors").score(frame.iloc[:, ::-1], codes) == 1
    numbered = pd.DataFrame(X).add_prefix("x")
    with pytest.raises(ffp2p.DataError, match="^X: .*`x0`.*x7, junk$"):
        model.fit(numbered, codes).predict(numbered.drop(columns="x0").assign(junk=1))

    blind = ffp2p.Classifier(epochs=10, ignore=[("a", 1), 3]).fit(frame, codes)
    changed = X.copy()
    changed[:, 2:4] = 0
    assert np.array_equal(blind.predict_proba(X), blind.predict_proba(changed))


def test_every_table_with_names_is_matched_by_them():
    X, codes = clusters(3)
    frame = pd.DataFrame(X, columns=["a", "b", "c"])
    model = ffp2p.Classifier(epochs=3).fit(frame, codes)
    swapped = pa.table(frame[["c", "a", "b"]])
    for table in (swapped, swapped.to_batches()[0], swapped.to_reader(), frame[["c", "a", "b"]].to_records(index=False)):
        assert np.array_equal(model.predict_proba(table), model.predict_proba(frame))


@pytest.mark.parametrize("kind", [ffp2p.Classifier, ffp2p.Regressor])
def test_numbers_that_arrow_lacks_are_converted(kind):
    X, codes = clusters(2)
    X = (X * 10).astype(int)
    expected = kind(epochs=1).fit(X, codes).model_hash_
    frame = pd.DataFrame(X).add_prefix("x")
    for samples, y in [
        (X.astype(">i4"), codes.astype(">i2")),
        (frame.astype(">i8"), pd.Series(codes.astype(">i8"))),
        (pl.from_pandas(frame).cast(pl.Int128), pl.Series(codes).cast(pl.Int128)),
    ]:
        assert kind(epochs=1).fit(samples, y).model_hash_ == expected
    hashes = {kind(epochs=1).fit(X.astype(wide), codes.astype(wide)).model_hash_ for wide in (float, np.longdouble, ">f8")}
    assert len(hashes) == 1


def test_what_cannot_be_stored_is_a_data_error():
    X, codes = clusters(2)
    for samples in (pd.DataFrame(index=range(90)), pl.DataFrame(), pd.DataFrame({"a": [{}] * 90})):
        with pytest.raises(ffp2p.DataError):
            ffp2p.Classifier().fit(samples, codes)
    for rows in ([["a", np.nan], ["b"]], [["a", None], ["b", pd.NA]], [["a"], [float("nan")]], [{"a", np.nan}, {"b"}]):
        with pytest.raises(ffp2p.DataError, match="NaN"):
            ffp2p.Classifier().fit(X, rows * 45)


def test_a_masked_cell_is_missing():
    X = np.arange(100.0)[:, None]
    model = ffp2p.Regressor(epochs=20, n_jobs=1).fit(X, 2 * X[:, 0])
    assert model.score(X, 2 * X[:, 0]) > 0.9, "a column that counts is an input"
    with pytest.warns(ffp2p.Ffp2pWarning, match="missing"):
        masked, blank = model.predict(np.ma.masked_equal([[5.0]], 5.0)), model.predict([[np.nan]])
    assert masked == blank


def test_bins_are_categories():
    X, codes = clusters(2)
    frame = pd.DataFrame({"bin": pd.cut(X[:, 0], 4)})
    assert ffp2p.Classifier(epochs=30).fit(frame, codes).score(frame, codes) == 1


def test_a_row_without_values_gets_an_answer():
    X, codes = clusters(2)
    model = ffp2p.Classifier(epochs=3).fit(X, codes)
    assert model.predict_proba(np.full((2, 2), np.nan)).sum() == pytest.approx(2)


def test_several_labels_keep_their_form():
    X, codes = clusters(3)
    frame = pd.DataFrame({"a, b": codes == 0, 7: codes < 2, "never": False})
    model = ffp2p.Classifier(epochs=30).fit(X, frame)
    assert model.classes_.tolist() == ["a, b", 7, "never"]
    assert model.predict(X).dtype == bool and np.array_equal(model.predict(X), frame)

    alike = pd.DataFrame({1: codes == 0, "1": codes == 1, "cafe\u0301": codes == 2})
    answers = ffp2p.Classifier(epochs=30).fit(X, alike).predict_frame(X)
    assert np.array_equal(answers.iloc[:, 1:] > 0.5, alike)

    lists = [[[], ["x;y"], ["x;y", "z"]][code] for code in codes]
    model = ffp2p.Classifier(epochs=30).fit(X, lists)
    assert model.predict(X).tolist() == model.predict_frame(X).prediction.tolist() == lists


def test_a_saved_model_serves_python_the_program_and_onnx(command):
    X, codes = clusters(3)
    frame = pd.DataFrame(X, columns=["a", "b", "c"]).assign(constant=1)
    y = np.array(["", "1", "1.0"])[codes]
    model = ffp2p.Classifier(epochs=10).fit(frame, y)
    model.save("model.safetensors")
    loaded = ffp2p.load("model.safetensors")
    assert loaded.predict(frame.to_numpy()).tolist() == y.tolist()
    assert loaded.feature_names_in_.tolist() == list(frame.columns)
    assert command("inspect model.safetensors --json")[0]["model"] == model.model_hash_

    model.save("model.onnx")
    [_, probabilities] = onnxruntime.InferenceSession("model.onnx").run(None, {"row": X})
    assert np.allclose(probabilities, model.predict_proba(frame), atol=1e-3)


def test_photos_come_as_a_folder_or_as_paths(trained):
    draw = np.random.default_rng(3)
    paths = [Path("pets", ["cat", "dog"][at % 2], f"{at}.png") for at in range(40)]
    for at, path in enumerate(paths):
        path.parent.mkdir(parents=True, exist_ok=True)
        Image.fromarray(draw.integers(0, 120, (12, 12, 3), np.uint8) * np.uint8([2 - at % 2, 1, 1 + at % 2])).save(path)
    y = [path.parent.name for path in paths]
    settings = {"features": "none", "objective": "softmax", "layers": [432, 16], "epochs": 20, "batch_size": 8}

    model = ffp2p.Classifier(**settings).fit("pets")
    flags = "pets --features none --objective softmax --layers 432,16 --epochs 20 --batch-size 8"
    assert model.model_hash_ == trained(flags)
    assert model.predict(paths).tolist() == y and model.history_.accuracy.iloc[-1] == 1
    assert ffp2p.Classifier(**settings).fit("pets").history_.equals(model.history_)
    answers = model.predict_frame("pets")
    assert [Path(file).parent.name for file in answers.index] == answers.prediction.tolist()

    names = pd.Series(map(str, paths))
    assert ffp2p.Classifier(**settings).fit(names, y).predict(names).tolist() == y
    assert ffp2p.Regressor(**settings).fit(paths, np.arange(40) % 2 * 9.5).score(paths, np.arange(40) % 2 * 9.5) > 0.8
    paths[3].write_text("no photo")
    with pytest.raises(ffp2p.DataError, match="3.png"):
        model.predict(paths)
    with pytest.warns(ffp2p.Ffp2pWarning, match="3.png"):
        model.fit(paths, y)


def test_texts_are_learnt():
    shutil.copytree(ENCODERS / "tiny-bert", "bert")
    draw = np.random.default_rng(4)
    letters = [list("abcdefgh"), list("mnoprstu")]
    texts = [" ".join(map("".join, draw.choice(letters[at % 2], (6, 4)))) for at in range(120)]
    y = np.arange(120) % 2
    model = ffp2p.Classifier(features="bert", text="review").fit(pd.Series(texts, name="review"), y)
    assert model.score(texts, y) > 0.9
    with pytest.raises(ffp2p.SettingsError, match="share=True"):
        model.predict(texts, share_texts=True)


def test_a_sweep_returns_its_runs_and_keeps_the_best(houses):
    X = houses.drop(columns="price")
    model = ffp2p.Regressor(epochs=10, test_share=0.3, random_state=9)
    runs = model.sweep(X, houses.price, head_lr=[1e-7, 0.003], seed=range(2))
    assert runs.head_lr.tolist() == [0.003, 0.003, 1e-7, 1e-7] and set(runs.seed) == {0, 1}
    assert runs.model[0] == model.model_hash_ and runs.within_noise.tolist() == [True, True, False, False]
    alone = ffp2p.Regressor(epochs=10, test_share=0.3, head_lr=0.003, seed=runs.seed[0]).fit(X, houses.price)
    assert alone.model_hash_ == model.model_hash_
    assert model.history_.r2.iloc[-1] == pytest.approx(alone.history_.r2.iloc[-1], abs=1e-6)


def test_a_sweep_takes_a_metric_and_gives_the_warnings_of_later_runs():
    X = pd.DataFrame(np.random.default_rng(1).random((300, 2)), columns=["height", "width"])
    y = np.array(["fern", "moss", "reed"] * 100)
    X["shelf"] = ["A", "B", "C"] * 100
    model = ffp2p.Classifier(epochs=4)
    with pytest.warns(UserWarning) as caught:
        runs = model.sweep(X, y, metric="log_loss", ignore=["shelf", "width"], batch_size=[16, 999])
    assert any("ignore=width" in str(warning.message) and "shelf" in str(warning.message) for warning in caught)
    assert runs.metric[0] == "log_loss" and runs.validation.is_monotonic_increasing and "shelf" in runs.warnings[0][0]
    assert runs.batch_size.min() == 16 and 200 < runs.batch_size.max() < len(X) and list(model.history_) == ["accuracy"]


@pytest.mark.parametrize("labels", [["a", "b"], [["a"], ["b"]]])
def test_a_label_within_a_struct_is_not_replaced_by_a_flat_column(tmp_path, labels):
    rows = [{"size": at % 7, "user": at % 3, "result": {"label": labels[at % 2], "score": 0.5}} for at in range(60)]
    pq.write_table(pa.Table.from_pylist(rows), tmp_path / "export.parquet")
    with pytest.raises(ffp2p.DataError, match="result.label"):
        ffp2p.Classifier(epochs=1).fit(tmp_path / "export.parquet")
    assert len(ffp2p.Classifier(epochs=1, target="user").fit(tmp_path / "export.parquet").classes_) == 3
