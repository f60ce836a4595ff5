"""Writes the sets on which regression and multilabel classification are measured, each as `train.csv` and `test.csv`.

    python tests/lab/target_sets.py CLONES OUT

CLONES holds clones of these GitHub repositories: ageron/data, stedy/Machine-Learning-with-R-datasets, mwaskom/seaborn-data,
JULIELab/EmoBank, PolyAI-LDN/task-specific-datasets, zae-bayern/elpv-dataset and itanvir/miml-classification.
The recipes were chosen on the sets in `OUT/choosing`, and are reported on those in `OUT/reporting`.
Every set has its target in the column `target`, with labels joined by `|`. Needs pandas and scikit-learn.
"""

import json
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pandas as pd
from sklearn.datasets import load_diabetes, make_friedman1

Sides = tuple[pd.DataFrame, pd.DataFrame]


def table(rows: pd.DataFrame, target: str, ignored: tuple[str, ...] = ()) -> Sides:
    """Every fourth of the distinct rows is a test row."""
    rows = rows.drop(columns=list(ignored)).dropna(subset=target).drop_duplicates().reset_index(drop=True)
    rows["target"] = rows.pop(target)
    is_test = rows.index % 4 == 3
    return rows[~is_test], rows[is_test]


def texts(train: pd.DataFrame, test: pd.DataFrame) -> Sides:
    """Without the training texts that are test texts too."""
    return train[~train.text.str.lower().isin(test.text.str.lower())], test


def emotions(clones: Path, scale: str) -> Sides:
    rows = pd.read_csv(clones / "EmoBank/corpus/emobank.csv", keep_default_na=False).rename(columns={scale: "target"})
    train, test = (rows[rows.split == side][["text", "target"]] for side in ("train", "test"))
    return texts(train, test)


def intents(clones: Path, domain: str) -> Sides:
    def read(folds: range) -> pd.DataFrame:
        files = (clones / f"task-specific-datasets/nlupp/data/{domain}/fold{fold}.json" for fold in folds)
        samples = [sample for file in files for sample in json.loads(file.read_text())]
        return pd.DataFrame({"text": sample["text"], "target": "|".join(sample.get("intents", []))} for sample in samples)

    return texts(read(range(15)), read(range(15, 20)))


def solar_cells(clones: Path, remainder: int) -> Sides:
    """A fifth of the photos: those whose number leaves this remainder."""
    folder = clones / "elpv-dataset/src/elpv_dataset/data"
    rows = pd.read_csv(folder / "labels.csv", sep=r"\s+", usecols=[0, 1], names=["file", "target"])
    number = rows.file.str.extract(r"(\d+)")[0].astype(int)
    rows["file"] = [folder / name for name in rows.file]
    is_taken = number % 5 == remainder
    is_test = number % 300 < 100
    return rows[is_taken & ~is_test], rows[is_taken & is_test]


def scenes(clones: Path, train: list[int], test: list[int]) -> Sides:
    """The photos whose numbers leave these remainders when divided by 20."""
    folder = clones / "miml-classification/miml_dataset"
    marks = pd.read_csv(folder / "miml_labels_1.csv", index_col=0)
    labels = ["|".join(marks.columns[row == 1]) for row in marks.to_numpy()]
    rows = pd.DataFrame({"file": [folder / "images" / name for name in marks.index], "target": labels})
    remainder = pd.Series([int(Path(name).stem) % 20 for name in marks.index])
    return rows[remainder.isin(train)], rows[remainder.isin(test)]


def sets(clones: Path) -> Iterator[tuple[str, Sides]]:
    def book(name: str) -> pd.DataFrame:
        return pd.read_csv(clones / f"Machine-Learning-with-R-datasets/{name}.csv")

    def seaborn(name: str) -> pd.DataFrame:
        return pd.read_csv(clones / f"seaborn-data/{name}.csv")

    inputs, outputs = make_friedman1(2000, noise=1, random_state=0)
    yield "choosing/friedman", table(pd.DataFrame(inputs).add_prefix("x").assign(y=outputs), "y")
    yield "choosing/diabetes", table(load_diabetes(as_frame=True, scaled=False).frame, "target")
    yield "choosing/insurance", table(book("insurance"), "charges")
    yield "choosing/wines", table(book("whitewines"), "quality")
    yield "choosing/diamonds", table(seaborn("diamonds").iloc[::5], "price")
    yield "choosing/cars", table(seaborn("mpg"), "mpg", ("name",))
    yield "choosing/taxi-tips", table(seaborn("taxis"), "tip", ("total",))
    yield "choosing/arousal", emotions(clones, "A")
    yield "choosing/hotels", intents(clones, "hotels")
    yield "choosing/other-solar-cells", solar_cells(clones, 2)
    yield "choosing/other-scenes", scenes(clones, [4, 5, 6], [14, 15])
    yield "reporting/housing", table(pd.read_csv(clones / "data/housing/housing.csv"), "median_house_value")
    yield "reporting/concrete", table(book("concrete"), "strength")
    yield "reporting/used-cars", table(book("usedcars"), "price")
    yield "reporting/penguins", table(seaborn("penguins"), "body_mass_g")
    yield "reporting/planets", table(seaborn("planets"), "distance")
    yield "reporting/restaurant-tips", table(seaborn("tips"), "tip")
    yield "reporting/valence", emotions(clones, "V")
    yield "reporting/banking", intents(clones, "banking")
    yield "reporting/solar-cells", solar_cells(clones, 0)
    yield "reporting/scenes", scenes(clones, [1, 2, 3], [11, 12])


def write(folder: Path, side: str, rows: pd.DataFrame) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    if "file" in rows:
        (folder / side).mkdir(exist_ok=True)
        for photo in rows.file:
            shutil.copy(photo, folder / side)
        rows = rows.assign(file=[f"{side}/{photo.name}" for photo in rows.file])
    rows.to_csv(folder / f"{side}.csv", index=False)


if __name__ == "__main__":
    for name, (train_rows, test_rows) in sets(Path(sys.argv[1])):
        write(Path(sys.argv[2]) / name, "train", train_rows)
        write(Path(sys.argv[2]) / name, "test", test_rows)
        print(name, len(train_rows), len(test_rows))
