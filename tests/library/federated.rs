//! Federated training in virtual time. All traffic is searched for private data, and the record of
//! trainers is replayed.
//!
//! Blobs are searched byte by byte. Messages must be of the kinds that a federated run needs.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use ffp2p::{
    data::{Data, Images},
    ff::{Inline, Objective},
    spec::{Placement, Run, Spec, checkpoint},
    train::{schedule::Schedule, sequential::Sequential},
};
use ffp2p_proto::{
    Hash, Message, ShardId,
    sim::{Fault, Mathematics, Report, Scenario, Sent, When, World, model_hash},
};

use crate::support::mathematics::Real;

/// Machines of a run.
const MACHINES: usize = 3;

/// A match of this many consecutive bytes is no coincidence.
const WINDOW: usize = 12;

/// Distinct values that such a match needs.
const DISTINCT: usize = 6;

/// A run of 36 steps of three layers, on a machine's own digits: chapters that go round, or that all train at
/// once in branches.
fn own(machine: usize, objective: Objective) -> Run {
    let settings = Spec::builder().layers([784, 8, 6, 6]).shards(2).placement(Placement::Federated);
    let settings = settings.epochs(3).batch_size(20).epoch_steps(12).objective(objective);
    let settings = settings.chapter_steps(if objective == Objective::Softmax { 4 } else { 2 });
    let data = Data::open(&format!("digits:{}+20:{machine}", 200 + 40 * machine)).unwrap();
    settings.check(data).unwrap()
}

/// Real training that records its private intermediate results.
#[derive(Debug)]
struct Noted {
    real: Real,
    made: RefCell<Vec<Vec<u8>>>,
}

impl Noted {
    fn note(&self, batch: &[u8]) {
        self.made.borrow_mut().push(batch.to_vec());
    }
}

impl Mathematics for Noted {
    fn initial(&self, shard: ShardId) -> Vec<u8> {
        self.real.initial(shard)
    }

    fn train(
        &self,
        shard: ShardId,
        step: u64,
        state: &[u8],
        inputs: &[&[u8]],
        feedback: Option<&[u8]>,
    ) -> (Vec<u8>, Vec<u8>) {
        let (state, batch) = self.real.train(shard, step, state, inputs, feedback);
        self.note(&batch);
        (state, batch)
    }

    fn refresh(
        &self,
        shard: ShardId,
        step: u64,
        state: &[u8],
        inputs: &[&[u8]],
        feedback: Option<&[u8]>,
    ) -> Vec<u8> {
        let batch = self.real.refresh(shard, step, state, inputs, feedback);
        self.note(&batch);
        batch
    }

    fn begin(&self, shard: ShardId, step: u64, start: &[u8]) -> Vec<u8> {
        self.real.begin(shard, step, start)
    }

    fn change(&self, shard: ShardId, start: &[u8], end: &[u8]) -> Vec<u8> {
        self.real.change(shard, start, end)
    }

    fn merge(
        &self,
        shard: ShardId,
        step: u64,
        start: &[u8],
        changes: &[&[u8]],
    ) -> Result<(Vec<u8>, Vec<u8>), usize> {
        self.real.merge(shard, step, start, changes)
    }

    fn is_state(&self, shard: ShardId, step: u64, state: &[u8]) -> bool {
        self.real.is_state(shard, step, state)
    }
}

/// Bytes that must not be found in anything that was sent, by their remainder. Unoptimised, a set is far slower.
struct Secrets(Vec<Vec<u128>>);

const BUCKETS: u128 = 1_000_003;

/// Each window that is no coincidence, as a number.
fn telling_windows(bytes: &[u8]) -> Vec<u128> {
    let mut windows = Vec::new();
    let mut window = 0;
    let mut counts = [0_u8; 256];
    let mut distinct = 0;
    for (at, &byte) in bytes.iter().enumerate() {
        window = (window << 8 | byte as u128) % (1 << (8 * WINDOW));
        counts[byte as usize] += 1;
        distinct += (counts[byte as usize] == 1) as usize;
        if at >= WINDOW {
            let count = &mut counts[bytes[at - WINDOW] as usize];
            *count -= 1;
            distinct -= (*count == 0) as usize;
        }
        if at + 1 >= WINDOW && distinct >= DISTINCT {
            windows.push(window);
        }
    }
    windows
}

impl Secrets {
    fn new() -> Self {
        Self(vec![Vec::new(); BUCKETS as usize])
    }

    fn add(&mut self, bytes: &[u8]) {
        for window in telling_windows(bytes) {
            let bucket = &mut self.0[(window % BUCKETS) as usize];
            if !bucket.contains(&window) {
                bucket.push(window);
            }
        }
    }

    /// Images as they lie on disk, and as a batch has them.
    fn add_images(&mut self, images: &Images) {
        for image in (0..images.count()).map(|i| images.row(i)) {
            self.add(image);
            let scaled = image.iter().map(|pixel| f32::from(*pixel) / 255.0);
            self.add(&scaled.flat_map(f32::to_le_bytes).collect::<Vec<u8>>());
        }
    }

    /// The private data of a machine.
    fn add_machine(&mut self, run: &Run, noted: &Noted) {
        let mut schedule = Schedule::new(run, 1).unwrap();
        let of_steps = (0..run.spec.network.steps).map(|step| schedule.classes(step));
        for labels in of_steps.chain([run.data.train_split().labels().to_vec()]) {
            self.add(&Vec::from_iter(labels.iter().map(|label| *label as u8)));
        }
        self.add_images(run.data.train(1));
        noted.made.borrow().iter().for_each(|batch| self.add(batch));
    }

    fn are_in(&self, bytes: &[u8]) -> bool {
        telling_windows(bytes)
            .iter()
            .any(|window| self.0[(window % BUCKETS) as usize].contains(window))
    }
}

/// A run of machines that start together, one of which ends halfway; with everything they sent.
fn simulate(seed: u64, runs: &[Run], noted: &[Rc<Noted>]) -> (Report, Vec<Sent>) {
    let mut plan = runs[0].spec.run_plan();
    plan.layers.iter_mut().for_each(|layer| layer.step_cost = 2_000);
    let tap = Rc::new(RefCell::new(Vec::new()));
    let mut scenario = Scenario::quiet(seed, plan, MACHINES);
    scenario.private = noted.iter().map(|noted| Rc::<Noted>::clone(noted) as Rc<_>).collect();
    scenario.tap = Some(Rc::clone(&tap));
    if seed % 2 == 1 {
        let machine = seed as usize % MACHINES;
        scenario = scenario.then(When::Done(400), Fault::Crash(machine));
    }
    let report = World::new(scenario, None).run().unwrap_or_else(|failure| panic!("{failure}"));
    let sent = tap.take();
    (report, sent)
}

/// The machine that trained each chapter, or each branch, if each is one machine's.
fn owners(report: &Report) -> Option<Vec<usize>> {
    let mut owners: BTreeMap<u64, BTreeSet<usize>> = BTreeMap::new();
    for (_, chapter, machine) in &report.ledger {
        owners.entry(*chapter).or_default().insert(*machine);
    }
    let one = |all: BTreeSet<usize>| all.first().copied().filter(|_| all.len() == 1);
    owners.into_values().map(one).collect::<Option<Vec<_>>>().filter(|_| report.rivals == 0)
}

/// The model that the record gives with all data at hand.
fn replayed(runs: &[Run], owners: &[usize]) -> Hash {
    let schedule = |machine: usize| Schedule::new(&runs[machine], 1).unwrap();
    let mut training = Sequential::new(runs[0].spec.clone(), schedule(0));
    let parts = runs[0].spec.run_plan().recorded_parts() as usize;
    for (chapter, machines) in owners.chunks(parts).enumerate() {
        training.take_turns(machines.iter().map(|&machine| schedule(machine)));
        training.chapter(chapter as u64, &Inline).unwrap();
    }
    let spec = &runs[0].spec.network;
    let shards = spec.shards().into_iter().zip(training.network().shards());
    let shards = shards.map(|(shard, state)| Hash::of(&checkpoint::encode(state, spec, shard)));
    model_hash(&shards.collect::<Vec<_>>())
}

/// Whether a message is of a kind that says nothing about a sample.
fn is_harmless(message: &Message) -> bool {
    match message {
        Message::Heartbeat(beat) => beat.batches.is_empty(),
        Message::Checkpoints(_)
        | Message::Changes(_)
        | Message::Merged { .. }
        | Message::Score(_)
        | Message::Provenance(_)
        | Message::Leases(_)
        | Message::Receipt(_)
        | Message::LedgerWanted(_)
        | Message::Ledger { .. }
        | Message::Alive
        | Message::Call(_)
        | Message::Posted
        | Message::Goodbye => true,
        Message::Request { .. } | Message::Announce { .. } | Message::ScorePart(_) => false,
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn nothing_of_a_sample_leaves_its_machine_and_the_record_replays() {
    check_secrets(Objective::Goodness);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn the_same_holds_for_branches_that_all_train_at_once() {
    check_secrets(Objective::Softmax);
}

fn check_secrets(objective: Objective) {
    let runs: Vec<Run> = (0..MACHINES).map(|machine| own(machine, objective)).collect();
    let note = |run: &Run| {
        let real = Real::new(run);
        let made = RefCell::default();
        Rc::new(Noted { real, made })
    };
    let noted: Vec<Rc<Noted>> = runs.iter().map(note).collect();
    let mut replays = 0;
    let mut blobs = Vec::new();
    for seed in 0..8 {
        let (report, sent) = simulate(seed, &runs, &noted);
        if let Some(owners) = owners(&report) {
            assert_eq!(report.model, replayed(&runs, &owners), "seed {seed}");
            replays += 1;
        }
        for payload in sent {
            match payload {
                Sent::Message(message) => assert!(is_harmless(&message), "{message:?}"),
                Sent::Blob(bytes) => blobs.push(bytes),
            }
        }
    }
    assert!(replays > 1 && blobs.len() > 100, "{replays} replays, {} blobs", blobs.len());
    let mut secrets = Secrets::new();
    runs.iter().zip(&noted).for_each(|(run, noted)| secrets.add_machine(run, noted));
    let batch = noted[0].made.borrow()[0].clone();
    assert!(secrets.are_in(&[vec![0; 5], batch].concat()), "a leak would be found");
    for bytes in blobs {
        assert!(!secrets.are_in(&bytes), "a blob of {} bytes has a part of a sample", bytes.len());
    }
}
