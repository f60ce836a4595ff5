//! The flags of `sweep` and `compare`.

use clap::Args;

use super::{NetworkArgs, NodeArgs};
use crate::events::RankMetric;

/// `ffp2p sweep`
#[derive(Args, Clone, Debug)]
pub struct SweepArgs {
    /// The data set, as in --data
    #[arg(value_name = "SET", conflicts_with = "data")]
    pub(crate) set: Option<String>,
    /// Try these values of a setting, as in `lr=0.001,0.003` or `seed=1..3`; all combinations are trained
    ///
    /// Values that have commas themselves are separated by semicolons, as in 'layers=784,100;784,500'. Repeating a
    /// setting adds values. A spec file lists them in its table `[vary]`. A sweep has at most 256 runs.
    #[arg(long, value_name = "SETTING=VALUES", allow_hyphen_values = true)]
    pub(crate) vary: Vec<String>,
    /// Rank the runs by this metric [default: accuracy, r2 or micro-f1; with rare classes, auc or balanced-accuracy]
    ///
    /// Classes have accuracy, balanced-accuracy, auc, log-loss and macro-f1. A number has r2, mae and rmse. Several labels
    /// have micro-f1, macro-f1 and map.
    #[arg(long, value_name = "NAME")]
    pub(crate) metric: Option<RankMetric>,
    /// Let the machines that join compute the features of the photos; they get downscaled copies
    #[arg(long)]
    pub(crate) share_photos: bool,
    /// The same for the free text of a table; they get token ids, which reveal the texts
    #[arg(long, conflicts_with = "share_photos")]
    pub(crate) share_texts: bool,
    /// Train all runs on this machine, without a network
    #[arg(long, conflicts_with_all = ["share_photos", "share_texts", "peer", "listen"])]
    pub(crate) alone: bool,
    /// Take the end of standard input as Ctrl-C: for programs that start this one
    #[arg(long, hide = true)]
    pub(crate) stop_on_eof: bool,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

/// `ffp2p compare`
#[derive(Args, Clone, Debug)]
pub struct CompareArgs {
    /// Sweeps or kept runs, by name or id prefix [default: the latest sweep]
    #[arg(value_name = "NAME|ID")]
    pub(crate) names: Vec<String>,
    /// Rank the runs by this metric, as in `sweep` [default: that of the sweep]
    #[arg(long, value_name = "NAME")]
    pub(crate) metric: Option<RankMetric>,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// Print a row for each run, as CSV
    #[arg(long, conflicts_with = "json")]
    pub(crate) csv: bool,
    /// Also list each run, with its id, its machine and its warnings
    #[arg(short, long)]
    pub(crate) verbose: bool,
    /// Also show the table and the curves in a browser, until Ctrl-C [default address: 127.0.0.1:4478]
    #[arg(long, value_name = "ADDRESS", num_args = 0..=1)]
    pub(crate) dashboard: Option<Option<String>>,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
}
