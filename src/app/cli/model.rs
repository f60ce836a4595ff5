//! The flags of the commands that read or write a trained model.

use std::path::PathBuf;

use clap::Args;

use super::{
    NetworkArgs,
    shared::{RepeatedTarget, parse_audit, parse_name},
};
use crate::{
    data::{DateOrder, LabelSource},
    model::{FileKind, Sorter, Which},
    node::joining::lan::AUDIT_PERCENT,
    train::config::choice,
};

/// `ffp2p predict`
#[derive(Args, Clone, Debug)]
pub struct PredictArgs {
    /// The exported model
    #[arg(value_name = "MODEL")]
    pub(crate) model: PathBuf,
    /// Images, folders or archives; tables or .txt files if the model was trained on those; `-` is standard input
    #[arg(value_name = "FILE", required_unless_present = "text")]
    pub(crate) files: Vec<PathBuf>,
    /// Classify this text; for a model with several text columns, repeat the flag in their order
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true, conflicts_with_all = ["files", "out", "sort", "why"])]
    pub(crate) text: Vec<String>,
    /// Write the input rows or image names, plus the columns prediction and confidence (.csv, .parquet or `-`)
    ///
    /// `-` writes CSV to standard output. Answers for photos and texts are cached, so the same command resumes after an interruption.
    #[arg(long, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Copy each photo into a folder of its class below DIR; the same command resumes after an interruption
    #[arg(long, value_name = "DIR")]
    pub(crate) sort: Option<PathBuf>,
    /// Sort by hard links, which take no space, if the file system has them
    #[arg(long, requires = "sort")]
    pub(crate) link: bool,
    /// Sort a photo into `_unsure` if its class has a lower probability, from 0 to 1
    #[arg(long, value_name = "P", requires = "sort", default_value_t = Sorter::MIN_CONFIDENCE, value_parser = probability)]
    pub(crate) min_confidence: f32,
    /// Write a picture (.png) of one photo, in which the parts that mattered for the prediction are orange
    #[arg(long, value_name = "FILE", conflicts_with_all = ["sort", "out"])]
    pub(crate) why: Option<PathBuf>,
    /// With --why, also name the most similar training photos of this set
    #[arg(long, value_name = "SET", requires = "why")]
    pub(crate) data: Option<String>,
    /// Write a layer's outputs as a NumPy array (.npy), with a row for each image or row, in the order of the answers
    ///
    /// A sample without an answer gets a row of NaN. A convolution gives the mean of each channel.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["text", "why", "sort", "share_photos", "share_texts"])]
    pub(crate) embeddings: Option<PathBuf>,
    /// Write all probabilities, or a number and the ends of its interval, as such an array
    ///
    /// The rows of a table are then not printed, not even with --json.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["text", "why", "sort"])]
    pub(crate) outputs: Option<PathBuf>,
    /// The layer of --embeddings, from 0 [default: the last]
    #[arg(long, value_name = "N", requires = "embeddings")]
    pub(crate) layer: Option<usize>,
    /// Show the K likeliest classes; with --out, also mark unfamiliar photos [default: 1]
    #[arg(long, value_name = "K", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub(crate) top: Option<u16>,
    /// How to read dates such as 03/04/2024, where neither their column nor the training decides
    #[arg(long, value_name = "NAME", value_parser = choice::<DateOrder>())]
    pub(crate) date_order: Option<DateOrder>,
    /// Print one JSON object per image or row
    #[arg(long)]
    pub(crate) json: bool,
    /// Threads to compute with [default: all cores]
    #[arg(long, value_name = "N")]
    pub(crate) threads: Option<usize>,
    /// Answer as an exported model does, with float activations; it is slower, and a close answer may differ from the scored one
    #[arg(long, conflicts_with = "why")]
    pub(crate) precise: bool,
    /// Give the answers that were scored, which is the default for models of 0.9 and later
    #[arg(long, conflicts_with_all = ["precise", "why"])]
    pub(crate) fast: bool,
    /// Let the machines that run `ffp2p join` help; they get the model and the downscaled photos
    #[arg(long, conflicts_with_all = ["text", "why", "share_texts"])]
    pub(crate) share_photos: bool,
    /// The same for a model of free text; they get the model, and the columns that it reads
    #[arg(long, conflicts_with_all = ["text", "why"])]
    pub(crate) share_texts: bool,
    /// Percent of the helpers' answers to compute again here; cached ones that had fewer audits are not used
    #[arg(long, value_name = "PERCENT|all", default_value_t = AUDIT_PERCENT, value_parser = parse_audit)]
    pub(crate) audit: u64,
    /// Name the shared job [default: `predict-` and the name of the first FILE]
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    pub(crate) name: Option<String>,
    /// Name this node [default: the host name]
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    pub(crate) node_name: Option<String>,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
}

impl PredictArgs {
    pub(crate) fn is_shared(&self) -> bool {
        self.share_photos || self.share_texts
    }
}

fn probability(text: &str) -> Result<f32, String> {
    let number = text.parse().ok().filter(|number| (0.0..=1.0).contains(number));
    number.ok_or_else(|| "give a number from 0 to 1, such as 0.9".to_owned())
}

/// `ffp2p inspect`
#[derive(Args, Clone, Debug)]
pub struct InspectArgs {
    /// The exported model
    #[arg(value_name = "MODEL")]
    pub(crate) model: PathBuf,
    /// Also show which machines trained each layer, from the file that `export --trained-by` wrote
    #[arg(long, value_name = "FILE")]
    pub(crate) trained_by: Option<PathBuf>,
    /// Also draw the first layer's weights as a picture (.png), with a tile for each unit or filter
    #[arg(long, value_name = "FILE")]
    pub(crate) weights: Option<PathBuf>,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
}

/// `ffp2p export`
#[derive(Args, Clone, Debug)]
pub struct ExportArgs {
    /// Convert this model file, instead of looking for a run
    #[arg(value_name = "MODEL", conflicts_with_all = ["store", "run", "trained_by", "wait", "now"])]
    pub(crate) model: Option<PathBuf>,
    /// Where to write the model
    #[arg(long, value_name = "FILE")]
    pub(crate) out: PathBuf,
    /// File format [default: by the extension: .onnx, .npz, .html, otherwise safetensors]
    #[arg(long, value_name = "FORMAT")]
    pub(crate) format: Option<FileKind>,
    /// Copy the model's file as it is, with the metadata that the Python package has added
    #[arg(long, hide = true, requires = "model", conflicts_with = "format")]
    pub(crate) verbatim: bool,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    /// In a terminal, print all details; a file or a pipe always gets those
    #[arg(short, long)]
    pub(crate) verbose: bool,
    /// Read only this store [default: ask the LAN, then look at this machine's kept runs]
    #[arg(long, value_name = "DIR")]
    pub(crate) store: Option<PathBuf>,
    /// Choose the run with this name or id prefix
    #[arg(long, value_name = "NAME|ID")]
    pub(crate) run: Option<String>,
    /// Also write which machine trained each chapter, as JSON
    #[arg(long, value_name = "FILE")]
    pub(crate) trained_by: Option<PathBuf>,
    /// Wait for the run to be complete
    #[arg(long)]
    pub(crate) wait: bool,
    /// Export the unfinished model as it is now
    #[arg(long, conflicts_with = "wait")]
    pub(crate) now: bool,
    /// Which model of a run with --tune to export
    #[arg(long, value_name = "NAME", default_value = "best", value_parser = choice::<Which>())]
    pub(crate) which: Which,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
}

/// `ffp2p eval`
#[derive(Args, Clone, Debug)]
pub struct EvalArgs {
    /// The exported model
    #[arg(value_name = "FILE")]
    pub(crate) model: PathBuf,
    /// Data set whose test split is used, as in `train --data`; images are resized to fit the model
    #[arg(long, value_name = "SET")]
    pub(crate) data: String,
    /// The column that has the labels [default: that of the training]
    #[arg(long, value_name = "COLUMN")]
    pub(crate) target: Option<String>,
    #[command(flatten)]
    pub(crate) repeated_target: RepeatedTarget,
    /// Share of each class to test on, if a folder has no test/ [default: all that the model has not seen]
    #[arg(long, value_name = "P", allow_negative_numbers = true)]
    pub(crate) test_share: Option<f64>,
    /// How to read dates such as 03/04/2024, where neither their column nor the training decides
    #[arg(long, value_name = "NAME", value_parser = choice::<DateOrder>())]
    pub(crate) date_order: Option<DateOrder>,
    /// What gives the photos their labels, where that is ambiguous
    #[arg(long, value_name = "NAME", value_parser = choice::<LabelSource>())]
    pub(crate) labels: Option<LabelSource>,
    /// Write the confusion matrix to this file, as a table (.csv) or a picture (.svg)
    #[arg(long, value_name = "FILE")]
    pub(crate) confusion: Option<PathBuf>,
    /// Write the mistakes to this file, the most confident first: all with their paths (.csv, .json), or 60 as a picture (.svg)
    #[arg(long, value_name = "FILE")]
    pub(crate) worst: Option<PathBuf>,
    /// For a number, draw the predicted against the true values (.svg)
    #[arg(long, value_name = "FILE")]
    pub(crate) plot: Option<PathBuf>,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    /// In a terminal, print all details; a file or a pipe always gets those
    #[arg(short, long)]
    pub(crate) verbose: bool,
    /// Threads to compute with [default: all cores]
    #[arg(long, value_name = "N")]
    pub(crate) threads: Option<usize>,
}

/// `ffp2p verify`
#[derive(Args, Clone, Debug)]
pub struct VerifyArgs {
    /// The exported model
    #[arg(value_name = "FILE")]
    pub(crate) model: PathBuf,
    /// The training data, as in `train --data` [default: the run's generated or fetched data]
    #[arg(long, value_name = "SET")]
    pub(crate) data: Option<String>,
    /// The column that has the labels [default: that of the training]
    #[arg(long, value_name = "COLUMN", requires = "data")]
    pub(crate) target: Option<String>,
    #[command(flatten)]
    pub(crate) repeated_target: RepeatedTarget,
    /// The training's --init model, unless it is stored on this machine
    #[arg(long, value_name = "MODEL")]
    pub(crate) init: Option<PathBuf>,
    /// The training's --test-share, if the model does not record it
    #[arg(long, value_name = "P", requires = "data")]
    pub(crate) test_share: Option<f64>,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    /// In a terminal, print all details; a file or a pipe always gets those
    #[arg(short, long)]
    pub(crate) verbose: bool,
    /// Threads to train with [default: all cores]
    #[arg(long, value_name = "N")]
    pub(crate) threads: Option<usize>,
}
