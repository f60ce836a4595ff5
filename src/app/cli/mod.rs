//! The commands, their flags and their help. `commands` implements them.

mod help;
mod model;
mod room;
mod shared;
mod sweep;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

use crate::train::config::SpecFlags;
use shared::TimeArgs;

pub use self::shared::with_label_columns;
pub use model::{EvalArgs, ExportArgs, InspectArgs, PredictArgs, VerifyArgs};
pub use room::RoomArgs;
pub(crate) use room::RoomCommand;
pub use shared::{KeepArgs, NetworkArgs, NodeArgs, OutputArgs};
pub use sweep::{CompareArgs, SweepArgs};

/// The parsed command line.
#[derive(Debug, Parser)]
#[command(name = "ffp2p", version, about = ABOUT, after_help = EXIT_CODES, mut_subcommands = help::shorten)]
#[command(help_template = help::overview(&Command::augment_subcommands(clap::Command::new("ffp2p"))))]
pub struct Cli {
    /// The command.
    #[command(subcommand)]
    pub command: Command,
}

const ABOUT: &str =
    "Trains models of photos, texts and tables on the computers that you already have";

const EXIT_CODES: &str = "Exit codes: 0 done, 1 failed, 2 wrong usage or input, \
                          3 nothing to export yet, 130 interrupted before the run was done.";

/// The commands.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum Command {
    /// Open this machine's page in a browser, to train and try a model. Also plain `ffp2p`
    #[command(after_help = "Examples:\n  ffp2p open\n  ffp2p open --dashboard 0.0.0.0:4478")]
    Open(OpenArgs),
    /// Start a run, or help with the runs of this machine's room, one after another
    #[command(after_help = "Examples:\n  ffp2p join --data folder:pets --name pets\n  ffp2p join")]
    Join(JoinArgs),
    /// Start several nodes on this host and watch them in one terminal
    #[command(after_help = "Example:\n  ffp2p up -n 4 --data mnist:DIR")]
    Up(UpArgs),
    /// Train on this machine alone, without a network
    #[command(
        after_help = "Example:\n  ffp2p train flowers.csv --target species --out flowers.safetensors"
    )]
    Train(TrainArgs),
    /// Write the trained model to a file, from a peer or from a kept run
    #[command(
        after_help = "Examples:\n  ffp2p export --out model.onnx\n  ffp2p export model.safetensors --out model.npz"
    )]
    Export(ExportArgs),
    /// Classify images, or the rows of a table
    #[command(
        after_help = "Examples:\n  ffp2p predict model.safetensors photo.jpg --top 3\n  ffp2p predict model.safetensors photos --sort sorted\n  ffp2p predict model.safetensors archive --out answers.csv --share-photos"
    )]
    Predict(PredictArgs),
    /// Show what a model was trained on, its classes and its settings
    #[command(after_help = "Example:\n  ffp2p inspect model.safetensors")]
    Inspect(InspectArgs),
    /// Measure a model's accuracy: overall, by class, and which classes it confuses
    #[command(
        after_help = "Example:\n  ffp2p eval model.safetensors --data folder:pets --confusion confusion.svg"
    )]
    Eval(EvalArgs),
    /// Check an exported model by training its run again, alone
    #[command(after_help = "Example:\n  ffp2p verify model.safetensors --data folder:pets")]
    Verify(VerifyArgs),
    /// Show a run's machines, their work and its progress
    #[command(after_help = "Example:\n  ffp2p status --run pets")]
    Status(StatusArgs),
    /// Find out why nodes do not find each other
    #[command(after_help = "Example:\n  ffp2p doctor --peer 192.168.1.20:4477")]
    Doctor(DoctorArgs),
    /// Show a past run in a browser, or print its curves as CSV
    #[command(
        after_help = "Examples:\n  ffp2p replay\n  ffp2p replay run.jsonl\n  ffp2p replay 3f2a --curves"
    )]
    Replay(ReplayArgs),
    /// List the runs on this LAN and on this disk, or remove kept runs
    #[command(after_help = "Examples:\n  ffp2p runs --kept\n  ffp2p runs rm 3f2a")]
    #[command(mut_args = |flag| flag.global(true))]
    Runs(RunsArgs),
    /// List the cached data sets and features, or remove some
    #[command(after_help = "Examples:\n  ffp2p data list\n  ffp2p data rm folder-9c1e")]
    #[command(mut_args = |flag| flag.global(true))]
    Data(DataArgs),
    /// List or change the projects that `ffp2p open` shows
    #[command(
        after_help = "Examples:\n  ffp2p projects\n  ffp2p projects add pets --class cat photos/"
    )]
    Projects(ProjectsArgs),
    /// Serve this binary to other machines, and print a command that downloads it and joins
    #[command(after_help = "Examples:\n  ffp2p invite\n  ffp2p invite --add ffp2p.exe")]
    Invite(InviteArgs),
    /// Pause your nodes on this machine until `resume`; they hand over their work
    #[command(after_help = "Example:\n  ffp2p pause")]
    Pause,
    /// Let paused nodes train again
    #[command(after_help = "Example:\n  ffp2p resume")]
    Resume,
    /// List or delete everything that ffp2p keeps on this machine
    #[command(after_help = "Examples:\n  ffp2p forget\n  ffp2p forget --all")]
    Forget(ForgetArgs),
    /// Measure how fast this machine trains
    #[command(after_help = "Example:\n  ffp2p bench step --layers 784,1000,1000")]
    Bench(BenchArgs),
    /// Simulate a run: speed-up, traffic and churn for machines you describe
    #[command(after_help = "Example:\n  ffp2p sim --nodes 1,2,4,8 --gflops 50 --link wifi")]
    Sim(SimArgs),
    /// Write a script that completes commands and flags in a shell
    #[command(
        after_help = "Example:\n  ffp2p completions bash > ~/.local/share/bash-completion/completions/ffp2p"
    )]
    Completions(CompletionsArgs),
    /// Write the manual pages to a folder
    #[command(after_help = "Example:\n  ffp2p man ~/.local/share/man/man1")]
    Man(ManArgs),
    /// End a run that this machine started, on all machines; its checkpoints are kept
    #[command(after_help = "Example:\n  ffp2p stop --run pets")]
    Stop(StopArgs),
    /// Write generated pictures of cells, to try the commands for photos
    #[command(after_help = "Example:\n  ffp2p example cells")]
    Example(ExampleArgs),
    /// Train every combination of some settings, on the machines that join, and compare the runs
    #[command(
        after_help = "Example:\n  ffp2p sweep --data mnist:DIR --vary lr=0.001,0.003 --vary seed=1..3"
    )]
    Sweep(SweepArgs),
    /// Show the runs of a sweep side by side, or any kept runs
    #[command(
        after_help = "Examples:\n  ffp2p compare\n  ffp2p compare pets --csv\n  ffp2p compare 3f2a 9c1e"
    )]
    Compare(CompareArgs),
    /// Show the room's code, machines and jobs; enter or leave a room, or remove a machine
    #[command(after_help = "Examples:\n  ffp2p room\n  ffp2p room join\n  ffp2p room remove pc7")]
    #[command(mut_args = |flag| flag.global(true))]
    Room(RoomArgs),
}

/// `ffp2p example`
#[derive(Args, Clone, Debug)]
pub struct ExampleArgs {
    /// A new or empty folder
    #[arg(value_name = "DIR", default_value = "cells")]
    pub(crate) folder: PathBuf,
}

/// `ffp2p join`
#[derive(Args, Clone, Debug)]
pub struct JoinArgs {
    /// Join the run or the invitation with this name or id prefix, and use its settings
    #[arg(long, value_name = "NAME|ID", conflicts_with = "dry_run")]
    pub(crate) run: Option<String>,
    /// Wait for a run on the LAN that this machine can help with, and join it
    #[arg(long, conflicts_with_all = ["run", "new", "dry_run"])]
    pub(crate) wait: bool,
    /// Train the run that the flags describe, without looking for other runs
    #[arg(long, conflicts_with = "run")]
    pub(crate) new: bool,
    /// Let the machines that join compute the features of the photos; they get downscaled copies
    #[arg(long, conflicts_with_all = ["run", "wait"])]
    pub(crate) share_photos: bool,
    /// The same for the free text of a table; they get token ids, which reveal the texts
    #[arg(long, conflicts_with_all = ["run", "wait", "share_photos"])]
    pub(crate) share_texts: bool,
    /// Limit network traffic to this many Mbit/s in each direction
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(2..=100_000))]
    pub(crate) limit_mbit: Option<u32>,
    /// Disk space that a helper may use for other people's runs and data, in MiB
    #[arg(long, value_name = "MIB", default_value_t = 8192, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) helper_space: u32,
    /// Stop when the run is complete and every peer has the model
    #[arg(long)]
    pub(crate) exit_when_done: bool,
    /// Leave when standard input closes: for programs that start nodes
    #[arg(long, hide = true)]
    pub(crate) leave_on_eof: bool,
    /// Take no work until the line `go` comes on standard input: for the page
    #[arg(long, hide = true, requires = "leave_on_eof")]
    pub(crate) hold: bool,
    /// Take the end of standard input as Ctrl-C, also while waiting for a run: for the page
    #[arg(long, hide = true, conflicts_with = "leave_on_eof")]
    pub(crate) stop_on_eof: bool,
    /// The id of the run that `up` chose for these flags
    #[arg(long, hide = true, value_name = "ID")]
    pub(crate) chosen: Option<String>,
    /// Train separately from nodes with the same settings but another --name: for `up`
    #[arg(long, hide = true, requires = "name")]
    pub(crate) apart: bool,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

/// `ffp2p up`
#[derive(Args, Clone, Debug)]
pub struct UpArgs {
    /// Number of nodes to start
    #[arg(short, long, value_name = "N", default_value_t = 4)]
    pub(crate) nodes: usize,
    #[command(flatten)]
    pub(crate) node: NodeArgs,
}

/// `ffp2p train`
#[derive(Args, Clone, Debug)]
pub struct TrainArgs {
    /// The data set, as in --data
    #[arg(value_name = "SET", conflicts_with = "data")]
    pub(crate) set: Option<String>,
    /// Take the end of standard input as Ctrl-C: for programs that start this one
    #[arg(long, hide = true)]
    pub(crate) stop_on_eof: bool,
    #[command(flatten)]
    pub(crate) spec: SpecFlags,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) time: TimeArgs,
    /// Store checkpoints in this folder and resume from them; `none` stores nothing [default: a folder in
    /// ~/.local/state/ffp2p/runs]
    #[arg(long, value_name = "DIR|none")]
    pub(crate) store: Option<PathBuf>,
    /// Threads to train with [default: all cores]
    #[arg(long, value_name = "N")]
    pub(crate) threads: Option<usize>,
}

/// `ffp2p completions`
#[derive(Args, Clone, Copy, Debug)]
pub struct CompletionsArgs {
    /// The shell
    #[arg(value_name = "SHELL")]
    pub(crate) shell: clap_complete::Shell,
}

/// `ffp2p man`
#[derive(Args, Clone, Debug)]
pub struct ManArgs {
    /// Output folder, such as /usr/local/share/man/man1
    #[arg(value_name = "DIR")]
    pub(crate) folder: PathBuf,
}

/// `ffp2p status`
#[derive(Args, Clone, Debug)]
pub struct StatusArgs {
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// In a terminal, print all details; a file or a pipe always gets those
    #[arg(short, long)]
    pub(crate) verbose: bool,
    /// Choose the run with this name or id prefix
    #[arg(long, value_name = "NAME|ID")]
    pub(crate) run: Option<String>,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
}

/// `ffp2p stop`
#[derive(Args, Clone, Debug)]
pub struct StopArgs {
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    /// Choose the run with this name or id prefix
    #[arg(long, value_name = "NAME|ID")]
    pub(crate) run: Option<String>,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
}

/// `ffp2p replay`
#[derive(Args, Clone, Debug)]
pub struct ReplayArgs {
    /// A file written by --log or --json, or the id prefix of a kept run [default: the latest run]
    #[arg(value_name = "LOG|ID")]
    pub(crate) log: Option<PathBuf>,
    /// Serve the page at this address [default: 127.0.0.1:4478]
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) dashboard: Option<String>,
    /// Print losses and accuracies as CSV instead of serving the page
    #[arg(long, conflicts_with = "dashboard")]
    pub(crate) curves: bool,
}

/// `ffp2p doctor`
#[derive(Args, Clone, Debug)]
pub struct DoctorArgs {
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
}

/// `ffp2p runs`
#[derive(Args, Clone, Debug)]
pub struct RunsArgs {
    /// Without a subcommand, the runs are listed.
    #[command(subcommand)]
    pub(crate) command: Option<RunsCommand>,
    /// List only the runs kept on this machine
    #[arg(long)]
    pub(crate) kept: bool,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    /// In a terminal, print all details; a file or a pipe always gets those
    #[arg(short, long)]
    pub(crate) verbose: bool,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
}

/// `ffp2p data`
#[derive(Args, Clone, Debug)]
pub struct DataArgs {
    /// Without a subcommand, the data sets are listed.
    #[command(subcommand)]
    pub(crate) command: Option<DataCommand>,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
}

/// The commands for cached data sets.
#[derive(Clone, Debug, Subcommand)]
pub enum DataCommand {
    /// List the cached data sets
    #[command(after_help = "Example:\n  ffp2p data list")]
    List,
    /// Remove these data sets
    #[command(after_help = "Example:\n  ffp2p data rm folder-9c1e")]
    Rm {
        /// Names of data sets (a prefix is enough), or `all`
        #[arg(value_name = "NAME", required = true)]
        names: Vec<String>,
    },
}

/// The commands for kept runs.
#[derive(Clone, Debug, Subcommand)]
pub enum RunsCommand {
    /// Remove the checkpoints and logs of these runs, and stop sharing them
    #[command(after_help = "Example:\n  ffp2p runs rm 3f2a")]
    Rm {
        /// Run ids (a prefix is enough), or `all`
        #[arg(value_name = "ID", required = true)]
        ids: Vec<String>,
    },
}

/// `ffp2p bench`
#[derive(Args, Clone, Debug)]
pub struct BenchArgs {
    /// The benchmark.
    #[command(subcommand)]
    pub(crate) command: BenchCommand,
}

/// The benchmarks.
#[derive(Clone, Debug, Subcommand)]
pub enum BenchCommand {
    /// Time a training step by layer and phase, and compare it with its matrix products alone
    #[command(after_help = "Example:\n  ffp2p bench step --layers 784,1000,1000")]
    Step(BenchStepArgs),
}

/// `ffp2p bench step`
#[derive(Args, Clone, Debug)]
pub struct BenchStepArgs {
    #[command(flatten)]
    pub(crate) spec: SpecFlags,
    /// Threads to train with [default: all cores]
    #[arg(long, value_name = "N")]
    pub(crate) threads: Option<usize>,
    /// Report the median of N rounds of about a second each
    #[arg(long, value_name = "N", default_value_t = 9, value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) rounds: u16,
    /// Also predict the speed-up on N threads, from the times of the step's parts
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) critical_path: Option<u16>,
    /// Print one JSON object
    #[arg(long)]
    pub(crate) json: bool,
}

/// `ffp2p sim`
#[derive(Args, Clone, Debug)]
pub struct SimArgs {
    #[command(flatten)]
    pub(crate) spec: SpecFlags,
    /// Numbers of nodes to simulate
    #[arg(long, value_name = "N,N,...", value_delimiter = ',', default_value = "1,2,4,8")]
    pub(crate) nodes: Vec<usize>,
    /// Speeds of the machines in GFLOP/s [default: measured on this machine]
    ///
    /// Use the figure that `bench step` prints for a whole step. The list repeats until every node has a speed.
    #[arg(long, value_name = "X,X,...", value_delimiter = ',')]
    pub(crate) gflops: Vec<f64>,
    /// Network link of each machine: lan, wifi or `MBIT/MS[/LOSS]`
    ///
    /// MS is the one-way delay and LOSS the packet loss in percent. lan is 1000 Mbit/s, and wifi is 100/3/0.1.
    #[arg(long, value_name = "LINK", default_value = "lan")]
    pub(crate) link: String,
    /// Let all machines take turns on one such link, as on one Wi-Fi channel
    #[arg(long)]
    pub(crate) shared_medium: bool,
    /// Assume that helpers have the pretrained networks already, as after their first job
    #[arg(long)]
    pub(crate) warm: bool,
    /// Crashes per machine and hour; a machine returns within a minute, without its state
    #[arg(long, value_name = "N", default_value_t = 0.0, allow_negative_numbers = true)]
    pub(crate) churn: f64,
    /// Let the last node join at this point of the run, and print the speed before and after
    #[arg(
        long,
        value_name = "PERCENT",
        conflicts_with = "churn",
        value_parser = clap::value_parser!(u64).range(1..100)
    )]
    pub(crate) joins: Option<u64>,
    /// Seed of the simulated network and of the crashes
    #[arg(long, alias = "chance", value_name = "N", default_value_t = 1)]
    pub(crate) sim_seed: u64,
    /// Chapters to simulate; the rest is extrapolated [default: as many as fit in a few seconds]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) chapters: Option<u64>,
    /// Threads to measure with, if --gflops is not given [default: all cores]
    #[arg(long, value_name = "N")]
    pub(crate) threads: Option<usize>,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) keep: KeepArgs,
}

/// `ffp2p invite`
#[derive(Args, Clone, Debug)]
pub struct InviteArgs {
    /// Also serve this ffp2p binary for another system, or those that release.sh put into this folder
    #[arg(long, value_name = "FILE|DIR")]
    pub(crate) add: Vec<PathBuf>,
    /// Invite to the run with this name or id prefix [default: the run on this network, or else the next one]
    #[arg(long, value_name = "NAME|ID")]
    pub(crate) run: Option<String>,
    /// Serve the binaries at this TCP port
    #[arg(long, value_name = "N", default_value_t = 4479)]
    pub(crate) port: u16,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
}

/// `ffp2p forget`
#[derive(Args, Clone, Debug)]
pub struct ForgetArgs {
    /// Delete all runs, data sets, fetched networks and this machine's identity; without it they are only listed
    #[arg(long)]
    pub(crate) all: bool,
    /// Include your projects, with everything in them; photos from the camera have no other copy
    #[arg(long)]
    pub(crate) projects: bool,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
}

/// `ffp2p open`
#[derive(Args, Clone, Debug)]
pub struct OpenArgs {
    /// Serve the page at this address; other machines then need a password [default: 127.0.0.1:4478]
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) dashboard: Option<String>,
    /// Only print the address
    #[arg(long)]
    pub(crate) no_browser: bool,
    /// Continue the training that the page has begun for this project: for the page
    #[arg(long, hide = true, value_name = "PROJECT")]
    pub(crate) train: Option<String>,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
}

/// `ffp2p projects`
#[derive(Args, Clone, Debug)]
pub struct ProjectsArgs {
    /// Without a subcommand, the projects are listed.
    #[command(subcommand)]
    pub(crate) command: Option<ProjectsCommand>,
}

/// The commands for projects.
#[derive(Clone, Debug, Subcommand)]
#[non_exhaustive]
pub enum ProjectsCommand {
    /// Show a project's classes or columns, and the command that trains it
    #[command(after_help = "Example:\n  ffp2p projects show pets")]
    Show {
        /// The project
        project: String,
    },
    /// Copy photos, folders, archives or one table into a project, which is created if necessary
    #[command(
        after_help = "Examples:\n  ffp2p projects add pets pets.zip\n  ffp2p projects add pets --class cat tom.jpg"
    )]
    Add {
        /// The project
        project: String,
        /// Files and folders
        #[arg(value_name = "PATH", required = true)]
        sources: Vec<PathBuf>,
        /// Put all photos into this class [default: their folders name the classes]
        #[arg(long, value_name = "NAME")]
        class: Option<String>,
    },
    /// Choose the label column of a project's table
    #[command(after_help = "Example:\n  ffp2p projects label flowers species")]
    Label {
        /// The project
        project: String,
        /// The column
        column: String,
    },
    /// List the photos that the trained model would put into another class
    #[command(after_help = "Example:\n  ffp2p projects review pets")]
    Review {
        /// The project
        project: String,
    },
    /// Move a photo to another class
    #[command(after_help = "Example:\n  ffp2p projects move pets tom.jpg cat")]
    Move {
        /// The project
        project: String,
        /// The photo's file name
        photo: String,
        /// Its new class
        class: String,
    },
    /// Rename a project, or one of its classes
    #[command(after_help = "Example:\n  ffp2p projects rename pets animals")]
    Rename {
        /// The project
        project: String,
        /// The new name
        name: String,
        /// Rename this class instead
        #[arg(long, value_name = "NAME")]
        class: Option<String>,
    },
    /// Delete a project, or one of its classes or photos
    #[command(after_help = "Example:\n  ffp2p projects rm pets --photo tom.jpg")]
    Rm {
        /// The project
        project: String,
        /// Delete only this class
        #[arg(long, value_name = "NAME")]
        class: Option<String>,
        /// Delete only this photo
        #[arg(long, value_name = "NAME", conflicts_with = "class")]
        photo: Option<String>,
    },
    /// Write a project's photos or table as a zip of folders
    #[command(after_help = "Example:\n  ffp2p projects zip pets pets.zip")]
    Zip {
        /// The project
        project: String,
        /// The zip file
        #[arg(value_name = "FILE")]
        out: PathBuf,
    },
    /// Undo the latest deletion or move, also of a whole project
    #[command(after_help = "Example:\n  ffp2p projects undo pets")]
    Undo {
        /// The project [default: the one with the latest such change]
        project: Option<String>,
    },
    /// Permanently delete what is kept for `undo`
    #[command(after_help = "Example:\n  ffp2p projects purge pets")]
    Purge {
        /// The project, which may be a deleted one [default: all]
        project: Option<String>,
    },
}
