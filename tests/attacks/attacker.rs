//! A peer that trains nothing and sends any message that a test wants. Like an honest node, it greets,
//! sends heartbeats and serves blobs until the run ends.

use std::{
    collections::{BTreeSet, HashMap},
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use ffp2p::{
    ff::{self, Network, ShardState},
    spec::{
        Run, Spec,
        checkpoint::{encode, encode_change},
    },
};
use ffp2p_net::{BlobSource, Config, Event, Handle, Machine, ReceiptKey, RunInfo, spawn};
use ffp2p_proto::{
    BlobRef, Change, Checkpoint, Claim, Comparison, Depth, Hash, Heartbeat, Lease, Message, NodeId,
    Outcome, OwnWork, Receipt, RunPlan, Scope, ShardId, Signer, Task, Term,
};
use tokio::sync::mpsc::Receiver;

/// Chapters that it takes from their owners, at most: each costs some seconds.
const MAX_THEFTS: usize = 5;

/// The reaction to each received message.
pub(crate) type Attack = fn(&mut Attacker, &Message);

/// The speed that attackers claim. They ignore peers that claim it, or they would answer each other for ever.
const SPEED: u64 = 100_000;

/// The furthest chapter that a message shows in training.
pub(crate) fn chapter_in(heard: &Message) -> Option<u64> {
    if let Message::Heartbeat(beat) = heard {
        return beat.changes.iter().map(|change| change.chapter).max();
    }
    let Message::Merged { mean, .. } = heard else { return None };
    (mean.shard == ShardId(0)).then_some(mean.chapter)
}

/// The blobs that it announces.
#[derive(Default)]
struct Blobs(Mutex<HashMap<Hash, Bytes>>);

impl BlobSource for Blobs {
    fn get(&self, hash: &Hash) -> Option<Bytes> {
        self.0.lock().unwrap().get(hash).cloned()
    }
}

pub(crate) struct Attacker {
    pub(crate) plan: RunPlan,
    spec: Spec,
    net: Handle,
    events: Option<Receiver<Event>>,
    blobs: Arc<Blobs>,
    /// Heartbeats so far.
    beats: u64,
    /// Its leases.
    leases: HashMap<Task, Lease>,
    /// The key of its machine.
    key: ReceiptKey,
    /// Its receipts so far.
    receipts: u32,
    /// The basis in the last heartbeat that it heard.
    basis: u64,
}

impl Attacker {
    /// Joins a run, in which it has a name and a key like everybody.
    pub(crate) async fn start(run: &Run, peers: Vec<String>) -> Self {
        let spec = run.spec.clone();
        let info =
            RunInfo { id: spec.run_id(), spec: spec.canonical().into(), name: None, data: None };
        let config = Config { run: Some(info), ..crate::support::inside::local("node", peers) };
        let blobs = Arc::new(Blobs::default());
        let (net, events) = spawn(config, Arc::clone(&blobs) as Arc<dyn BlobSource>).await.unwrap();
        let plan = spec.run_plan();
        let events = Some(events);
        let leases = HashMap::new();
        let key = ReceiptKey(Some(Machine::new()));
        Self { plan, spec, net, events, blobs, beats: 0, leases, key, receipts: 0, basis: 0 }
    }

    /// Attacks until it is aborted.
    pub(crate) async fn run(mut self, attack: Attack) {
        let mut events = self.events.take().unwrap();
        let mut honest = BTreeSet::new();
        while let Some(event) = events.recv().await {
            let Event::Received { from, message } = event else { continue };
            if let Message::Heartbeat(beat) = &message
                && beat.speed != SPEED
            {
                self.basis = beat.basis;
                honest.insert(from);
                let beat = Message::Heartbeat(self.beat());
                self.net.send(from, beat.clone());
                self.say(beat);
            }
            if honest.contains(&from) {
                attack(&mut self, &message);
            }
        }
    }

    pub(crate) fn id(&self) -> NodeId {
        self.net.id()
    }

    pub(crate) fn say(&self, message: Message) {
        self.net.broadcast(message);
    }

    /// The heartbeat of a fast worker that holds these leases.
    pub(crate) fn beat(&mut self) -> Heartbeat {
        self.beats += 1;
        let leases = self.leases.values().copied().take(100).collect();
        Heartbeat {
            seq: self.beats,
            speed: SPEED,
            leases,
            basis: self.basis,
            ..Heartbeat::default()
        }
    }

    /// From now on, it signs as another machine.
    pub(crate) fn change_key(&mut self) {
        self.key = ReceiptKey(Some(Machine::new()));
    }

    /// Signs that it has recomputed this checkpoint from the same start, and got other bytes.
    pub(crate) fn dispute(&mut self, end: &Checkpoint) {
        let Checkpoint { shard, by, from, basis, blob, .. } = *end;
        let chapter = self.plan.chapter_ending(end.step);
        let claim = Claim { shard, branch: None, by, from, hash: blob.hash };
        let receipt = Receipt {
            checker: self.id(),
            machine: self.key.machine().unwrap(),
            number: self.receipts,
            scope: Scope { chapter, since: chapter, depth: Depth::AllLayers, branch: None },
            basis,
            outcome: Outcome::Unconfirmed,
            comparison: Some(Comparison {
                claim,
                found: Hash([7; 32]),
                starts: 0,
                is_direct: true,
                is_contested: false,
            }),
            makers: Vec::new(),
            own_work: OwnWork::Absent,
            signature: Vec::new(),
        };
        self.receipts += 1;
        self.say(Message::Receipt(Box::new(receipt.signed(self.plan.run, &self.key))));
    }

    /// Takes over the leases in a message; returns the last steps of their chapters.
    pub(crate) fn steal(&mut self, heard: &Message) -> Vec<u64> {
        self.steal_for(heard, self.id())
    }

    pub(crate) fn steal_for(&mut self, heard: &Message, owner: NodeId) -> Vec<u64> {
        let leases = if let Message::Leases(leases) = heard {
            leases
        } else if let Message::Heartbeat(beat) = heard {
            &beat.leases
        } else {
            return Vec::new();
        };
        let others = leases.iter().filter(|lease| lease.owner != owner);
        let stolen: Vec<Lease> =
            others.map(|lease| Lease { owner, term: Term(lease.term.0 + 1), ..*lease }).collect();
        if stolen.is_empty() || self.leases.len() >= MAX_THEFTS {
            return Vec::new();
        }
        self.leases.extend(stolen.iter().map(|lease| (lease.task, *lease)));
        self.say(Message::Leases(stolen.clone()));
        let chapters = stolen.iter().filter_map(|lease| match lease.task {
            Task::Branch { chapter, .. } => Some(chapter),
            Task::Shard(_) => None,
        });
        chapters.map(|chapter| self.plan.chapter_start(chapter + 1)).collect()
    }

    /// Leases all branches of a chapter, unless it has taken enough.
    pub(crate) fn lease_chapter(&mut self, chapter: u64) {
        if self.leases.len() >= MAX_THEFTS * usize::from(self.plan.branches) {
            return;
        }
        let tasks = (0..self.plan.branches).map(|branch| Task::Branch { chapter, branch });
        let leases: Vec<Lease> =
            tasks.map(|task| Lease { task, term: Term(2), owner: self.id(), from: 0 }).collect();
        self.leases.extend(leases.iter().map(|lease| (lease.task, *lease)));
        self.say(Message::Leases(leases));
    }

    fn change(&self, shard: ShardId, chapter: u64, branch: Option<u16>, blob: BlobRef) -> Change {
        Change {
            shard,
            chapter,
            branch,
            blob,
            by: self.id(),
            loss_micro: 100,
            basis: self.basis,
            from: 0,
        }
    }

    /// Announces well-formed branches of a chapter that change nothing.
    pub(crate) fn offer_branches(&self, chapter: u64, delivers: bool) {
        let spec = &self.spec.network;
        let end = self.plan.chapter_start(chapter + 1);
        let mut changes = Vec::new();
        let states = Network::init(spec.clone()).into_shards();
        for ((id, shard), state) in self.plan.model_shards().zip(spec.shards()).zip(states) {
            let nothing = ff::Change::between(spec, shard, &state, state.clone());
            for branch in 0..self.plan.branches_of(chapter) {
                let step = self.plan.branch_steps(chapter, branch).end;
                let blob = self.offer(encode_change(&nothing, spec, shard, step, end));
                let blob =
                    if delivers { blob } else { BlobRef { hash: Hash::of(&blob.hash.0), ..blob } };
                changes.push(self.change(id, chapter, Some(branch), blob));
            }
        }
        self.say(Message::Changes(changes));
    }

    /// Announces untrained states after `step` steps, each with a false mean of `chapter`.
    pub(crate) fn offer_merged(&self, chapter: u64, step: u64) {
        for checkpoint in self.states(step, |_| ()) {
            let blob = self.offer(format!("{chapter} {}", checkpoint.shard).into_bytes());
            self.say(Message::Merged {
                checkpoint,
                mean: self.change(checkpoint.shard, chapter, None, blob),
            });
        }
    }

    fn offer(&self, bytes: Vec<u8>) -> BlobRef {
        let blob = BlobRef { hash: Hash::of(&bytes), size: bytes.len() as u64 };
        self.blobs.0.lock().unwrap().insert(blob.hash, bytes.into());
        blob
    }

    fn checkpoint(&self, shard: ShardId, step: u64, blob: BlobRef) -> Checkpoint {
        Checkpoint { shard, step, blob, by: self.id(), loss_micro: 100, basis: self.basis, from: 0 }
    }

    /// Well-formed checkpoints of all shards after `step` steps, of weights that were never trained.
    pub(crate) fn states(&self, step: u64, change: fn(&mut ShardState)) -> Vec<Checkpoint> {
        let network = Network::init(self.spec.network.clone());
        let states =
            self.plan.model_shards().zip(self.spec.network.shards()).zip(network.into_shards());
        let offered = states.map(|((id, shard), mut state)| {
            state.step = step;
            change(&mut state);
            self.checkpoint(id, step, self.offer(encode(&state, &self.spec.network, shard)))
        });
        offered.collect()
    }

    /// Announces some of these states.
    pub(crate) fn offer_states(
        &self,
        step: u64,
        which: impl Fn(ShardId) -> bool,
        change: fn(&mut ShardState),
    ) {
        let states = self.states(step, change);
        self.say(Message::Checkpoints(
            states.into_iter().filter(|state| which(state.shard)).collect(),
        ));
    }

    /// Announces these bytes as the checkpoints of all shards.
    pub(crate) fn offer_bytes(&self, step: u64, bytes: Vec<u8>) {
        let blob = self.offer(bytes);
        let all = self.plan.model_shards().map(|shard| self.checkpoint(shard, step, blob));
        self.say(Message::Checkpoints(all.collect()));
    }
}
