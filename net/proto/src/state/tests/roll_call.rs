//! Tests of the heartbeats and calls in rooms of many idle peers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::super::State;
use crate::testing::chain;
use crate::timers::TICK_MS;
use crate::{Config, Input, Message, NodeId, Notice, Output, Role, Time};

const STEP_MS: u64 = 50;

/// Long enough for the pauses between heartbeats to reach their longest.
const CALM_MS: u64 = 12_000;

fn id(number: usize) -> NodeId {
    NodeId([number as u8; 32])
}

/// Onlookers on a network without delay. Broadcasts are relayed around missing links.
#[derive(Default)]
struct Room {
    peers: Vec<State>,
    now: u64,
    frozen: BTreeSet<usize>,
    /// Pairs without a link, in both orders.
    unlinked: BTreeSet<(usize, usize)>,
    delivered: u64,
    /// When each peer gave each other one up.
    deaths: BTreeMap<(usize, NodeId), u64>,
}

impl Room {
    fn calm(count: usize) -> Self {
        let start = |at| {
            State::with_plan(id(at), Role::Onlooker, chain(1, 40, 10), Config::default(), Time(0))
        };
        let mut room = Self { peers: (0..count).map(start).collect(), ..Self::default() };
        for at in 0..count {
            for to in (0..count).filter(|to| *to != at) {
                room.give(at, Input::Connected(id(to)));
            }
        }
        room.pass(CALM_MS);
        room
    }

    fn give(&mut self, at: usize, input: Input) {
        let mut inputs = VecDeque::from([(at, input)]);
        while let Some((at, input)) = inputs.pop_front() {
            if self.frozen.contains(&at) {
                continue;
            }
            for output in self.peers[at].handle(input, Time(self.now)) {
                let mut post = |to, message| {
                    self.delivered += 1;
                    inputs.push_back((to, Input::Received { from: id(at), message }));
                };
                if let Output::Broadcast(message) = output {
                    for to in (0..self.peers.len()).filter(|to| *to != at) {
                        post(to, message.clone());
                    }
                } else if let Output::Send { to, message } = output {
                    let to = usize::from(to.0[0]);
                    if !self.unlinked.contains(&(at, to)) {
                        post(to, message);
                    }
                } else if let Output::Notify(Notice::PeerLeft { peer, .. }) = output {
                    self.deaths.insert((at, peer), self.now);
                }
            }
        }
    }

    /// Returns the messages that a peer has received meanwhile, on average.
    fn pass(&mut self, ms: u64) -> u64 {
        self.delivered = 0;
        for _ in 0..ms / STEP_MS {
            self.now += STEP_MS;
            for at in 0..self.peers.len() {
                if self.peers[at].next_wakeup() <= Time(self.now) {
                    self.give(at, Input::Wakeup);
                }
            }
        }
        self.delivered / self.peers.len() as u64
    }

    fn unlink(&mut self, one: usize, other: usize) {
        for (at, peer) in [(one, other), (other, one)] {
            self.unlinked.insert((at, peer));
            self.give(at, Input::Disconnected(id(peer)));
        }
    }

    /// Checks that all others give up exactly the frozen peers within `ms`.
    fn buries_within(&mut self, ms: u64) {
        self.pass(ms);
        let living = (0..self.peers.len()).filter(|at| !self.frozen.contains(at));
        let pairs = living.flat_map(|at| self.frozen.iter().map(move |dead| (at, id(*dead))));
        let expected: Vec<_> = pairs.collect();
        assert!(self.deaths.keys().eq(&expected), "{:?}", self.deaths);
        self.pass(CALM_MS);
        assert!(self.deaths.keys().eq(&expected), "{:?}", self.deaths);
    }
}

#[test]
fn a_peer_hears_about_as_much_among_64_as_among_8() {
    let [small, large] = [8, 64].map(|count| {
        let mut room = Room::calm(count);
        let heard = room.pass(CALM_MS);
        assert!(room.deaths.is_empty());
        heard
    });
    assert_eq!(small, 7 * CALM_MS / Config::default().heartbeat_interval_ms(7));
    assert!(2 * large <= 3 * small, "{large} against {small}");
}

#[test]
fn frozen_peers_are_given_up_within_two_timeouts_even_if_their_watchers_are_among_them() {
    let silent_ms = Config::default().silent_ms;
    for (count, frozen, ms) in
        [(8, 3..4, silent_ms + TICK_MS), (24, 3..4, 2 * silent_ms), (24, 5..17, 2 * silent_ms)]
    {
        let mut room = Room::calm(count);
        room.frozen.extend(frozen);
        room.buries_within(ms);
    }
}

#[test]
fn a_killed_peer_is_given_up_soon_and_only_its_watchers_call_it_before_all() {
    let mut room = Room::calm(32);
    room.frozen.insert(9);
    for at in (0..32).filter(|at| *at != 9) {
        room.unlink(at, 9);
    }
    let heard = room.pass(2 * Config::default().disconnected_ms);
    assert!(heard < 50, "{heard}");
    room.buries_within(0);
}

#[test]
fn a_liar_and_broken_links_get_nobody_declared_dead() {
    let mut room = Room::calm(24);
    room.unlink(4, 5);
    room.unlink(4, 15);
    room.pass(1_000);
    // The victims hear nothing of it.
    let victims = [id(4), id(5), id(20)];
    for _ in 0..40 {
        for at in [1, 2, 15, 16] {
            room.give(
                at,
                Input::Received { from: id(0), message: Message::Call(victims.to_vec()) },
            );
        }
        room.pass(300);
    }
    room.buries_within(CALM_MS);
}

#[test]
fn calls_get_no_more_heartbeats_than_a_small_room_has() {
    let mut room = Room::calm(16);
    let mut heartbeats = 0;
    for now in (CALM_MS..CALM_MS + 7_500).step_by(10) {
        let input = Input::Received { from: id(0), message: Message::Call(vec![id(1)]) };
        let outputs = room.peers[1].handle(input, Time(now));
        heartbeats += outputs
            .iter()
            .filter(|it| matches!(it, Output::Broadcast(Message::Heartbeat(_))))
            .count();
    }
    assert!((10..=15).contains(&heartbeats), "{heartbeats}");
}

#[test]
fn news_reaches_all_with_the_next_beat() {
    let mut room = Room::calm(32);
    // Neither speed is urgent after the first.
    for speed in [100, 150, 200] {
        room.give(7, Input::Speed(speed));
        room.pass(Config::default().heartbeat_interval_ms(31));
        assert_eq!(room.peers[20].known.members().get(id(7)).map(|it| it.speed), Some(speed));
        room.pass(CALM_MS / 2);
    }
}
