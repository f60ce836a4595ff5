//! Finds silent members at a cost that does not grow with the room.
//!
//! In a large room, a peer without news shows signs of life only to its **watchers**, the next few on the ring of keys.
//! A watcher that misses them **calls** the peer before all, and it answers with a heartbeat to all.
//!
//! Rule: another peer's call only makes this one call too. A member is given up only if it has not answered this peer's own call.

use std::ops::Bound::{Excluded, Unbounded};

use super::{Member, Members};
use crate::{Config, MAX_LIST, NodeId, Time};

const WATCHERS: usize = 3;

/// Up to this many peers send every heartbeat to all.
const SMALL_ROOM: usize = 8;

/// Keys are free, so further members must not delay the heartbeats without bound.
const MAX_ROUND: u64 = 8;

/// The beats in which each of `peers` is heard once, so that all together cost as much as a small room.
pub(crate) fn round_among(peers: usize) -> u64 {
    (peers.div_ceil(SMALL_ROOM) as u64).clamp(1, MAX_ROUND)
}

/// What has happened since a member was last heard.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Silence {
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

impl Member {
    /// Restarts the member's timeout. It is to be heard again within `round` beats.
    pub(super) fn renew(&mut self, round: u64, now: Time, config: &Config) {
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

impl Members {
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
