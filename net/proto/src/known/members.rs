//! The live peers. A peer is a member until it says goodbye or times out.
//!
//! A late peer is called twice a second, and each call comes with a ping. Whoever hears a call and no answer within 0.3
//! s calls that peer directly. A peer that misses all those that it watches calls everybody.
//!
//! Rule: a timed-out peer may return. After a goodbye it may not, since keys are new at every start.
//!
//! Silent members are found at a cost that does not grow with the room. In a large room, a peer without news shows signs of
//! life only to its **watchers**, the next few on the ring of keys. A watcher that misses them **calls** the peer before all,
//! and it answers with a heartbeat to all.
//!
//! Rule: another peer's call only makes this one call too. A member is given up only if it has not answered this peer's own call.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use crate::recent::Recent;
use crate::{
    Audits, BatchRun, Config, FitFiles, Heartbeat, Kept, MAX_LIST, MAX_MEMBERS, NodeId, Piece,
    Role, ShardId, SideWork, Time,
};

/// Lower sequence numbers count as reordered for this long, ms. After that, the high one was wrong.
const OVERTAKEN_MS: u64 = 10_000;

/// Messages that arrive this close together may have been reordered, ms.
const JITTER_MS: u64 = 10;

/// On a weak link, a heartbeat may wait behind this many bytes. Giving its sender up would waste them, and fetch them again.
const QUEUED_BYTES: u64 = 384 << 10;
/// The wait behind queued bytes adds at most this many timeouts.
const MAX_QUEUE_TIMEOUTS: u64 = 3;
/// Measured links jump, so each heartbeat shortens the wait by only one part in this many.
const QUEUE_DECAY: u64 = 64;

/// Higher speeds and links count as this, so that sums of them cannot overflow.
pub(super) const MAX_SPEED: u64 = 1 << 40;

const WATCHERS: usize = 3;

/// Up to this many peers send every heartbeat to all.
const SMALL_ROOM: usize = 8;

/// Keys are free, so further members must not delay the heartbeats without bound.
const MAX_ROUND: u64 = 8;

#[derive(Clone, Debug, Default)]
pub(crate) struct Member {
    pub(crate) role: Role,
    pub(crate) leaving: bool,
    pub(crate) complete: bool,
    /// The digest of the work that it has discarded.
    pub(crate) basis: u64,
    /// Millions of multiply-accumulates a second, 0 when unknown.
    pub(crate) speed: u64,
    /// Its link, in bytes per ms.
    pub(crate) link: Option<u64>,
    pub(crate) is_wireless: bool,
    pub(crate) batches: Vec<BatchRun>,
    pub(crate) side_work: SideWork,
    pub(crate) is_checking: bool,
    pub(crate) fit: FitFiles,
    pub(crate) kept: Kept,
    pub(crate) audits: Audits,
    pub(crate) avoids: Vec<NodeId>,
    /// False while it is known by hearsay only.
    pub(crate) heard: bool,
    /// When it joined.
    pub(crate) since: Time,
    gone_at: Time,
    silence: Silence,
    queue_ms: u64,
    heartbeat_seq: u64,
    /// When its last heartbeat was accepted.
    last_heartbeat: Time,
    request_seq: u64,
    /// When it last announced a result.
    last_result: Option<Time>,
}

impl Member {
    pub(crate) fn works_on(&self, piece: Piece) -> bool {
        self.side_work.piece == Some(piece)
    }

    pub(crate) fn holds_batch(&self, shard: ShardId, step: u64) -> bool {
        self.batches.iter().any(|run| run.shard == shard && (run.from..run.until).contains(&step))
    }

    /// Restarts the member's timeout. It is to be heard again within `round` beats.
    fn renew(&mut self, round: u64, now: Time, config: &Config) {
        let mut next_call = now.after(config.late_ms()).after(self.queue_ms);
        let mut timeout_from = now;
        if round > 1 && self.heard {
            next_call = next_call.after(config.quiet_interval_ms(SMALL_ROOM).saturating_mul(round));
            timeout_from = next_call;
        }
        self.gone_at = timeout_from.after(config.silent_ms).after(self.queue_ms);
        self.silence = Silence { since: now, next_call: Some(next_call), ..Silence::default() };
    }

    /// Gives the member one timeout from now at most, and calls it at `call` at the latest.
    fn suspect(&mut self, call: Time, now: Time, config: &Config) {
        self.gone_at = self.gone_at.min(now.after(config.silent_ms).after(self.queue_ms));
        self.silence.next_call = self.silence.next_call.map(|next| next.min(call));
    }

    fn next_call(&self, is_watched: bool, config: &Config) -> Option<Time> {
        let Silence { since, next_call, first_call, has_lost_link, .. } = self.silence;
        if !is_watched || first_call.is_some() {
            return next_call;
        }
        let late = since.after(config.late_ms()).after(self.queue_ms);
        next_call.map(|next| next.min(if has_lost_link { since } else { late }))
    }
}

/// The peers, this one excluded.
#[derive(Debug, Default)]
pub(crate) struct Members {
    map: BTreeMap<NodeId, Member>,
    /// The last peers that said goodbye: an overtaken heartbeat must not bring them back.
    departed: Recent<NodeId>,
    /// The members whose heartbeats have come.
    heard: usize,
    version: u64,
    /// Counts the heartbeats that changed anything else that a duty reads.
    updates: u64,
}

impl Members {
    /// Adds or renews a member. `None` if it has departed or the table is full.
    pub(crate) fn admit(&mut self, id: NodeId, now: Time, config: &Config) -> Option<&mut Member> {
        if self.departed.contains(&id) {
            return None;
        }
        if self.map.len() >= MAX_MEMBERS && !self.map.contains_key(&id) {
            return None;
        }
        let round = self.round();
        let member = self.map.entry(id).or_insert_with(|| Member {
            since: now,
            last_heartbeat: now,
            ..Member::default()
        });
        member.renew(round, now, config);
        Some(member)
    }

    /// Gives a peer that others mention one timeout to be heard. Hearsay never renews a member.
    pub(crate) fn admit_by_hearsay(&mut self, id: NodeId, now: Time, config: &Config) {
        // Half of the table stays free for peers that speak for themselves.
        if !self.contains(id)
            && self.map.len() < MAX_MEMBERS / 2
            && let Some(member) = self.admit(id, now, config)
        {
            member.silence = Silence::default();
        }
    }

    /// Records a heartbeat. Returns whether the peer is new; `None` if the heartbeat is stale.
    pub(crate) fn heartbeat(
        &mut self,
        id: NodeId,
        beat: &Heartbeat,
        now: Time,
        config: &Config,
    ) -> Option<bool> {
        let round = self.round();
        let member = self.admit(id, now, config)?;
        if beat.seq <= member.heartbeat_seq && now.since(member.last_heartbeat) < OVERTAKEN_MS {
            return None;
        }

        let speed = beat.speed.min(MAX_SPEED);
        let is_new = !member.heard;
        let changed = is_new
            || member.role != beat.role
            || member.leaving != beat.leaving
            || member.avoids != beat.avoids
            || member.basis != beat.basis
            || member.speed != speed;
        let is_update = member.complete != beat.complete
            || member.batches != beat.batches
            || member.side_work != beat.side_work
            || member.kept.full != beat.kept.full;

        member.heartbeat_seq = beat.seq;
        member.last_heartbeat = now;
        member.heard = true;
        member.renew(round, now, config);
        member.role = beat.role;
        member.leaving = beat.leaving;
        member.complete = beat.complete;
        member.basis = beat.basis;

        member.speed = speed;
        member.link = beat.link.filter(|link| *link > 0).map(|link| link.min(MAX_SPEED));
        member.is_wireless = beat.is_wireless;
        let queue_ms = member.link.and_then(|link| QUEUED_BYTES.checked_div(link)).unwrap_or(0);
        let decayed = member.queue_ms - member.queue_ms.div_ceil(QUEUE_DECAY);
        member.queue_ms =
            queue_ms.max(decayed).min(config.silent_ms.saturating_mul(MAX_QUEUE_TIMEOUTS));
        member.batches.clone_from(&beat.batches);
        member.side_work = beat.side_work;
        member.is_checking = beat.is_checking;
        member.fit = beat.fit.bounded();
        member.kept = beat.kept;
        member.audits = beat.audits;
        member.avoids.clone_from(&beat.avoids);

        self.heard += usize::from(is_new);
        self.version += u64::from(changed);
        self.updates += u64::from(is_update);
        Some(is_new)
    }

    pub(crate) fn note_announcement(&mut self, id: NodeId, now: Time) {
        if let Some(member) = self.map.get_mut(&id) {
            member.last_result = Some(now);
        }
    }

    /// Whether a heartbeat that arrives now may be older than the peer's last announcement of a result.
    pub(crate) fn has_just_announced(&self, id: NodeId, now: Time) -> bool {
        let last = self.get(id).and_then(|member| member.last_result);
        last.is_some_and(|last| now.since(last) < JITTER_MS)
    }

    /// Frees the scorer of `epoch` without waiting for its next heartbeat.
    pub(crate) fn scored(&mut self, epoch: u64) {
        for member in self.map.values_mut() {
            if member.works_on(Piece::Score(epoch)) {
                member.side_work = SideWork::default();
            }
        }
    }

    /// Whether a request with this number is newer than the last one of `id`; remembers it.
    pub(crate) fn is_new_request(&mut self, id: NodeId, seq: u64) -> bool {
        let Some(member) = self.map.get_mut(&id) else { return false };
        let is_new = seq > member.request_seq;
        member.request_seq = member.request_seq.max(seq);
        is_new
    }

    /// Removes `id` permanently. Returns its role if it was a member.
    pub(crate) fn depart(&mut self, id: NodeId) -> Option<Role> {
        self.departed.insert(id);
        self.remove(id)
    }

    fn remove(&mut self, id: NodeId) -> Option<Role> {
        self.version += 1;
        let member = self.map.remove(&id)?;
        self.heard -= usize::from(member.heard);
        Some(member.role)
    }

    /// When the next peer times out, unless it is heard.
    pub(crate) fn next_expiry(&self) -> Option<Time> {
        self.map.values().map(|member| member.gone_at).min()
    }

    /// Removes and returns the peers that have timed out.
    pub(crate) fn expire(&mut self, now: Time) -> Vec<(NodeId, Role)> {
        let gone: Vec<_> = self
            .map
            .iter()
            .filter(|(_, member)| member.gone_at <= now)
            .map(|(&id, member)| (id, member.role))
            .collect();
        for (id, _) in &gone {
            self.remove(*id);
        }
        gone
    }

    /// Grows with every change that affects the assignment.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    pub(super) fn updates(&self) -> u64 {
        self.updates
    }

    pub(crate) fn contains(&self, id: NodeId) -> bool {
        self.map.contains_key(&id)
    }

    pub(crate) fn get(&self, id: NodeId) -> Option<&Member> {
        self.map.get(&id)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.map.iter().map(|(&id, member)| (id, member))
    }

    /// The beats in which a member without news sends one heartbeat to all.
    pub(crate) fn round(&self) -> u64 {
        round_among(self.heard + 1)
    }

    /// The other members, from the one after `me` on.
    fn ring(&self, me: NodeId) -> impl DoubleEndedIterator<Item = NodeId> {
        let all = self.map.range((Excluded(me), Unbounded)).chain(self.map.range(..me));
        all.filter(|(_, member)| member.heard).map(|(id, _)| *id)
    }

    pub(crate) fn watchers(&self, me: NodeId) -> impl Iterator<Item = NodeId> {
        self.ring(me).take(WATCHERS)
    }

    /// The members that `me` watches. A small room has no watchers, because all have the short timeout anyway.
    fn watched(&self, me: NodeId) -> Vec<NodeId> {
        self.ring(me).rev().take(if self.round() > 1 { WATCHERS } else { 0 }).collect()
    }

    /// Shortens the timeout of `id`, which may still be heard through gossip.
    pub(crate) fn disconnected(&mut self, id: NodeId, now: Time, config: &Config) {
        let is_large = self.round() > 1;
        let Some(member) = self.map.get_mut(&id) else { return };
        let mut timeout_from = now;
        if is_large {
            timeout_from = now.after(config.answer_ms());
            member.suspect(timeout_from, now, config);
            member.silence.has_lost_link = true;
        }
        member.gone_at = member.gone_at.min(timeout_from.after(config.disconnected_ms));
    }

    /// Another peer has called `id`. Unless that brings an answer, this one calls too.
    pub(crate) fn reported(&mut self, id: NodeId, is_linked: bool, now: Time, config: &Config) {
        let Some(member) = self.map.get_mut(&id) else { return };
        let Silence { since, first_call, has_lost_link, .. } = member.silence;
        // An answer may overtake its call.
        if first_call.is_none() && (has_lost_link || now.since(since) >= config.answer_ms()) {
            member.suspect(now.after(config.answer_ms()), now, config);
            // One that was heard through others can only be called through them.
            member.silence.is_reported = is_linked || has_lost_link;
        }
    }

    pub(crate) fn next_call(&self, me: NodeId, config: &Config) -> Option<Time> {
        let watched = self.watched(me);
        self.iter().filter_map(|(id, member)| member.next_call(watched.contains(&id), config)).min()
    }

    /// The calls that are due. Each is repeated until it is answered.
    pub(crate) fn take_calls(&mut self, me: NodeId, now: Time, config: &Config) -> Calls {
        let watched = self.watched(me);
        let repeat_ms = config.heartbeat_ms.max(1);
        // The members before the lost ones on the ring may have no watcher left, as after a partition.
        let watches_all = !watched.is_empty()
            && watched.iter().all(|&id| {
                let first_call = self.get(id).and_then(|member| member.silence.first_call);
                first_call.is_some_and(|at| now.since(at) >= repeat_ms)
            });

        let mut calls = Calls::default();
        for (id, member) in &mut self.map {
            let next = member.next_call(watches_all || watched.contains(id), config);
            if next.is_none_or(|next| now < next) {
                continue;
            }
            member.suspect(now, now, config);
            member.silence.first_call.get_or_insert(now);
            member.silence.next_call = Some(now.after(repeat_ms));
            // A liar must not keep a watcher from telling the others.
            let is_reported = member.silence.is_reported && !watched.contains(id);
            if is_reported || calls.before_all.len() == MAX_LIST {
                calls.directly.push(*id);
            } else {
                calls.before_all.push(*id);
            }
        }
        calls
    }
}

/// The beats in which each of `peers` is heard once, so that all together cost as much as a small room.
pub(crate) fn round_among(peers: usize) -> u64 {
    (peers.div_ceil(SMALL_ROOM) as u64).clamp(1, MAX_ROUND)
}

/// What has happened since a member was last heard.
#[derive(Clone, Copy, Debug, Default)]
struct Silence {
    since: Time,
    /// When to call the member; `None` if it is known by hearsay only.
    next_call: Option<Time>,
    first_call: Option<Time>,
    has_lost_link: bool,
    /// Whether another peer has called it before all, so that this one need not.
    is_reported: bool,
}

/// The members to call now.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Calls {
    pub(crate) before_all: Vec<NodeId>,
    pub(crate) directly: Vec<NodeId>,
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId([1; 32]);

    fn beat(seq: u64) -> Heartbeat {
        Heartbeat { seq, speed: 7, ..crate::testing::heartbeat() }
    }

    #[test]
    fn a_repeated_goodbye_brings_no_other_peer_back() {
        let mut members = Members::default();
        let [first, second] = [1, 2].map(|byte| NodeId([byte; 32]));
        members.depart(first);
        for _ in 0..2 * MAX_MEMBERS {
            members.depart(second);
        }
        assert!(members.admit(first, Time(0), &Config::default()).is_none());
    }

    #[test]
    fn silence_ends_membership_and_a_sign_of_life_renews_it() {
        let config = Config::default();
        let mut members = Members::default();
        assert_eq!(members.heartbeat(A, &beat(1), Time(0), &config), Some(true));
        assert_eq!(members.heartbeat(A, &beat(2), Time(2_000), &config), Some(false));
        assert!(members.expire(Time(4_499)).is_empty());
        assert_eq!(members.expire(Time(4_500)), [(A, Role::Worker)]);
        assert_eq!(members.heartbeat(A, &beat(3), Time(5_000), &config), Some(true));
    }

    #[test]
    fn a_peer_on_a_weak_link_may_be_silent_for_longer_but_not_for_ever() {
        let timeout = |link| {
            let mut members = Members::default();
            for seq in [1, 2] {
                let beat = Heartbeat { speed: 1, link: Some(link), ..beat(seq) };
                members.heartbeat(A, &beat, Time(0), &Config::default());
            }
            members.next_expiry().unwrap().0
        };
        assert_eq!([125_000, 384, 1].map(timeout), [2_503, 3_524, 10_000]);
    }

    #[test]
    fn an_overtaken_heartbeat_is_dropped() {
        let config = Config::default();
        let mut members = Members::default();
        members.heartbeat(A, &beat(5), Time(0), &config);
        assert_eq!(members.heartbeat(A, &beat(4), Time(1), &config), None);
        assert!(members.is_new_request(A, 3) && !members.is_new_request(A, 3));
    }

    #[test]
    fn one_wrong_number_does_not_silence_a_peer_for_good() {
        let config = Config::default();
        let mut members = Members::default();
        members.heartbeat(A, &beat(u64::MAX), Time(0), &config);
        assert_eq!(members.heartbeat(A, &beat(2), Time(OVERTAKEN_MS - 1), &config), None);
        assert!(members.heartbeat(A, &beat(3), Time(OVERTAKEN_MS), &config).is_some());
        assert!(members.heartbeat(A, &beat(4), Time(OVERTAKEN_MS + 1), &config).is_some());
    }

    #[test]
    fn hearsay_keeps_nobody_alive() {
        let config = Config::default();
        let mut members = Members::default();
        members.admit_by_hearsay(A, Time(0), &config);
        assert!(members.get(A).is_some_and(|member| !member.heard));
        members.admit_by_hearsay(A, Time(2_000), &config);
        assert_eq!(members.expire(Time(2_500)), [(A, Role::Worker)]);
    }
}
