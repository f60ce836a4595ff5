//! When this peer's heartbeats go out, and to whom.
//!
//! In a large room, news goes to all with the next beat. The pauses between further heartbeats then double, as in
//! Trickle (RFC 6206), and the beats between them are signs of life to the [watchers](crate::known::members).
//!
//! A peer that trains a branch, has the model, or is paused in a run whose peers lease chapters, wakes only for
//! heartbeats and timeouts. The pauses grow to one beat for every eight members. A trainer's progress is paced by the
//! number of trainers instead.

use std::collections::BTreeSet;

use super::State;
use crate::known::Known;
use crate::known::members::round_among;
use crate::{Heartbeat, Message, NodeId, Output, ShardId, Time};

#[derive(Debug, Default)]
pub(super) struct Beats {
    /// What the last periodic heartbeat said, without its progress, if this peer was at rest or inside a branch then.
    /// `None` once there is news.
    last_status: Option<Heartbeat>,
    /// In a large room, the news and the progress of the last periodic heartbeat.
    told: Option<(Heartbeat, Vec<(ShardId, u64)>)>,
    /// The beats since the last periodic heartbeat.
    beats: u64,
    /// The beats from one periodic heartbeat to the next.
    stride: u64,
    /// Whether a peer waits for a heartbeat.
    is_called: bool,
    answered: Option<Time>,
}

impl Beats {
    /// Counts a beat. Returns whether it is a heartbeat to all.
    fn is_for_all(&mut self, known: &Known, is_urgent: bool) -> bool {
        let is_called = std::mem::take(&mut self.is_called);
        if is_called {
            self.answered = Some(known.now());
        }
        let round = known.members().round();
        if round == 1 {
            self.told = None;
            return true;
        }

        let (news, progress) = (news(known), known.own_progress());
        let has_news = self.told.as_ref().is_none_or(|(told, _)| *told != news);
        let mut stride = self.stride.min(round);
        if self.told.as_ref().is_some_and(|(_, told)| *told != progress) {
            // However few train, the others see the run advance.
            let trainers: BTreeSet<_> = known.leases().iter().map(|lease| lease.owner).collect();
            stride = stride.min(round_among(trainers.len()));
        }
        self.beats += 1;

        if !(has_news || is_urgent || is_called || self.beats >= stride) {
            return false;
        }

        self.stride = if has_news { 1 } else { round.min(2 * self.stride) };
        self.beats = 0;
        self.told = Some((news, progress));
        true
    }
}

/// What only this peer can tell. Others announce their leases and scores themselves.
fn news(known: &Known) -> Heartbeat {
    let mut status = known.status();
    status.leases.retain(|lease| lease.owner == known.me());
    status.scores.clear();
    status
}

impl State {
    /// Sends the calls that are due, and a beat if one is. Without news, that is after `slow_ms`, if given.
    pub(super) fn beat(&mut self, slow_ms: Option<u64>) {
        let calls = self.known.take_calls();
        if !calls.before_all.is_empty() {
            self.outputs.push(Output::Broadcast(Message::Call(calls.before_all)));
        }
        for to in calls.directly {
            self.outputs.push(Output::Send { to, message: Message::Call(vec![to]) });
        }

        let usual_ms = self.known.heartbeat_interval_ms();
        // Building a status costs as much as a heartbeat.
        let slow_ms = slow_ms.filter(|slow_ms| *slow_ms > usual_ms);
        let last_status = &mut self.beats.last_status;
        last_status.take_if(|last| slow_ms.is_none() || *last != self.known.status());
        let pause_ms = if last_status.is_some()
            && let Some(slow_ms) = slow_ms
        {
            slow_ms
        } else {
            usual_ms
        };
        let is_urgent = self.timers.is_beat_urgent();
        if !self.timers.beat(self.known.now(), pause_ms) {
            return;
        }

        *last_status = slow_ms.map(|_| self.known.status());
        if self.beats.is_for_all(&self.known, is_urgent) {
            let heartbeat = self.heartbeat();
            return self.outputs.push(Output::Broadcast(heartbeat));
        }
        for to in self.known.members().watchers(self.known.me()) {
            self.outputs.push(Output::Send { to, message: Message::Alive });
        }
    }

    /// A peer misses these members.
    pub(super) fn on_call(&mut self, called: Vec<NodeId>) {
        let now = self.known.now();
        for id in called {
            if id != self.known.me() {
                self.known.reported(id);
                continue;
            }
            self.beats.is_called = true;
            // However often it is called, it sends no more than in a small room.
            let usual_ms = self.known.heartbeat_interval_ms();
            if self.beats.answered.is_none_or(|at| now.since(at) >= usual_ms) {
                self.timers.beat_now(now);
            }
        }
    }
}
