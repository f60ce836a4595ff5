//! Attacks by a peer inside the run that trains nothing.
//!
//! Rule: an attack costs only time. Every honest node ends with the model of `train`.

mod attacker;
mod features;
mod liar;
mod merging;

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use attacker::{Attack, Attacker};
use ffp2p::{
    data::Data,
    events::Event,
    node::{Ending, Node},
    spec::{Placement, Run, Spec},
    train::{TrainOptions, train},
};
use ffp2p_proto::{
    AUDIT_ALL, Batch, BatchRun, BlobRef, Change, Checkpoint, Config, FitFiles, Hash, Heartbeat,
    Lease, Message, NodeId, Piece, Score, ShardId, SideWork, Span, Task, Term,
};
use tokio::sync::{Mutex, mpsc};

use crate::support::{inside, limit::within};

/// The share of others' work that each node checks, percent.
const SOME: u64 = 5;

/// Honest nodes.
const NODES: usize = 3;

/// Capacity of the queue from the nodes to the test.
const QUEUE: usize = 1024;

/// A run is over by then, or the attack has stopped it.
const BOUND: Duration = Duration::from_secs(300);

/// Attacks run one at a time: on an overloaded host, nodes take each other for dead.
static TURN: Mutex<()> = Mutex::const_new(());

/// The most chapters that one node has recomputed in this turn, in full or in part.
static RECOMPUTED: AtomicU64 = AtomicU64::new(0);

fn run(placement: Placement) -> Run {
    let settings = Spec::builder().layers([784, 40, 40]).epochs(25).chapter_steps(20);
    settings.placement(placement).check(Data::open("digits:2000+200").unwrap()).unwrap()
}

/// A node's report to the test.
enum NodeEvent {
    /// Its addresses.
    Ready(Vec<String>),
    /// A chapter is done.
    Made,
}

/// A node of the run.
async fn start(
    run: Run,
    peers: Vec<String>,
    audit_percent: u64,
    tell: mpsc::Sender<NodeEvent>,
) -> Node {
    // Nobody has to wait for an attacker that never scores and never gets the model.
    let config = Config { audit_percent, linger_ms: 1_000, score_ms: 1_000, ..Config::default() };
    let hear = move |event: &Event| {
        // Once the attack has begun, nobody listens.
        if let Event::Ready { listen, .. } = event {
            let _ = tell.try_send(NodeEvent::Ready(listen.clone()));
        } else if let Event::Chapter { .. } = event {
            let _ = tell.try_send(NodeEvent::Made);
        } else if let Event::Audits { checked, probed, .. } = event {
            RECOMPUTED.fetch_max(checked + probed, Ordering::Relaxed);
        }
    };
    inside::start(run, inside::local("honest", peers), config, hear).await
}

/// Makes the attack on a run as soon as its first chapter is done.
async fn withstand(audit_percent: u64, attack: Attack) {
    withstand_in(Placement::AllLayers, audit_percent, attack).await;
}

async fn withstand_in(placement: Placement, audit_percent: u64, attack: Attack) {
    withstand_all(run(placement), NODES, audit_percent, &[attack]).await;
}

/// One attacker for each attack. Returns [`RECOMPUTED`].
async fn withstand_all(run: Run, honest: usize, audit_percent: u64, attacks: &[Attack]) -> u64 {
    let _turn = TURN.lock().await;
    RECOMPUTED.store(0, Ordering::Relaxed);
    let alone = train(&run, TrainOptions::default(), &mut |_: &Event| ()).unwrap().hash();
    let (tell, mut told) = mpsc::channel(QUEUE);
    let mut listen = Vec::new();
    let mut nodes = Vec::new();
    for _ in 0..honest {
        let node = start(run.clone(), listen.clone(), audit_percent, tell.clone()).await;
        nodes.push(tokio::spawn(node.run(mpsc::channel(1).1)));
        while let Some(said) = within(BOUND, told.recv()).await.expect("no start") {
            if let NodeEvent::Ready(at) = said {
                listen.extend(at);
                break;
            }
        }
    }
    drop(tell);
    within(BOUND, told.recv()).await.expect("no chapter is done");
    let mut attackers = tokio::task::JoinSet::new();
    for attack in attacks {
        attackers.spawn(Attacker::start(&run, listen.clone()).await.run(*attack));
    }
    for node in nodes {
        let end = within(BOUND, node).await.expect("the run does not end");
        assert_eq!(end.unwrap().unwrap(), Ending::Done(alone));
    }
    RECOMPUTED.load(Ordering::Relaxed)
}

/// Announces well-formed checkpoints of the last step, of all shards or of the topmost alone.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn a_false_final_state() {
    withstand(SOME, |attacker, _| {
        let end = attacker.plan.steps;
        attacker.offer_states(end, |_| true, |_| ());
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn a_false_final_top_layer() {
    withstand(SOME, |attacker, _| {
        let end = attacker.plan.steps;
        let top = attacker.plan.shard_count() - 1;
        attacker.offer_states(end, |shard| usize::from(shard.0) == top, |_| ());
    })
    .await;
}

/// Takes over chapters and announces huge weights for them. No training follows the last chapter, so
/// only an audit can catch that one.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn weights_beyond_measure() {
    withstand(AUDIT_ALL, |attacker, heard| {
        for end in attacker.steal(heard) {
            attacker.offer_states(end, |_| true, |state| state.weights.value.fill(1e30));
        }
    })
    .await;
}

/// The same with undecodable checkpoints, or those of another step.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn undecodable_checkpoints() {
    withstand(SOME, |attacker, heard| {
        for end in attacker.steal(heard) {
            attacker.offer_states(end, |_| true, |state| state.step += 1);
            attacker.offer_bytes(end + 20, vec![7; 100]);
        }
    })
    .await;
}

/// Takes work and does nothing, in its own name and in that of peers that do not exist.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn leases_for_nobody() {
    withstand(SOME, |attacker, heard| {
        attacker.steal(heard);
        attacker.steal_for(heard, NodeId([7; 32]));
    })
    .await;
}

/// Is given layers because it says that it is fast, and does nothing.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn layers_for_nobody() {
    withstand_in(Placement::SingleLayer, SOME, |attacker, heard| {
        attacker.steal(heard);
    })
    .await;
}

/// Sends impossible claims with the largest numbers.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn the_largest_numbers() {
    withstand(SOME, |attacker, _| {
        let far = u64::MAX;
        let by = attacker.id();
        let shard = ShardId(0);
        let blob = BlobRef { hash: Hash([7; 32]), size: 1 };
        let checkpoint =
            Checkpoint { shard, step: far, blob, by, loss_micro: far, basis: 0, from: far };
        let change = |chapter, branch| Change {
            shard,
            chapter,
            branch,
            blob,
            by,
            loss_micro: far,
            basis: 0,
            from: far,
        };
        let changes =
            vec![change(far, None), change(far, Some(u16::MAX)), change(0, Some(u16::MAX))];
        let task = Task::Branch { chapter: far, branch: u16::MAX };
        let lease = Lease { task, term: Term(far), owner: by, from: far };
        let beat = Heartbeat {
            speed: far,
            leases: vec![lease],
            progress: vec![(shard, far), (ShardId(u16::MAX), far)],
            held: vec![checkpoint],
            changes: changes.clone(),
            batches: vec![BatchRun { shard, from: 0, until: far }],
            side_work: SideWork { piece: Some(Piece::Score(far)), is_long: true },
            link: Some(far),
            ..attacker.beat()
        };
        let spans =
            vec![Span { shard, first: 0, last: far, by }, Span { shard, first: far, last: 0, by }];
        let score = Score { epoch: far, samples: 1, softmax_correct: 1, other_correct: 1 };
        let reader = ShardId(1);
        for message in [
            Message::Heartbeat(beat),
            Message::Leases(vec![lease]),
            Message::Checkpoints(vec![checkpoint]),
            Message::Changes(changes),
            Message::Merged { checkpoint, mean: change(far, None) },
            Message::Score(score),
            Message::Request { seq: far, reader, shards: vec![shard], from: 0, until: far },
            Message::Announce { basis: 0, batches: vec![Batch { shard, step: far, blob }] },
            Message::Provenance(spans),
            Message::LedgerWanted(vec![(by, u32::MAX)]),
        ] {
            attacker.say(message);
        }
    })
    .await;
}

/// Claims to fit a quick model for ever, and to hold its files.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn side_work_that_never_ends() {
    withstand(SOME, |attacker, _| {
        let blob = BlobRef { hash: Hash([7; 32]), size: u64::MAX };
        let fit = FitFiles { inputs: Some(blob), result: Some(blob), is_computed: true };
        let side_work = SideWork { piece: Some(Piece::Fit), is_long: true };
        let beat = Heartbeat { side_work, fit, is_checking: true, ..attacker.beat() };
        attacker.say(Message::Heartbeat(beat));
    })
    .await;
}

/// Leases a chapter, and announces false ends as if it had trained it whole.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn a_false_whole_chapter() {
    withstand(SOME, |attacker, heard| {
        let Some(chapter) = attacker::chapter_in(heard).map(|chapter| chapter + 2) else { return };
        attacker.lease_chapter(chapter);
        let ends = attacker.states(attacker.plan.chapter_start(chapter + 1), |_| ());
        attacker.say(Message::Checkpoints(
            ends.into_iter().map(|end| Checkpoint { from: 1, ..end }).collect(),
        ));
    })
    .await;
}

/// Says that true chapters are false.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn false_claims() {
    withstand(SOME, |attacker, heard| {
        let Message::Merged { checkpoint, .. } = heard else { return };
        attacker.dispute(checkpoint);
    })
    .await;
}

/// Announces a perfect score for each epoch before any node has scored it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: run by .ci/run"]
async fn perfect_scores() {
    withstand(SOME, |attacker, _| {
        for epoch in 1..=attacker.plan.epochs() {
            let right = 200;
            attacker.say(Message::Score(Score {
                epoch,
                samples: right,
                softmax_correct: right,
                other_correct: right,
            }));
        }
    })
    .await;
}
