//! An afternoon in a classroom: eight helpers on a lossy Wi-Fi, each started once, and three runs of which one is stopped.
//!
//! `SEED` chooses the machines that freeze and those that change their address.

use serde_json::Value;

use super::joining::files_of;
use crate::support::{
    Node, Outcome, chance::Chance, lan::Wall, machines::Machines, model_of, said, says,
};

const HELPERS: usize = 8;

/// The runs start on the machines after the helpers. This one only exports.
const VISITOR: usize = HELPERS + 3;

const FREEZE_SECONDS: u64 = 60;

struct Classroom {
    machines: Machines,
    helpers: Vec<Node>,
    chance: Chance,
}

impl Classroom {
    fn flags(&self, lesson: usize, epochs: u32) -> Vec<String> {
        let data =
            files_of(&self.machines.folder(&format!("lesson{lesson}")), 2000 + 100 * lesson as u32);
        let others = [
            "--layers=784,32,32",
            "--objective=softmax",
            "--branches=2",
            "--batch-size=5",
            "--chapter-steps=400",
        ];
        [data, format!("--epochs={epochs}")].into_iter().chain(others.map(str::to_owned)).collect()
    }

    /// Starts a run, while a helper changes its address. Training begins once all that are awake have joined.
    fn begin(&mut self, lesson: usize, flags: &[String], frozen: Option<usize>) -> Node {
        self.helpers.iter().for_each(|helper| helper.signal("-USR1"));
        let mut starter = self.machines.join(HELPERS + lesson, &words(flags));
        let run = starter.wait("ready")["run"].clone();
        starter.signal("-USR1");
        let awake: Vec<usize> = (0..HELPERS).filter(|number| Some(*number) != frozen).collect();
        let mover = self.chance.pick(&awake);
        self.helpers[mover].wait("fetching");
        self.machines.lan.as_ref().unwrap().move_to(mover, &format!("10.77.0.{}", 100 + lesson));
        for number in awake {
            assert_eq!(self.helpers[number].wait("ready")["run"], run, "helper {number}");
        }
        self.helpers.iter().chain([&starter]).for_each(|node| node.signal("-USR2"));
        starter.wait_for("progress", |event| event["event"] == "chapter" && event["chapter"] == 3);
        starter
    }

    /// Freezes a helper. Also returns a node that waits for nothing, as a clock.
    fn freeze(&mut self) -> (usize, Node) {
        let number = self.chance.below(HELPERS);
        self.helpers[number].signal("-STOP");
        (number, self.machines.join(VISITOR, &["--wait", "--no-mdns", "--swarm=clock"]))
    }

    fn thaw(&self, (number, mut clock): (usize, Node)) {
        clock.wait_for("a minute", |event| event["seconds"].as_u64() >= Some(FREEZE_SECONDS));
        self.helpers[number].signal("-CONT");
    }

    fn export(&self, number: usize, words: &[&str]) -> Value {
        self.machines.export(number, words).wait("saved")["model"].clone()
    }

    fn all_end_with(&mut self, model: &str) {
        for helper in &mut self.helpers {
            assert_eq!(helper.wait("done")["model"], model);
        }
    }
}

fn words(flags: &[String]) -> Vec<&str> {
    flags.iter().map(String::as_str).collect()
}

#[test]
#[ignore = "very long: run by .ci/full"]
fn an_afternoon_in_a_classroom() {
    let Some(machines) = Machines::in_a_lan(VISITOR + 1) else { return };
    let lan = machines.lan.as_ref().unwrap();
    if !(lan.share_medium(20) && (0..=VISITOR).all(|number| lan.firewall(number, Wall::Lossy))) {
        return;
    }
    let helpers = (0..HELPERS).map(|number| machines.join(number, &["--wait"])).collect();
    let mut room = Classroom { machines, helpers, chance: Chance::from_env() };
    let lessons = [room.flags(0, 30), room.flags(1, 9000), room.flags(2, 30)];
    let [first, third] =
        [0, 2].map(|at| model_of(&[&["train", "--json"], &words(&lessons[at])[..]].concat()));

    let starter = room.begin(0, &lessons[0], None);
    let frozen = room.freeze();
    assert_eq!(room.export(VISITOR, &["--wait"]), first);
    room.thaw(frozen);
    room.all_end_with(&first);
    drop(starter);

    let starter = room.begin(1, &lessons[1], None);
    let frozen = room.freeze();
    let sleeper = frozen.0;
    let Outcome { code, out, err } = said(room.machines.command(HELPERS + 1, &["stop"]));
    assert!(code == 0 && out.contains("is stopped"), "{out}{err}");
    assert_eq!(starter.end(), 130);

    let starter = room.begin(2, &lessons[2], Some(sleeper));
    assert_eq!(room.export(VISITOR, &["--wait", "--run=lesson2"]), third);
    // It wakes up alone in the stopped run, unless it was surplus there and leaves for that reason first.
    room.thaw(frozen);
    room.helpers[sleeper].wait_for("its leaving", |event| {
        says("was stopped")(event) || says("has no work for this machine")(event)
    });
    room.all_end_with(&third);
    drop(starter);

    // The machine that asked for the first run gets its own.
    assert_eq!(room.export(HELPERS, &[]), first);
    for number in [VISITOR, sleeper, HELPERS] {
        assert_eq!(room.export(number, &["--run=lesson2"]), third);
        assert_eq!(room.export(number, &["--run=lesson0"]), first);
    }
    assert!(room.helpers.iter_mut().all(|helper| helper.child.try_wait().unwrap().is_none()));
}
