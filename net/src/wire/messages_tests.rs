//! Tests of message encoding: round trips, pinned bytes and limits.

use ffp2p_proto::{
    Account, Batch, BatchRun, BlobRef, Cause, Change, Checkpoint, Claim, Comparison, Depth,
    Discard, FitFiles, Hash, Heartbeat, Kept, Lease, MAX_LIST, Outcome, OwnWork, Page, Piece,
    Receipt, Role, Scope, Score, ShardId, SideWork, Span, Tally, Task, Term,
};

use super::*;
use crate::wire::about::{AboutData, Progress};
use crate::wire::heartbeats::Broadcast;
use crate::wire::limits::MAX_AUDIENCE;
use crate::wire::pinned;

fn blob(byte: u8) -> BlobRef {
    BlobRef { hash: Hash([byte; 32]), size: 70_000 }
}

fn heartbeat() -> Message {
    let owner = NodeId([2; 32]);
    Message::Heartbeat(Heartbeat {
        seq: 300,
        role: Role::Worker,
        leaving: false,
        complete: true,
        basis: 5,
        ledger: 6,
        speed: 1_000,
        link: Some(500),
        is_wireless: true,
        leases: vec![
            Lease { task: Task::Shard(ShardId(1)), term: Term(3), owner, from: 64 },
            branch(),
        ],
        progress: vec![(ShardId(1), 96)],
        held: vec![checkpoint()],
        changes: vec![change(Some(2))],
        batches: vec![BatchRun { shard: ShardId(1), from: 90, until: 96 }],
        scores: vec![score()],
        side_work: SideWork { piece: Some(Piece::Score(2)), is_long: true },
        is_checking: true,
        fit: FitFiles { inputs: Some(blob(4)), result: None, is_computed: false },
        kept: Kept { batches: 9, checkpoints: 70_000, on_disk: true, full: false },
        avoids: Vec::new(),
        audits: ffp2p_proto::Audits { checked: 3, unchecked: 1, probed: 2 },
    })
}

fn checkpoint() -> Checkpoint {
    let shard = ShardId(1);
    let by = NodeId([2; 32]);
    Checkpoint { shard, step: 64, blob: blob(7), by, loss_micro: 693_147, basis: 5, from: 6 }
}

fn change(branch: Option<u16>) -> Change {
    let shard = ShardId(1);
    let by = NodeId([2; 32]);
    Change { shard, chapter: 3, branch, blob: blob(8), by, loss_micro: 693_147, basis: 5, from: 6 }
}

fn branch() -> Lease {
    let task = Task::Branch { chapter: 3, branch: 0 };
    Lease { task, term: Term(1), owner: NodeId([1; 32]), from: 300 }
}

fn score() -> Score {
    Score { epoch: 1, samples: 1_000, softmax_correct: 900, other_correct: 910 }
}

fn batch(step: u64) -> Batch {
    Batch { shard: ShardId(1), step, blob: blob(9) }
}

fn lease() -> Lease {
    Lease { task: Task::Shard(ShardId(0)), term: Term(1), owner: NodeId([1; 32]), from: 0 }
}

const SCOPE: Scope =
    Scope { chapter: 70_000, since: 70_000, depth: Depth::AllLayers, branch: Some(2) };

fn receipt() -> Receipt {
    let claim = Claim {
        shard: ShardId(1),
        branch: Some(2),
        by: NodeId([2; 32]),
        from: u64::MAX,
        hash: blob(8).hash,
    };
    Receipt {
        checker: NodeId([1; 32]),
        machine: [3; 32],
        number: 3,
        scope: SCOPE,
        basis: u64::MAX,
        outcome: Outcome::Unconfirmed,
        comparison: Some(Comparison {
            claim,
            found: blob(9).hash,
            starts: u64::MAX,
            is_direct: true,
            is_contested: false,
        }),
        makers: vec![u64::MAX; 32],
        own_work: OwnWork::Absent,
        signature: vec![7; 64],
    }
}

fn page(accounts: usize, receipts: usize) -> Page {
    let machine = NodeId([2; 32]);
    let tally = Tally {
        accounts: vec![Account { machine, first: SCOPE, last: SCOPE }; accounts],
        covered: vec![64, 32],
        inherited: 32,
        rates: [(5, 0)].into(),
        discards: [Discard { chapter: 1, cause: Cause::Machine(machine) }].into(),
    };
    Page { tally, receipts: vec![receipt(); receipts] }
}

#[test]
fn the_largest_page_of_a_ledger_fits_into_a_message() {
    let message = |accounts, receipts| Message::Ledger {
        page: Box::new(page(accounts, receipts)),
        digest: 0,
    };
    assert!(
        message(512, 32).is_bounded()
            && !message(513, 32).is_bounded()
            && !message(512, 33).is_bounded()
    );
    let room_for_discards = 128 * 40;
    assert!(encode(&message(512, 32), MAX_MESSAGE - room_for_discards).is_ok());
}

fn every_kind() -> Vec<Message> {
    vec![
        heartbeat(),
        Message::Leases(vec![lease(), branch()]),
        Message::Checkpoints(vec![checkpoint()]),
        Message::Changes(vec![change(Some(2))]),
        Message::Merged { checkpoint: checkpoint(), mean: change(None) },
        Message::Score(score()),
        Message::Goodbye,
        Message::Request {
            seq: 1,
            reader: ShardId(2),
            shards: vec![ShardId(1)],
            from: 0,
            until: 32,
        },
        Message::Announce { basis: 5, batches: vec![batch(5)] },
        Message::Provenance(vec![Span {
            shard: ShardId(0),
            first: 0,
            last: 4,
            by: NodeId([1; 32]),
        }]),
        Message::Receipt(Box::new(receipt())),
        Message::LedgerWanted(vec![(NodeId([1; 32]), 3)]),
        Message::Ledger { page: Box::new(page(1, 1)), digest: 6 },
        Message::Alive,
        Message::Call(vec![NodeId([1; 32])]),
        Message::Posted,
        Message::ScorePart(ffp2p_proto::ScorePart { number: 3, score: score(), details: vec![7] }),
    ]
}

/// The name of a kind of message in its fixture. A new kind needs one in [`every_kind`], too.
fn kind(message: &Message) -> &'static str {
    match message {
        Message::Heartbeat(_) => "Heartbeat",
        Message::Leases(_) => "Leases",
        Message::Checkpoints(_) => "Checkpoints",
        Message::Changes(_) => "Changes",
        Message::Merged { .. } => "Merged",
        Message::Score(_) => "Score",
        Message::Goodbye => "Goodbye",
        Message::Request { .. } => "Request",
        Message::Announce { .. } => "Announce",
        Message::Provenance(_) => "Provenance",
        Message::Receipt(_) => "Receipt",
        Message::LedgerWanted(_) => "LedgerWanted",
        Message::Ledger { .. } => "Ledger",
        Message::Alive => "Alive",
        Message::Call(_) => "Call",
        Message::Posted => "Posted",
        Message::ScorePart(_) => "ScorePart",
    }
}

fn numbered(message: Message, audience: usize) -> Numbered {
    let audience = Audience::of(std::iter::repeat_n(NodeId([3; 32]), audience));
    Numbered { number: 9, audience: Some(audience), body: Broadcast::Full(message) }
}

fn about() -> About {
    let data = AboutData {
        kind: "digits".to_owned(),
        form: "28 x 28 grey".to_owned(),
        classes: 10,
        samples: Some((60_000, 10_000)),
        manifest: 5_000,
    };
    let progress = Progress { permille: 456, workers: 3, millisteps: 12_345 };
    let run = Some("cats".to_owned());
    About { node: "attic".to_owned(), run, age_seconds: 61, progress, data: Some(data) }
}

#[test]
fn every_message_round_trips() {
    for message in every_kind() {
        let bytes = encode(&message, MAX_BROADCAST).unwrap();
        assert_eq!(decode(&bytes), Ok(message));
    }
}

#[test]
fn the_bytes_of_every_message_are_pinned() {
    let bytes = |message: &Message| (kind(message), encode(message, MAX_MESSAGE).unwrap());
    let mut all: Vec<_> = every_kind().iter().map(bytes).collect();
    all.push(("broadcast", encode_broadcast(&numbered(Message::Goodbye, 1)).unwrap()));
    pinned::check("messages.txt", &all);
}

#[test]
fn the_bytes_of_descriptions_and_lists_of_peers_are_pinned() {
    let addresses = ["/ip4/10.0.0.1/tcp/4001", "/ip6/fd00::1/tcp/4477"];
    let addresses = addresses.map(|address| address.parse().unwrap()).to_vec();
    let peers = [PeerAddresses { node: NodeId([3; 32]), addresses }];
    let all = [
        ("about", encode_about(&about()).unwrap()),
        ("about-without-data", encode_about(&About { data: None, ..about() }).unwrap()),
        ("peers", encode_peers(&peers).unwrap()),
    ];
    pinned::check("descriptions.txt", &all);
}

#[test]
fn a_truncated_message_is_refused() {
    let bytes = encode(&heartbeat(), MAX_BROADCAST).unwrap();
    for len in 0..bytes.len() {
        assert!(decode(&bytes[..len]).is_err(), "{len} of {} bytes were read", bytes.len());
    }
}

#[test]
fn trailing_bytes_are_refused() {
    let mut bytes = encode(&Message::Goodbye, MAX_BROADCAST).unwrap();
    bytes.push(0);
    assert_eq!(decode(&bytes), Err(WireError::Trailing(1)));
}

#[test]
fn a_list_that_claims_to_be_huge_is_refused() {
    let leases = 1;
    let claim = [leases, 253, 255, 255, 255, 255, 255, 255, 255, 127];
    assert!(matches!(decode(&claim), Err(WireError::Malformed(_))));
}

#[test]
fn a_list_beyond_its_bound_is_refused() {
    let long = Message::Announce { basis: 5, batches: vec![batch(0); MAX_LIST + 1] };
    let bytes = encode(&long, MAX_MESSAGE).unwrap();
    assert_eq!(decode(&bytes), Err(WireError::Unbounded));
    let shards = vec![ShardId(0); MAX_LIST + 1];
    let long = Message::Request { seq: 1, reader: ShardId(1), shards, from: 0, until: 1 };
    let bytes = encode(&long, MAX_MESSAGE).unwrap();
    assert_eq!(decode(&bytes), Err(WireError::Unbounded));
}

#[test]
fn a_broadcast_is_read_within_the_same_bounds() {
    let bytes = encode_broadcast(&numbered(heartbeat(), MAX_AUDIENCE)).unwrap();
    assert_eq!(decode_broadcast(&bytes), Ok(numbered(heartbeat(), MAX_AUDIENCE)));
    for len in 0..bytes.len() {
        assert!(decode_broadcast(&bytes[..len]).is_err(), "{len} of {} were read", bytes.len());
    }
    let longer = [&bytes[..], &[0]].concat();
    assert_eq!(decode_broadcast(&longer), Err(WireError::Trailing(1)));
    let long = Message::Announce { basis: 5, batches: vec![batch(0); MAX_LIST + 1] };
    for unbounded in [numbered(long, 0), numbered(Message::Goodbye, MAX_AUDIENCE + 1)] {
        let bytes = to_bytes(&unbounded, MAX_MESSAGE).unwrap();
        assert_eq!(decode_broadcast(&bytes), Err(WireError::Unbounded));
    }
    let large = Message::Announce { basis: 5, batches: vec![batch(0); 2 * MAX_LIST] };
    let result = encode_broadcast(&numbered(large, 0));
    assert!(matches!(result, Err(WireError::TooLarge { max: MAX_BROADCAST, .. })));
}

#[test]
fn a_message_beyond_the_cap_is_not_sent() {
    let result = encode(&Message::Announce { basis: 5, batches: vec![batch(0); MAX_LIST] }, 1_024);
    assert!(matches!(result, Err(WireError::TooLarge { max: 1_024, .. })));
    assert!(matches!(decode(&vec![0; MAX_MESSAGE + 1]), Err(WireError::TooLarge { .. })));
}

#[test]
fn a_description_round_trips_unless_unprintable() {
    let about = about();
    let bytes = encode_about(&about).unwrap();
    assert_eq!(decode_about(&bytes), Ok(about.clone()));
    assert_eq!(decode_about(&[&bytes[..], &[0]].concat()), Err(WireError::Trailing(1)));
    for len in 0..bytes.len() {
        assert!(decode_about(&bytes[..len]).is_err(), "{len} of {} were read", bytes.len());
    }
    let bell = About { node: "at\u{7}tic".to_owned(), ..about.clone() };
    let bytes = to_bytes(&bell, MAX_MESSAGE).unwrap();
    assert_eq!(decode_about(&bytes), Err(WireError::Unprintable));
    let long = About { node: "x".repeat(MAX_ABOUT), ..about };
    assert!(matches!(encode_about(&long), Err(WireError::TooLarge { max: MAX_ABOUT, .. })));
}

#[test]
fn peers_read_back_and_garbage_addresses_are_left_out() {
    let good: Multiaddr = "/ip4/10.0.0.1/tcp/4001".parse().unwrap();
    let listed = vec![PeerAddresses { node: NodeId([3; 32]), addresses: vec![good.clone()] }];
    assert_eq!(decode_peers(&encode_peers(&listed).unwrap()), Ok(listed.clone()));
    let raw: RawPeers = vec![(NodeId([3; 32]), vec![vec![0xff; 9], good.to_vec()])];
    let bytes = to_bytes(&raw, MAX_MESSAGE).unwrap();
    assert_eq!(decode_peers(&bytes), Ok(listed));
    let many: RawPeers = vec![(NodeId([3; 32]), Vec::new()); MAX_PEERS_LISTED + 1];
    let bytes = to_bytes(&many, MAX_MESSAGE).unwrap();
    assert_eq!(decode_peers(&bytes), Err(WireError::Unbounded));
}
