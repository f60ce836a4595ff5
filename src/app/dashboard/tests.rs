//! Tests of the dashboard over HTTP, and of its logs.

use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
    sync::mpsc::sync_channel,
};

use super::*;
use crate::store::StateDir;

/// A dashboard, and the URL that it announces.
fn dashboard(address: &str) -> (Dashboard, String) {
    let (sender, notes) = sync_channel(8);
    let collect = move |event: &Event| {
        if let Event::Note { message } = event {
            sender.send(message.clone()).unwrap();
        }
    };
    let mut dashboard = Dashboard::new(Box::new(collect));
    dashboard.serve(Some(address)).unwrap();
    dashboard.on_event(&Event::Note { message: "begun".to_owned() });
    let url = notes.recv().unwrap().split_once("http://").unwrap().1.to_owned();
    (dashboard, url)
}

/// `at` is the announced URL, whose token is sent if it has one.
fn request(at: &str, path: &str, host: &str) -> TcpStream {
    let port = at.split(['/', '?']).next().unwrap().rsplit_once(':').unwrap().1;
    let token = at.split_once("?token=").map_or("", |(_, token)| token);
    let mut stream = TcpStream::connect(format!("127.0.0.1:{port}")).unwrap();
    let headers = format!("Host: {host}\r\nAuthorization: Bearer {token}\r\nConnection: close");
    write!(stream, "GET {path} HTTP/1.1\r\n{headers}\r\n\r\n").unwrap();
    stream
}

fn get(at: &str, path: &str, host: &str) -> String {
    let mut answer = String::new();
    request(at, path, host).read_to_string(&mut answer).unwrap();
    answer
}

#[test]
fn a_browser_gets_the_page_and_all_events_to_the_last() {
    let (mut dashboard, at) = dashboard("127.0.0.1:0");
    let page = get(&at, "/", "localhost");
    assert!(page.starts_with("HTTP/1.1 200") && page.contains("<!doctype html>"), "{page}");
    assert!(page.contains("default-src 'none'"));
    assert!(get(&at, "/page.js", "localhost").starts_with("HTTP/1.1 200"));
    assert!(get(&at, "/none.js", "localhost").starts_with("HTTP/1.1 404"));
    let loss = |loss| Event::Chapter { shard: 0, chapter: 0, loss, peer: "ab".to_owned() };
    dashboard.on_event(&loss(0.5));
    assert!(get(&at, "/metrics", "127.0.0.1").contains("ffp2p_loss{shard=\"0\"} 0.5"));
    assert!(get(&at, "/log.jsonl", "127.0.0.1").contains("\"event\":\"chapter\""));
    assert!(get(&at, "/curves.csv", "127.0.0.1").contains(",loss of shard 0,0,0.5\n"));
    let mut stream = request(&at, "/events", "localhost");
    let mut seen = Vec::new();
    while !String::from_utf8_lossy(&seen).contains("\"loss\":0.5") {
        let mut some = [0; 512];
        let len = stream.read(&mut some).unwrap();
        assert!(len > 0, "the events have ended");
        seen.extend(&some[..len]);
    }
    dashboard.on_event(&loss(0.25));
    drop(dashboard);
    stream.read_to_end(&mut seen).unwrap();
    assert!(String::from_utf8_lossy(&seen).contains("\"loss\":0.25"));
}

#[test]
fn every_route_needs_the_token_also_on_loopback() {
    let routes = "/ /events /end /metrics /log.jsonl /curves.csv /comparison.json /model.json \
                  /model.safetensors /predict /tabs/1 /?token= /?token=0";
    for address in ["127.0.0.1:0", "0.0.0.0:0"] {
        let (_dashboard, at) = dashboard(address);
        let (without_token, path) = at.split_at(at.find('/').unwrap());
        for route in routes.split_whitespace() {
            assert!(get(without_token, route, "localhost").starts_with("HTTP/1.1 403"), "{route}");
        }
        assert!(get(without_token, path, "tunnel.example.net").starts_with("HTTP/1.1 200"));
    }
}

#[test]
fn invalid_addresses_and_files_are_refused() {
    let mut dashboard = Dashboard::new(Box::new(|_: &Event| ()));
    let error = dashboard.serve(Some("everywhere")).unwrap_err().to_string();
    assert!(error.contains("everywhere") && error.contains("127.0.0.1"), "{error}");
    let none = Path::new("/nowhere/log");
    assert!(Logged::to_file(Box::new(|_: &Event| ()), none).is_err());
    assert!(matches!(dashboard.replay(none), Err(DashboardError::Unreadable { .. })));
}

#[test]
fn a_log_can_be_replayed() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("run.jsonl");
    let note = |text: &str| Event::Note { message: text.to_owned() };
    let log = |text| {
        let mut log = Logged::to_file(Box::new(|_: &Event| ()), &path).unwrap();
        log.on_event(&note(text));
    };
    log("an old run");
    log("another");
    log("a new run");
    let old = |name| std::fs::read_to_string(folder.path().join(name)).unwrap();
    assert!(
        old("run.jsonl.old").contains("an old run") && old("run.jsonl.old2").contains("another")
    );
    let mut file = std::fs::File::options().append(true).open(&path).unwrap();
    file.write_all(b"nonsense\n{\"at\":7,\"event\":\"note\",\"message\":\"the end\"}\n{\"at\":")
        .unwrap();
    let (mut dashboard, at) = dashboard("127.0.0.1:0");
    assert_eq!(dashboard.replay(&path).unwrap(), 2);
    let page = get(&at, "/log.jsonl", "localhost");
    assert!(page.contains("a new run") && !page.contains("an old run"), "{page}");
    assert!(page.contains("{\"at\":7,\"event\":\"note\",\"message\":\"the end\"}"), "{page}");
    std::fs::write(&path, "nonsense").unwrap();
    assert!(matches!(dashboard.replay(&path), Err(DashboardError::NoLog(_))));
}

fn ready() -> Event {
    let text = r#"{"event":"ready","peer":"ab","run":"00","listen":[],"shards":[[0,0]],"steps":10,"chapter_steps":10}"#;
    serde_json::from_str(text).unwrap()
}

#[test]
fn the_nodes_of_one_host_share_a_log() {
    let folder = tempfile::tempdir().unwrap();
    let runs = || StateDir::at(folder.path().to_owned());
    let kept = || {
        let mut log = Logged::kept(Box::new(|_: &Event| ()), runs());
        log.on_event(&ready());
        log
    };
    let path = runs().log("00");
    drop(kept());
    assert!(!path.exists(), "nothing is kept of this run");
    std::fs::create_dir(path.parent().unwrap()).unwrap();
    let times = || {
        let mut times = Vec::new();
        log_file::read(&path, |_, at, _| times.push(at)).unwrap();
        times
    };
    let first = kept();
    let _second = kept();
    assert_eq!(times().len(), 1);
    drop(first);
    let mut file = std::fs::File::options().append(true).open(&path).unwrap();
    file.write_all(b"{\"at\":5000,\"event\":\"note\",\"message\":\"\"}\n{\"at\":50").unwrap();
    // The log continues after the truncated line.
    drop(kept());
    let times = times();
    assert!(times.len() == 3 && times[2] >= 5000, "{times:?}");
}

#[cfg(unix)]
#[test]
fn a_kept_log_follows_no_link() {
    let folder = tempfile::tempdir().unwrap();
    let runs = StateDir::at(folder.path().to_owned());
    let other = folder.path().join("other");
    let path = runs.log("00");
    std::fs::write(&other, "mine").unwrap();
    std::fs::create_dir(path.parent().unwrap()).unwrap();
    std::os::unix::fs::symlink(&other, &path).unwrap();
    Logged::kept(Box::new(|_: &Event| ()), runs).on_event(&ready());
    assert_eq!(std::fs::read_to_string(&other).unwrap(), "mine");
}

#[test]
fn a_proxy_is_told_not_to_buffer() {
    let (_dashboard, at) = dashboard("127.0.0.1:0");
    assert!(get(&at, "/log.jsonl", "localhost").contains("x-accel-buffering: no"));
}

#[test]
fn logs_have_the_name_of_the_run_and_never_the_token() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("run.jsonl");
    let log = Logged::to_file(Box::new(|_: &Event| ()), &path).unwrap();
    let mut live = Dashboard::new(Box::new(log));
    live.serve(Some("0.0.0.0:0")).unwrap();
    live.on_run_name("pets");
    live.on_event(&ready());
    let log = std::fs::read_to_string(&path).unwrap();
    assert!(log.contains("watch it at") && !log.contains("token"), "{log}");
    // As `--json` prints them: with the token, and without times.
    let note = Event::Note { message: "at http://a/?token=5ec2e7".to_owned() }.to_json();
    let eval = r#"{"event":"eval","epoch":3,"samples":4,"softmax_accuracy":0.75}"#;
    std::fs::write(&path, format!("{log}{note}\n{eval}\n")).unwrap();
    let (mut replay, at) = dashboard("127.0.0.1:0");
    assert_eq!(replay.replay(&path).unwrap(), 0);
    let served = get(&at, "/log.jsonl", "localhost");
    assert!(served.contains(r#""run_name":"pets""#) && !served.contains("5ec2e7"), "{served}");
    assert!(curves_of(&path).unwrap().ends_with(",accuracy,3,0.75\n"));
}
