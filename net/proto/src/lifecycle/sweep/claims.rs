//! What machines claim that a sweep's runs have given, and what this machine has computed of it.
//!
//! Rule: only this machine's own computation refutes a claim. While two claims differ, their run has no result.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::Hash;
use crate::requests::MachineKey;

/// Claims that are kept for one run, besides this machine's own.
pub const MAX_CLAIMS: usize = 4;

/// Machines in each list. Once so many are banned, only this machine's claims count.
const MAX_MACHINES: usize = 1024;

/// A machine's signed word on how a run has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The name of its signed record.
    pub id: u64,
    pub by: MachineKey,
    /// The digest of the checkpoints after the first chapter.
    pub first: Option<Hash>,
    /// The digest of the last checkpoints.
    pub model: Hash,
    /// The digest of that model's scores.
    pub scores: Hash,
    /// Its score on the samples that choose, in millionths; `None` if the run has diverged.
    pub merit: Option<i64>,
    /// The known machines whose work it builds on; `None` if `by` has trained all of it in one go.
    pub sources: Option<Vec<MachineKey>>,
}

#[derive(Debug, Default)]
struct RunClaims {
    claims: Vec<Claim>,
    own_first: Option<Hash>,
    own_model: Option<Hash>,
    /// The latest model that this machine has scored, and its scores.
    own_scores: Option<(Hash, Hash)>,
}

impl RunClaims {
    /// Whether the claim's own machine has erred.
    fn convicts(&self, claim: &Claim) -> bool {
        let has_false_first = self.own_first.zip(claim.first).is_some_and(|(own, its)| own != its);
        let has_false_scores = self
            .own_scores
            .is_some_and(|(model, scores)| model == claim.model && scores != claim.scores);
        has_false_first || has_false_scores || (claim.sources.is_none() && self.refutes(claim))
    }

    fn refutes(&self, claim: &Claim) -> bool {
        self.own_model.is_some_and(|own| own != claim.model)
    }
}

/// What would settle the differing claims of a run, the cheapest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dispute {
    FirstChapter,
    Scores,
    Model,
}

/// The claims of all runs of a sweep.
#[derive(Debug)]
pub struct Claims {
    me: MachineKey,
    runs: Vec<RunClaims>,
    /// For each run, a number that it shares with those that differ only in their seed.
    groups: Vec<u16>,
    banned: BTreeSet<MachineKey>,
    /// The machines of which a first chapter or a whole run was right.
    probed: BTreeSet<MachineKey>,
}

impl Claims {
    pub(super) fn new(me: MachineKey, groups: Vec<u16>) -> Self {
        let runs = groups.iter().map(|_| RunClaims::default()).collect();
        let [banned, probed] = Default::default();
        Self { me, runs, groups, banned, probed }
    }

    /// Takes a claim whose signature is right.
    pub fn add(&mut self, run: u16, claim: Claim) {
        if self.banned.contains(&claim.by) {
            return;
        }
        let is_own = claim.by == self.me;
        let is_welcome = self.banned.len() < MAX_MACHINES;
        let Some(known) = self.runs.get_mut(usize::from(run)) else { return };
        if is_own {
            known.own_first = claim.first.or(known.own_first);
            known.own_scores = Some((claim.model, claim.scores));
            if claim.sources.is_none() {
                known.own_model = Some(claim.model);
            }
            known.claims.retain(|other| other.by != claim.by);
        } else if !is_welcome || known.claims.iter().any(|other| other.id == claim.id) {
            return;
        }

        // A full list still takes one dissent, so that a dispute is never hidden.
        let is_first_dissent = known
            .claims
            .iter()
            .all(|other| is_same_result(other, &known.claims[0]) && !is_same_result(other, &claim));
        if is_own || is_first_dissent || known.claims.len() < MAX_CLAIMS {
            known.claims.push(claim);
            self.judge(run);
        }
    }

    /// Learns what the first chapter of a run gives on this machine.
    pub fn found_first(&mut self, run: u16, first: Hash) {
        self.runs[usize::from(run)].own_first = Some(first);
        self.judge(run);
    }

    /// Learns how a model scores on this machine.
    pub fn found_scores(&mut self, run: u16, model: Hash, scores: Hash) {
        self.runs[usize::from(run)].own_scores = Some((model, scores));
        self.judge(run);
    }

    fn judge(&mut self, run: u16) {
        let known = &mut self.runs[usize::from(run)];
        let mut faulty = Vec::new();
        for claim in std::mem::take(&mut known.claims) {
            if known.convicts(&claim) {
                faulty.push(claim.by);
            } else if !known.refutes(&claim) && !is_tainted(&claim, &self.banned) {
                let is_probed =
                    known.own_first.and(claim.first).is_some() || known.own_model.is_some();
                if is_probed && self.probed.len() < MAX_MACHINES {
                    self.probed.insert(claim.by);
                }
                known.claims.push(claim);
            }
        }
        for machine in faulty {
            self.ban(machine);
        }
    }

    /// Whether this machine may build on that one's checkpoints.
    pub fn may_build_on(&self, machine: &MachineKey) -> bool {
        !self.banned.contains(machine)
    }

    /// Whether a claim of this machine names a first chapter, by which others can check it cheaply.
    pub fn can_be_probed(&self) -> bool {
        let mut all = self.runs.iter().flat_map(|run| &run.claims);
        all.any(|claim| claim.by == self.me && claim.first.is_some())
    }

    /// Drops all that a machine has claimed or contributed to, so that those runs are trained again.
    pub fn ban(&mut self, machine: MachineKey) {
        if machine != self.me {
            self.drop_work_of(machine);
        }
    }

    /// This machine has contradicted itself, so nothing that it has computed counts.
    pub fn ban_self(&mut self) {
        for run in &mut self.runs {
            *run = RunClaims { claims: std::mem::take(&mut run.claims), ..RunClaims::default() };
        }
        self.drop_work_of(self.me);
    }

    fn drop_work_of(&mut self, machine: MachineKey) {
        if self.banned.len() < MAX_MACHINES {
            self.banned.insert(machine);
        }
        self.probed.remove(&machine);
        let banned = BTreeSet::from([machine]);
        for run in &mut self.runs {
            run.claims.retain(|claim| !is_tainted(claim, &banned));
        }
    }

    pub fn banned(&self) -> &BTreeSet<MachineKey> {
        &self.banned
    }

    pub(super) fn probed(&self) -> &BTreeSet<MachineKey> {
        &self.probed
    }

    pub fn of(&self, run: u16) -> &[Claim] {
        &self.runs[usize::from(run)].claims
    }

    /// The first claim of a run, if all agree with it.
    pub fn result(&self, run: u16) -> Option<&Claim> {
        let (first, others) = self.of(run).split_first()?;
        others.iter().all(|other| is_same_result(first, other)).then_some(first)
    }

    pub(super) fn dispute(&self, run: u16) -> Option<Dispute> {
        let claims = self.of(run);
        if claims.is_empty() || self.result(run).is_some() {
            return None;
        }
        let firsts = BTreeSet::from_iter(claims.iter().filter_map(|claim| claim.first));
        Some(if firsts.len() > 1 {
            Dispute::FirstChapter
        } else if claims.iter().all(|claim| claim.model == claims[0].model) {
            Dispute::Scores
        } else {
            Dispute::Model
        })
    }

    /// Whether this machine has trained the whole run itself.
    pub(super) fn is_verified(&self, run: u16) -> bool {
        self.runs[usize::from(run)].own_model.is_some()
    }

    /// Whether this machine has scored the run's model itself.
    pub(super) fn is_scored(&self, run: u16) -> bool {
        let scored = self.runs[usize::from(run)].own_scores.map(|(model, _)| model);
        scored.is_some() && scored == self.result(run).map(|claim| claim.model)
    }

    /// The runs that have a model, the best first: by the mean over their seeds, and then by their own score.
    /// Settings with which a seed has diverged come last.
    pub fn ranking(&self) -> Vec<u16> {
        let runs = 0..self.runs.len() as u16;
        let diverged =
            runs.clone().filter(|run| self.result(*run).is_some_and(|it| it.merit.is_none()));
        let unstable = BTreeSet::from_iter(diverged.map(|run| self.groups[usize::from(run)]));
        let merits = runs.filter_map(|run| Some((run, self.result(run)?.merit?)));
        let mut merits = Vec::from_iter(merits);
        let mut sums = BTreeMap::<u16, (i128, i128)>::new();
        for (run, merit) in &merits {
            let (sum, count) = sums.entry(self.groups[usize::from(*run)]).or_default();
            *sum += i128::from(*merit);
            *count += 1;
        }

        merits.sort_by_key(|(run, merit)| {
            let group = self.groups[usize::from(*run)];
            let (sum, count) = sums[&group];
            (unstable.contains(&group), Reverse(sum / count), group, Reverse(*merit), *run)
        });
        merits.into_iter().map(|(run, _)| run).collect()
    }
}

fn is_same_result(one: &Claim, other: &Claim) -> bool {
    (one.model, one.scores) == (other.model, other.scores)
}

fn is_tainted(claim: &Claim, banned: &BTreeSet<MachineKey>) -> bool {
    claim.sources.iter().flatten().chain([&claim.by]).any(|machine| banned.contains(machine))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(by: u8, model: u8, merit: Option<i64>, is_assisted: bool) -> Claim {
        let model = Hash([model; 32]);
        let id = u64::from(by) << 8 | u64::from(model.0[0]);
        let sources = is_assisted.then(Vec::new);
        Claim { id, by: [by; 32], first: None, model, scores: model, merit, sources }
    }

    #[test]
    fn a_wrong_result_of_several_machines_is_dropped_and_bans_nobody() {
        let mut claims = Claims::new([0; 32], vec![0, 1]);
        for run in 0..2 {
            claims.add(run, claim(1, 10, Some(1), run == 0));
        }
        claims.add(0, claim(0, 11, Some(1), false));
        assert!(claims.banned().is_empty() && claims.result(0).is_some_and(|it| it.by == [0; 32]));

        claims.add(1, claim(0, 11, Some(1), false));
        assert!(!claims.may_build_on(&[1; 32]));
    }

    #[test]
    fn a_machine_that_bans_itself_refutes_nobody() {
        let mut claims = Claims::new([0; 32], vec![0]);
        claims.add(0, claim(0, 10, Some(1), false));
        claims.ban_self();
        claims.add(0, claim(0, 10, Some(1), false));
        claims.add(0, claim(1, 11, Some(1), false));
        assert!(claims.result(0).is_some_and(|it| it.by == [1; 32]));
    }

    #[test]
    fn settings_with_a_diverged_seed_rank_last() {
        let mut claims = Claims::new([0; 32], vec![0, 0, 2]);
        for (run, merit) in (0..).zip([Some(9), None, Some(5)]) {
            claims.add(run, claim(1, run as u8, merit, false));
        }
        assert_eq!(claims.ranking(), [2, 0]);
    }
}
