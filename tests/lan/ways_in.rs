//! Share, an invitation and `ffp2p invite`, each with a stranger beside it. No machine is given a secret.

#![cfg(target_os = "linux")]

use std::{
    fs,
    io::{BufRead as _, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use serde_json::{Value, json};

use super::invite;
use crate::{
    commands::pages::Page,
    support::{Node, Outcome, events, machines::Machines, process, said, says},
};

const HOST: usize = 0;
const MEMBER: usize = 1;
const STRANGER: usize = 2;

const TINY: [&str; 3] = ["--layers=784,16", "--epochs=2", "--threads=1"];

fn home(machines: &Machines, number: usize) -> PathBuf {
    machines.folder(&format!("home-{number}"))
}

/// A command as a new user types it.
fn plain(machines: &Machines, number: usize, words: &[&str]) -> Command {
    let mut command = machines.command(number, words);
    command.env_remove("FFP2P_SECRET").env("XDG_DATA_HOME", home(machines, number).join("data"));
    command.env("HF_HUB_OFFLINE", "1");
    if machines.lan.is_none() {
        command.arg("--listen=127.0.0.1:0");
    }
    command
}

fn room_code(machines: &Machines, number: usize) -> String {
    said(plain(machines, number, &["room", "code"])).out.trim().to_owned()
}

/// The files below `folder` that have this text in their path or their content.
fn traces(folder: &Path, text: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()) {
        let content = if path.is_file() { fs::read(&path).unwrap_or_default() } else { Vec::new() };
        if path.to_string_lossy().contains(text) || String::from_utf8_lossy(&content).contains(text)
        {
            found.push(path.clone());
        }
        found.extend(traces(&path, text));
    }
    found
}

/// A stranger that waits for any job from before the room's first one.
struct Stranger(Node);

impl Stranger {
    fn arrive(machines: &Machines) -> Self {
        let mut node = Node::start(plain(machines, STRANGER, &["join", "--json", "--threads=1"]));
        node.wait("waiting");
        Self(node)
    }

    /// It cannot get the run, which is still served, and trains its own job alone.
    fn has_gained_nothing(self, machines: &Machines, run: &str, members: &[&Path]) {
        let out = format!("--out={}/taken", home(machines, STRANGER).display());
        let Outcome { code, err, .. } =
            said(plain(machines, STRANGER, &["export", "--run", &run[..8], &out]));
        assert!(code != 0 && err.contains("room"), "{err}");
        drop(self.0);
        assert_eq!(traces(&home(machines, STRANGER), &run[..16]), Vec::<PathBuf>::new());
        let data = fs::read_dir(home(machines, STRANGER).join("cache/ffp2p/data"));
        assert_eq!(data.into_iter().flatten().count(), 0);

        let job = [&["join", "--json", "--exit-when-done", "--data=digits:700+70"], &TINY[..]];
        let Outcome { code, out, err } = said(plain(machines, STRANGER, &job.concat()));
        assert_eq!(code, 0, "{err}");
        let events = events(&out);
        assert!(!events.iter().any(|event| event["event"] == "peer"), "{out}");
        let own = events.iter().find(|event| event["event"] == "ready").unwrap()["run"].clone();
        for member in members {
            assert_eq!(traces(member, &own.as_str().unwrap()[..16]), Vec::<PathBuf>::new());
        }
    }
}

/// A running `ffp2p open`.
struct Opened {
    child: Child,
    page: Page,
}

impl Opened {
    fn on(machines: &Machines, number: usize) -> Self {
        let words = ["open", "--no-browser", "--dashboard=127.0.0.1:0"];
        let mut child = process::spawn(plain(machines, number, &words).stdout(Stdio::piped()));
        let mut lines = BufReader::new(child.stdout.as_mut().unwrap()).lines().map(Result::unwrap);
        let page = Page::named_in(&lines.find(|line| line.contains("http://")).unwrap());
        Self { child, page }
    }

    fn change(&self, project: &Value, change: &Value) {
        self.page.act(&json!({ "project": project, "change": change }));
    }

    fn show(&self, project: &Value) -> Value {
        self.page.act(&json!({ "project": project, "show": {} }))
    }
}

impl Drop for Opened {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn share_reaches_the_machine_whose_page_was_given_the_code() {
    let machines = Machines::on_this_host();
    let stranger = Stranger::arrive(&machines);
    let host = Opened::on(&machines, HOST);
    let project = host.page.act(&json!({ "example": {} }));
    host.change(&project, &json!({ "share": { "train": true } }));
    let code = host.show(&project)["code"].as_str().unwrap().to_owned();
    assert_eq!(code, room_code(&machines, HOST));

    let own = room_code(&machines, MEMBER);
    let member = Opened::on(&machines, MEMBER);
    let mistyped = json!({ "enter": { "code": "k7m2-9xqd-4hwp" } }).to_string();
    assert_eq!(member.page.send("POST /do", &mistyped).0, 400);
    assert_eq!(room_code(&machines, MEMBER), own);
    assert_eq!(member.page.act(&json!({ "enter": { "code": code } }))["remembered"], true);

    let mut helper = Node::start(plain(&machines, MEMBER, &["join", "--json", "--threads=1"]));
    let run = helper.wait("ready")["run"].as_str().unwrap().to_owned();
    helper.wait("done");
    let homes = [HOST, MEMBER].map(|number| home(&machines, number));
    stranger.has_gained_nothing(&machines, &run, &[&homes[0], &homes[1]]);
    assert_eq!(traces(&homes[HOST].join("data"), &code), Vec::<PathBuf>::new());
}

#[test]
#[ignore = "long: run by .ci/run"]
fn an_invitation_has_a_code_of_its_own_that_no_contributor_keeps() {
    let machines = Machines::on_this_host();
    let stranger = Stranger::arrive(&machines);
    let job = [&["join", "--json", "--data=digits:300+30", "--name=private"], &TINY[..]].concat();
    let mut private = Node::start(plain(&machines, HOST, &job));
    private.wait("done");
    let host = Opened::on(&machines, HOST);
    let project = host.page.act(&json!({ "example": {} }));
    host.change(&project, &json!({ "invite": {} }));
    let code = host.show(&project)["invitation"]["code"].as_str().unwrap().to_owned();

    let member = Opened::on(&machines, MEMBER);
    let entered = member.page.act(&json!({ "enter": { "code": code.to_uppercase() } }));
    assert_eq!(entered["remembered"], false);
    let listed = member.page.act(&json!({ "runs": { "secret": code } }));
    let mut seen = listed.as_array().unwrap().iter().filter(|run| run["kind"] != "locked");
    let invitation = seen.next().unwrap();
    assert!(invitation["kind"] == "invitation" && seen.next().is_none(), "{listed}");

    let lines = invite::start(plain(&machines, HOST, &["invite", "--port=0"]));
    assert!(lines.line.contains(&format!("FFP2P_SECRET='{code}'")), "{}", lines.line);
    assert!(!lines.lines.concat().contains(&room_code(&machines, HOST)));

    let run = invitation["run"].as_str().unwrap();
    let mut join = plain(&machines, MEMBER, &["join", "--json", "--threads=1", "--run", run]);
    join.env("FFP2P_SECRET", &code);
    let mut helper = Node::start(join);
    helper.wait_for("its arrival", says("helps with the next training"));
    while host.show(&project)["contributors"][0]["present"] != true {
        helper.wait("waiting");
    }
    host.change(&project, &json!({ "train": { "afresh": true } }));
    let run = helper.wait("ready")["run"].as_str().unwrap().to_owned();
    helper.wait("done");

    let homes = [HOST, MEMBER].map(|number| home(&machines, number));
    stranger.has_gained_nothing(&machines, &run, &[&homes[0], &homes[1]]);
    assert_eq!(traces(&homes[MEMBER], &code["guest-".len()..]), Vec::<PathBuf>::new());
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_pasted_line_enters_the_room_and_tells_a_stranger_nothing() {
    let Some(machines) = Machines::in_a_lan(3) else { return };
    let lan = machines.lan.as_ref().unwrap();
    let stranger = Stranger::arrive(&machines);
    let job = [&["join", "--json", "--data=digits:300+30"], &TINY[..]].concat();
    let mut owner = Node::start(plain(&machines, HOST, &job));
    let run = owner.wait("ready")["run"].as_str().unwrap().to_owned();
    let invitation = invite::start(plain(&machines, HOST, &["invite"]));
    let code = room_code(&machines, HOST);
    for line in invitation.lines.iter().filter(|line| line.contains(&code)) {
        assert!(line.contains("sha256sum -c") && line.contains("| ./ffp2p$x room join"), "{line}");
    }

    let pc = machines.folder("pc");
    let mut helper = invite::paste(lan, &pc, &invitation);
    assert_eq!(helper.wait("done")["model"], owner.wait("done")["model"]);
    for file in ["cmdline", "environ"] {
        let text = fs::read(format!("/proc/{}/{file}", helper.child.id())).unwrap();
        assert!(!String::from_utf8_lossy(&text).contains(&code), "{file}");
    }
    assert_eq!(traces(&pc, &code), [pc.join(".local/state/ffp2p/room")]);

    for path in ["", "Linux-x86_64", "Linux-aarch64", "windows"] {
        let mut curl = lan.enter(STRANGER);
        curl.args(["curl", "-sS", "--noproxy", "*", &format!("10.77.0.1:4479/{path}")]);
        assert!(said(curl).out.starts_with("use a line that"), "{path}");
    }
    stranger.has_gained_nothing(&machines, &run, &[&home(&machines, HOST), &pc]);
}
