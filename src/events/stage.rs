//! The stages from files to an evaluated model.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The stages of a job, in their order. A job leaves out those that it does not need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Stage {
    /// Lists the files, and finds their labels.
    Scan,
    /// Reads the samples.
    Decode,
    /// Finds related samples, and holds out the test split.
    Split,
    /// Gets a missing pretrained network. The user may be asked first.
    Download,
    /// Quantizes the pretrained network.
    Load,
    /// Tries resolutions and crops on a sample of the photos.
    Probe,
    /// Writes the photos at the resolution of the fine-tuning.
    Resize,
    /// Passes the photos through the pretrained network.
    Features,
    /// Chooses settings and calibrates, by cross-validation.
    Select,
    /// Trains the model that a fine-tuning has to beat.
    QuickModel,
    /// Records what the training photos are like, to tell unfamiliar ones later.
    Profile,
    /// The run itself.
    Train,
    /// The run itself, with `--tune`. Its last steps choose between the two models.
    FineTune,
    /// Scores the test samples.
    Evaluate,
    /// Judges each training photo by a model that has not seen it.
    Review,
    /// Applies a model to new samples, as a job of its own.
    Predict,
}

impl Stage {
    pub(crate) fn is_run(self) -> bool {
        matches!(self, Self::Train | Self::FineTune)
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Scan => "looking at the files",
            Self::Decode => "reading files",
            Self::Split => "splitting the data",
            Self::Download => "getting the pretrained network",
            Self::Load => "loading the pretrained network",
            Self::Probe => "choosing resolution and crop",
            Self::Resize => "resizing the photos",
            Self::Features => "computing features",
            Self::Select => "running trials",
            Self::QuickModel => "training the quick model",
            Self::Profile => "profiling the photos",
            Self::Train => "training",
            Self::FineTune => "fine-tuning",
            Self::Evaluate => "evaluating",
            Self::Review => "checking the labels",
            Self::Predict => "predicting",
        })
    }
}
