//! `ffp2p invite`: serves the program to this network, and prints the lines that fetch it and join the run.
//!
//! Rule: only the programs are served, and only to nearby addresses. For a locked run the address has a random part,
//! and the secret itself is never sent.

mod lines;
mod programs;

use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, SocketAddr, TcpListener},
    sync::Arc,
};

use axum::{
    Router,
    extract::{ConnectInfo, State},
    http::{StatusCode, Uri},
    routing::get,
};
use bytes::Bytes;
use ffp2p_net::{Config, DEFAULT_PORT, is_nearby, lan_address};

use self::programs::{Program, System};
use super::shared::{
    error::CommandError,
    naming::random_text,
    network::{http::serve, run_discovery::FoundRun, run_search::await_run, runtime::runtime},
    signals::Signals,
};
use crate::{cli::InviteArgs, view::line};

/// Letters of the random part of an address: 80 bits.
const TOKEN_LENGTH: usize = 16;

/// The answers by the hash of their path, so that a lookup reveals nothing about the random part.
type Files = BTreeMap<[u8; 32], (Option<System>, Bytes)>;

fn failed(error: std::io::Error) -> CommandError {
    CommandError::Failed(format!("the invitation has ended: {error}"))
}

pub(super) fn run(args: InviteArgs) -> Result<(), CommandError> {
    let signals = Signals::listen()?;
    let programs = programs::collect(&args.add)?;
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, args.port)).map_err(|error| {
        CommandError::Usage(format!("--port {}: {error}; name another port", args.port))
    })?;
    let mut at = lan_address(listener.local_addr().map_err(failed)?);
    let is_offline = at.ip().is_unspecified();
    if is_offline {
        at.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    let (runtime, mut network) = (runtime()?, args.network.visitor()?);
    let mut notes = crate::view::for_stdout(false);
    let run = match runtime.block_on(await_run(&mut network, args.run.as_deref(), &mut *notes)) {
        Err(CommandError::NothingYet(_)) if args.run.is_none() => None,
        found => Some(found?),
    };
    let token =
        network.secret.as_ref().map(|_| random_text(TOKEN_LENGTH)).transpose().map_err(failed)?;
    let token = token.map_or_else(String::new, |it| format!("/{it}"));
    let port = args.network.listen()?.first().map(SocketAddr::port).filter(|port| *port != 0);
    let port = port.unwrap_or(DEFAULT_PORT);
    let join = join_arguments(run.as_ref(), SocketAddr::new(at.ip(), port), &network);
    line(&match run {
        Some(run) => {
            format!("to join run {}, paste the line for each machine's system", run.label())
        }
        None => "no run was found; machines that paste their line wait for the next one".to_owned(),
    });
    let files = Arc::new(publish(programs, at, &token, &join));
    if is_offline {
        line(
            "\nthis machine has no IPv4 network, so these lines work only here; connect it and run `ffp2p invite` again",
        );
    }
    line("\nCtrl-C ends the invitation; the run goes on");
    let routes = Router::new().fallback(get(answer)).with_state(files);
    runtime.block_on(serve(listener, routes, &signals)).map_err(failed)
}

/// `peer` is for networks that block multicast.
fn join_arguments(run: Option<&FoundRun>, peer: SocketAddr, network: &Config) -> String {
    let which =
        run.map_or_else(|| "--wait".to_owned(), |run| format!("--run {}", run.run_id().short()));
    let mut text = format!("join {which} --peer {peer}");
    if network.swarm != Config::default().swarm {
        text += &format!(" --swarm={}", network.swarm);
    }
    if network.secret.is_some() { text + " --secret" } else { text }
}

async fn answer(
    State(files): State<Arc<Files>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    uri: Uri,
) -> Result<Bytes, (StatusCode, &'static str)> {
    let found = files.get(blake3::hash(uri.path().as_bytes()).as_bytes());
    let refusal =
        (StatusCode::NOT_FOUND, "use a line that `ffp2p invite` printed, on its network\n");
    let (system, bytes) = found.filter(|_| is_nearby(peer.ip())).ok_or(refusal)?;
    if let Some(system) = system {
        line(&format!("{} fetches the program for {}", peer.ip(), system.names().1));
    }
    Ok(bytes.clone())
}

/// Prints the lines, and returns the files that they fetch.
fn publish(programs: BTreeMap<System, Program>, at: SocketAddr, token: &str, join: &str) -> Files {
    let (base, mut files) = (format!("http://{at}{token}"), Files::new());
    let mut add = |path: &str, system, bytes| {
        files.insert(blake3::hash(format!("{token}/{path}").as_bytes()).into(), (system, bytes));
    };
    // A script on standard input could not ask for the secret.
    let is_open = token.is_empty();
    let mut short = lines::short_lines(at);
    if is_open {
        add("", None, lines::script(&programs, &base, join).into());
    }
    for (system, Program { bytes, sha256 }) in programs {
        let text = lines::line(system, &sha256, &base, join);
        line(&format!("\n{}:\n{text}", system.names().0));
        add(system.names().1, Some(system), bytes);
        if is_open && system == System::Windows {
            add("windows", None, text.into());
            short.push(lines::short_powershell_line(at));
        }
    }
    if is_open {
        line(&format!(
            "\nshorter to type (any one of them), but anybody who controls this network could change what they run:\n{}",
            short.join("\n")
        ));
    }
    files
}
