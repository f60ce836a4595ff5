//! The locks that keep a Linux desktop awake, with scripts in place of the system's tools.

#![cfg(target_os = "linux")]

use std::{
    fs,
    io::{BufRead as _, BufReader},
    os::unix::fs::PermissionsExt as _,
    process::Command,
    sync::mpsc,
    time::Duration,
};

use crate::support::{Node, ffp2p};

/// Reports before and after its command. As the real one, KDE's gives that an input which never ends.
const TOOL: &str = r#"#!/bin/sh
echo "${0##*/} $1 $2" >reports
while [ "$1" != cat ]; do shift; done
case $0 in *kde-inhibit) ("$@" <>endless) ;; *) "$@" ;; esac
echo "released with $?" >reports
"#;

#[test]
fn every_desktop_is_asked_and_a_kill_releases_its_lock() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    for tool in ["gnome-session-inhibit", "kde-inhibit", "systemd-inhibit"] {
        fs::write(folder.join(tool), TOOL).unwrap();
        fs::set_permissions(folder.join(tool), fs::Permissions::from_mode(0o755)).unwrap();
    }
    let made = Command::new("mkfifo").args(["reports", "endless"]).current_dir(folder).status();
    assert!(made.unwrap().success());
    let pipe = fs::File::options().read(true).write(true).open(folder.join("reports")).unwrap();
    let (sender, reports) = mpsc::sync_channel(0);
    std::thread::spawn(move || BufReader::new(pipe).lines().try_for_each(|line| sender.send(line)));
    let next_three = || {
        let mut lines =
            [(); 3].map(|()| reports.recv_timeout(Duration::from_secs(60)).unwrap().unwrap());
        lines.sort();
        lines
    };
    let mut command = ffp2p(&[
        "train",
        "--json",
        "--data=digits:200+50",
        "--layers=784,16",
        "--epochs=90000",
        "--store=none",
    ]);
    command.current_dir(folder).env("PATH", format!("{}:/usr/bin:/bin", folder.display()));
    let training = Node::start(command);
    let expected = [
        "gnome-session-inhibit --inhibit suspend",
        "kde-inhibit --power cat",
        "systemd-inhibit --what=sleep --mode=block-weak",
    ];
    assert_eq!(next_three(), expected);
    training.signal("-KILL");
    assert_eq!(next_three(), ["released with 0"; 3]);
}

fn calls_until_the_warning(version: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    let tool = folder.path().join("systemd-inhibit");
    fs::write(&tool, REFUSING).unwrap();
    fs::set_permissions(&tool, fs::Permissions::from_mode(0o755)).unwrap();
    let run =
        ffp2p(&["train", "--json", "--data=digits:200+50", "--layers=784,16", "--epochs=90000"]);
    let script = r#"exec "$@" 2>warnings"#;
    let made = Command::new("mkfifo").arg("warnings").current_dir(&folder).status();
    assert!(made.unwrap().success());
    let mut command = Command::new("sh");
    command.args(["-c", script, "sh"]).arg(run.get_program()).args(run.get_args());
    command.current_dir(&folder).env_remove("SSH_CONNECTION").env("XDG_STATE_HOME", folder.path());
    command.env("PATH", format!("{}:/usr/bin:/bin", folder.path().display()));
    command.env("VERSION", version);
    let _training = Node::start(command);
    let pipe = fs::File::open(folder.path().join("warnings")).unwrap();
    let (sender, warning) = mpsc::sync_channel(1);
    let mut lines = BufReader::new(pipe).lines().map_while(Result::ok);
    std::thread::spawn(move || sender.send(lines.find(|line| line.contains("ffp2p.rules"))));
    assert!(warning.recv_timeout(Duration::from_secs(60)).unwrap().is_some());
    fs::read_to_string(folder.path().join("calls")).unwrap()
}

/// Refuses every lock, and lists its calls. An old one knows neither of the newer flags.
const REFUSING: &str = r#"#!/bin/sh
echo "$*" >>calls
case "$VERSION $*" in
256*--no-ask-password* | 256*block-weak*) exit 1 ;;
*--list* | *--version*) exit 0 ;;
esac
exit 1
"#;

#[test]
fn a_refusal_is_told_and_systemd_never_asks_for_a_password() {
    let weak = "--what=sleep --mode=block-weak --no-ask-password";
    let old = vec![weak, "--what=sleep --mode=block"];
    for (version, expected) in [("257", vec![weak]), ("256", old)] {
        let calls = calls_until_the_warning(version);
        let locks = calls.lines().filter_map(|call| Some(call.split_once(" --who")?.0));
        assert_eq!(Vec::from_iter(locks), expected);
    }
}
