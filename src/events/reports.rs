//! What commands other than a training print with `--json`. The rule for events applies.

use std::collections::{BTreeMap, BTreeSet};

use ffp2p_proto::Audits;
use serde::Serialize;

use super::checks::Checks;
use super::{
    parts::{ConfusedPair, JobState},
    report_parts::{
        BatchCost, CachedData, ColumnImportance, DataStatus, DryRun, Finding, Interface, Met,
        Multicast, NewcomerSpeed, PeerStatus, PhaseCost, PlannedSettings, QueuedJob, Remedy,
        RunFacts, ShardStatus, Stall, Trainer, Tried,
    },
};
use crate::{
    data::Task,
    ff::{Architecture, LabelMetrics, MetricValues, Objective, Precision},
};

/// One JSON object, with its name in kebab-case under `event`.
#[derive(Debug, Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub(crate) enum Report {
    /// Of any command, with `FFP2P_MESSAGES=json`: why it has failed.
    Error {
        /// `usage` for flags and settings, `data`, `network`, `diverged`, `interrupted` or `other`.
        kind: &'static str,
        /// What is wrong, and what to do.
        message: String,
    },
    /// Of any command, with `FFP2P_MESSAGES=json`: what a terminal shows as a warning.
    Warning {
        /// In English.
        message: String,
    },
    /// Of any command, with `FFP2P_MESSAGES=json`: what a terminal shows as a note.
    Remark {
        /// In English.
        message: String,
    },
    /// Of `train`, `join` and `up` with `--dry-run`, which print no other event.
    DryRun(DryRun),
    /// Of `sweep --dry-run`.
    SweepDryRun {
        /// Its runs.
        runs: Vec<PlannedSettings>,
        /// Their expected time on this machine alone, or null.
        seconds: Option<f64>,
    },
    /// Of `runs`: a sweep on the network.
    Sweep {
        /// Its id.
        sweep: String,
        /// Its name.
        name: Option<String>,
        /// The percentage of its runs that have ended.
        percent: Option<u64>,
        /// Number of workers.
        peers: u16,
    },
    /// Of `runs`: a run on the network. What its peers do not say is null.
    Run {
        /// The run id.
        run: String,
        /// The id of its data set.
        data: Option<String>,
        /// The form of a sample, in words.
        form: Option<String>,
        /// Training samples.
        train: Option<u32>,
        /// Test samples.
        test: Option<u32>,
        /// The input and the layers, as a list.
        layers: Option<Architecture>,
        /// Steps of the run.
        steps: Option<u64>,
        /// The share of its steps that is done, from 0 to 1.
        done: Option<f64>,
        /// The percentage of the whole job, as terminals show it.
        percent: Option<u64>,
        /// Its speed.
        steps_per_second: Option<f64>,
        /// Number of workers.
        peers: Option<u16>,
        /// Whether it was found with a secret.
        locked: bool,
        /// False where this machine rounds differently, and could only keep replicas.
        trainable: Option<bool>,
        /// Why its spec cannot be used.
        problem: Option<String>,
        #[serde(flatten)]
        facts: RunFacts,
    },
    /// Of `runs`: a node of another room.
    #[serde(rename = "run")]
    Locked {
        /// Always null.
        run: (),
        /// Its address.
        at: String,
        /// Always true.
        locked: bool,
    },
    /// Of `room`: a machine that has the room's code. What it does not say is null.
    Machine {
        /// Its name.
        name: String,
        /// Its identity.
        id: Option<String>,
        /// Its IP address; null for this machine.
        address: Option<String>,
        /// Its version of ffp2p.
        version: Option<String>,
        /// The cores that it may use.
        cores: Option<u32>,
        /// The free bytes on the disk that holds its runs.
        free_disk: Option<u64>,
        /// Whether it is this machine.
        own: bool,
        /// `working`, `serving`, `idle`, `paused`, `looking` (it runs no node), `other-version` or `absent`.
        state: &'static str,
        /// What it does, in words.
        activity: String,
        /// What to do so that it helps, or null.
        remedy: Option<String>,
    },
    /// Of `room remove`.
    Removal {
        /// The names of the machines that were removed.
        removed: Vec<String>,
        /// The names of the other machines that have the new code.
        reached: Vec<String>,
        /// The names of those that still have the old one.
        missed: Vec<String>,
    },
    /// Of `runs` and `status`: a job whose training has not begun, so that its run has no id yet.
    Preparing {
        #[serde(flatten)]
        job: JobState,
        /// The machine's name, or null.
        machine: Option<String>,
        /// What it is doing, in words.
        activity: &'static str,
        /// The names of the machines that help with its features, each name once.
        helpers: BTreeSet<String>,
    },
    /// Of `runs` and `status`: the job of a `train` on this machine.
    Solo {
        /// The run id, or null before the training.
        run: Option<String>,
        #[serde(flatten)]
        job: JobState,
    },
    /// Of `runs`: a project whose host invites others to add photos.
    Invitation {
        /// What `join --run` takes besides the name.
        id: String,
        /// The project's name.
        name: String,
        /// The host's name.
        machine: String,
    },
    /// Of `runs`: a finished run whose machines have left it, and whose model a helper still offers.
    Offered {
        /// The run id.
        run: String,
        /// Its name, or null.
        name: Option<String>,
        /// The names of the machines that offer it.
        holders: Vec<String>,
    },
    /// Of `runs`: a run on this machine's disk.
    Kept {
        /// The run id.
        run: String,
        /// The id of its data set.
        data: String,
        /// The input and the layers, as a list.
        layers: Architecture,
        /// Steps that are kept of the slowest shard.
        step: u64,
        /// Steps of the run.
        steps: u64,
        /// Whether it has the whole model.
        complete: bool,
        /// Whether this machine asked for it, rather than helped.
        asked: bool,
        /// Whether all requests for it are withdrawn.
        stopped: bool,
        /// Whether a process has it open.
        in_use: bool,
        /// Its size on disk.
        bytes: u64,
        /// Time since its last checkpoint, or null.
        seconds_old: Option<u64>,
        /// Where it is kept.
        folder: String,
        #[serde(flatten)]
        facts: RunFacts,
    },
    /// Of `data`: a cached data set, or cached features.
    Data(CachedData),
    /// Of `data rm`.
    Removed(CachedData),
    /// Of `runs`: a job that waits for another.
    Queued(QueuedJob),
    /// Of `status`, if no job is running. The exit code is then 3.
    Idle {
        /// The names of the helpers that wait for a run.
        idle_helpers: Vec<String>,
        /// The jobs that helpers will return to, in their order.
        jobs: Vec<QueuedJob>,
        /// The ids of the latest runs that were stopped.
        stopped_runs: Vec<String>,
    },
    /// Of `stop`, `runs rm` and `forget`: how many other machines have been told.
    Reached {
        /// The machines that answered.
        reached: usize,
        /// The machines that are off, or have another code or version.
        missed: usize,
    },
    /// Of `status`.
    Status {
        /// The run id.
        run: String,
        /// Steps of the run.
        steps: u64,
        /// The percentage of the whole job, as terminals show it.
        percent: u64,
        /// Its data set.
        data: DataStatus,
        /// The input and the layers, as a list.
        layers: Architecture,
        /// As `--objective`.
        objective: Objective,
        /// The settings that differ from their defaults.
        flags: BTreeMap<String, String>,
        /// Age of the oldest worker, or null.
        age_seconds: Option<u64>,
        /// The sums of the peers' counts, as in the event `audits`.
        audits: Audits,
        /// The other members.
        peers: Vec<PeerStatus>,
        /// Whether the run would go on without the machine that started it.
        first_can_leave: bool,
        /// The names of the helpers that wait for a run.
        idle_helpers: Vec<String>,
        /// The helpers that lack the disk space or the memory for this run, by name, each with its reason.
        declined: BTreeMap<String, String>,
        /// The ids of the latest runs that were stopped.
        stopped_runs: Vec<String>,
        /// The room's unfinished jobs, in their order.
        jobs: Vec<QueuedJob>,
        /// Bottom first.
        shards: Vec<ShardStatus>,
        /// The earlier name of `shards`.
        rows: Vec<ShardStatus>,
        /// Bytes that the command received.
        bytes_in: u64,
        /// Bytes that it sent.
        bytes_out: u64,
    },
    /// Of `eval`.
    Eval {
        /// The model's hash.
        model: String,
        /// Number of test samples.
        samples: u32,
        /// Whether the model may have been trained on some of them, so that the figures may be too good.
        may_be_seen: bool,
        /// As in a training.
        softmax_accuracy: f64,
        /// As in a training.
        #[serde(skip_serializing_if = "Option::is_none")]
        goodness_accuracy: Option<f64>,
        /// As in a training.
        #[serde(skip_serializing_if = "Option::is_none")]
        last_layer_accuracy: Option<f64>,
        /// Of each layer's head, from the input up. With the goodness objective, a head adds to those below it.
        layer_accuracies: Vec<f64>,
        /// Their names, by label.
        classes: Vec<String>,
        /// Samples by true class (row) and predicted class (column); empty with more than 256 classes.
        confusion: Vec<Vec<u32>>,
        /// The share of samples whose class is among the five likeliest.
        top5_accuracy: f64,
        /// The ten most frequent mistakes.
        most_confused: Vec<ConfusedPair>,
        /// By label; null for a class that is never the answer.
        precision: Vec<Option<f64>>,
        /// By label; null for a class without samples.
        recall: Vec<Option<f64>>,
        /// By label; null where both are.
        f1: Vec<Option<f64>>,
        /// The classes that the model lacks, with their numbers of samples. No other figure counts those.
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        unknown_classes: BTreeMap<String, usize>,
        /// For a table of 2 to 100 input columns: each of them, the most important first.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        importance: Vec<ColumnImportance>,
    },
    /// Of `eval`, for labels or a number.
    #[serde(rename = "eval")]
    EvalMetrics {
        /// The model's hash.
        model: String,
        /// As `--task`.
        task: Task,
        /// Number of test samples.
        samples: u32,
        /// Whether the model may have been trained on some of them, so that the figures may be too good.
        may_be_seen: bool,
        /// `r2`, `mae`, `rmse` and the intervals' `coverage`; or `micro_f1`, `macro_f1` and `map`.
        metrics: MetricValues,
        /// The metrics of a constant answer.
        baseline: MetricValues,
        /// The names of the labels, or that of the number.
        classes: Vec<String>,
        /// For each label: `samples`, `precision`, `recall`, `f1` and `average_precision`.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        by_label: Vec<LabelMetrics>,
        /// The labels that the model lacks. No figure counts those.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        unknown_labels: Vec<String>,
        /// For a table of 2 to 100 input columns: each of them, the most important first.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        importance: Vec<ColumnImportance>,
    },
    /// Of `inspect`.
    Inspect {
        /// As `--task`.
        task: Task,
        /// The model's hash.
        model: String,
        /// The run id.
        run: String,
        /// The id of its data set.
        data: String,
        /// The form of a sample, in words.
        sample: String,
        /// Their names, by label.
        classes: Vec<String>,
        /// As `--layers` takes them.
        layers: String,
        /// Their number.
        weights: u64,
        /// As `--epochs`.
        epochs: u64,
        /// Only for several labels: the probability from which a label is part of the answer.
        #[serde(skip_serializing_if = "Option::is_none")]
        threshold: Option<f64>,
        /// The settings that differ from their defaults.
        settings: BTreeMap<String, String>,
        /// Only for tables: the label column, or null.
        #[serde(skip_serializing_if = "Option::is_none")]
        label: Option<Option<String>>,
        /// Only for tables: the columns that it reads.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        inputs: Vec<String>,
        /// Only for tables: how many categories or words of each input column the file holds.
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        holds: BTreeMap<String, usize>,
        /// Only for models on features: the hash of the pretrained network.
        #[serde(skip_serializing_if = "Option::is_none")]
        backbone: Option<String>,
        /// Only for an ensemble: how much its quick model counts.
        #[serde(skip_serializing_if = "Option::is_none")]
        quick_percent: Option<u8>,
        /// Only for drawings: `light on dark` or `dark on light`.
        #[serde(skip_serializing_if = "Option::is_none")]
        drawn: Option<&'static str>,
        /// What its seal says, if a store of this machine has one.
        #[serde(skip_serializing_if = "Option::is_none")]
        seal: Option<Checks>,
        /// Only with `--trained-by`: a list for each layer.
        #[serde(skip_serializing_if = "Option::is_none")]
        trained_by: Option<Vec<Vec<Trainer>>>,
    },
    /// Of `doctor`.
    Doctor {
        /// This machine's identity.
        machine: String,
        /// `usual`, or a number where this processor rounds differently.
        rounding: String,
        /// Its addresses.
        interfaces: Vec<Interface>,
        /// The addresses that the test listened on.
        listening: Vec<String>,
        /// Whether it hears its own multicast.
        multicast: Multicast,
        /// The folder in which nodes of this host meet, or null.
        rendezvous: Option<String>,
        /// The nodes that answered.
        met: Vec<Met>,
        /// A list for each peer that was found and not reached.
        unreached: Vec<Vec<Tried>>,
        /// What keeps nodes apart.
        findings: Vec<Finding>,
    },
    /// Of `bench step`.
    Bench {
        /// The input and the layers, as a list.
        layers: Architecture,
        /// As `--products`.
        products: Precision,
        /// The kernel for integers.
        kernel: &'static str,
        /// Samples per step.
        batch_size: usize,
        /// Training threads.
        threads: usize,
        /// The speed of training.
        samples_per_second: f64,
        /// The speed of training, in billions of operations a second.
        gflops: f64,
        /// The speed of the bare products, in floats.
        products_gflops: f64,
        /// The first over the second.
        ratio: f64,
        /// Time of a step.
        step_seconds: f64,
        /// Time to prepare its samples.
        input_seconds: f64,
        /// The parts of a step.
        phases: Vec<PhaseCost>,
        /// One for each layer.
        activation_batches: Vec<BatchCost>,
        /// The earlier name of `activation_batches`.
        handing_on: Vec<BatchCost>,
        /// Null where the system does not say.
        peak_memory_bytes: Option<u64>,
        /// With `--critical-path`, the predicted speed-up over one thread.
        #[serde(skip_serializing_if = "Option::is_none")]
        critical_path_speedup: Option<f64>,
    },
    /// Of `sim`: the forecast for one number of machines.
    Sim {
        /// Machines.
        nodes: usize,
        /// The machines that trained.
        busy: usize,
        /// Time on one machine.
        alone_seconds: f64,
        /// Time on all.
        together_seconds: f64,
        /// The first over the second.
        speed_up: f64,
        /// Time on all, with the work and the downloads before the run.
        job_seconds: f64,
        /// The speed-up of that.
        job_speed_up: f64,
        /// The most that the run allows.
        ceiling: f64,
        /// The speed-up over the ceiling.
        share: f64,
        /// Traffic.
        megabytes_a_link_and_epoch: f64,
        /// The share of the machines' time that goes to the network.
        network_share: f64,
        /// The time that goes to the network, summed over the machines.
        network_seconds: f64,
        /// Simulated crashes.
        crashes: u64,
        /// The share of the work that was done twice.
        trained_again: f64,
        /// The chapters from which the rest is extrapolated.
        chapters_simulated: u64,
        /// Chapters of the run.
        chapters: u64,
        /// With `--joins`; otherwise null, as for a run that is too short.
        newcomer: Option<NewcomerSpeed>,
    },
    /// Of `sim`: the run makes no progress.
    Stalled(Stall),
    /// The earlier name of `stalled`, which it follows.
    Still(Stall),
    /// Of `sim`: up to which number more machines help.
    Pays {
        /// From here on, twice as many gain less than the margin; null if they always gain more.
        until_nodes: Option<usize>,
        /// The least gain for which twice as many machines pay.
        margin_percent: f64,
        /// A flag with which more machines help, or null.
        remedy: Option<Remedy>,
    },
}

impl Report {
    pub(crate) fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}
