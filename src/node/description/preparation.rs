//! A run whose first machine still reads its data. It has no id yet, because that depends on the data.
//! A shared `predict` is announced in the same way, and no run follows it.
//!
//! Rule: the announcement reveals only the run's name, the machine's name, the kind of data and the progress.

use std::{
    collections::BTreeSet,
    fmt,
    hash::{BuildHasher as _, RandomState},
};

use ffp2p_net::{About, Progress, RunInfo};
use ffp2p_proto::{Hash, NodeId};

use super::COMMON;
use crate::{
    data::Source,
    events::{JobState, Stage, progress::Gauge, reports::Report},
};

/// What the machine is doing. Peers send one of these texts in place of a spec.
const ACTIVITIES: [&str; 6] =
    ["reading photos", "reading a table", "reading its data", SHARING, SHARING_TEXTS, PREDICTING];

/// The activity of a machine that takes help with the features of its photos, or of its texts.
const SHARING: &str = "reading and sharing photos";
const SHARING_TEXTS: &str = "reading and sharing texts";
const PREDICTING: &str = "applying a model";

/// An announcement has no speed. In its place it sends the number of its stage in this list, from 1.
const STAGES: [Stage; 12] = [
    Stage::Scan,
    Stage::Decode,
    Stage::Split,
    Stage::Download,
    Stage::Load,
    Stage::Probe,
    Stage::Resize,
    Stage::Features,
    Stage::Select,
    Stage::QuickModel,
    Stage::Profile,
    Stage::Predict,
];

/// The beginning of every announcement's id; the rest is random.
fn mark() -> Hash {
    Hash::of(b"ffp2p: a run in preparation")
}

/// Whether this id on the network belongs to a run in preparation.
pub(crate) fn is_preparation(id: Hash) -> bool {
    id.0[..COMMON] == mark().0[..COMMON]
}

/// The announcement of a run on `data`, as it is written after `--data`.
pub(crate) fn announcement(name: Option<String>, data: Option<&str>) -> RunInfo {
    let activity = match data.and_then(|data| data.parse().ok()) {
        Some(Source::Folder { .. }) => ACTIVITIES[0],
        Some(Source::Csv { .. }) => ACTIVITIES[1],
        _ => ACTIVITIES[2],
    };
    let mut id = mark();
    id.0[COMMON..].copy_from_slice(&RandomState::new().hash_one(()).to_le_bytes());
    RunInfo { id, spec: activity.into(), name, data: None }
}

/// The announcement of a run whose features others may compute.
pub(crate) fn sharing_announcement(name: Option<String>, has_texts: bool) -> RunInfo {
    let activity = if has_texts { SHARING_TEXTS } else { SHARING };
    RunInfo { spec: activity.into(), ..announcement(name, None) }
}

/// The announcement of a model whose answers others may compute.
pub(crate) fn prediction_announcement(name: String) -> RunInfo {
    RunInfo { spec: PREDICTING.into(), ..announcement(Some(name), None) }
}

pub(crate) fn announced_progress(gauge: &Gauge) -> Progress {
    let stage = gauge.state().stage;
    let number = (1..).zip(STAGES).find(|(_, known)| Some(*known) == stage);
    Progress {
        permille: gauge.prepared().permille(),
        workers: 0,
        millisteps: number.map_or(0, |(number, _)| number),
    }
}

fn announced_stage(progress: Progress) -> Option<Stage> {
    (1..).zip(STAGES).find(|(number, _)| progress.millisteps == *number).map(|(_, stage)| stage)
}

/// An announcement, as another machine sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Preparation {
    pub(crate) id: Hash,
    pub(crate) name: Option<String>,
    pub(crate) machine: Option<String>,
    pub(crate) activity: &'static str,
    pub(crate) announcer: NodeId,
    /// The progress of its whole job.
    pub(crate) percent: u16,
    pub(crate) stage: Option<Stage>,
    pub(crate) age_seconds: Option<u64>,
    /// The names of the machines that help with its features.
    pub(crate) helpers: BTreeSet<String>,
}

impl Preparation {
    /// Reads a peer's announcement; `None` if `id` is that of an ordinary run.
    pub(crate) fn of(
        id: Hash,
        announcer: NodeId,
        spec: &[u8],
        about: Option<&About>,
    ) -> Option<Self> {
        let known = ACTIVITIES.into_iter().find(|activity| activity.as_bytes() == spec);
        if !is_preparation(id) {
            return None;
        }

        Some(Self {
            id,
            name: about.and_then(|about| about.run.clone()),
            machine: about.map(|about| about.node.clone()),
            activity: known.unwrap_or(ACTIVITIES[2]),
            announcer,
            percent: about.map_or(0, |about| about.progress.permille.min(999) / 10),
            stage: about.and_then(|about| announced_stage(about.progress)),
            age_seconds: about.map(|about| about.age_seconds),
            helpers: BTreeSet::new(),
        })
    }

    pub(crate) fn state(&self) -> JobState {
        JobState { name: self.name.clone(), percent: self.percent.into(), stage: self.stage }
    }

    pub(crate) fn label(&self) -> &str {
        self.name.as_deref().unwrap_or("a new run")
    }

    /// The announcement as a phrase, with its progress.
    pub(crate) fn in_words(&self) -> String {
        let stage = self.stage.map(|stage| format!("; now {stage}")).unwrap_or_default();
        format!("{self}, {} % of the job is done{stage}", self.percent)
    }

    pub(crate) fn as_json(&self) -> String {
        let Self { machine, activity, helpers, .. } = self.clone();
        Report::Preparing { job: self.state(), machine, activity, helpers }.to_json()
    }

    pub(crate) fn shares_photos(&self) -> bool {
        [SHARING, SHARING_TEXTS, PREDICTING].contains(&self.activity)
    }

    pub(crate) fn is_prediction(&self) -> bool {
        self.activity == PREDICTING
    }

    /// What its helpers compute.
    pub(crate) fn results_noun(&self) -> &'static str {
        if self.is_prediction() { "answers" } else { "features" }
    }

    /// What a helper announces. It has no activity, so nobody takes it for the announcer.
    pub(crate) fn as_helper(&self) -> RunInfo {
        RunInfo { id: self.id, spec: bytes::Bytes::new(), name: None, data: None }
    }
}

impl fmt::Display for Preparation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.label(), self.activity)?;
        if let Some(machine) = &self.machine {
            write!(f, " on {machine}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_announcement_is_recognised_and_shows_no_text_of_its_sender_but_names() {
        let RunInfo { id, spec, name, .. } =
            announcement(Some("pets".to_owned()), Some("folder:/home/private"));
        let progress = Progress::default();
        let about = About { node: "attic".into(), run: name, age_seconds: 0, progress, data: None };
        let shown = |spec: &[u8]| {
            Preparation::of(id, NodeId([1; 32]), spec, Some(&about)).unwrap().to_string()
        };
        assert_eq!(shown(&spec), "pets: reading photos on attic");
        assert_eq!(shown(b"\x1b[2J"), "pets: reading its data on attic");
        assert_eq!(Preparation::of(Hash::of(b"run"), NodeId([1; 32]), &spec, Some(&about)), None);
        assert_ne!(announcement(None, None).id, announcement(None, None).id);
    }
}
