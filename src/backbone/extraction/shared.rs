//! Deals photos or texts out to a team, has what comes back checked, and computes the rest.
//!
//! A helper's cached features are audited when they are reused.
//!
//! Rule: a helper's features count only at the end, so one wrong result voids all of that helper's. They have a cache of
//! their own, which `train` and `verify` never read.

use std::{
    collections::{BTreeMap, BTreeSet},
    io, mem,
    sync::Arc,
    time::Instant,
};

use ffp2p_proto::{Hash, NodeId, PieceChecks, PieceClaim, PieceLeases, Time};

use super::{
    auditor::{Audit, Auditor, Compute},
    extractor::PieceFormat,
    team::{Delivery, Piece, Round, Tally, Team},
};
use crate::{
    cache::{features::FeatureCache, files::scratch_store},
    data::{FileHash, Place, SampleStore},
    env::Env,
};

/// No further photo is dealt out while more than so many batches wait for this machine's audits.
const MAX_AUDIT_BATCHES: usize = 8;

/// The features of photos, by their keys.
pub(super) type Rows = Vec<(FileHash, Vec<u8>)>;

pub(super) fn keyed_rows(keys: &[FileHash], features: &[u8]) -> Rows {
    let row_len = features.len().checked_div(keys.len()).unwrap_or(1);
    keys.iter().copied().zip(features.chunks_exact(row_len).map(<[u8]>::to_vec)).collect()
}

/// Keeps the results of helpers for later commands.
pub(crate) trait HelperCache {
    fn add(&mut self, key: &FileHash, row: &[u8]) -> io::Result<()>;

    fn clear(&mut self) -> io::Result<()>;
}

impl HelperCache for FeatureCache {
    fn add(&mut self, key: &FileHash, row: &[u8]) -> io::Result<()> {
        Self::add(self, key, row)
    }

    fn clear(&mut self) -> io::Result<()> {
        Self::clear(self)
    }
}

pub(crate) struct SharedWork<'a> {
    team: &'a Team,
    compute: Arc<Compute>,
    format: PieceFormat,
    row_len: usize,

    /// Photos that this machine computes at a time. A helper that arrives meanwhile has to wait for them.
    own_photos: usize,
    cache: Option<Box<dyn HelperCache + 'a>>,
    /// A photo may be offered several times.
    seen: BTreeSet<FileHash>,
    /// The piece that is being filled.
    keys: Vec<FileHash>,
    inputs: Vec<u8>,
    own: Rows,
    checks: PieceChecks,
    auditor: Auditor,
    began: Instant,
    /// A row that the store loses is computed again.
    by_helper: BTreeMap<NodeId, Vec<(FileHash, Place)>>,
    store: SampleStore,
    tally: Tally,
}

impl<'a> SharedWork<'a> {
    pub(crate) fn new(
        env: &Env,
        team: &'a Team,
        round: &Round,
        cache: Option<Box<dyn HelperCache + 'a>>,
        own_photos: usize,
        compute: Box<Compute>,
    ) -> Self {
        team.begin_round(round);
        let compute = Arc::from(compute);
        Self {
            team,
            checks: team.checks(),
            auditor: Auditor::start(Arc::clone(&compute), own_photos),
            began: Instant::now(),
            compute,
            format: round.format,
            row_len: round.row_len,
            own_photos,
            cache,
            seen: BTreeSet::new(),
            keys: Vec::new(),
            inputs: Vec::new(),
            own: Rows::new(),
            by_helper: BTreeMap::new(),
            store: scratch_store(env),
            tally: Tally::default(),
        }
    }

    pub(crate) fn add(&mut self, key: FileHash, photo: &[u8]) {
        if !self.seen.insert(key) {
            return;
        }
        self.keys.push(key);
        self.inputs.extend(photo);
        if !self.format.is_full(&self.inputs) {
            return;
        }
        self.settle(MAX_AUDIT_BATCHES * self.own_photos);
        while let Some(orphan) = self.team.take_back(PieceLeases::take_orphan) {
            self.compute_here(&orphan);
        }
        self.lease_checks(PieceChecks::is_urgent);
        // Audits come before this machine's own photos.
        while !self.team.has_room() && self.auditor.backlog() > 0 {
            self.settle(self.auditor.backlog() - 1);
            self.lease_checks(PieceChecks::is_urgent);
        }
        if !self.team.has_room() {
            let few = self.take_photos(self.own_photos.min(self.keys.len()));
            return self.compute_here(&few);
        }
        self.hand_out();
    }

    /// Leases the piece that is being filled, or computes it if nobody has room.
    fn hand_out(&mut self) {
        let piece = self.take_photos(self.keys.len());
        if !piece.keys.is_empty() && !self.team.lease(&piece) {
            self.compute_here(&piece);
        }
    }

    /// What this machine has computed since the last call.
    pub(crate) fn take_own(&mut self) -> Rows {
        mem::take(&mut self.own)
    }

    /// The number of photos that helpers have done.
    pub(crate) fn delivered(&self) -> usize {
        self.by_helper.values().map(Vec::len).sum()
    }

    /// The number of different photos that were added, and are not done.
    pub(crate) fn open(&self) -> usize {
        self.seen.len() - self.done()
    }

    pub(crate) fn done(&self) -> usize {
        self.tally.own + self.delivered()
    }

    pub(crate) fn has_expelled(&self) -> bool {
        !self.tally.expelled.is_empty()
    }

    /// Computes a piece that is still open. Returns false once all are done and audited.
    pub(crate) fn drain_piece(&mut self) -> bool {
        let rest = self.take_photos(self.keys.len());
        self.compute_here(&rest);
        // Asked before the checks, so that they see the last delivery.
        let is_busy = self.team.is_busy();
        let backlog = self.auditor.backlog();
        self.settle(backlog.checked_sub(1).unwrap_or(usize::MAX));
        self.lease_checks(|_, _| true);
        if self.auditor.backlog() > 0 {
            return true;
        }
        if let Some(piece) = self.team.take_back(PieceLeases::reclaim_queued) {
            self.compute_here(&piece);
        } else if let Some((hash, piece)) = self.team.straggler() {
            self.back_up(hash, &piece);
        }
        is_busy || self.checks.is_open()
    }

    /// Duplicates a piece that its helper may have nearly finished. The first result counts.
    fn back_up(&mut self, hash: Hash, piece: &Piece) {
        if piece.checker.is_some() {
            if self.team.cancel(hash) {
                self.compute_here(piece);
            }
            return;
        }
        let photos = self.format.split(&piece.inputs);
        let while_open =
            photos.chunks(self.own_photos).take_while(|_| self.team.inputs(&hash).is_some());
        let features: Vec<u8> = while_open.flat_map(&*self.compute).collect();
        if self.team.cancel(hash) {
            self.own.extend(keyed_rows(&piece.keys, &features));
            self.tally.own += photos.len();
        }
    }

    /// Computes what is still open, and returns the helpers' features. Those of an expelled helper are left out.
    pub(crate) fn finish(&mut self) -> impl Iterator<Item = (FileHash, Vec<u8>)> {
        while self.drain_piece() {}
        let helpers = self.by_helper.iter().map(|(helper, rows)| (*helper, rows.len())).collect();
        self.team.end_round(Tally { helpers, ..self.tally.clone() });
        mem::take(&mut self.by_helper)
            .into_values()
            .flatten()
            .filter_map(|(key, place)| Some((key, self.store.read(place).ok()?)))
    }

    fn take_photos(&mut self, count: usize) -> Piece {
        let kept = self.keys.len() - count;
        let kept_len =
            self.format.split(&self.inputs)[..kept].iter().map(|input| input.len()).sum();
        let inputs = self.inputs.split_off(kept_len).into();
        Piece { keys: self.keys.split_off(kept), inputs, checker: None }
    }

    /// A piece of checks goes to the auditor.
    fn compute_here(&mut self, piece: &Piece) {
        if piece.checker.is_some() {
            return self.checks.recall(piece.keys.iter().copied().map(Hash));
        }
        let photos = self.format.split(&piece.inputs);
        self.own.extend(keyed_rows(&piece.keys, &(self.compute)(&photos)));
        self.tally.own += photos.len();
    }

    /// Takes in deliveries and audits, and keeps the results that have passed. It waits until at most `max_backlog` of
    /// the earlier audits are undone.
    fn settle(&mut self, max_backlog: usize) {
        while let Some(Audit { key, row, took_us }) = self.auditor.next(max_backlog) {
            self.tally.audited += 1;
            for liar in self.checks.on_audited(key, &row, took_us) {
                self.expel(liar);
            }
        }
        for delivery in self.team.take_deliveries() {
            self.take_in(&delivery);
        }
        self.checks.set_present(&self.team.helpers());
        for (key, input) in self.checks.take_own() {
            self.auditor.add(key, input);
        }

        for (helper, rows) in self.checks.take_passed() {
            if let Some(cache) = &mut self.cache {
                // It stays open after an error, because a lie may yet have to clear it.
                drop(rows.iter().try_for_each(|(key, row)| cache.add(&key.0, row)));
            }
            let places =
                rows.iter().filter_map(|(key, row)| Some((key.0, self.store.append(row).ok()?)));
            self.by_helper.entry(helper).or_default().extend(places);
        }
    }

    fn take_in(&mut self, Delivery { helper, piece, features, audited }: &Delivery) {
        if self.tally.expelled.contains(helper) {
            return;
        }
        if features.len() != piece.keys.len() * self.row_len {
            return self.expel(*helper);
        }
        let rows = piece.keys.iter().copied().map(Hash).zip(features.chunks(self.row_len));
        if piece.checker.is_some() {
            let confirmed = rows.filter(|(key, row)| self.checks.on_checked(*helper, *key, row));
            self.tally.cross_checked += confirmed.count();
            return;
        }
        let claims = rows.zip(self.format.split(&piece.inputs));
        let claims =
            Vec::from_iter(claims.map(|((key, row), input)| PieceClaim { key, input, row }));
        self.checks.submit(
            *helper,
            &claims,
            audited,
            Time(self.began.elapsed().as_millis() as u64),
        );
    }

    /// Hands each checker that has room a piece, if it is full or has an urgent check.
    fn lease_checks(&mut self, is_urgent: fn(&PieceChecks, Hash) -> bool) {
        let full = self.team.full_helpers();
        let mut pieces = Vec::new();
        for (checker, checks) in self.checks.assigned() {
            let photos = Vec::from_iter(checks.iter().map(|(_, input)| *input));
            let count = self.format.fitting(&photos);
            let is_due =
                count.is_some() || checks.iter().any(|(key, _)| is_urgent(&self.checks, *key));
            if is_due && !full.contains(&checker) {
                let count = count.unwrap_or(checks.len());
                let keys = checks[..count].iter().map(|(key, _)| key.0).collect();
                let inputs = photos[..count].concat().into();
                pieces.push(Piece { keys, inputs, checker: Some(checker) });
            }
        }
        for piece in pieces {
            if self.team.lease(&piece) {
                for key in &piece.keys {
                    self.checks.on_leased(Hash(*key));
                }
            } else {
                self.compute_here(&piece);
            }
        }
    }

    /// Cached rows do not say who computed them, so only those of this round's other helpers stay.
    fn expel(&mut self, helper: NodeId) {
        if self.tally.expelled.contains(&helper) {
            return;
        }
        self.checks.expel(helper);
        self.team.expel(helper);
        self.tally.expelled.push(helper);
        self.by_helper.remove(&helper);
        self.cache.take_if(|cache| cache.clear().is_err());
        if let Some(cache) = &mut self.cache {
            let mut sound = self.by_helper.values().flatten();
            drop(sound.try_for_each(|(key, place)| cache.add(key, &self.store.read(*place)?)));
        }
    }
}

#[cfg(test)]
#[path = "shared_tests.rs"]
mod tests;
