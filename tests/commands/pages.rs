//! The dashboard from outside: its token, and the state in which it leaves an open page.

#![cfg(target_os = "linux")]

use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
};

use serde_json::Value;

use crate::support::{Node, machines::Machines, says, screen::Screen};

const DIGITS: &str = "--data digits:600+200 --layers 784,30 --epochs 2 --threads 1";

/// A page, by the address that a command has printed.
pub(crate) struct Page {
    host: String,
    token: String,
}

impl Page {
    pub(crate) fn named_in(text: &str) -> Self {
        let (_, address) = text.split_once("http://").unwrap();
        let (host, rest) = address.split_once("/?token=").unwrap();
        let token = rest.chars().take_while(char::is_ascii_alphanumeric).collect();
        Self { host: host.to_owned(), token }
    }

    /// The status and the body of the answer to a line such as `GET /metrics`.
    pub(crate) fn send(&self, line: &str, body: &str) -> (u16, String) {
        let Self { host, token } = self;
        let mut stream = TcpStream::connect(host).unwrap();
        let length = body.len();
        let headers = format!("Host: {host}\r\nX-Ffp2p-Token: {token}\r\nContent-Length: {length}");
        write!(stream, "{line} HTTP/1.0\r\n{headers}\r\n\r\n{body}").unwrap();
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).unwrap();
        let answer = String::from_utf8_lossy(&answer);
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
    }

    /// Carries out a request of the project's page, which must succeed.
    pub(crate) fn act(&self, request: &Value) -> Value {
        let (status, body) = self.send("POST /do", &request.to_string());
        assert_eq!(status, 200, "{request}: {body}");
        serde_json::from_str(&body).unwrap()
    }

    fn ask(&self, line: &str) -> String {
        let (status, body) = self.send(line, "");
        assert_eq!(status, 200, "{line}: {body}");
        body
    }
}

fn page_on(screen: &mut Screen, after: &str) -> Page {
    Page::named_in(&screen.wait_for(after))
}

#[test]
fn up_serves_until_its_page_is_closed_also_for_a_finished_run() {
    let folder = tempfile::tempdir().unwrap();
    let line = format!("up -n 2 {DIGITS} --no-mdns --listen 127.0.0.1:0");
    let mut first = Screen::start(folder.path(), "pc1", &format!("{line} --dashboard 127.0.0.1:0"));
    let page = page_on(&mut first, "Serving");
    page.ask("PUT /tabs/7");
    assert!(page.ask("GET /model.json").contains("drawings"));
    let other_account = Page { host: page.host.clone(), token: String::new() };
    assert_eq!(other_account.send("GET /model.safetensors", "").0, 403);
    page.ask("DELETE /tabs/7");
    first.end(0);

    let mut second = Screen::start(folder.path(), "pc1", &line);
    let page = page_on(&mut second, "Serving");
    assert!(page.ask("GET /log.jsonl").contains(r#""event":"done""#));
    second.press_ctrl_c();
    second.end(0);
}

#[test]
fn a_command_that_ends_lets_an_open_page_fetch_its_last_state() {
    let machines = Machines::on_this_host();
    let out = format!("--out={}/model", machines.folder("models").display());
    let commands = ["sweep --vary seed=1,2", "up -n1", "join --exit-when-done"];
    for (number, command) in commands.into_iter().enumerate() {
        let line = format!("{command} {DIGITS} --json --swarm=s{number} --dashboard=127.0.0.1:0");
        let words = Vec::from_iter(line.split(' ').chain([&out[..], "--listen=127.0.0.1:0"]));
        machines.local(number, &["pause"]);
        let mut node = Node::start(machines.command(number, &words));
        let page = Page::named_in(&node.wait_for("its page", says("watch it at")).to_string());
        page.ask("PUT /tabs/7");
        machines.local(number, &["resume"]);

        assert_eq!(page.ask("GET /end"), "true");
        let comparison: Value = serde_json::from_str(&page.ask("GET /comparison.json")).unwrap();
        if command.starts_with("sweep") {
            assert_eq!(comparison["complete"], true, "{comparison}");
        } else {
            assert!(page.ask("GET /events").contains(r#""event":"done""#), "{command}");
        }
        page.ask("POST /tabs/7");
        assert_eq!(node.end(), 0, "{command}");
    }
}
