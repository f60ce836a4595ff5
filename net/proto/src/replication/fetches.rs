//! Decides which blobs to fetch, from whom, and in which order.
//!
//! Rule: at most [`MAX_FETCHES`] are in flight. Beyond [`MAX_FETCH_BYTES`], only urgent blobs are added.

use std::collections::{BTreeMap, BTreeSet};

use super::fetch_pace::Pacing;
use super::replicas::{Shortages, StepCopies, bridges, copy_duties, rescues};
use super::speed_tests::{LinkMeter, MIN_BYTES, SpeedTests, speed_test_len};
use crate::known::Known;
use crate::known::own::{Phase, ScoringView};
use crate::outbox::{Outbox, Signal};
use crate::{
    BlobRef, Hash, MAX_FETCH_BYTES, MAX_FETCHES, NodeId, Output, Piece, Role, ShardId, Time,
};

/// A shard and the step of one of its checkpoints.
type Cell = (ShardId, u64);

/// A blob, and a peer that has it.
type Source = (BlobRef, NodeId);

const CONGESTED_MS: u64 = 100;

/// A request for a blob.
#[derive(Debug)]
struct Request {
    from: NodeId,
    size: u64,
    since: Time,
    /// The bytes that have arrived meanwhile, for requests that are no older.
    alongside: u64,
}

#[derive(Debug)]
pub(crate) struct Fetcher {
    in_flight: BTreeMap<Hash, Request>,
    pacing: Pacing,
    /// Measures the link; `None` unless the shell has asked for that.
    meter: Option<LinkMeter>,
    speed_tests: SpeedTests,
    shortages: Shortages,
    step_copies: StepCopies,
    routes: BTreeSet<Cell>,
}

impl Fetcher {
    pub(crate) fn new(now: Time) -> Self {
        Self {
            in_flight: BTreeMap::new(),
            pacing: Pacing::new(now),
            meter: None,
            speed_tests: SpeedTests::default(),
            shortages: Shortages::default(),
            step_copies: StepCopies::default(),
            routes: BTreeSet::new(),
        }
    }

    /// Requests the missing blobs, most urgent first.
    pub(crate) fn settle(&mut self, known: &Known, out: &mut Outbox) {
        self.pacing.update(known);
        self.shortages.update(known);
        self.shortages.allow_for(self.pacing.pace_ms());

        let needed = needed_checkpoints(known);
        let wanted = wanted_checkpoints(known, &self.shortages);
        self.routes = routes(known, needed.iter().chain(&wanted));
        if known.role() == Role::Onlooker || self.in_flight.len() >= MAX_FETCHES {
            return;
        }

        // Replicas must not delay a blocked job.
        let changes = known.own().jobs.changes.iter().copied();
        let waited_for = announced(known).into_iter().chain(changes).chain(rescues(known));
        for source in waited_for.chain(sources_of(known, needed)) {
            self.ask(source, None, known.now(), out);
        }
        for source in sources_of(known, wanted).into_iter().chain(known.own().fit.source) {
            self.ask(source, Some(MAX_FETCH_BYTES), known.now(), out);
        }

        // A replica would hold up the first speed test, and peers would plan without its result.
        // Among owners of shards, a newcomer that has not heard all holders yet would copy every shard.
        let waits =
            known.only_listens() && (self.is_testing_link() || !known.plan().is_by_chapter());
        if !waits && self.pacing.may_ask(known) {
            self.fetch_in_background(known, out);
        }
    }

    /// Requests the starts of a check, and the next checkpoint to score or to replicate.
    fn fetch_in_background(&mut self, known: &Known, out: &mut Outbox) {
        let starts = &known.own().checks.wanted;
        self.routes.append(&mut routes(known, starts.iter()));
        for source in sources_of(known, starts.iter().copied()) {
            self.ask(source, Some(MAX_FETCH_BYTES), known.now(), out);
        }

        let mut copies = copy_duties(known, &self.shortages);
        if !copies.is_empty() {
            copies = self.step_copies.due(known, self.pacing.chapter_ms()).unwrap_or(copies);
        }
        copies.retain(|cell| !self.is_fetching_older(known, *cell));
        let mut cells = to_score(known);
        cells.extend(copies);
        self.routes.append(&mut routes(known, cells.iter()));

        let mut due = sources_of(known, cells);
        due.retain(|(blob, from)| {
            !self.in_flight.contains_key(&blob.hash) && !self.is_congested(*from, known.now())
        });
        self.pacing.due(due.len());
        if let Some(&(blob, from)) = due.first()
            && self.ask((blob, from), Some(MAX_FETCH_BYTES), known.now(), out)
        {
            self.pacing.asked(blob.hash, known.now());
        }
    }

    /// Whether background fetches from `source` would only queue up before urgent ones.
    fn is_congested(&self, source: NodeId, now: Time) -> bool {
        self.meter.is_some()
            && self.in_flight.values().any(|request| {
                request.from == source
                    && request.size >= MIN_BYTES
                    && now.since(request.since) >= CONGESTED_MS
            })
    }

    /// Whether a holder of this checkpoint is still sending an older one of the shard. Both would arrive late.
    fn is_fetching_older(&self, known: &Known, (shard, step): Cell) -> bool {
        let Some(wanted) = known.checkpoints().at(shard, step) else { return false };
        let older = known.checkpoints().of(shard).filter(|entry| entry.checkpoint.step < step);
        let mut senders = older.filter_map(|entry| self.sender_of(entry.checkpoint.blob.hash));
        senders.any(|sender| wanted.holders.contains(&sender))
    }

    /// The checkpoints to rebuild from local means.
    pub(crate) fn routes(&self) -> BTreeSet<(ShardId, u64)> {
        self.routes.clone()
    }

    /// Requests a blob unless it is here, in flight or over a limit. Returns whether it did.
    fn ask(
        &mut self,
        (blob, from): Source,
        most_bytes: Option<u64>,
        now: Time,
        out: &mut Outbox,
    ) -> bool {
        // Peers can claim any size, so sizes never block urgent blobs.
        let bytes =
            self.in_flight.values().map(|request| request.size).fold(0, u64::saturating_add);
        let is_full = self.in_flight.len() >= MAX_FETCHES
            || most_bytes.is_some_and(|most_bytes| bytes >= most_bytes);
        if is_full || self.in_flight.contains_key(&blob.hash) {
            return false;
        }
        if out.holds(blob.hash) {
            out.signal(Signal::Here(blob.hash));
            return false;
        }

        self.in_flight
            .insert(blob.hash, Request { from, size: blob.size, since: now, alongside: 0 });
        out.push(Output::Fetch { blob, from });
        true
    }

    /// The peer that was asked for a blob that is on its way.
    pub(crate) fn sender_of(&self, hash: Hash) -> Option<NodeId> {
        self.in_flight.get(&hash).map(|request| request.from)
    }

    pub(crate) fn measure_link(&mut self) {
        self.meter.get_or_insert_default();
    }

    /// Begins the speed tests that are due. Returns the rate to announce, in bytes per ms.
    pub(crate) fn test_link(&mut self, known: &Known, out: &mut Outbox) -> Option<u64> {
        self.meter.as_mut()?.expire(known);
        let mut running = self.running_tests();
        while self.in_flight.len() < MAX_FETCHES
            && let Some((blob, from)) = self.speed_tests.next(known, self.meter.as_ref()?, &running)
            && self.ask((blob, from), None, known.now(), out)
        {
            running.push((blob.hash, from));
        }
        let measured = self.meter.as_ref()?.best();
        let announced = known.own().link;
        // The tests may yet show that the sources were slow.
        if running.is_empty() { measured.or(announced) } else { measured.max(announced) }
    }

    pub(crate) fn is_testing_link(&self) -> bool {
        self.in_flight.keys().any(|hash| speed_test_len(hash).is_some())
    }

    fn running_tests(&self) -> Vec<(Hash, NodeId)> {
        let tests = self.in_flight.iter().filter(|(hash, _)| speed_test_len(hash).is_some());
        tests.map(|(hash, request)| (*hash, request.from)).collect()
    }

    pub(crate) fn fetched(&mut self, hash: Hash, now: Time) {
        self.pacing.ended(hash, now);
        let Some(done) = self.in_flight.remove(&hash) else { return };
        let Some(meter) = &mut self.meter else { return };
        meter.add(done.from, done.size.saturating_add(done.alongside), done.since, now);
        for older in self.in_flight.values_mut().filter(|request| request.since <= done.since) {
            older.alongside = older.alongside.saturating_add(done.size);
        }
    }

    pub(crate) fn failed(&mut self, hash: Hash, from: NodeId, now: Time) {
        if self.sender_of(hash) == Some(from) {
            self.in_flight.remove(&hash);
            self.pacing.ended(hash, now);
        }
    }

    /// The blobs that `peer` was asked for and did not deliver yet.
    pub(crate) fn asked_of(&self, peer: NodeId) -> Vec<Hash> {
        let asked = self.in_flight.iter().filter(|(_, request)| request.from == peer);
        asked.map(|(hash, _)| *hash).collect()
    }
}

/// Batches announced and not here, the earliest step first.
fn announced(known: &Known) -> Vec<Source> {
    let mut all = known.own().jobs.announced.clone();
    all.sort_by_key(|(step, blob, _)| (*step, blob.hash));
    all.into_iter().map(|(_, blob, from)| (blob, from)).collect()
}

/// Checkpoints and tables that this peer's jobs wait for.
fn needed_checkpoints(known: &Known) -> Vec<Cell> {
    let jobs = known.own().jobs().filter(|job| job.phase == Phase::NeedsCheckpoint);
    let shards = jobs.filter_map(|job| job.task.shard());
    let mut cells: Vec<Cell> = shards.map(|shard| (shard, known.start(shard))).collect();
    cells.extend(known.branch_needs());
    cells.extend(known.wanted_tables());
    cells
}

/// Prefetches, the final model, the starts of an urgent check, and bridges for cut-off peers.
fn wanted_checkpoints(known: &Known, shortages: &Shortages) -> Vec<Cell> {
    let plan = known.plan();
    let mut cells = known.needs_ahead();
    if known.is_trained() {
        cells.extend(plan.model_shards().map(|shard| (shard, plan.steps)));
    }
    if known.own().checks.is_urgent || known.is_trained() {
        cells.extend(&known.own().checks.wanted);
    }
    cells.extend(bridges(known, shortages));
    cells
}

/// The checkpoints of the epoch that this peer is about to score.
fn to_score(known: &Known) -> Vec<Cell> {
    let ScoringView { evaluating: Some(Piece::Score(epoch)), under_way: false, .. } =
        known.own().scoring
    else {
        return Vec::new();
    };
    let end = known.plan().epoch_end(epoch);
    known.plan().model_shards().map(|shard| (shard, end)).collect()
}

/// The blobs to fetch for these cells: each missing checkpoint, or the means that rebuild it.
fn sources_of(known: &Known, cells: impl IntoIterator<Item = Cell>) -> Vec<Source> {
    let mut sources = Vec::new();
    for (shard, step) in cells {
        let Some(entry) = known.checkpoints().at(shard, step) else { continue };
        if entry.holders.contains(&known.me()) {
            continue;
        }
        if let Some((_, chapters)) = known.route(shard, step, entry.checkpoint.blob.size) {
            let means = chapters.filter_map(|chapter| known.changes().at(chapter, shard, None));
            let lacking = means.filter(|mean| !mean.holders.contains(&known.me()));
            sources
                .extend(lacking.filter_map(|mean| known.source(mean.change.blob, &mean.holders)));
        } else {
            sources.extend(known.source(entry.checkpoint.blob, &entry.holders));
        }
    }
    sources
}

/// The missing checkpoints among `cells` whose means are all here.
fn routes<'a>(known: &Known, cells: impl Iterator<Item = &'a Cell>) -> BTreeSet<Cell> {
    let mut routes = BTreeSet::new();
    for &(shard, step) in cells {
        let entry = known.checkpoints().at(shard, step);
        // Means are checked against the accepted checkpoint.
        let most = entry.map_or(0, |entry| entry.checkpoint.blob.size);
        if !known.holds(shard, step)
            && let Some((_, mut chapters)) = known.route(shard, step, most)
            && chapters.all(|chapter| known.has_change(chapter, shard, None))
        {
            routes.insert((shard, step));
        }
    }
    routes
}

#[cfg(test)]
#[path = "tests/fetches.rs"]
mod tests;
