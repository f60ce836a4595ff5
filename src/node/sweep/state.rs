//! What a member knows: the decisions' state, and the records and names that belong to it.

use std::collections::{BTreeMap, BTreeSet};

use ffp2p_net::Progress;
use ffp2p_proto::{
    Hash, MAX_MEMBERS, NodeId, Time,
    requests::MachineKey,
    sweep::{Claim, DONE, Held, Sweep, Work, short_key},
};

use super::{
    comparison::{Row, RowState},
    messages::Bulletin,
    outcome::{Curve, Record, Statement},
    plan::Plan,
};
use crate::{events::checks::FAULTY_PEER, node::JoinError};

/// The ids of records that are not fetched again. When there are more, the list begins anew.
const MAX_SEEN: usize = 1 << 14;

const MAX_NOTES: usize = 64;

/// A member gives up after so many failures in a row.
const MAX_FAILURES: u32 = 3;

#[derive(Debug)]
pub(super) struct State {
    pub(super) sweep: Sweep,
    /// The curve of the run that is trained here.
    pub(super) curve: Curve,
    /// For each run, the warnings of its preparation; empty if another machine has prepared the sweep.
    pub(super) warnings: Vec<Vec<String>>,
    /// The records of the claims that stand.
    records: BTreeMap<u64, (u16, Record, Statement)>,
    seen: BTreeSet<u64>,
    /// Each member's name, and the curve of its run.
    peers: BTreeMap<NodeId, (String, Curve)>,
    /// The banned machines that the user has been told of.
    named: BTreeSet<MachineKey>,
    notes: Vec<String>,
    has_noted_once: bool,
    failures: u32,
    failure: Option<JoinError>,
    revision: u64,
}

impl State {
    pub(super) fn new(sweep: Sweep) -> Self {
        Self {
            sweep,
            curve: Curve::default(),
            warnings: Vec::new(),
            records: BTreeMap::new(),
            seen: BTreeSet::new(),
            peers: BTreeMap::new(),
            named: BTreeSet::new(),
            notes: Vec::new(),
            has_noted_once: false,
            failures: 0,
            failure: None,
            revision: 0,
        }
    }

    /// A number that grows whenever the records may have changed.
    pub(super) fn revision(&self) -> u64 {
        self.revision
    }

    pub(super) fn has_seen(&self, id: u64) -> bool {
        self.seen.contains(&id) || self.records.contains_key(&id)
    }

    fn mark_seen(&mut self, id: u64) {
        if self.seen.len() >= MAX_SEEN {
            self.seen.clear();
        }
        self.seen.insert(id);
    }

    pub(super) fn record(&self, id: u64) -> Option<Record> {
        self.records.get(&id).map(|(_, record, _)| record.clone())
    }

    pub(super) fn records(&self) -> Vec<Record> {
        self.records.values().map(|(_, record, _)| record.clone()).collect()
    }

    /// `opened` is what [`Record::open`] has made of it.
    pub(super) fn add_record(&mut self, record: Record, opened: Option<(u16, Claim, Statement)>) {
        let Some((run, claim, statement)) = opened else { return self.mark_seen(record.id()) };
        self.records.insert(claim.id, (run, record, statement));
        self.sweep.claims_mut().add(run, claim);
        self.drop_refuted();
    }

    pub(super) fn found_first(&mut self, run: u16, first: Hash) {
        self.sweep.claims_mut().found_first(run, first);
        self.drop_refuted();
    }

    pub(super) fn found_scores(&mut self, run: u16, model: Hash, scores: Hash) {
        self.sweep.claims_mut().found_scores(run, model, scores);
        self.drop_refuted();
    }

    pub(super) fn ban_self(&mut self, machine: MachineKey) {
        self.sweep.claims_mut().ban_self();
        self.named.insert(machine);
        self.drop_refuted();
    }

    /// Drops the records whose claims no longer stand, and names the machines that are newly banned.
    fn drop_refuted(&mut self) {
        self.revision += 1;
        let claims = self.sweep.claims();
        let stands = |id: &u64, run: u16| claims.of(run).iter().any(|claim| claim.id == *id);
        let dropped = self.records.iter().filter(|(id, (run, ..))| !stands(id, *run));

        for id in Vec::from_iter(dropped.map(|(id, _)| *id)) {
            let Some((_, record, statement)) = self.records.remove(&id) else { continue };
            self.mark_seen(id);
            if let Some(machine) = record.machine()
                && self.sweep.claims().banned().contains(&machine)
                && self.named.insert(machine)
            {
                let name = statement.machine_name;
                self.note(format!("{name} has reported a false result; it is banned, and its runs are trained again"));
            }
        }
    }

    pub(super) fn set_peer(
        &mut self,
        id: NodeId,
        machine: MachineKey,
        bulletin: Bulletin,
        now: Time,
    ) {
        let has_failed = bulletin.status.banned.contains(&short_key(&machine));
        self.sweep.set_peer(id, machine, bulletin.status, now);
        if has_failed && self.named.len() < MAX_MEMBERS && self.named.insert(machine) {
            self.note(format!("{} {FAULTY_PEER}", bulletin.name));
            self.drop_refuted();
        }
        self.peers.insert(id, (bulletin.name, bulletin.curve));
    }

    pub(super) fn remove_peer(&mut self, id: NodeId) {
        self.sweep.remove_peer(id);
        self.peers.remove(&id);
    }

    /// Whether a run may go on from these checkpoints.
    pub(super) fn may_resume(&self, run: u16, held: &Held) -> bool {
        let claims = self.sweep.claims();
        claims.of(run).iter().any(|claim| claim.model == held.digest)
            || held.sources.iter().all(|source| claims.may_build_on(source))
    }

    /// Whether another member's checkpoints are of use here.
    pub(super) fn wants(&self, run: u16, held: &Held) -> bool {
        let claims = self.sweep.claims().of(run);
        if claims.iter().any(|claim| claim.model == held.digest) {
            return held.permille == DONE;
        }
        claims.is_empty()
            && self.may_resume(run, held)
            && held.permille > self.sweep.held_permille(run)
    }

    pub(super) fn end_work(&mut self, failure: Option<JoinError>, now: Time) {
        self.sweep.end_work(failure.is_some(), now);
        self.curve = Curve::default();
        self.failures = if failure.is_some() { self.failures + 1 } else { 0 };
        match failure {
            Some(error) if self.failures >= MAX_FAILURES => self.failure = Some(error),
            Some(error) => self.note(format!("{error}; trying again later")),
            None => {}
        }
    }

    pub(super) fn fail(&mut self, error: JoinError) {
        self.failure = Some(error);
    }

    pub(super) fn take_failure(&mut self) -> Option<JoinError> {
        self.failure.take()
    }

    pub(super) fn note(&mut self, message: String) {
        if self.notes.len() < MAX_NOTES {
            self.notes.push(message);
        }
    }

    /// For a failure that would recur with every run.
    pub(super) fn note_once(&mut self, message: String) {
        if !std::mem::replace(&mut self.has_noted_once, true) {
            self.note(message);
        }
    }

    pub(super) fn take_notes(&mut self) -> Vec<String> {
        std::mem::take(&mut self.notes)
    }

    pub(super) fn bulletin(&self, name: &str) -> Bulletin {
        Bulletin {
            name: name.to_owned(),
            status: self.sweep.status(),
            records: self.records.keys().copied().collect(),
            curve: self.curve.clone(),
        }
    }

    pub(super) fn progress(&self, plan: &Plan) -> Progress {
        let finished = plan.numbers().filter(|run| self.sweep.claims().result(*run).is_some());
        let permille = finished.count() * usize::from(DONE) / plan.runs().len();
        Progress { permille: permille as u16, workers: self.sweep.worker_count(), millisteps: 0 }
    }

    pub(super) fn rows(&self, plan: &Plan, own_name: &str) -> Vec<Row> {
        let own = self.sweep.status();
        let peers = self.sweep.statuses().filter_map(|(id, status)| {
            let (name, curve) = self.peers.get(&id)?;
            Some((name.as_str(), status, curve))
        });
        let members = Vec::from_iter(peers.chain([(own_name, &own, &self.curve)]));

        let rows = plan.numbers().zip(plan.runs()).map(|(run, planned)| {
            let mut row = Row::new(plan.run_id(run), &planned.spec, plan.set(run), plan.metric());
            row.settings.clone_from(&planned.settings);
            row.warnings = self.warnings.get(usize::from(run)).cloned().unwrap_or_default();
            let claims = self.sweep.claims();
            if let Some((_, _, statement)) =
                claims.result(run).and_then(|it| self.records.get(&it.id))
            {
                row.state = RowState::Ended(statement.outcome.clone());
                row.machines.push(statement.machine_name.clone());
                row.curve = statement.curve.clone();
            } else if !claims.of(run).is_empty() {
                row.state = RowState::Disputed;
            } else {
                let work = [Some(Work::Train(run)), Some(Work::Team(run))];
                let trainers = members.iter().filter(|(_, status, _)| work.contains(&status.work));
                row.machines = trainers.clone().map(|(name, ..)| (*name).to_owned()).collect();
                if let Some((_, status, curve)) =
                    trainers.max_by_key(|(_, status, _)| status.permille)
                {
                    row.state = RowState::Training(status.permille);
                    row.curve = (*curve).clone();
                }
            }
            row
        });
        rows.collect()
    }
}
