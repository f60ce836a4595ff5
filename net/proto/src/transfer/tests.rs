//! Seeded downloads over one shared link, with gaps, partial holders and a malicious one.

use std::collections::{BTreeSet, VecDeque};

use super::*;
use crate::sim::Rng;

const WHOLE: NodeId = NodeId([1; 32]);
const PARTIAL: NodeId = NodeId([2; 32]);
const LIAR: NodeId = NodeId([3; 32]);

#[derive(Debug, Default)]
struct Outcome {
    len: u64,
    moved: u64,
    longest_wait_ms: u64,
    banned: Vec<NodeId>,
}

fn download(seed: u64, holders: &[NodeId], cuts: u64) -> Outcome {
    let mut rng = Rng::new(seed, "transfer");
    let len = rng.between(20 * PIECE, 40 * PIECE);
    let bytes_per_ms = rng.between(100, 2500);
    let mut cuts: BTreeSet<u64> = (0..cuts).map(|_| rng.below(len)).collect();
    let mut schedule = Schedule::new(len, NodeId([seed as u8; 32]));
    let mut outcome = Outcome { len, ..Outcome::default() };
    let mut link = VecDeque::new();
    let mut spoilt = BTreeSet::new();
    let mut now = Time(0);
    while !schedule.is_done() {
        assert!(now.0 < 10_000_000, "seed {seed} does not end");
        for &holder in holders {
            schedule.set_holder(holder, if holder == PARTIAL { &[0x55; 9] } else { &[] });
        }
        link.extend(std::iter::from_fn(|| schedule.next_request(now)));
        assert!(link.len() <= MAX_REQUESTS);
        if cuts.first().is_some_and(|cut| schedule.received() >= *cut) {
            cuts.pop_first();
            for lost in link.drain(..) {
                outcome.moved += lost.len;
                schedule.failed(lost, now);
            }
            schedule.retain_holders(|_| false);
            assert_eq!((schedule.holders(), schedule.next_request(now)), (0, None));
        }
        now.0 += 1;
        let Some(request) = link.pop_front() else { continue };
        assert!(request.from != PARTIAL || request.piece() % 2 == 1);
        now.0 += request.len / bytes_per_ms;
        outcome.moved += request.len;
        outcome.longest_wait_ms = outcome.longest_wait_ms.max(now.since(request.sent));
        for block in request.offset / BLOCK..(request.offset + request.len).div_ceil(BLOCK) {
            spoilt.remove(&block);
            spoilt.extend((request.from == LIAR).then_some(block));
        }
        if let Some(piece) = schedule.arrived(request, now) {
            schedule.verdict(piece, spoilt.iter().all(|block| block / 64 != piece as u64));
        }
    }
    assert!(spoilt.is_empty() && schedule.received() == len);
    Outcome { banned: schedule.banned, ..outcome }
}

#[test]
fn five_cuts_waste_little_and_the_queue_stays_short() {
    for seed in 0..40 {
        let whole = download(seed, &[WHOLE, PARTIAL], 0);
        assert!(whole.moved == whole.len && whole.longest_wait_ms < 700, "{seed}: {whole:?}");
        let cut = download(seed, &[WHOLE, PARTIAL], 5);
        assert!(cut.moved * 100 <= cut.len * 110 && cut.banned.is_empty(), "{seed}: {cut:?}");
    }
}

#[test]
fn only_the_sender_of_false_pieces_is_banned() {
    for seed in 0..40 {
        let outcome = download(seed, &[WHOLE, PARTIAL, LIAR], seed % 3);
        assert!(outcome.banned.iter().all(|peer| *peer == LIAR), "{seed}: {outcome:?}");
        assert!(outcome.moved <= outcome.len + 10 * PIECE, "{seed}: {outcome:?}");
    }
}

#[test]
fn a_restart_keeps_the_blocks_of_an_unfinished_piece() {
    let mut content = vec![0; PIECE as usize];
    content[..3 * BLOCK as usize].fill(7);
    let mut schedule = Schedule::new(PIECE, PARTIAL);
    schedule.resume(0, &content);
    schedule.set_holder(WHOLE, &[]);
    assert_eq!(schedule.received(), 3 * BLOCK);
    assert_eq!(schedule.next_request(Time(0)).unwrap().offset, 3 * BLOCK);
}

#[test]
fn urgent_bytes_come_first_and_only_once() {
    let mut schedule = Schedule::new(9 * PIECE + 5, NodeId([1; 32]));
    schedule.set_holder(NodeId([2; 32]), &[]);
    let wanted = [(7 * PIECE + 3 * BLOCK - 1, 2), (9 * PIECE, 5), (2 * PIECE + BLOCK, BLOCK)];
    assert!(wanted.iter().all(|(offset, len)| !schedule.prioritize(*offset, *len)));
    let first = Vec::from_iter(std::iter::from_fn(|| schedule.next_request(Time(0))));
    let ranges = Vec::from_iter(first.iter().map(|request| (request.offset, request.len)));
    assert_eq!(ranges, [(7 * PIECE + 2 * BLOCK, 2 * BLOCK), wanted[1], wanted[2]]);
    let mut first = first.into_iter();
    let mut bytes = 0;
    while let Some(request) = first.next().or_else(|| schedule.next_request(Time(0))) {
        bytes += request.len;
        if let Some(piece) = schedule.arrived(request, Time(1)) {
            schedule.verdict(piece, true);
        }
        assert!(schedule.prioritize(request.offset, request.len));
    }
    assert!(schedule.is_done() && bytes == 9 * PIECE + 5);
}

#[test]
fn on_demand_only_the_blocks_that_are_read_travel() {
    let mut schedule = Schedule::new(9 * PIECE, NodeId([1; 32]));
    schedule.set_holder(WHOLE, &[]);
    schedule.set_on_demand(true);
    assert!(schedule.next_request(Time(0)).is_none() && schedule.is_idle());
    schedule.prioritize(PIECE + BLOCK, 10);
    let request = schedule.next_request(Time(0)).unwrap();
    assert!((request.offset, request.len) == (PIECE + BLOCK, BLOCK) && !schedule.is_idle());
    schedule.arrived(request, Time(1));
    assert!(schedule.next_request(Time(1)).is_none() && schedule.is_idle());
    schedule.set_on_demand(false);
    assert!(schedule.next_request(Time(1)).is_some());
}
