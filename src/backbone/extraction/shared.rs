//! Deals photos or texts out to a team, audits what comes back, and computes the rest.
//!
//! Rule: a helper's features count only at the end, so one wrong result voids all of that helper's. They have a cache of
//! their own, which `train` and `verify` never read.

use std::{
    collections::{BTreeMap, BTreeSet},
    io, mem,
};

use ffp2p_proto::{Hash, NodeId, PieceLeases};

use super::{
    extractor::PieceFormat,
    round::Round,
    team::{Delivery, Piece, Tally, Team},
};
use crate::{
    cache::{features::FeatureCache, files::scratch_store},
    data::{FileHash, Place, SampleStore},
};

/// Computes the features of reduced photos on this machine.
type Compute<'a> = Box<dyn Fn(&[&[u8]]) -> Vec<u8> + 'a>;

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
    compute: Compute<'a>,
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
    /// A row that the store loses is computed again.
    by_helper: BTreeMap<NodeId, Vec<(FileHash, Place)>>,
    store: SampleStore,
    tally: Tally,
}

impl<'a> SharedWork<'a> {
    pub(crate) fn new(
        team: &'a Team,
        round: &Round,
        cache: Option<Box<dyn HelperCache + 'a>>,
        own_photos: usize,
        compute: Compute<'a>,
    ) -> Self {
        team.begin_round(round);
        Self {
            team,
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
            store: scratch_store(),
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
        self.audit_deliveries();
        while let Some(orphan) = self.team.take_back(PieceLeases::take_orphan) {
            self.compute_here(&orphan);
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
        // Asked before the audits, so that they see the last delivery.
        let is_busy = self.team.is_busy();
        self.audit_deliveries();
        if let Some(piece) = self.team.take_back(PieceLeases::reclaim_queued) {
            self.compute_here(&piece);
        } else if let Some((hash, piece)) = self.team.straggler() {
            self.back_up(hash, &piece);
        }
        is_busy
    }

    /// Duplicates a piece that its helper may have nearly finished. The first result counts.
    fn back_up(&mut self, hash: Hash, piece: &Piece) {
        let photos = self.format.split(&piece.inputs);
        let while_open =
            photos.chunks(self.own_photos).take_while(|_| self.team.inputs(&hash).is_some());
        let features: Vec<u8> = while_open.flat_map(&self.compute).collect();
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
        Piece { keys: self.keys.split_off(kept), inputs: self.inputs.split_off(kept_len).into() }
    }

    fn compute_here(&mut self, piece: &Piece) {
        let photos = self.format.split(&piece.inputs);
        self.own.extend(keyed_rows(&piece.keys, &(self.compute)(&photos)));
        self.tally.own += photos.len();
    }

    /// A delivery has about one audited photo, so they are batched to keep all threads busy.
    fn audit_deliveries(&mut self) {
        let deliveries = self.team.take_deliveries();
        let photos = deliveries.iter().flat_map(|Delivery { piece, audited, .. }| {
            let all = self.format.split(&piece.inputs);
            audited.iter().map(move |at| all[*at])
        });
        let computed = (self.compute)(&Vec::from_iter(photos));
        let mut rows = computed.chunks_exact(self.row_len);
        for delivery in deliveries {
            let expected = Vec::from_iter(rows.by_ref().take(delivery.audited.len()));
            let helper = delivery.helper;
            if self.tally.expelled.contains(&helper) {
                continue;
            }
            self.tally.audited += delivery.audited.len();
            if self.passes(&delivery, &expected) {
                let rows = keyed_rows(&delivery.piece.keys, &delivery.features);
                if let Some(cache) = &mut self.cache {
                    // It stays open after an error, because a lie may yet have to clear it.
                    drop(rows.iter().try_for_each(|(key, row)| cache.add(key, row)));
                }
                let places =
                    rows.iter().filter_map(|(key, row)| Some((*key, self.store.append(row).ok()?)));
                self.by_helper.entry(helper).or_default().extend(places);
            } else {
                self.expel(helper);
            }
        }
    }

    /// Cached rows do not say who computed them, so only those of this round's other helpers stay.
    fn expel(&mut self, helper: NodeId) {
        self.team.expel(helper);
        self.tally.expelled.push(helper);
        self.by_helper.remove(&helper);
        self.cache.take_if(|cache| cache.clear().is_err());
        if let Some(cache) = &mut self.cache {
            let mut sound = self.by_helper.values().flatten();
            drop(sound.try_for_each(|(key, place)| cache.add(key, &self.store.read(*place)?)));
        }
    }

    fn passes(
        &self,
        Delivery { piece, features, audited, .. }: &Delivery,
        expected: &[&[u8]],
    ) -> bool {
        let claimed = audited.iter().map(|at| &features[at * self.row_len..][..self.row_len]);
        features.len() == piece.keys.len() * self.row_len && claimed.eq(expected.iter().copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{backbone::Task, data::BackboneId};

    #[test]
    fn helpers_that_lie_stall_or_vanish_change_no_feature() {
        const PHOTOS: u8 = 250;
        let backbone = BackboneId::torchvision().with_stages(224);
        let photo_len = backbone.frame().values();
        let compute = |photos: &[&[u8]]| -> Vec<u8> {
            photos.iter().flat_map(|photo| [photo[0]; 960]).collect()
        };
        let helpers = [1, 2, 3, 4, 5].map(|number| NodeId([number; 32]));
        let [honest, late_liar, truncating, _stalled, vanishing] = helpers;
        let team = Team::new(PieceLeases::new(50, 1));
        helpers.into_iter().for_each(|helper| team.admit(helper));
        let mut work =
            SharedWork::new(&team, &Round::for_features(&backbone), None, 4, Box::new(compute));
        let mut voided = Vec::new();
        for number in 1..=PHOTOS {
            work.add([number; 32], &vec![number; photo_len]);
            if number % 60 > 0 {
                continue;
            }
            team.remove(vanishing);
            for (helper, piece) in
                team.leases().into_iter().filter(|(helper, _)| *helper <= truncating)
            {
                if !team.leases().contains(&(helper, piece)) {
                    // A faster helper has taken it.
                    continue;
                }
                let pixels = team.inputs(&piece.hash).unwrap();
                let mut features = compute(&pixels.chunks(photo_len).collect::<Vec<_>>());
                if helper != honest {
                    voided.extend(pixels.iter().step_by(photo_len));
                }
                if helper == truncating {
                    features.pop();
                } else if helper == late_liar && number > 60 {
                    features.fill(0);
                }
                team.deliver(
                    helper,
                    &Task::Features(backbone.clone()),
                    piece.hash,
                    features.into(),
                );
            }
        }
        let rows = [work.finish().collect::<Rows>(), work.take_own()].concat();
        assert!(rows.iter().all(|(key, row)| *row == [key[0]; 960]));
        let mut all: Vec<u8> = rows.iter().map(|(key, _)| key[0]).collect();
        all.append(&mut voided);
        all.sort_unstable();
        assert!(all.into_iter().eq(1..=PHOTOS), "only the liars' photos are left to do");
        team.end();
        let tally = team.tally().unwrap();
        assert_eq!(tally.expelled, [truncating, late_liar]);
        assert!(tally.helpers.keys().eq([&honest]));
        assert!(!team.is_tainted(), "nothing had been chosen by their features");
    }

    const HELPER: NodeId = NodeId([1; 32]);
    const PHOTOS: usize = 8;

    fn ones(photos: &[&[u8]]) -> Vec<u8> {
        vec![1; 960 * photos.len()]
    }

    /// A round in which the helper holds one piece.
    fn round<'a>(team: &'a Team, backbone: &BackboneId) -> (SharedWork<'a>, Hash) {
        team.admit(HELPER);
        let mut work =
            SharedWork::new(team, &Round::for_features(backbone), None, 2, Box::new(ones));
        for number in 0..PHOTOS as u8 {
            work.add([number; 32], &vec![number; backbone.frame().values()]);
        }
        work.hand_out();
        (work, team.leases()[0].1.hash)
    }

    #[test]
    fn a_backup_ends_as_soon_as_the_helper_delivers() {
        let backbone = BackboneId::torchvision().with_stages(32);
        let team = Team::new(PieceLeases::new(0, 1));
        let computed = std::cell::Cell::new(0);
        let (mut work, _) = round(&team, &backbone);
        work.compute = Box::new(|photos| {
            computed.set(computed.get() + photos.len());
            if !photos.is_empty() {
                let piece = team.leases()[0].1.hash;
                team.deliver(
                    HELPER,
                    &Task::Features(backbone.clone()),
                    piece,
                    vec![1; 960 * PHOTOS].into(),
                );
            }
            ones(photos)
        });
        let by_helper = work.finish().collect::<Rows>();
        assert_eq!((computed.get(), by_helper.len(), work.take_own().len()), (2, PHOTOS, 0));
    }

    #[test]
    fn a_lie_taints_earlier_rounds_but_a_late_result_does_not() {
        let [first, second] = [32, 64].map(|side| BackboneId::torchvision().with_stages(side));
        let team = Team::new(PieceLeases::new(100, 1));
        let accepted = |backbone, claimed: &BackboneId, value| {
            let (mut work, piece) = round(&team, backbone);
            team.deliver(
                HELPER,
                &Task::Features(claimed.clone()),
                piece,
                vec![value; 960 * PHOTOS].into(),
            );
            (work.finish().collect::<Rows>().len(), team.is_tainted())
        };
        assert_eq!(accepted(&first, &first, 1), (PHOTOS, false));
        assert_eq!(accepted(&second, &first, 2), (0, false));
        assert_eq!(accepted(&second, &second, 2), (0, true));
    }
}
