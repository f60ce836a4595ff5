//! The list of a sweep's runs, and the ids that follow from it.
//!
//! Rule: the sweep's id is the hash of its header, which names the plan by its hash. So any peer may hand both over.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ffp2p_net::{RunInfo, is_node_name};
use ffp2p_proto::{
    BlobRef, Hash, MAX_FIT_BYTES, RunPlan,
    sweep::{MAX_RUNS, RunFacts},
};
use serde::{Deserialize, Serialize};

use crate::{
    data::{Data, PRIVATE, counted},
    events::RankMetric,
    model::{SplitScore, TestParts, scale_of},
    spec::{Spec, checkpoint::checkpoints_len},
    store::kept::{
        catalogue::{Entry, Role, Scope},
        choice::run_label,
    },
    train::sim::useful_machines,
};

const MAX_PLAN_BYTES: u64 = 64 << 20;

/// The most different inputs of a sweep: data sets, each with its initial and its frozen weights. Members keep them all open.
const MAX_INPUTS: usize = 16;

/// Besides the kept models, a member has these checkpoints: its own run's, four replicas, and one on its way.
const WORKING_SETS: u64 = 6;

const MAX_SETTINGS_LETTERS: usize = 4096;

const NO_PLAN: &str = "this is no list of runs";

const SWEEP_MARK: &[u8; 8] = b"\xffsweep\x00\x01";
const TEAM_MARK: &[u8; 4] = b"\xfftm\x01";

/// The values of the settings that vary, by flag.
pub(crate) type Settings = BTreeMap<String, String>;

/// Whether this id on the network belongs to a sweep.
pub(crate) fn is_sweep(id: Hash) -> bool {
    id.0.ends_with(SWEEP_MARK)
}

/// Whether it belongs to a run that several members of a sweep train together. Nobody else joins that.
pub(crate) fn is_team(id: Hash) -> bool {
    id.0.ends_with(TEAM_MARK)
}

fn sweep_id(header: &[u8]) -> Hash {
    let mut id = Hash::of(header);
    id.0[24..].copy_from_slice(SWEEP_MARK);
    id
}

/// The plan and the first run of a sweep, from what a peer gives in place of a spec.
pub(crate) fn read_header(id: Hash, header: &[u8]) -> Option<(BlobRef, Spec)> {
    let (hash, rest) = header.split_first_chunk()?;
    let (size, spec) = rest.split_first_chunk()?;
    let plan = BlobRef { hash: Hash(*hash), size: u64::from_le_bytes(*size) };
    if sweep_id(header) != id || plan.size > MAX_PLAN_BYTES {
        return None;
    }
    Some((plan, Spec::from_canonical(spec).ok()?))
}

#[derive(Clone, Debug)]
pub(crate) struct PlannedRun {
    pub(crate) spec: Spec,
    pub(crate) settings: Settings,
    /// The quick model of a tuning.
    pub(crate) quick: Option<BlobRef>,
}

impl PlannedRun {
    /// Equal for runs that read the same data set and begin with the same weights.
    pub(crate) fn inputs_key(&self) -> String {
        format!("{} {:?} {:?}", self.spec.data, self.spec.start, self.spec.frozen_weights())
    }
}

/// What only the machine that has read the files knows of a data set.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SetFacts {
    parts: TestParts,
    /// The digest of the right answers for the test samples. Other features of the same samples leave it as it is.
    answers: Hash,
    /// What it takes in a helper's cache; 0 if it is generated.
    bytes: u64,
}

impl SetFacts {
    pub(crate) fn of(data: &Data) -> Self {
        let bytes = data.manifest().map_or(0, |manifest| manifest.content_len());
        let answers = Hash::of(&data.test_split().label_bytes(data.shape().classes));
        Self { parts: TestParts::of(data), answers, bytes }
    }

    pub(crate) fn parts(&self) -> &TestParts {
        &self.parts
    }

    pub(super) fn answers(&self) -> Hash {
        self.answers
    }

    /// Whether the set has test samples for both halves.
    pub(crate) fn can_compare(&self) -> bool {
        !self.parts.halves().contains(&0)
    }
}

/// A plan as it travels.
#[derive(Serialize, Deserialize)]
struct File {
    name: String,
    runs: Vec<(String, Settings, Option<BlobRef>)>,
    sets: BTreeMap<String, SetFacts>,
    kept_models: usize,
    /// Plans of version 0.8 have none.
    #[serde(default)]
    metric: Option<RankMetric>,
}

#[derive(Debug)]
pub(crate) struct Plan {
    id: Hash,
    name: String,
    runs: Vec<PlannedRun>,
    run_ids: Vec<Hash>,
    run_plans: Vec<RunPlan>,
    sets: BTreeMap<String, SetFacts>,
    kept_models: usize,
    metric: Option<RankMetric>,
    file: Bytes,
    blob: BlobRef,
    header: Bytes,
}

impl Plan {
    /// Keeps as many models as fit into `model_space` bytes, and at least one. An error says what to change.
    pub(crate) fn new(
        name: String,
        runs: &[PlannedRun],
        sets: BTreeMap<String, SetFacts>,
        metric: RankMetric,
        model_space: u64,
    ) -> Result<Self, String> {
        let fitting = usize::try_from(model_space / largest_set(runs)).unwrap_or(usize::MAX);
        let kept_models = fitting.min(runs.len()).max(1);
        let text = |spec: &Spec| String::from_utf8_lossy_owned(spec.canonical());
        let runs = runs.iter().map(|run| (text(&run.spec), run.settings.clone(), run.quick));
        let file = File { name, runs: runs.collect(), sets, kept_models, metric: Some(metric) };
        Self::read(serde_json::to_vec(&file).map_err(|error| error.to_string())?.into())
    }

    /// Reads an untrusted plan.
    pub(crate) fn read(file: Bytes) -> Result<Self, String> {
        if file.len() as u64 > MAX_PLAN_BYTES {
            return Err("the settings of these runs are too long; vary fewer values".to_owned());
        }
        let File { name, runs: listed, sets, kept_models, metric } =
            serde_json::from_slice(&file).map_err(|error| error.to_string())?;
        if !(1..=MAX_RUNS).contains(&listed.len()) || !is_node_name(&name) || kept_models == 0 {
            return Err(NO_PLAN.to_owned());
        }

        let mut runs = Vec::new();
        for (text, settings, quick) in listed {
            let spec = Spec::from_canonical(text.as_bytes()).map_err(|error| error.to_string())?;
            runs.push(PlannedRun { spec, settings, quick });
        }
        check_runs(&runs)?;
        metric.map_or(Ok(()), |metric| metric.check_for(runs[0].spec.task()))?;
        let run_ids = Vec::from_iter(runs.iter().map(|run| run.spec.run_id()));
        let is_broken = |run: &PlannedRun| {
            !sets.contains_key(&run.spec.data)
                || run.quick.is_some_and(|it| it.size > MAX_FIT_BYTES)
        };
        if BTreeSet::from_iter(&run_ids).len() < runs.len() || runs.iter().any(is_broken) {
            return Err(NO_PLAN.to_owned());
        }

        let blob = BlobRef { hash: Hash::of(&file), size: file.len() as u64 };
        let header =
            [&blob.hash.0[..], &blob.size.to_le_bytes(), &runs[0].spec.canonical()].concat();
        Ok(Self {
            id: sweep_id(&header),
            name,
            run_ids,
            run_plans: runs.iter().map(|run| run.spec.run_plan()).collect(),
            kept_models: kept_models.min(runs.len()),
            metric,
            runs,
            sets,
            file,
            blob,
            header: header.into(),
        })
    }

    pub(crate) fn id(&self) -> Hash {
        self.id
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn runs(&self) -> &[PlannedRun] {
        &self.runs
    }

    pub(crate) fn numbers(&self) -> std::ops::Range<u16> {
        0..self.runs.len() as u16
    }

    pub(crate) fn spec(&self, run: u16) -> &Spec {
        &self.runs[usize::from(run)].spec
    }

    pub(crate) fn run_id(&self, run: u16) -> Hash {
        self.run_ids[usize::from(run)]
    }

    pub(super) fn run_plan(&self, run: u16) -> &RunPlan {
        &self.run_plans[usize::from(run)]
    }

    pub(super) fn number_of(&self, run: Hash) -> Option<u16> {
        self.numbers().find(|number| self.run_id(*number) == run)
    }

    pub(super) fn parts(&self, run: u16) -> &TestParts {
        self.set(run).parts()
    }

    pub(super) fn set(&self, run: u16) -> &SetFacts {
        &self.sets[&self.spec(run).data]
    }

    /// The metric that ranks its runs.
    pub(crate) fn metric(&self) -> RankMetric {
        self.metric.unwrap_or_else(|| RankMetric::main_of(self.spec(0).task()))
    }

    /// Whether its results must have findings. A run whose earlier result lacks them is scored again.
    pub(super) fn has_findings(&self) -> bool {
        self.metric.is_some()
    }

    /// The number that ranks a run with this score.
    pub(super) fn merit(&self, run: u16, score: &SplitScore) -> i64 {
        score.rescaled(self.metric(), scale_of(self.spec(run)), scale_of(self.spec(0))).validation
    }

    pub(crate) fn kept_models(&self) -> usize {
        self.kept_models
    }

    pub(super) fn file(&self) -> &Bytes {
        &self.file
    }

    pub(crate) fn blob(&self) -> BlobRef {
        self.blob
    }

    pub(super) fn info(&self) -> RunInfo {
        RunInfo {
            id: self.id,
            spec: self.header.clone(),
            name: Some(self.name.clone()),
            data: None,
        }
    }

    /// The id under which members train a run together.
    pub(super) fn team_id(&self, run: u16) -> Hash {
        let mut id = self.run_id(run);
        id.0[24..28].copy_from_slice(&self.id.0[..4]);
        id.0[28..].copy_from_slice(TEAM_MARK);
        id
    }

    /// The most bytes of checkpoints that a member holds.
    pub(crate) fn checkpoint_bytes(&self) -> u64 {
        largest_set(&self.runs).saturating_mul(self.kept_models as u64 + WORKING_SETS)
    }

    /// The bytes of its data sets on a helper.
    pub(crate) fn data_bytes(&self) -> u64 {
        self.sets.values().map(|set| set.bytes).fold(0, u64::saturating_add)
    }

    /// Its entry in the catalogue, where it stands as one run.
    pub(crate) fn entry(&self, role: Role, scope: Scope) -> Entry {
        let entry = Entry::new(self.spec(0), role, scope);
        Entry { run: self.id, network_id: self.id, name: Some(self.name.clone()), ..entry }
    }

    pub(crate) fn in_words(&self) -> String {
        let label = run_label(Some(&self.name), self.id);
        let mut text = format!("sweep {label} has {}", counted(self.runs.len(), "run"));
        if !self.metric().is_main() {
            text += &format!(", ranked by {} (--metric)", self.metric().title());
        }
        if self.kept_models < self.runs.len() {
            text += &format!(
                ", and keeps its best {} (--copy-space)",
                counted(self.kept_models, "model")
            );
        }
        text
    }

    pub(super) fn facts(&self) -> Vec<RunFacts> {
        let groups = seed_groups(self.runs.iter().map(|run| &run.settings));
        let facts = self.runs.iter().zip(groups).map(|(PlannedRun { spec, .. }, group)| {
            let plan = spec.run_plan();
            let step = plan.shards().map(|shard| plan.cost(shard)).fold(0, u64::saturating_add);
            let useful_workers = useful_machines(&plan) as u16;
            RunFacts { cost: step.saturating_mul(plan.steps).max(1), useful_workers, group }
        });
        facts.collect()
    }
}

fn largest_set(runs: &[PlannedRun]) -> u64 {
    let sizes = runs.iter().map(|run| {
        checkpoints_len(&run.spec.network).saturating_add(run.quick.map_or(0, |quick| quick.size))
    });
    sizes.fold(1, u64::max)
}

/// Refuses runs that cannot be in one sweep.
pub(crate) fn check_runs(runs: &[PlannedRun]) -> Result<(), String> {
    if BTreeSet::from_iter(runs.iter().map(PlannedRun::inputs_key)).len() > MAX_INPUTS {
        return Err(format!(
            "these runs read more than {MAX_INPUTS} different sets of data or features; vary fewer"
        ));
    }
    let text = if !runs.iter().all(|run| is_printable(&run.settings)) {
        "a value of --vary is too long, or has a control character; change it"
    } else if runs.iter().any(|run| run.spec.data.starts_with(PRIVATE)) {
        "--placement federated: each machine has other data, so a sweep cannot share out its runs; leave it out"
    } else if runs.iter().any(|run| run.spec.task() != runs[0].spec.task()) {
        "these runs have different tasks, so their scores cannot be compared; name one --task"
    } else {
        return Ok(());
    };
    Err(text.to_owned())
}

fn is_printable(settings: &Settings) -> bool {
    let letters = || settings.iter().flat_map(|(flag, value)| flag.chars().chain(value.chars()));
    letters().count() <= MAX_SETTINGS_LETTERS && !letters().any(char::is_control)
}

/// For each run, the number of the first one that differs from it only in its seed.
pub(super) fn seed_groups<'a>(settings: impl Iterator<Item = &'a Settings>) -> Vec<u16> {
    let mut firsts = BTreeMap::new();
    let numbered = (0..).zip(settings);
    numbered.map(|(run, settings)| *firsts.entry(without_seed(settings)).or_insert(run)).collect()
}

pub(super) fn without_seed(settings: &Settings) -> Settings {
    let mut others = settings.clone();
    others.remove("seed");
    others
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::node::sweep) fn plan(seeds: u64, model_space: u64) -> Plan {
        let data = Data::open("digits:200+40").unwrap();
        let runs = (1..=seeds).map(|seed| PlannedRun {
            spec: Spec::builder().layers([784, 8]).epochs(2).seed(seed).build(&data).unwrap(),
            settings: [("seed".to_owned(), seed.to_string())].into(),
            quick: None,
        });
        let parts = [(data.id().to_owned(), SetFacts::of(&data))].into();
        let runs = Vec::from_iter(runs);
        Plan::new("digits".to_owned(), &runs, parts, RankMetric::Accuracy, model_space).unwrap()
    }

    #[test]
    fn a_header_is_accepted_only_under_its_own_id() {
        let [one, other] = [2, 3].map(|seeds| plan(seeds, u64::MAX));
        let (blob, spec) = read_header(one.id(), &one.header).unwrap();
        assert_eq!((blob, &spec), (one.blob(), one.spec(0)));
        assert!(read_header(one.id(), &other.header).is_none());
        assert!(is_sweep(one.id()) && !is_sweep(one.run_id(0)) && is_team(one.team_id(0)));
    }

    #[test]
    fn the_checkpoints_of_many_runs_fit_their_space() {
        let space = 1 << 20;
        let plan = plan(MAX_RUNS as u64, space);
        let size = checkpoints_len(&plan.spec(0).network);
        assert!(plan.kept_models() > 1 && plan.checkpoint_bytes() <= space + WORKING_SETS * size);
    }
}
