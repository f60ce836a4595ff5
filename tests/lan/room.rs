//! Rooms as users have them: no flags, a generated code, and strangers on the same network.
//!
//! Rule: nothing of a job reaches the disk of a machine that lacks the code, and its jobs use no member.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
};

use serde_json::Value;

use crate::support::{Node, Outcome, events, machines::Machines, process, said, says};

/// A column's name, which only the table's owner and its room may know.
const PRIVATE: &str = "salary_of_staff";

const ENDLESS: &str = "--epochs=90000";
const IN_ANOTHER_ROOM: &str = "is in another room";

fn without_secret(mut command: Command) -> Command {
    command.env_remove("FFP2P_SECRET");
    command
}

fn command(machines: &Machines, number: usize, words: &[&str]) -> Command {
    without_secret(machines.command(number, words))
}

fn join(machines: &Machines, number: usize, words: &[&str]) -> Node {
    let name = format!("--node-name=pc{number}");
    Node::start(without_secret(
        machines.join_command(number, &[words, &["--nice", &name]].concat()),
    ))
}

fn output(machines: &Machines, number: usize, words: &[&str]) -> String {
    let Outcome { code, out, err } = said(command(machines, number, words));
    assert_eq!(code, 0, "{words:?}: {out}{err}");
    out
}

fn code_of(machines: &Machines, number: usize) -> String {
    output(machines, number, &["room", "code"]).trim_end().to_owned()
}

/// As `ffp2p room code | ssh OTHER ffp2p room join`.
fn let_in(machines: &Machines, member: usize, newcomer: usize) {
    let mut teller =
        process::spawn(command(machines, member, &["room", "code"]).stdout(Stdio::piped()));
    let mut entering = command(machines, newcomer, &["room", "join"]);
    entering.stdin(teller.stdout.take().unwrap());
    assert_eq!(said(entering).code, 0);
    assert!(teller.wait().unwrap().success());
}

fn table(machines: &Machines) -> String {
    let rows = (0..400).map(|row| {
        format!("{},{},{}\n", row * 7 % 53, row * 11 % 97, ["no", "yes"][row * 7 % 53 / 27])
    });
    let path = machines.folder("data").join("staff.csv");
    fs::write(&path, format!("age,{PRIVATE},label\n{}", String::from_iter(rows))).unwrap();
    format!("--data={}", path.display())
}

fn has_text(path: &Path, text: &str) -> bool {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| has_text(&entry.path(), text)),
        Err(_) => fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(text)),
    }
}

fn home_has(machines: &Machines, number: usize, text: &str) -> bool {
    has_text(&machines.folder(&format!("home-{number}")), text)
}

/// Machine 0 runs `job`, 1 is its member, and 2 a stranger who types the usual commands.
fn assert_private(job: &[&str]) {
    let Some(machines) = Machines::in_a_lan(3) else { return };
    let_in(&machines, 0, 1);
    let code = code_of(&machines, 0);
    let mut stranger = join(&machines, 2, &[]);
    let mut member = join(&machines, 1, &[]);

    let log = machines.folder("logs").join("events");
    let own = [
        "--json",
        "--threads=1",
        "--nice",
        ENDLESS,
        &table(&machines),
        &format!("--log={}", log.display()),
    ];
    let mut owner = command(&machines, 0, &[job, &own].concat());
    owner.current_dir(machines.folder("data"));
    let mut owner = Node::start(owner);
    owner.wait("stage");
    member.wait_for("its work", |event| event["event"] == "ready" || says("joining sweep")(event));
    stranger.wait_for("another room", |event| {
        assert_ne!(event["event"], "ready", "a plain join starts nothing");
        says("in another room")(event)
    });

    let out = format!("--out={}/stolen.safetensors", machines.folder("home-2").display());
    for words in [&["export", "--now", &out][..], &["status"], &["stop"]] {
        let Outcome { code, err, .. } = said(command(&machines, 2, words));
        assert!(
            code != 0 && (words[0] == "stop" || err.contains("in another room")),
            "{words:?}: {err}"
        );
    }
    assert!(!output(&machines, 2, &["runs"]).contains("staff"));
    assert!(home_has(&machines, 1, PRIVATE));
    assert!(!home_has(&machines, 2, PRIVATE) && !home_has(&machines, 2, "staff"));
    assert!(!has_text(&log, &code) && !home_has(&machines, 2, &code));

    // With the room idle, the stranger's job still trains alone.
    drop((owner, stranger, member));
    let _idle = join(&machines, 1, &["--wait", "--store=none"]);
    let mut theirs =
        join(&machines, 2, &["--data=digits:200+50", "--layers=784,16", ENDLESS, "--name=theirs"]);
    theirs.wait_for("the member", |event| {
        assert_ne!(event["event"], "peer");
        says("is not in this room")(event)
    });
    assert!(!home_has(&machines, 1, "theirs"));
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_stranger_gets_nothing_of_a_join() {
    assert_private(&["join"]);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_stranger_gets_nothing_of_an_up() {
    assert_private(&["up", "-n2", "--dashboard=none"]);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_stranger_gets_nothing_of_a_sweep() {
    assert_private(&["sweep", "--vary=seed=1..3"]);
}

fn listing(machines: &Machines, number: usize) -> Vec<Value> {
    events(&output(machines, number, &["room", "--json"]))
}

fn is_peer(change: &'static str, name: &'static str) -> impl Fn(&Value) -> bool {
    move |event| {
        event["event"] == "peer"
            && event["name"] == name
            && (event["state"] == "joined") == (change == "joined")
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_service_waits_for_its_code_and_a_removed_machine_gets_nothing_more() {
    let Some(machines) = Machines::in_a_lan(4) else { return };
    let mut service = join(&machines, 1, &["--wait"]);
    let mut owner = join(&machines, 0, &[&table(&machines), ENDLESS]);
    service.wait_for("advice", says(IN_ANOTHER_ROOM));
    assert!(!home_has(&machines, 1, PRIVATE));

    for newcomer in 1..4 {
        let_in(&machines, 0, newcomer);
    }
    owner.wait_for("the service", is_peer("joined", "pc1"));
    let mut leaving = join(&machines, 2, &["--run=staff"]);
    leaving.wait("ready");

    let seen = listing(&machines, 3);
    for name in ["pc0", "pc1", "pc2"] {
        let machine =
            seen.iter().find(|event| event["event"] == "machine" && event["name"] == name).unwrap();
        assert_eq!(machine["version"], env!("CARGO_PKG_VERSION"));
        assert!(
            machine["cores"].as_u64() > Some(0) && machine["free_disk"].as_u64() > Some(0),
            "{machine}"
        );
        assert!(machine["activity"].as_str().unwrap().contains("staff"), "{machine}");
    }
    let old = code_of(&machines, 0);
    assert!(
        !Value::from(seen).to_string().contains(&old)
            && !output(&machines, 3, &["room"]).contains(&old)
    );

    let [removal] = &events(&output(&machines, 3, &["room", "remove", "pc2", "--json"]))[..] else {
        panic!()
    };
    assert_eq!(
        (&removal["reached"], &removal["missed"]),
        (&["pc0", "pc1"].into(), &Value::Array(vec![]))
    );
    assert_eq!(leaving.end(), 130);
    let new = code_of(&machines, 3);
    assert!(new != old && [0, 1].iter().all(|number| code_of(&machines, *number) == new));

    let mut again = join(&machines, 2, &["--wait"]);
    again.wait_for("the closed room", says("in another room"));
    assert!(!home_has(&machines, 2, &new));
    let states = listing(&machines, 0);
    let working =
        states.iter().filter(|event| event["state"] == "working" && event["event"] == "machine");
    assert_eq!(Vec::from_iter(working.map(|machine| machine["name"].clone())), ["pc0", "pc1"]);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_machine_is_removed_also_from_the_room_of_a_given_secret() {
    let Some(machines) = Machines::in_a_lan(3) else { return };
    let start = |number: usize, words: &[&str]| {
        machines.join(number, &[words, &["--nice", &format!("--node-name=pc{number}")]].concat())
    };
    let mut owner = start(0, &[&table(&machines), ENDLESS]);
    let mut removed = start(2, &["--wait"]);
    owner.wait_for("pc2", is_peer("joined", "pc2"));
    removed.wait("ready");

    let Outcome { code, out, err } = said(machines.command(1, &["room", "remove", "pc2"]));
    assert!(code == 0 && out.contains("reached 1 of 1"), "{out}{err}");
    assert_eq!(removed.end(), 130);
    assert!(!machines.local(2, &["data"]).contains("csv"));
    let again = said(machines.join_command(2, &["--wait"]));
    assert!(again.code == 2 && again.err.contains("was removed"), "{again:?}");

    // The old secret leads the others to the new code.
    let _helper = start(1, &["--wait"]);
    owner.wait_for("pc1", |event| {
        assert!(!is_peer("joined", "pc2")(event));
        is_peer("joined", "pc1")(event)
    });
}

/// A helper on machine `number` that has the model `staff` of machine `owner`, whose command has ended.
fn help_to_the_end(machines: &Machines, owner: usize, number: usize) {
    let mut helper = join(machines, number, &["--wait"]);
    let mut owner = join(machines, owner, &[&table(machines), "--epochs=3"]);
    owner.wait("done");
    helper.wait("done");
}

fn lists_staff(machines: &Machines, number: usize) -> bool {
    output(machines, number, &["runs"]).contains("staff")
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_waiting_helper_leaves_its_models_behind_when_it_enters_another_room() {
    let Some(machines) = Machines::in_a_lan(2) else { return };
    help_to_the_end(&machines, 0, 0);
    let _helper = join(&machines, 0, &["--wait"]);
    let mut other = join(&machines, 1, &["--wait"]);
    other.wait_for("the helper", says("in another room"));

    let_in(&machines, 1, 0);
    assert!(listing(&machines, 1).iter().any(|event| event["name"] == "pc0"));
    assert!(!lists_staff(&machines, 1));
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_helper_that_missed_a_removal_still_gives_out_its_models() {
    let Some(machines) = Machines::in_a_lan(4) else { return };
    for newcomer in 1..3 {
        let_in(&machines, 0, newcomer);
    }
    help_to_the_end(&machines, 0, 1);
    let mut removed = join(&machines, 2, &["--wait"]);
    removed.wait("note");
    output(&machines, 0, &["room", "remove", "pc2"]);

    for newcomer in [1, 3] {
        let_in(&machines, 0, newcomer);
    }
    let mut helper = join(&machines, 1, &["--wait"]);
    helper.wait("note");
    // Only a member that knows the former code can tell the helper of it.
    listing(&machines, 0);
    assert!(lists_staff(&machines, 3));
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_job_that_has_moved_along_resumes_in_its_new_room() {
    let Some(machines) = Machines::in_a_lan(2) else { return };
    let mut helper = join(&machines, 1, &["--wait"]);
    let mut owner = join(&machines, 0, &[&table(&machines), ENDLESS]);
    owner.wait("ready");
    let_in(&machines, 1, 0);
    helper.wait("ready");
    owner.wait_for("the helper", is_peer("joined", "pc1"));
    drop((owner, helper));

    join(&machines, 0, &[]).wait("ready");
}

#[cfg(target_os = "linux")]
#[test]
fn the_code_is_typed_once_from_nothing_to_the_exported_model() {
    use crate::support::screen::Screen;

    let folder = tempfile::tempdir().unwrap();
    let start = |machine, words: &str| {
        Screen::start_as_stranger(
            folder.path(),
            machine,
            &format!("{words} --no-mdns --listen=127.0.0.1:0"),
        )
    };
    let mut helper = start("helper", "join --threads=1");
    helper.wait_for("press Enter to train a demo");

    let mut owner =
        start("owner", "join --threads=1 --data=digits:200+50 --layers=784,16 --epochs=3");
    owner.wait_for("keeps your own room");
    owner.type_line("");
    let shown = owner.wait_for("is its code");
    let code = shown
        .split_whitespace()
        .find(|word| word.len() == 14 && word.matches('-').count() == 2)
        .unwrap();

    helper.wait_for("Type the code");
    helper.type_line("0000-0000-0000");
    helper.wait_for("No other machine answers to that code");
    helper.type_line(&code.to_uppercase());
    helper.wait_for("Joining");

    let exported = start("helper", "export --wait --out model.safetensors").end(0);
    assert!(
        !exported.contains("Type the code") && folder.path().join("model.safetensors").exists()
    );
}
