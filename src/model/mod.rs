//! A trained model: loading, saving, evaluation and prediction.

#[cfg(feature = "net")]
mod class_metrics;
mod error;
mod export_hint;
#[cfg(feature = "net")]
mod findings;
mod formats;
mod initial_weights;
mod labels;
mod measured;
mod prediction;
mod provenance;
pub(crate) mod report;
mod results;
#[cfg(feature = "net")]
pub(crate) mod score_parts;
mod scoring;
#[cfg(feature = "net")]
mod split_score;
mod trained_network;
mod tuning;

pub(crate) use crate::ff::{Fit, HeldOut};
pub use error::ModelError;
pub(crate) use export_hint::{how_to_export, quoted};
#[cfg(feature = "net")]
pub(crate) use findings::Findings;
pub use formats::Format;
pub(crate) use formats::{FileKind, TRANSFORMERS_FILES, check_transformers_folder, npy_header};
pub(crate) use initial_weights::{begin_like, begin_with, renew_start};
pub use labels::MismatchError;
pub(crate) use labels::{known_labels_in, unknown_labels};
pub(crate) use measured::Measured;
pub(crate) use prediction::{
    AnswerForm, OodDetector, Outputs, RowAnswers, UNLIKE, bulk, outputs_in_words,
};
pub use prediction::{Explanation, PredictError, PredictedLabel, Prediction, Predictor, Sorter};
pub(crate) use provenance::{Trainers, trained_by, trainers};
pub(crate) use results::MAX_MISTAKES;
pub use results::{Judgement, Mistake};
pub(crate) use results::{LISTED_PAIRS, Results, WrongAnswer};
pub use scoring::other_correct;
pub(crate) use scoring::{baseline_metrics, eval_event, score, scored_samples, shares_last_score};
#[cfg(feature = "net")]
pub(crate) use split_score::{
    SplitScore, TestParts, VALIDATION_PARTS, from_millionths, main_score, scale_of, unit_of,
};
pub use trained_network::Model;
pub(crate) use trained_network::Stored;
pub(crate) use trained_network::model_size;
pub(crate) use tuning::{
    comparison::{Comparison, Which, leaves_choice_open},
    quick_file::{
        LateFindings, QuickTrial, RecordedProbabilities, adopt_baseline, baseline_answers,
        baseline_file, baseline_names, computed_baseline,
    },
};
