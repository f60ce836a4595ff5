"""scikit-learn's conventions."""

import pickle
from copy import deepcopy

import numpy as np
import pandas as pd
import pytest
from sklearn.base import clone
from sklearn.datasets import load_iris
from sklearn.ensemble import BaggingClassifier
from sklearn.metrics import get_scorer
from sklearn.model_selection import GridSearchCV
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import StandardScaler
from sklearn.utils.estimator_checks import check_estimator

import ffp2p

pytestmark = pytest.mark.filterwarnings("ignore::ffp2p.Ffp2pWarning")

SKIPPED = {
    # scikit-learn runs it only with SCIPY_ARRAY_API. The estimators take no tensors of other libraries.
    "check_array_api_input",
    # There is no `decision_function`.
    "check_classifiers_multilabel_output_format_decision_function",
}


@pytest.mark.parametrize("kind", [ffp2p.Classifier, ffp2p.Regressor])
def test_all_checks_pass(kind):
    results = check_estimator(kind(n_jobs=1), on_fail=None, on_skip=None)
    failed = {result["check_name"]: result["exception"] for result in results if result["status"] == "failed"}
    assert not failed
    assert {result["check_name"] for result in results if result["status"] != "passed"} <= SKIPPED
    assert len(results) > 45


def test_a_search_varies_any_flag_and_keeps_no_run(command):
    X, y = load_iris(return_X_y=True)
    pipeline = make_pipeline(StandardScaler(), ffp2p.Classifier(epochs=10))
    search = GridSearchCV(pipeline, {"classifier__lr": [1e-7, 0.003], "classifier__head_lr": [1e-7, 0.003]}, cv=2)
    search.fit(X, y)
    assert search.best_score_ > 0.85 and len(set(search.cv_results_["mean_test_score"])) > 1
    assert command("runs --kept --json") == []
    assert np.array_equal(pickle.loads(pickle.dumps(search)).predict_proba(X), search.predict_proba(X))


def test_flags_are_parameters():
    model = ffp2p.Regressor()
    model.epochs = 4
    copy = clone(model).set_params(dropout=0.1)
    assert (copy.epochs, copy.dropout, "dropout" in model.get_params()) == (4, 0.1, False)
    assert repr(copy) == "Regressor(dropout=0.1, epochs=4)" and "dropout" in copy._repr_html_()


def test_a_setting_may_be_spelt_as_its_flag():
    model = ffp2p.Regressor(**{"date-order": "dmy"}).set_params(**{"head-lr": 0.1})
    assert repr(clone(model)) == "Regressor(date_order='dmy', head_lr=0.1)"


def test_numbered_classes_of_a_file_are_sorted_also_in_old_pickles_and_files():
    codes = np.arange(240) % 12
    frame = pd.DataFrame(np.random.default_rng(0).normal(size=(240, 12)) + 30 * np.eye(12)[codes]).add_prefix("x")
    model = ffp2p.Classifier(epochs=30).fit(frame, codes.astype(str))
    assert model.classes_.tolist() == sorted(map(str, range(12)))

    # A model of a folder has its numbered classes in the order of their text.
    old = deepcopy(model)
    old._labels.classes = old.classes_ = model.classes_.astype(int)
    old.save("old.safetensors")
    for sorted_again in (pickle.loads(pickle.dumps(old)), ffp2p.load("old.safetensors")):
        assert sorted_again.classes_.tolist() == list(range(12))
        assert get_scorer("roc_auc_ovr")(sorted_again, frame, codes) == sorted_again.score(frame, codes) == 1


def test_probabilities_add_up_as_doubles():
    X, y = load_iris(return_X_y=True)
    model = ffp2p.Classifier(epochs=3).fit(X, y)
    probabilities = model.predict_proba(X)
    assert abs(probabilities.sum(axis=1) - 1).max() < 1e-15
    assert np.array_equal(model.predict_frame(X).confidence, probabilities.max(axis=1))


def test_whole_numbers_may_be_floats():
    X, y = load_iris(return_X_y=True)
    whole = ffp2p.Classifier(epochs=3, batch_size=16, layers=[4, 8], random_state=2, n_jobs=1)
    floats = ffp2p.Classifier(epochs=3.0, batch_size=np.float32(16), layers=np.array([4.0, 8]), random_state=2.0, n_jobs=1.0)
    assert floats.fit(X, y).model_hash_ == whole.fit(X, y).model_hash_
    with pytest.raises(ffp2p.SettingsError, match="2.5"):
        whole.set_params(epochs=2.5).fit(X, y)


def test_a_sweep_leaves_the_settings_of_its_winner():
    X, y = load_iris(return_X_y=True)
    model = ffp2p.Classifier(epochs=20, lr=0.1, seed=1)
    best = model.sweep(X, y, lr=[1e-7, 0.01], ignore=[[0], [0, 1]], random_state=[2**24, 2**24 + 1]).iloc[0]
    assert model.best_params_ == {"lr": best.lr, "ignore": best.ignore, "random_state": best.seed}
    assert best.ignore in ([0], [0, 1])
    expected = ffp2p.Classifier(epochs=20, **model.best_params_).fit(X, y).model_hash_
    assert clone(model).fit(X, y).model_hash_ == model.fit(X, y).model_hash_ == expected
    assert not hasattr(model, "best_params_")


def test_a_search_over_the_layers_needs_no_width_of_the_input():
    X, y = load_iris(return_X_y=True)
    grid = {"layers": [(32,), (64, 64), ("auto", 4, 8)]}
    GridSearchCV(ffp2p.Classifier(epochs=1), grid, cv=2, error_score="raise").fit(X, y)
    model = ffp2p.Classifier(epochs=1)
    assert set(model.sweep(X, y, **grid).layers) == set(grid["layers"])
    assert model.set_params(layers=("auto", 4, 8)).fit(X, y).embed(X, layer=0).shape == (150, 4)


def test_weights_are_refused_and_ensembles_do_without_them():
    X, y = load_iris(return_X_y=True)
    with pytest.raises(ffp2p.SettingsError, match="sample_weight.*balance=True"):
        ffp2p.Classifier().fit(X, y, sample_weight=np.ones(150))
    with pytest.raises(ffp2p.SettingsError, match="class_weight.*balance=True"):
        ffp2p.Classifier(class_weight="balanced").fit(X, y)
    with pytest.raises(TypeError, match="epochs"):
        ffp2p.Classifier().fit(X, y, epochs=3)
    BaggingClassifier(ffp2p.Classifier(epochs=1, class_weight=None), n_estimators=2).fit(X, y)
