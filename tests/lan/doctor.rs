//! `ffp2p doctor` names each fault that is planted between two network namespaces.

#![cfg(unix)]

use std::{
    io::Read as _,
    path::{Path, PathBuf},
    process::{Child, Stdio},
};

use serde_json::Value;
use tempfile::TempDir;

use crate::support::{
    Node, Outcome, ffp2p,
    lan::{Lan, Wall},
    process, said,
};

const RUN: &[&str] = &["--threads=1", "--data=digits:200+50", "--layers=784,16", "--epochs=90000"];

/// Machines with a home each.
struct Machines {
    lan: Lan,
    place: TempDir,
}

impl Machines {
    fn new(lan: Lan) -> Self {
        Self { lan, place: tempfile::tempdir().unwrap() }
    }

    fn home(&self, number: usize) -> PathBuf {
        self.place.path().join(number.to_string())
    }

    fn command(&self, number: usize, words: &[&str], secret: &str) -> std::process::Command {
        let mut command = self.lan.command(number, &ffp2p(words));
        let home = self.home(number);
        command.arg(format!("--rendezvous={}", home.join("meet").display()));
        command.env("XDG_STATE_HOME", home).env("FFP2P_SECRET", format!("the room of {secret}"));
        command
    }

    fn join(&self, number: usize, secret: &str) -> Node {
        let mut node =
            Node::start(self.command(number, &[&["join", "--json"], RUN].concat(), secret));
        node.wait("training");
        // It only has to answer.
        node.signal("-USR1");
        node
    }

    /// The findings of `doctor` on a machine.
    fn finds(&self, number: usize, words: &[&str], secret: &str) -> Vec<String> {
        let words = [&["doctor", "--json"], words].concat();
        let Outcome { code, out, err } = said(self.command(number, &words, secret));
        assert_eq!(code, 0, "{err}");
        let seen: Value = serde_json::from_str(&out).unwrap();
        let findings = seen["findings"].as_array().unwrap();
        eprintln!("{words:?}: {seen}");
        findings.iter().map(|finding| finding["cause"].as_str().unwrap().to_owned()).collect()
    }
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to.join("ffp2p")).unwrap();
    std::fs::copy(from.join("ffp2p/identity"), to.join("ffp2p/identity")).unwrap();
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_refused_machine_is_told_from_an_absent_one() {
    let Some(lan) = Lan::new(2) else { return };
    let machines = Machines::new(lan);
    assert_eq!(machines.finds(1, &[], ""), ["nobody"]);
    let _node = machines.join(0, "");
    assert!(machines.finds(1, &[], "").is_empty());
    assert_eq!(machines.finds(1, &[], "correct horse"), ["other-secret"]);
    assert_eq!(machines.finds(1, &["--peer=10.77.0.1:4478", "--no-mdns"], ""), ["nobody-there"]);
}

#[test]
fn a_copied_identity_and_another_network_are_named() {
    let Some(lan) = Lan::new(4) else { return };
    let machines = Machines::new(lan);
    let _node = machines.join(0, "");
    copy(&machines.home(0), &machines.home(2));
    assert_eq!(machines.finds(2, &[], ""), ["copied-identity"]);
    machines.lan.move_to(2, "10.88.0.2");
    assert_eq!(machines.finds(2, &[], ""), ["other-subnet"]);
    if machines.lan.firewall(3, Wall::Incoming) {
        assert_eq!(machines.finds(3, &[], ""), ["firewall-here"]);
    }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn firewalls_and_lost_multicast_are_told_apart() {
    let Some(lan) = Lan::new(4) else { return };
    let machines = Machines::new(lan);
    if !machines.lan.firewall(0, Wall::Incoming) {
        return;
    }
    let _node = machines.join(0, "");
    assert_eq!(machines.finds(1, &[], ""), ["firewall-there"]);
    machines.lan.firewall(2, Wall::Incoming);
    assert_eq!(machines.finds(2, &[], ""), ["firewalls-on-both"]);
    machines.lan.firewall(3, Wall::Multicast);
    assert_eq!(machines.finds(3, &[], ""), ["multicast-not-sent", "firewalls-on-both"]);
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_switch_that_drops_large_packets_is_named() {
    let Some(lan) = Lan::new(3) else { return };
    let machines = Machines::new(lan);
    for (number, own) in [9000, 9000, 1500].into_iter().enumerate() {
        machines.lan.set_mtu(number, own, 1500);
    }
    let _node = machines.join(0, "");
    assert_eq!(machines.finds(1, &[], ""), ["large-packets-lost"]);
    // TCP takes the smaller size of its two ends.
    assert!(machines.finds(2, &[], "").is_empty());
}

/// A program that holds the port of multicast DNS until its input closes.
fn hold_multicast_port(lan: &Lan, number: usize) -> Child {
    let script = "import socket; s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('', 5353)); print(flush=True); input()";
    let mut command = lan.enter(number);
    command.args(["python3", "-c", script]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut holder = process::spawn(command.stderr(Stdio::null()));
    holder.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    holder
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_taken_multicast_port_is_named_unless_the_machines_meet() {
    let Some(lan) = Lan::new(3) else { return };
    let holders = [0, 1].map(|number| hold_multicast_port(&lan, number));
    // Over IPv6, every node announces itself anyway.
    lan.shell(0, "echo 1 >/proc/sys/net/ipv6/conf/eth0/disable_ipv6");
    let machines = Machines::new(lan);
    let _node = machines.join(0, "");
    assert_eq!(machines.finds(1, &[], ""), ["multicast-port-taken"]);
    assert!(!machines.finds(2, &[], "").contains(&"nobody".to_owned()));
    for mut holder in holders {
        holder.wait().unwrap();
    }
}
