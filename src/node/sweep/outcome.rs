//! How a run of a sweep has ended, and the signed record in which that travels.
//!
//! Rule: a record names its run and no sweep, so a later sweep with that run reuses it.

use ffp2p_net::{Machine, MachineId, is_node_name};
use ffp2p_proto::{
    Hash, MAX_MEMBERS,
    requests::MachineKey,
    sweep::{Claim, short_key},
};
use serde::{Deserialize, Serialize};

use super::plan::Plan;
use crate::{
    events::RankMetric,
    model::{Findings, Model, SplitScore},
};

const MAX_CURVE_POINTS: usize = 48;
const MAX_REASON_BYTES: usize = 240;
pub(super) const MAX_RECORD_BYTES: usize = 32 << 10;

/// A run's main score by epoch, in millionths.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Curve(Vec<(u64, i64)>);

impl Curve {
    /// A long curve loses every second point.
    pub(crate) fn push(&mut self, epoch: u64, millionths: i64) {
        self.0.retain(|(earlier, _)| *earlier < epoch);
        while self.0.len() >= MAX_CURVE_POINTS {
            self.0 = self.0.iter().copied().step_by(2).collect();
        }
        self.0.push((epoch, millionths));
    }

    /// Whether a curve of so many epochs has a point for this one.
    pub(crate) fn has_point(epoch: u64, epochs: u64) -> bool {
        epoch.is_multiple_of(epochs.div_ceil(MAX_CURVE_POINTS as u64 - 1).max(1)) || epoch == epochs
    }

    pub(super) fn points(&self) -> impl Iterator<Item = (u64, i64)> {
        self.0.iter().copied().take(MAX_CURVE_POINTS)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Outcome {
    /// `model` is the hash that `train` prints.
    Done {
        model: String,
        /// By the main metric of its task.
        score: SplitScore,
        /// Records of version 0.8 have none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        findings: Option<Findings>,
    },
    Diverged {
        reason: String,
    },
}

impl Outcome {
    pub(crate) fn done(model: &Model, findings: Findings) -> Self {
        let score = findings.scores()[&RankMetric::main_of(model.spec.task())].clone();
        Self::Done { model: model.hash().to_string(), score, findings: Some(findings) }
    }

    pub(super) fn findings(&self) -> Option<&Findings> {
        let Self::Done { findings, .. } = self else { return None };
        findings.as_ref()
    }

    /// Its score by a metric of its task.
    pub(super) fn score(&self, metric: RankMetric) -> Option<&SplitScore> {
        let Self::Done { score, findings, .. } = self else { return None };
        if metric.is_main() { Some(score) } else { findings.as_ref()?.scores().get(&metric) }
    }

    /// What members must agree on: the model, and the score that ranks it. Words do not count, because those of a reason
    /// depend on where the run was resumed.
    pub(super) fn digest(&self, metric: RankMetric) -> Hash {
        let (Self::Done { model, .. }, Some(score)) = (self, self.score(metric)) else {
            return DIVERGED;
        };
        let essence = Self::Done { model: model.clone(), score: score.clone(), findings: None };
        Hash::of(serde_json::json!(essence).to_string().as_bytes())
    }

    pub(super) fn diverged(reason: &str) -> Self {
        let printable = reason.chars().filter(|letter| (' '..='~').contains(letter));
        Self::Diverged { reason: printable.take(MAX_REASON_BYTES).collect() }
    }
}

/// The digest of the checkpoints and the scores of a run that has diverged.
pub(super) const DIVERGED: Hash = Hash([0; 32]);

/// What a record says.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Statement {
    pub(super) run: Hash,
    /// The digest of the parts of the test samples, on which the scores depend.
    pub(super) parts: Hash,
    pub(super) machine_name: String,
    pub(super) first: Option<Hash>,
    pub(super) checkpoints: Hash,
    pub(super) sources: Option<Vec<MachineKey>>,
    pub(super) outcome: Outcome,
    pub(super) curve: Curve,
}

/// A statement under a machine's signature.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Record {
    by: String,
    statement: String,
    signature: Vec<u8>,
}

impl Record {
    pub(super) fn sign(statement: &Statement, machine: &Machine) -> Self {
        let statement = serde_json::json!(statement).to_string();
        let signature = machine.sign_result(statement.as_bytes());
        Self { by: machine.id().to_string(), statement, signature }
    }

    pub(super) fn machine(&self) -> Option<MachineKey> {
        self.by.parse().ok().map(MachineId::key)
    }

    pub(super) fn id(&self) -> u64 {
        short_key(&Hash::of(&[self.by.as_bytes(), self.statement.as_bytes()].concat()).0)
    }

    /// The number of its run, its claim and its statement; `None` unless it is a true record of one of the plan's runs.
    pub(super) fn open(&self, plan: &Plan) -> Option<(u16, Claim, Statement)> {
        let statement: Statement = serde_json::from_str(&self.statement).ok()?;
        let run = plan.number_of(statement.run)?;
        let by: MachineId = self.by.parse().ok()?;
        let merit = match &statement.outcome {
            Outcome::Done { model, findings, .. } => {
                let is_whole = findings.as_ref().map_or(!plan.has_findings(), Findings::is_bounded);
                Hash::from_hex(model).filter(|_| is_whole)?;
                Some(plan.merit(run, statement.outcome.score(plan.metric())?))
            }
            Outcome::Diverged { reason } => {
                let is_plain = Outcome::diverged(reason) == statement.outcome;
                (is_plain && statement.checkpoints == DIVERGED).then_some(None)?
            }
        };
        let is_valid = statement.parts == plan.parts(run).digest()
            && is_node_name(&statement.machine_name)
            && statement.sources.as_ref().is_none_or(|sources| sources.len() <= MAX_MEMBERS)
            && by.has_signed_result(self.statement.as_bytes(), &self.signature);

        let claim = Claim {
            id: self.id(),
            by: by.key(),
            first: statement.first,
            model: statement.checkpoints,
            scores: statement.outcome.digest(plan.metric()),
            merit,
            sources: statement.sources.clone(),
        };
        is_valid.then_some((run, claim, statement))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::sweep::plan::tests::plan;

    #[test]
    fn a_record_counts_only_unchanged_and_in_a_sweep_with_its_run() {
        let [short, long] = [1, 2].map(|seeds| plan(seeds, u64::MAX));
        let statement = Statement {
            run: long.run_id(1),
            parts: long.parts(1).digest(),
            machine_name: "attic".to_owned(),
            first: None,
            checkpoints: DIVERGED,
            sources: None,
            outcome: Outcome::diverged("too \x1b fast"),
            curve: Curve::default(),
        };
        let record = Record::sign(&statement, &Machine::new());
        assert_eq!(record.open(&long).unwrap().0, 1);
        assert!(record.open(&short).is_none());

        let changed =
            Record { statement: record.statement.replace("attic", "attix"), ..record.clone() };
        let stolen = Record { by: Machine::new().id().to_string(), ..record };
        assert!(changed.open(&long).is_none() && stolen.open(&long).is_none());
    }
}
