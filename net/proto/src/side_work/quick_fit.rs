//! The quick model of a tuning, which one peer fits while the others train.
//!
//! The run id names the file that it is made from, so any worker can make it again, with the same bytes.
//!
//! The machine with the photos fits at once, and without helpers it does so before its node starts. One helper that is
//! not copying the photos copies the inputs, and all peers copy the result. A peer needs the result for the last score
//! and for the model; if nobody has either file, it says so and waits.
//!
//! Rule: another peer's result stands only until it is doubted. That is so if an audit draws it, if there is a second one, or if
//! the run ends before any of its makers has a checked result. A peer's own result is final.

use std::collections::{BTreeMap, BTreeSet};

use super::queue::{Queue, is_leased};
use crate::known::Known;
use crate::known::own::FitView;
use crate::message::Piece;
use crate::outbox::Outbox;
use crate::recent::{Backoff, Recent};
use crate::turn::place;
use crate::{BlobRef, FitFiles, Hash, NodeId, Role, Time};

/// A file that takes longer to fetch is copied by one peer at a time until the training is over, ms.
const SLOW_FETCH_MS: u64 = 2_000;

/// A shorter lack of holders may be a gap in the link, and is not reported, ms.
const STRANDED_MS: u64 = 10_000;

/// What the shell is to do. It answers the first two with [`State::on_fit`](crate::State::on_fit).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FitCommand {
    /// Make the result from the inputs, which are in the store.
    Compute,
    /// Check and keep this result of another peer, which is in the store.
    Adopt(BlobRef),
    /// Tell the user that the training is over, and that no peer has either file.
    ReportMissing,
}

/// What the shell has put into the store, or has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FitNews {
    /// The inputs.
    Inputs {
        /// Whether this machine has made them. It then takes no other's word for the result.
        are_own: bool,
    },
    /// A result that was made on this machine.
    Computed(BlobRef),
    /// A well-formed result from elsewhere.
    Adopted(BlobRef),
    /// The file to adopt is no result of this run.
    Malformed,
}

#[derive(Debug)]
pub(crate) struct QuickFit {
    inputs: BlobRef,
    files: FitFiles,
    queue: Queue,
    is_doubted: bool,
    /// The result of each peer that says it has computed one.
    makers: Recent<NodeId, Option<BlobRef>>,
    /// Peers that have not delivered, or have delivered nonsense.
    failed: Backoff,
    /// The file that is on its way, or due to be fetched.
    source: Option<(BlobRef, NodeId)>,
    /// The command that the shell has not answered, and the one that it has not taken.
    under_way: Option<FitCommand>,
    command: Option<FitCommand>,
    stranded_since: Option<Time>,
    has_reported: bool,
}

impl QuickFit {
    pub(crate) fn new(inputs: BlobRef) -> Self {
        Self {
            inputs,
            files: FitFiles::default(),
            queue: Queue::default(),
            is_doubted: false,
            makers: Recent::default(),
            failed: Backoff::default(),
            source: None,
            under_way: None,
            command: None,
            stranded_since: None,
            has_reported: false,
        }
    }

    pub(crate) fn settle(&mut self, known: &Known) {
        self.source.take_if(|(_, from)| !known.members().contains(*from));
        if self.files.is_computed || self.under_way.is_some() {
            return;
        }
        self.note_doubts(known);
        let offer = self.best_offer(known);
        // A false file that trickles in must not keep a better one waiting.
        self.source.take_if(|(file, _)| *file != self.inputs && Some(*file) != offer);
        let is_missing = self.files.result.is_none() && offer.is_none();
        // A fit may take any time, so its lease holds as long as there is something else to do.
        let is_free = known.is_trained() || !is_leased(Piece::Fit, known);
        self.queue.set((is_missing && is_free).then_some(Piece::Fit), known);

        let is_due =
            self.is_doubted || (!known.only_listens() && self.queue.due(known).next().is_some());
        let must_compute = is_due && known.takes_work();
        if must_compute && self.files.inputs.is_some() {
            // The first benchmark must have the processor to itself.
            if known.own().speed > 0 {
                self.begin(FitCommand::Compute);
            }
            return;
        }

        let inputs = self.holders(self.inputs, known);
        let needs_inputs = must_compute
            || (is_missing && known.takes_work() && is_copier(self.inputs, &inputs, 1, known));
        let result = offer.and_then(|offer| self.source_of_result(offer, known));
        let lacked = if needs_inputs && self.files.inputs.is_none() {
            known.source(self.inputs, &inputs)
        } else {
            None
        };
        // The inputs end all doubt, so they go before a result.
        self.source.take_if(|(file, _)| must_compute && lacked.is_some() && *file != self.inputs);
        self.source = self.source.or(lacked).or(result);

        if !(is_missing && inputs.is_empty() && self.files.inputs.is_none() && known.is_trained()) {
            self.stranded_since = None;
            return;
        }
        let since = *self.stranded_since.get_or_insert(known.now());
        if known.now().since(since) >= STRANDED_MS && !self.has_reported {
            self.has_reported = true;
            self.command = Some(FitCommand::ReportMissing);
        }
    }

    /// The peer to fetch an offered result from, if this peer should fetch it now.
    fn source_of_result(&self, offer: BlobRef, known: &Known) -> Option<(BlobRef, NodeId)> {
        if self.files.result == Some(offer) {
            return None;
        }
        let holders = self.holders(offer, known);
        if is_copier(offer, &holders, usize::MAX, known) {
            known.source(offer, &holders)
        } else {
            None
        }
    }

    fn begin(&mut self, command: FitCommand) {
        self.source = None;
        self.under_way = Some(command);
        self.command = Some(command);
    }

    fn note_doubts(&mut self, known: &Known) {
        for (id, member) in known.keepers().filter(|(_, member)| member.fit.is_computed) {
            *self.makers.entry(id) = member.fit.result;
        }
        if known.config().audit_percent == 0 {
            return;
        }

        let mut offered = known.keepers().filter_map(|(_, member)| member.fit.result);
        let Some(held) = self.files.result.or_else(|| offered.next()) else { return };
        self.is_doubted |= offered.any(|other| other != held);

        let is_over = known.held_at(known.plan().steps).is_some() && !known.own().checks.is_open;
        if is_over {
            let is_vouched = self
                .makers
                .iter()
                .any(|(id, made)| *made == Some(held) && known.ledger().is_proven(*id));
            self.is_doubted |= !is_vouched;
        }
    }

    fn holders(&self, file: BlobRef, known: &Known) -> BTreeSet<NodeId> {
        let all = known.members().iter().filter(|(id, member)| {
            [member.fit.inputs, member.fit.result].contains(&Some(file))
                && matches!(member.role, Role::Worker | Role::Paused)
                && known.standing(*id).is_reachable()
                && !self.failed.is_paused(*id, known.now())
        });
        all.map(|(id, _)| id).collect()
    }

    /// The result with the most holders that are not faulty. Of equals, the one that is here stays.
    fn best_offer(&self, known: &Known) -> Option<BlobRef> {
        let offered = known.members().iter().filter_map(|(_, member)| member.fit.result);
        let distinct: BTreeMap<_, _> = offered.map(|blob| ((blob.hash, blob.size), blob)).collect();
        let results = distinct.into_values().filter(|blob| blob.hash != self.inputs.hash);
        let supported = results.filter_map(|blob| {
            let holders = self.holders(blob, known);
            let believed = holders.iter().filter(|id| !known.ledger().is_faulty(**id)).count();
            let counts = !holders.is_empty() && (believed > 0 || self.files.result.is_none());
            counts.then_some(((believed, Some(blob) == self.files.result, holders.len()), blob))
        });
        supported.max_by_key(|(support, _)| *support).map(|(_, blob)| blob)
    }

    pub(crate) fn take_command(&mut self) -> Option<FitCommand> {
        self.command.take()
    }

    pub(crate) fn on_news(&mut self, news: FitNews, known: &Known, out: &mut Outbox) {
        let adopting = if let Some(FitCommand::Adopt(blob)) = self.under_way.take() {
            Some(blob)
        } else {
            None
        };

        match news {
            FitNews::Inputs { are_own } => {
                out.hold(self.inputs.hash);
                self.files.inputs = Some(self.inputs);
                self.is_doubted |= are_own;
            }
            FitNews::Computed(blob) | FitNews::Adopted(blob) => {
                out.hold(blob.hash);
                out.release_all(self.files.result.replace(blob).map(|earlier| earlier.hash));
                self.files.is_computed = news == FitNews::Computed(blob);
                self.is_doubted |= is_drawn(known);
            }
            FitNews::Malformed => {
                for holder in adopting.map(|blob| self.holders(blob, known)).unwrap_or_default() {
                    self.failed.pause(holder, known.now());
                }
            }
        }
        out.release_all(adopting.map(|blob| blob.hash));
    }

    pub(crate) fn fetched(&mut self, hash: Hash, out: &mut Outbox) {
        let Some((blob, _)) = self.source.take_if(|(blob, _)| blob.hash == hash) else { return };
        out.hold(hash);
        if blob == self.inputs {
            self.files.inputs = Some(blob);
        } else {
            self.begin(FitCommand::Adopt(blob));
        }
    }

    pub(crate) fn not_delivered(&mut self, hash: Hash, from: NodeId, known: &Known) {
        if self.source.take_if(|source| (source.0.hash, source.1) == (hash, from)).is_some() {
            self.failed.pause(from, known.now());
        }
    }

    pub(crate) fn view(&self, known: &Known) -> FitView {
        let is_about_to = self.is_doubted
            && self.files.inputs.is_some()
            && !self.files.is_computed
            && known.takes_work();
        let is_computing = is_about_to || self.under_way == Some(FitCommand::Compute);
        let is_missing = self.files.result.is_none();
        FitView {
            files: self.files,
            source: self.source,
            is_computing,
            is_missing,
            is_open: is_missing
                || is_computing
                || self.under_way.is_some()
                || self.source.is_some(),
        }
    }
}

/// Draws privately whether this peer checks the result. The other workers share the percentage, however small that makes it.
fn is_drawn(known: &Known) -> bool {
    let draw = Hash::of(&known.config().audit_seed.to_le_bytes()).head();
    let others = (known.workers().count() as u64).max(1);
    draw % (100 * others) < known.config().audit_percent
}

/// Whether this peer should fetch a file now, which is to have so many `replicas`.
fn is_copier(file: BlobRef, holders: &BTreeSet<NodeId>, replicas: usize, known: &Known) -> bool {
    if !known.takes_work() || known.is_trained() {
        return true;
    }
    // Without all photos it could not finish the run anyway, and they need the link.
    if known.own().is_downloading {
        return false;
    }
    let is_slow = known.own().link.is_some_and(|link| file.size / link > SLOW_FETCH_MS);
    let staying = known.keepers().filter(|(id, _)| holders.contains(id)).count();
    let lacking = known.workers().map(|(id, _)| id).filter(|id| !holders.contains(id));
    let before = place(known.me(), lacking) as usize;
    !known.only_listens() && staying + before <= replicas && (before == 0 || !is_slow)
}

#[cfg(test)]
#[path = "quick_fit_tests.rs"]
mod tests;
