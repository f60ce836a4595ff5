//! Where the extraction of features meets the node that talks to its helpers.
//!
//! The work comes in rounds, each with its own task: the probes of resolution and crop, the whole set, or a model's answers.
//!
//! Rule: a piece stays in memory until its features are there, and the leases bound the number of pieces.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

use bytes::Bytes;
use ffp2p_proto::{BlobRef, Hash, NodeId, PieceChecks, PieceLeases};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::extractor::{HelperSpeed, PieceFormat};
use crate::{
    backbone::missing_networks,
    data::{BackboneId, Data, FileHash},
    env::Env,
    spec::feature_bytes,
};

/// Reduced photos or tokenized texts, one after the other, and their cache keys.
#[derive(Clone, Debug)]
pub(super) struct Piece {
    pub(super) keys: Vec<FileHash>,
    pub(super) inputs: Bytes,
    /// The helper that is to check them, if other helpers have computed them already.
    pub(super) checker: Option<NodeId>,
}

/// A helper's result, which has not been checked yet.
#[derive(Debug)]
pub(super) struct Delivery {
    pub(super) helper: NodeId,
    pub(super) piece: Piece,
    pub(super) features: Bytes,
    /// The photos of the piece that are to be computed again.
    pub(super) audited: Vec<usize>,
}

/// Who computed how many photos.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    pub(crate) own: usize,
    pub(crate) helpers: BTreeMap<NodeId, usize>,
    pub(crate) audited: usize,
    /// The photos that a second helper has confirmed.
    pub(crate) cross_checked: usize,
    /// The helpers whose features were wrong.
    pub(crate) expelled: Vec<NodeId>,
}

#[derive(Debug)]
struct State {
    /// What helpers may fetch before they need it: the networks, and the data set of a tuning.
    weights: Option<BackboneId>,
    photos: Option<Data>,
    /// The backbone that helpers are asked to time, and their answers.
    timed: Option<BackboneId>,
    speeds: BTreeMap<NodeId, HelperSpeed>,
    /// When a helper last fetched a part of that backbone.
    last_download: Option<Instant>,
    /// The latest round.
    round: Option<Round>,
    leases: PieceLeases,
    pieces: BTreeMap<Hash, Piece>,
    deliveries: Vec<Delivery>,
    /// The tally of the rounds that are over.
    tally: Tally,
    /// Whether a round has used what helpers computed for an earlier run.
    has_adopted: bool,
    is_tainted: bool,
    has_ended: bool,
}

/// The machines that compute features or answers for this one.
#[derive(Debug)]
pub(crate) struct Team(Mutex<State>);

/// The node's side.
impl Team {
    pub(crate) fn new(leases: PieceLeases) -> Self {
        Self(Mutex::new(State {
            weights: None,
            photos: None,
            timed: None,
            speeds: BTreeMap::new(),
            last_download: None,
            round: None,
            leases,
            pieces: BTreeMap::new(),
            deliveries: Vec::new(),
            tally: Tally::default(),
            has_adopted: false,
            is_tainted: false,
            has_ended: false,
        }))
    }

    pub(crate) fn round(&self) -> Option<Round> {
        self.0.lock().round.clone()
    }

    pub(crate) fn weights(&self) -> Option<BackboneId> {
        self.0.lock().weights.clone()
    }

    pub(crate) fn photos(&self) -> Option<Data> {
        self.0.lock().photos.clone()
    }

    pub(crate) fn admit(&self, helper: NodeId) {
        self.0.lock().leases.admit(helper);
    }

    pub(crate) fn remove(&self, helper: NodeId) {
        let mut state = self.0.lock();
        state.leases.remove(helper);
        state.speeds.remove(&helper);
    }

    pub(crate) fn timed(&self) -> Option<BackboneId> {
        self.0.lock().timed.clone()
    }

    pub(crate) fn note_download(&self) {
        self.0.lock().last_download = Some(Instant::now());
    }

    pub(crate) fn note_speed(&self, helper: NodeId, speed: HelperSpeed) {
        let speeds = &mut self.0.lock().speeds;
        if speed.is_sound() && speeds.len() < PieceLeases::MAX_HELPERS {
            speeds.insert(helper, speed);
        }
    }

    pub(crate) fn leases(&self) -> Vec<(NodeId, BlobRef)> {
        let state = self.0.lock();
        let leases = state.leases.leases();
        leases
            .map(|(helper, hash)| {
                (helper, BlobRef { hash, size: state.pieces[&hash].inputs.len() as u64 })
            })
            .collect()
    }

    pub(crate) fn inputs(&self, piece: &Hash) -> Option<Bytes> {
        Some(self.0.lock().pieces.get(piece)?.inputs.clone())
    }

    /// The number of photos or texts in a piece.
    pub(crate) fn count_in(&self, piece: &Hash) -> Option<usize> {
        Some(self.0.lock().pieces.get(piece)?.keys.len())
    }

    /// A result without a lease is ignored. So is one of an earlier round, which may have had the same pixels.
    pub(crate) fn deliver(&self, helper: NodeId, task: &Task, hash: Hash, features: Bytes) {
        let mut state = self.0.lock();
        if state.round.as_ref().is_none_or(|round| round.task != *task) {
            return;
        }
        let Some(piece) = state.pieces.get(&hash).cloned() else { return };
        let Some(audited) = state.leases.complete(helper, hash, piece.keys.len()) else { return };
        state.pieces.remove(&hash);
        state.leases.steal_for(helper);
        state.deliveries.push(Delivery { helper, piece, features, audited });
    }

    /// Set when all features are there.
    pub(crate) fn tally(&self) -> Option<Tally> {
        let state = self.0.lock();
        (state.has_ended && state.round.is_some()).then(|| state.tally.clone())
    }
}

/// The extraction's side.
impl Team {
    /// Lets helpers fetch these networks, if they are here.
    pub(crate) fn offer_weights(&self, env: &Env, id: &BackboneId) {
        let weights = Some(id.weights());
        if self.weights() != weights && missing_networks(env, id).is_empty() {
            self.0.lock().weights = weights;
        }
    }

    pub(crate) fn ask_speeds(&self, env: &Env, backbone: &BackboneId) {
        self.offer_weights(env, backbone);
        self.0.lock().timed = Some(backbone.clone());
    }

    pub(crate) fn last_download(&self) -> Option<Instant> {
        self.0.lock().last_download
    }

    pub(crate) fn take_speeds(&self) -> Vec<HelperSpeed> {
        let mut state = self.0.lock();
        state.timed = None;
        std::mem::take(&mut state.speeds).into_values().collect()
    }

    pub(crate) fn offer_photos(&self, photos: &Data) {
        self.0.lock().photos = Some(photos.clone());
    }

    pub(crate) fn begin_round(&self, round: &Round) {
        let mut state = self.0.lock();
        if state.round.is_none() {
            state.weights = round.task.backbone().map(BackboneId::weights);
        }
        state.round = Some(round.clone());
    }

    pub(crate) fn has_room(&self) -> bool {
        self.0.lock().leases.has_room()
    }

    /// Whether a helper has taken the piece.
    pub(super) fn lease(&self, piece: &Piece) -> bool {
        let hash = Hash::of(&piece.inputs);
        let mut state = self.0.lock();
        // Different files may have the same pixels.
        let is_leased = !state.pieces.contains_key(&hash)
            && match piece.checker {
                Some(checker) => state.leases.lease_checks(checker, hash),
                None => state.leases.lease(hash),
            };
        if is_leased {
            state.pieces.insert(hash, piece.clone());
        }
        is_leased
    }

    pub(super) fn checks(&self) -> PieceChecks {
        self.0.lock().leases.checks()
    }

    pub(super) fn helpers(&self) -> BTreeSet<NodeId> {
        self.0.lock().leases.helpers()
    }

    /// The helpers that would take no further piece.
    pub(super) fn full_helpers(&self) -> BTreeSet<NodeId> {
        self.0.lock().leases.full_helpers()
    }

    pub(super) fn take_deliveries(&self) -> Vec<Delivery> {
        std::mem::take(&mut self.0.lock().deliveries)
    }

    /// Takes back the piece that `choose` picks.
    pub(super) fn take_back(&self, choose: fn(&mut PieceLeases) -> Option<Hash>) -> Option<Piece> {
        let mut state = self.0.lock();
        let hash = choose(&mut state.leases)?;
        state.pieces.remove(&hash)
    }

    /// Whether any piece still lacks its features.
    pub(super) fn is_busy(&self) -> bool {
        !self.0.lock().pieces.is_empty()
    }

    pub(super) fn straggler(&self) -> Option<(Hash, Piece)> {
        let state = self.0.lock();
        let hash = state.leases.straggler()?;
        Some((hash, state.pieces.get(&hash)?.clone()))
    }

    /// Returns false if the piece has been delivered already.
    pub(super) fn cancel(&self, piece: Hash) -> bool {
        let mut state = self.0.lock();
        state.leases.cancel(piece);
        state.pieces.remove(&piece).is_some()
    }

    /// Draws which of so many cached results are audited.
    pub(super) fn draw_audits(&self, photos: usize) -> Vec<usize> {
        self.0.lock().leases.draw_audits(Hash::of(b"cached"), photos, true)
    }

    /// Cached results do not say who computed them, so a wrong one casts doubt on all that were used.
    pub(super) fn on_cache_audited(&self, is_sound: bool) {
        let mut state = self.0.lock();
        state.is_tainted |= !is_sound && (state.has_adopted || !state.tally.helpers.is_empty());
        state.has_adopted |= is_sound;
    }

    pub(super) fn expel(&self, helper: NodeId) {
        let mut state = self.0.lock();
        state.leases.expel(helper);
        state.is_tainted |= state.tally.helpers.remove(&helper).is_some();
    }

    /// Whether a failed audit has voided features of a round that is over, and so whatever was chosen by them.
    pub(crate) fn is_tainted(&self) -> bool {
        self.0.lock().is_tainted
    }

    pub(super) fn end_round(&self, round: Tally) {
        let tally = &mut self.0.lock().tally;
        tally.own += round.own;
        tally.audited += round.audited;
        tally.cross_checked += round.cross_checked;
        tally.expelled.extend(round.expelled);
        for (helper, photos) in round.helpers {
            *tally.helpers.entry(helper).or_default() += photos;
        }
    }

    /// Lets the helpers go.
    pub(crate) fn end(&self) {
        self.0.lock().has_ended = true;
    }
}

/// What a team computes for each input, as an owner and its helpers name it.
///
/// Untagged, because released versions send a bare backbone.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub(crate) enum Task {
    Features(BackboneId),
    Answers { model: BlobRef, is_fast: bool },
}

impl Task {
    pub(crate) fn backbone(&self) -> Option<&BackboneId> {
        match self {
            Self::Features(backbone) => Some(backbone),
            Self::Answers { .. } => None,
        }
    }

    pub(crate) fn results_noun(&self) -> &'static str {
        match self {
            Self::Features(_) => "features",
            Self::Answers { .. } => "answers",
        }
    }
}

/// A task with its sizes, which each machine works out for itself.
#[derive(Clone, Debug)]
pub(crate) struct Round {
    pub(crate) task: Task,
    pub(crate) format: PieceFormat,
    /// The bytes of the result for one input.
    pub(crate) row_len: usize,
}

impl Round {
    pub(crate) fn for_features(id: &BackboneId) -> Self {
        Self {
            task: Task::Features(id.clone()),
            format: PieceFormat::new(id),
            row_len: feature_bytes(id),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn features_are_named_as_released_versions_do() {
        let backbone = BackboneId::torchvision().with_stages(64).beside(crate::spec::siglip());
        let released = serde_json::to_string(&backbone).unwrap();
        let task = Task::Features(backbone);
        assert_eq!(serde_json::to_string(&task).unwrap(), released);
        assert_eq!(serde_json::from_str::<Task>(&released).unwrap(), task);
    }
}
