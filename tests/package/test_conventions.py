"""scikit-learn's conventions."""

import pickle

import numpy as np
import pytest
from sklearn.base import clone
from sklearn.datasets import load_iris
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
