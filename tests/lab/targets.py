"""Regression and multilabel classification beside what a user would write with scikit-learn. Scores are R², or micro-F1.

    python tests/lab/targets.py target/release/ffp2p SET... [FLAG...]

A SET is a folder that `target_sets.py` wrote. Flags go to `ffp2p train`. Tables are compared with gradient boosting, texts with
TF-IDF, and texts and photos with a linear model on the features of the same network. `--timing` also trains on the same inputs
with classes, and gives the ratio of the times. With `--features`, name that network in `--photo-encoder` too.
Needs pandas and scikit-learn, and for texts and photos torch and transformers.
"""

import argparse
import json
import resource
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
from PIL import Image
from sklearn.ensemble import HistGradientBoostingRegressor
from sklearn.feature_extraction.text import TfidfVectorizer
from sklearn.linear_model import LogisticRegression, Ridge, RidgeCV
from sklearn.metrics import f1_score, r2_score
from sklearn.model_selection import GridSearchCV
from sklearn.multiclass import OneVsRestClassifier
from sklearn.pipeline import make_pipeline, make_union
from sklearn.preprocessing import MultiLabelBinarizer, StandardScaler

TEXT_ENCODER = "sentence-transformers/all-MiniLM-L6-v2"
DEFAULT_PHOTO_ENCODER = "google/siglip-base-patch16-224"
BATCH = 32
TIMED_CLASSES = 4


class Set:
    """The rows of both sides."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.train = pd.read_csv(folder / "train.csv")
        self.test = pd.read_csv(folder / "test.csv")
        self.has_labels = not pd.api.types.is_numeric_dtype(self.train.target)
        self.rows = pd.concat([self.train, self.test], ignore_index=True)

    def score(self, model: Any, inputs: Any) -> float:
        """Fits `model` to the training rows of `inputs`, which has both sides."""
        cut = len(self.train)
        truth = self.rows.target
        if self.has_labels:
            truth = MultiLabelBinarizer().fit_transform([set(cell.split("|")) - {""} for cell in truth.fillna("")])
        answers = model.fit(inputs[:cut], truth[:cut]).predict(inputs[cut:])
        return float(f1_score(truth[cut:], answers, average="micro") if self.has_labels else r2_score(truth[cut:], answers))


def boosting(data: Set) -> float:
    inputs = pd.get_dummies(data.rows.drop(columns=["target", "pickup", "dropoff"], errors="ignore"), dtype=float)
    return data.score(HistGradientBoostingRegressor(random_state=0), inputs.to_numpy())


def tf_idf(data: Set) -> float:
    words = TfidfVectorizer(ngram_range=(1, 2), sublinear_tf=True)
    characters = TfidfVectorizer(analyzer="char_wb", ngram_range=(3, 5), sublinear_tf=True)
    model = OneVsRestClassifier(LogisticRegression(C=3, class_weight="balanced")) if data.has_labels else Ridge(alpha=2)
    return data.score(make_pipeline(make_union(words, characters), model), data.rows.text.fillna(""))


def features(data: Set, photo_encoder: str) -> np.ndarray:
    """The mean of a text's tokens, or the pooled output for a photo."""
    import torch
    from transformers import AutoImageProcessor, AutoModel, AutoTokenizer

    has_texts = "text" in data.rows
    network = AutoModel.from_pretrained(TEXT_ENCODER if has_texts else photo_encoder)
    # SigLIP comes with a second network, for texts.
    network = getattr(network, "vision_model", network)
    prepare = AutoTokenizer.from_pretrained(TEXT_ENCODER) if has_texts else AutoImageProcessor.from_pretrained(photo_encoder)
    found = []
    with torch.inference_mode():
        for start in range(0, len(data.rows), BATCH):
            rows = data.rows[start:start + BATCH]
            if has_texts:
                tokens = prepare(list(rows.text.fillna("")), padding=True, truncation=True, max_length=256, return_tensors="pt")
                mask = tokens.attention_mask[..., None]
                found.append((network(**tokens).last_hidden_state * mask).sum(1) / mask.sum(1))
            else:
                photos = [Image.open(data.folder / name).convert("RGB").resize((224, 224)) for name in rows.file]
                pixels = prepare(photos, do_resize=False, do_center_crop=False, return_tensors="pt")
                found.append(network(**pixels).pooler_output)
    return torch.cat(found).numpy()


def linear(data: Set, photo_encoder: str) -> float:
    """With the penalty that cross-validation on the training rows prefers."""
    model = RidgeCV(np.logspace(0, 5, 11))
    if data.has_labels:
        each = OneVsRestClassifier(LogisticRegression(class_weight="balanced", max_iter=1000))
        model = GridSearchCV(each, {"estimator__C": [0.01, 0.1, 1]}, scoring="f1_micro", cv=3)
    return data.score(make_pipeline(StandardScaler(), model), features(data, photo_encoder))


def rivals(data: Set, photo_encoder: str) -> dict[str, float]:
    if "text" in data.rows:
        return {"linear": linear(data, photo_encoder), "TF-IDF": tf_idf(data)}
    return {"linear": linear(data, photo_encoder)} if "file" in data.rows else {"boosting": boosting(data)}


def train(program: str, folder: Path, flags: list[str]) -> tuple[list[dict[str, Any]], float]:
    """The events of a run, and its processor seconds."""
    command = [program, "train", "--json", "--store=none", "--threads=1", "--data", str(folder), "--target=target", *flags]
    before = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime
    said = subprocess.check_output(command, input="", text=True)
    return [json.loads(line) for line in said.splitlines()], resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime - before


def seconds_with_classes(program: str, data: Set, flags: list[str]) -> float:
    """The classes are the quartiles of a number, or the first label of each sample."""
    if data.has_labels:
        classes = data.rows.target.fillna("none").str.split("|").str[0]
    else:
        classes = pd.qcut(data.rows.target.rank(method="first"), TIMED_CLASSES, labels=False)
    rows = data.rows.assign(target=classes)
    with tempfile.TemporaryDirectory() as scratch:
        folder = shutil.copytree(data.folder, Path(scratch) / "set")
        rows[:len(data.train)].to_csv(folder / "train.csv", index=False)
        rows[len(data.train):].to_csv(folder / "test.csv", index=False)
        return train(program, folder, flags)[1]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("sets", nargs="+", type=Path)
    parser.add_argument("--timing", action="store_true")
    parser.add_argument("--no-rivals", action="store_true")
    parser.add_argument("--photo-encoder", default=DEFAULT_PHOTO_ENCODER, help="the linear model's network; match it to --features")
    args, flags = parser.parse_known_args()
    for folder in args.sets:
        data = Set(folder)
        task = f"--task={'multilabel' if data.has_labels else 'regression'}"
        events, _ = train(args.program, folder, [task, *flags])
        (metrics,) = (event["test"]["metrics"] for event in events if event["event"] == "final-metrics")
        found = {name: metrics[name] for name in ("r2", "coverage", "micro_f1") if name in metrics}
        if not args.no_rivals:
            found |= rivals(data, args.photo_encoder)
        if args.timing:
            # Both runs find the features in the cache, which makes the ratio as large as it gets.
            found["time"] = train(args.program, folder, [task, *flags])[1] / seconds_with_classes(args.program, data, flags)
        print(folder.name, *(f"{name} {value:.3f}" for name, value in found.items()), sep=" | ", flush=True)


if __name__ == "__main__":
    main()
