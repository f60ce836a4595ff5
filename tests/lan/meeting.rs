//! Machines end up in one run, in whatever order their commands are typed.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use crate::support::{Node, Outcome, machines::Machines, said, says};

/// Starts a run on a table that comes through a pipe, so that reading takes until [`send_table`].
fn start_reading(machines: &Machines, number: usize) -> (Node, PathBuf) {
    let pipe = machines.folder("files").join("marks.csv");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let data = format!("--data=csv:{}", pipe.display());
    (machines.join(number, &[&data, "--name=pets", &format!("--node-name=pc-{number}")]), pipe)
}

fn send_table(pipe: &Path) {
    let rows: String = (0..100).map(|i| format!("{},{}\n", i * i % 47, i % 2)).collect();
    fs::write(pipe, format!("size,label\n{rows}")).unwrap();
}

#[test]
fn others_wait_for_a_machine_that_still_reads_its_data() {
    let Some(machines) = Machines::in_a_lan(4) else { return };
    let (mut first, pipe) = start_reading(&machines, 0);
    let out = format!("--out={}/pets.safetensors", machines.place.path().display());
    let mut others = [
        machines.join(1, &["--node-name=pc-1"]),
        machines.join(2, &["--run=pets", "--node-name=pc-2"]),
        Node::start(machines.command(3, &["export", "--wait", "--json", &out])),
    ];
    for other in &mut others {
        other.wait_for("announcement", says("pets: reading a table on pc-0; waiting"));
    }
    let Outcome { code, err, .. } = said(machines.command(3, &["export", &out]));
    assert!(code == 3 && err.contains("pets: reading a table"), "{code} {err}");
    send_table(&pipe);
    let ready = first.wait("ready");
    assert!(ready["listen"][0].as_str().unwrap().ends_with(":4477"), "{ready}");
    let [plain, named, export] = &mut others;
    let model = export.wait("saved")["model"].clone();
    for node in [plain, named] {
        assert_eq!(node.wait("ready")["run"], ready["run"]);
        assert_eq!(node.wait("done")["model"], model);
    }
    // The second to arrive may get the data from the first.
    let fetched = first.wait_for("who fetched the data", |event| event["what"] == "data");
    assert!(matches!(fetched["by"].as_str(), Some("pc-1" | "pc-2")), "{fetched}");
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "long: run by .ci/run"]
fn a_demonstration_starts_on_enter_and_gives_way_unless_it_was_asked_for() {
    let machines = Machines::on_this_host();
    let place = machines.place.path();
    fs::write(place.join("secret"), crate::support::SECRET).unwrap();
    let words =
        "join --nice --threads=1 --no-mdns --listen=127.0.0.1:0 --rendezvous=meet --secret=secret";
    let mut starter = crate::support::screen::Screen::start(place, "starter", words);
    starter.wait_for("waiting until somebody trains");
    let mut follower = machines.join(2, &["--nice"]);
    follower.wait_for("its wait", says("waiting until somebody trains"));
    starter.type_line("");
    follower.wait("ready");

    let (mut first, pipe) = start_reading(&machines, 0);
    starter.wait_for("somebody has started run pets");
    follower
        .wait_for("giving way", says("started run pets: the demonstration on digits gives way"));
    send_table(&pipe);
    assert_eq!(follower.wait("ready")["run"], first.wait("ready")["run"]);
    let kept = said(machines.command(2, &["runs", "--kept"])).out;
    assert!(!kept.contains("digits"), "{kept}");
    let mut asked = machines.join(3, &["--new", "--nice"]);
    asked.wait("ready");
    let _other =
        machines.join(4, &["--data=digits:200+50", "--layers=784,16", "--epochs=90000", "--nice"]);
    asked.wait_for("a note on the other run", says("trains another run"));
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_machine_that_was_killed_while_it_read_is_waited_for() {
    let machines = Machines::on_this_host();
    let (first, pipe) = start_reading(&machines, 0);
    let mut second = machines.join(1, &[]);
    second.wait_for("announcement", says("pets: reading a table"));
    drop(first);
    second.wait_for("its end", says("has stopped before its run began"));
    fs::remove_file(pipe).unwrap();
    let (mut first, pipe) = start_reading(&machines, 0);
    send_table(&pipe);
    assert_eq!(second.wait("ready")["run"], first.wait("ready")["run"]);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_machine_that_sleeps_while_it_reads_is_waited_for() {
    let Some(machines) = Machines::in_a_lan(3) else { return };
    let (mut first, pipe) = start_reading(&machines, 0);
    let mut others = [machines.join(1, &[]), machines.export(2, &["--wait"])];
    others.iter_mut().for_each(|node| _ = node.wait_for("announcement", says("reading a table")));
    first.signal("-STOP");
    others.iter_mut().for_each(|node| _ = node.wait_for("the gap", says("or is asleep")));
    first.signal("-CONT");
    send_table(&pipe);
    let model = first.wait("done")["model"].clone();
    assert_eq!(others[0].wait("done")["model"], model);
    assert_eq!(others[1].wait("saved")["model"], model);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_plain_join_finds_the_run_among_container_bridges() {
    let Some(machines) = Machines::in_a_lan(2) else { return };
    let bridges = "for n in $(seq 17 46); do echo link add net$n up type veth peer name box$n; echo link set box$n up; \
                   echo addr add 172.$n.0.1/16 dev net$n; echo addr add fe80::$(($$ % 9999)):$n/64 dev net$n nodad; done | ip -batch -";
    (0..2).for_each(|number| machines.lan.as_ref().unwrap().shell(number, bridges));
    machines.local(0, &["pause"]);
    let mut first = machines.join(0, &["--data=digits:200+50", "--layers=784,16"]);
    let run = first.wait("ready")["run"].clone();
    assert_eq!(machines.join(1, &[]).wait("ready")["run"], run);
}

#[test]
fn a_federated_table_may_lack_classes_and_cannot_add_any() {
    let machines = Machines::on_this_host();
    let data = |labels: &[&str]| {
        let row = |i: usize| format!("{},{}\n", i * i % 47, labels[i % labels.len()]);
        let file = machines.folder("tables").join(format!("{}.csv", labels.concat()));
        fs::write(&file, format!("size,label\n{}", String::from_iter((0..150).map(row)))).unwrap();
        format!("--data=csv:{}", file.display())
    };
    (0..4).for_each(|number| _ = machines.local(number, &["pause"]));
    let all = data(&["fern", "moss", "reed"]);
    let mut first = machines.join(0, &[&all, "--placement=federated", "--name=plants"]);
    let run = first.wait("ready")["run"].clone();
    let mut same_flags = machines.join(1, &[&data(&["reed", "fern"]), "--placement=federated"]);
    let mut by_name = machines.join(2, &[&data(&["moss"]), "--run=plants"]);
    let further = said(machines.command(3, &["join", &data(&["fern", "oak"]), "--run=plants"]));
    assert!(further.code == 2 && further.err.contains("your data have: oak"), "{further:?}");
    for node in [&mut same_flags, &mut by_name] {
        assert_eq!(node.wait("ready")["run"], run);
    }
    (0..3).for_each(|number| _ = machines.local(number, &["resume"]));
    let model = first.wait("done")["model"].clone();
    assert_eq!(by_name.wait("done")["model"], model);
}
