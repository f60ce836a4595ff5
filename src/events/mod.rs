//! The events of a run, and the sinks that receive them.
//!
//! Rule: scripts rely on these names and meanings. Events and fields may be added, but none may change.

pub(crate) mod checks;
mod comparison;
pub(crate) mod log_file;
mod note;
pub(crate) mod notes;
#[cfg(test)]
mod page_tests;
mod parts;
pub(crate) mod progress;
mod rank_metric;
mod rate;
pub(crate) mod report_parts;
pub(crate) mod reports;
mod stage;

use serde::{Deserialize, Serialize};

use crate::{
    data::kind_of,
    ff::{MetricValues, Metrics},
    spec::Spec,
};
use parts::is_false;

pub(crate) use comparison::settings_in_words;
pub use comparison::{ComparedGroup, ComparedRun, Comparison};
pub(crate) use note::{Headline, Topic};
#[doc(hidden)]
pub use note::{Note, NoteKind};
pub use parts::{
    ClassSummary, ConfusedPair, Former, GoodnessSummary, JobState, LayerGoodness, LinkTraffic,
    MachinePace, StageProgress, Stopped,
};
pub use rank_metric::RankMetric;
pub(crate) use rate::{PROGRESS, StepRate, speed};
pub use stage::Stage;

/// Receives the events of a run in order.
///
/// Any closure over `&Event` is a sink.
///
/// ```
/// use ffp2p::events::{Event, EventSink};
///
/// let (sender, receiver) = std::sync::mpsc::sync_channel(8);
/// let mut sink: Box<dyn EventSink> = Box::new(move |event: &Event| {
///     // The run continues if the receiver is gone.
///     let _ = sender.send(event.clone());
/// });
/// sink.on_event(&Event::Note { message: "hello".to_owned() });
/// let event = receiver.recv()?;
/// assert_eq!(event.to_json(), r#"{"event":"note","message":"hello"}"#);
/// # Ok::<_, std::sync::mpsc::RecvError>(())
/// ```
pub trait EventSink: Send {
    /// Receives one event. The run waits for this call, so it should not block for long.
    fn on_event(&mut self, event: &Event);

    /// Receives the run's name, if it has one, before the `ready` event.
    fn on_run_name(&mut self, _name: &str) {}

    /// Receives a note with all that the released [`Event::Note`] has no room for.
    #[doc(hidden)]
    fn take_note(&mut self, note: Note) {
        self.on_event(&Event::Note { message: note.message });
    }

    /// Receives the time that a stage is expected to take.
    #[doc(hidden)]
    fn on_forecast(&mut self, _stage: Stage, _seconds: f64) {}

    /// Receives the part of a fine-tuning whose steps have a backward pass, as shares of all steps.
    #[doc(hidden)]
    fn on_backward_steps(&mut self, _shares: std::ops::Range<f64>) {}

    /// The progress of the job that reports here. A sink that does not track it gives a gauge that nobody reads.
    #[doc(hidden)]
    fn gauge(&self) -> progress::Gauge {
        progress::Gauge::default()
    }
}

impl dyn EventSink + '_ {
    /// Short for [`EventSink::take_note`] with a kind.
    pub(crate) fn on_note(&mut self, kind: NoteKind, message: &str) {
        self.take_note(Note::new(message).with_kind(kind));
    }
}

impl<F: FnMut(&Event) + Send> EventSink for F {
    fn on_event(&mut self, event: &Event) {
        self(event);
    }
}

/// Something that happened in a run, as `--json` prints it: one JSON object with its name, in
/// kebab-case, under `event`.
///
/// ```
/// let event = ffp2p::Event::Note { message: "hello".to_owned() };
/// assert_eq!(event.to_json(), r#"{"event":"note","message":"hello"}"#);
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Event {
    /// The node is up, or training without a network begins.
    Ready {
        /// First digits of the node's key; empty without a network.
        peer: String,
        /// Name of the node; empty without a network.
        #[serde(default)]
        name: String,
        /// The run id.
        run: String,
        /// Addresses at which other machines can reach it, as `IP:PORT`, the likeliest first;
        /// loopback only if there is nothing else.
        listen: Vec<String>,
        /// Layer and index within the layer of each shard, bottom first.
        shards: Vec<(usize, usize)>,
        /// Steps of the run.
        steps: u64,
        /// Steps of a chapter.
        chapter_steps: u64,
        /// The kind of data and the shape of a sample.
        #[serde(default)]
        data: String,
        /// The layers, as `--layers` takes them.
        #[serde(default)]
        layers: String,
        /// The names of the classes, by label.
        #[serde(default)]
        classes: Vec<String>,
    },
    /// The node's store had checkpoints of the run.
    Restored {
        /// Steps done at the furthest checkpoint, per shard; 0 where there is none.
        shards: Vec<u64>,
        /// Number of checkpoints.
        checkpoints: usize,
    },
    /// A worker joined, left, fell silent, paused or resumed. The last two are also reported for this node.
    Peer {
        /// First digits of the peer's key.
        peer: String,
        /// Its display name. Key digits are appended to a duplicate name, and stand in for an unknown one.
        #[serde(default)]
        name: String,
        /// `joined`, `left`, `silent`, `paused` or `resumed`.
        state: String,
    },
    /// A shard has a new owner.
    Owner {
        /// The shard.
        shard: u16,
        /// Its owner.
        peer: String,
        /// Its display name.
        #[serde(default)]
        name: String,
        /// Whether it is the reporting node.
        #[serde(default, skip_serializing_if = "is_false")]
        own: bool,
        /// The lease's term.
        term: u64,
    },
    /// A node took shards over from one other node, or took them first. Comes within two seconds of
    /// their `owner` events.
    Takeover {
        /// The shards.
        shards: Vec<u16>,
        /// Their layers, with a dot and the index where layers have several shards.
        places: Vec<String>,
        /// The terms of their leases.
        terms: Vec<u64>,
        /// The new owner.
        peer: String,
        /// Its display name.
        name: String,
        /// Whether it is the reporting node.
        #[serde(default, skip_serializing_if = "is_false")]
        own: bool,
        /// Their former owner; none the first time.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<Former>,
    },
    /// A chapter, or a branch of one, has a new owner, in placements where peers own chapters.
    ChapterOwner {
        /// The chapter, from 0.
        chapter: u64,
        /// The branch, from 0, where a chapter has several.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        branch: Option<u16>,
        /// Its owner.
        peer: String,
        /// Its display name.
        #[serde(default)]
        name: String,
        /// Whether it is the reporting node.
        #[serde(default, skip_serializing_if = "is_false")]
        own: bool,
        /// The lease's term.
        term: u64,
        /// Its former owner; none the first time.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<Former>,
    },
    /// The node did its first training step.
    Training {
        /// The shard.
        shard: u16,
        /// The step.
        step: u64,
        /// Seconds since the node started.
        seconds: f64,
    },
    /// The node did its first step of a shard since it loaded it.
    Taken {
        /// The shard.
        shard: u16,
        /// The step.
        step: u64,
    },
    /// A chapter of a shard is done.
    Chapter {
        /// The shard.
        shard: u16,
        /// The chapter, from 0.
        chapter: u64,
        /// Mean loss per sample, as the layer minimises it: with any label smoothing.
        loss: f64,
        /// The peer that trained it.
        peer: String,
    },
    /// Progress of the run, about once a second.
    Progress {
        /// Steps done, per shard.
        shards: Vec<u64>,
        /// The reporting node; empty for `train` and `up`.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        peer: String,
        /// Owners, per shard; an empty string where there is none.
        owners: Vec<String>,
        /// Their display names.
        #[serde(default)]
        names: Vec<String>,
        /// Number of active workers, this node included.
        peers: usize,
        /// Steps of the slowest shard per second.
        steps_per_second: f64,
        /// Steps that this node did itself, per shard; empty where no single node reports.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        own_steps: Vec<u64>,
    },
    /// The payload that a node has received and sent so far, about every second.
    Traffic {
        /// First digits of the node's key.
        peer: String,
        /// Its display name.
        name: String,
        /// Bytes received.
        bytes_in: u64,
        /// Bytes sent.
        bytes_out: u64,
        /// The traffic with up to 16 peers, the busiest first.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        links: Vec<LinkTraffic>,
    },
    /// A node's counts of checks; sent when they change, and at the end if all are zero.
    Audits {
        /// First digits of the node's key.
        peer: String,
        /// Checks of all layers.
        checked: u64,
        /// Checks that failed, and had to be done again.
        unchecked: u64,
        /// Checks of the first layer.
        probed: u64,
    },
    /// The confusion matrix of an epoch, with up to 256 classes. The scoring node reports it before its `eval`. If nodes shared
    /// the last score, one of them reports it later, and a `join` that stays does so after `done`.
    Confusion {
        /// The epoch, from 1.
        epoch: u64,
        /// Test samples by true class (row) and predicted class (column).
        counts: Vec<Vec<u32>>,
    },
    /// What stands in for a large confusion matrix. It comes with more than 20 classes, when `confusion` would.
    Classes(ClassSummary),
    /// Each layer's goodness and dead units on the test samples. It comes when `confusion` would: for layers that learn no goodness only at the end, and never for a tuning.
    Goodness(GoodnessSummary),
    /// The accuracy at the end of an epoch, on the test set.
    Eval {
        /// The epoch, from 1.
        epoch: u64,
        /// Number of test samples scored: up to 2,000, and all after the last epoch.
        samples: u32,
        /// Accuracy of the heads, in one neutral pass.
        softmax_accuracy: f64,
        /// Accuracy of choosing the label with the highest goodness; only with the goodness objective and wrong labels.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        goodness_accuracy: Option<f64>,
        /// Accuracy of the last layer's head; only with the softmax objective.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        last_layer_accuracy: Option<f64>,
    },
    /// A data set or a model is being fetched from peers, about twice a second.
    Fetching {
        /// Its kind, as in `--data`, or `model`.
        data: String,
        /// Bytes fetched so far.
        bytes: u64,
        /// Total bytes.
        of: u64,
        /// Bytes per second since it began.
        bytes_per_second: u64,
        /// Number of peers that serve it.
        peers: usize,
    },
    /// A message for the user.
    Note {
        /// The message, in English.
        message: String,
    },
    /// The model was written.
    Saved {
        /// The file.
        file: String,
        /// The model's hash.
        model: String,
    },
    /// The node, or training without a network, was stopped before the run was complete.
    Stopped(Stopped),
    /// The run is complete.
    Done {
        /// BLAKE3 of the model's tensors.
        model: String,
        /// Seconds since the start.
        seconds: f64,
        /// Payload bytes received.
        bytes_in: u64,
        /// Payload bytes sent.
        bytes_out: u64,
        /// Broadcast bytes received; part of `bytes_in`.
        gossip_in: u64,
        /// Number of chapters that this process trained, per shard.
        #[serde(default)]
        trained: Vec<u64>,
        /// The store that holds the model, if one does.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        store: Option<String>,
    },
    /// Another process has begun to fetch the data or the model from this node. Sent once for each.
    Fetched {
        /// The name that its machine gave itself.
        by: String,
        /// `data` or `model`; checkpoints and activations count as the model.
        what: String,
    },
    /// What a node that had peers has done for the run; comes before `done`.
    #[non_exhaustive]
    Contribution {
        /// Its display name.
        name: String,
        /// Whether it is the reporting node.
        #[serde(default, skip_serializing_if = "is_false")]
        own: bool,
        /// Its part of the whole run's work, from 0 to 1.
        share: f64,
        /// How many times as fast as this node alone the run advanced while the node trained.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        speedup: Option<f64>,
        /// The share of its time, since its first step, that went to each activity, such as `training`.
        #[serde(default)]
        time: std::collections::BTreeMap<String, f64>,
        /// The name of the peer that it waited for longest.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        awaited: Option<String>,
    },
    /// Follows `ready` in a run with `--first-chapter-steps`.
    ShortChapters {
        /// The steps after which a chapter ends, besides the multiples of `chapter_steps`.
        ends: Vec<u64>,
    },
    /// A wait that a note has announced goes on, every 8 seconds.
    #[non_exhaustive]
    Waiting {
        /// The text of that note.
        message: String,
        /// How long it has lasted.
        seconds: u64,
    },
    /// Progress of a job that reads files, from the first file to the last score; one to four times a second.
    Stage(StageProgress),
    /// Why a score on this data set may be too high, in words without flags. Follows the note on what was found, and comes again if a later stage changes it.
    #[non_exhaustive]
    Warnings {
        /// These hold for any score.
        data: Vec<String>,
        /// These hold for the test split, but not for a cross-validation.
        split: Vec<String>,
    },
    /// The speeds of the machines, when they change; at most every second.
    #[non_exhaustive]
    Pace {
        /// The machines that take work.
        machines: Vec<MachinePace>,
        /// As in `contribution`, so far.
        speedup: Option<f64>,
    },
    /// The job is about to fail, because it could not get a pretrained network.
    #[non_exhaustive]
    MissingWeights {
        /// The address of each file, and the path to which it can be copied by hand.
        files: Vec<(String, String)>,
    },
    /// The classes of the invitation that this machine has joined, whenever they change.
    #[non_exhaustive]
    InvitationClasses {
        /// The id and the name of each. An id outlasts a rename.
        classes: Vec<(String, String)>,
    },
    /// The host of that invitation has evaluated its model.
    #[non_exhaustive]
    InvitationScores {
        /// The scores, in words.
        summary: String,
        /// This machine's misclassified photos: a short hash of each file, and the predicted label.
        missed: Vec<(u32, usize)>,
    },
    /// How far the job has come that this machine trains, helps with or waits for, whenever that changes.
    Job(JobState),
    /// The quick model of a tuning has been scored on the test set.
    #[non_exhaustive]
    QuickModel {
        /// Number of test samples.
        samples: u32,
        /// Its accuracy.
        accuracy: f64,
    },
    /// Takes the place of `eval` if the run predicts labels or a number.
    #[non_exhaustive]
    Metrics {
        /// The epoch, from 1.
        epoch: u64,
        /// As in `eval`.
        samples: u32,
        /// `r2` and `mae`, or `micro_f1` and `macro_f1`.
        metrics: MetricValues,
    },
    /// All metrics of such a run's result. Only the node that scores the last epoch reports it.
    #[non_exhaustive]
    FinalMetrics {
        /// `samples`, `metrics`, `baseline` and `by_label`, as the command `eval` prints them.
        test: Metrics,
        /// For a number, the true and the predicted value of up to 500 test samples.
        points: Vec<[f64; 2]>,
    },
    /// A run of a sweep has changed its state or its machines.
    SweepRun(Box<ComparedRun>),
    /// A sweep is complete; again if an audit then changes it. `compare` prints it too, and so does `status` for a sweep.
    Comparison(Box<Comparison>),
}

impl Event {
    /// The event as one line of JSON.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// The first events of a run. Without a network, `peer`, `name` and `listen` are empty.
pub(crate) fn ready(spec: &Spec, peer: String, name: String, listen: Vec<String>) -> Vec<Event> {
    let shards = spec.network.shards();
    let mut events = vec![Event::Ready {
        peer,
        name,
        run: spec.run_id().to_string(),
        listen,
        shards: shards.iter().map(|shard| (shard.layer, shard.index)).collect(),
        steps: spec.network.steps,
        chapter_steps: spec.chapter_steps,
        data: format!("{}, {}", kind_of(&spec.data), spec.form),
        layers: spec.network.layers.to_string(),
        classes: spec.form.names(spec.network.classes),
    }];
    let plan = spec.run_plan();
    if plan.extra_chapters() > 0 {
        let ends = (1..=plan.extra_chapters()).map(|next| plan.chapter_start(next)).collect();
        events.push(Event::ShortChapters { ends });
    }
    events
}

#[cfg(test)]
mod tests;
