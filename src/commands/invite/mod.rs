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
    extract::ConnectInfo,
    http::{StatusCode, Uri},
    response::IntoResponse as _,
};
use bytes::Bytes;
use ffp2p_net::{DEFAULT_PORT, is_nearby, lan_address};
use tokio::sync::mpsc;

use self::programs::{Program, System};
use super::shared::{
    error::CommandError,
    naming::random_text,
    network::{run_discovery::find_run, runtime::runtime},
    signals::{CONTROL_CAPACITY, Signals},
};
use crate::{cli::InviteArgs, node::Control, view::line};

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
    let at = lan_address(listener.local_addr().map_err(failed)?);
    let (runtime, mut network) = (runtime()?, args.network.visitor()?);
    let run = match runtime.block_on(find_run(&mut network, args.run.as_deref())) {
        Err(CommandError::NothingYet(_)) if args.run.is_none() => None,
        found => Some(found?),
    };
    let mut join = match &run {
        Some(run) => format!("join --run {}", run.run_id().short()),
        None => "join --wait".to_owned(),
    };
    let listening = args.network.listen()?;
    // Networks that block multicast need an address.
    join += &format!(
        " --peer {}:{}",
        at.ip(),
        listening.first().map_or(DEFAULT_PORT, SocketAddr::port)
    );
    if network.swarm != "default" {
        join += &format!(" --swarm={}", network.swarm);
    }
    let mut token = String::new();
    if network.secret.is_some() {
        (join, token) =
            (join + " --secret", format!("/{}", random_text(TOKEN_LENGTH).map_err(failed)?));
    }
    line(&match run {
        Some(run) => format!(
            "on each machine that should join run {}, paste the line for its system",
            run.label()
        ),
        None => {
            "no run was found; machines that paste the line for their system wait for the next one"
                .to_owned()
        }
    });
    let files = Arc::new(publish(programs, at, &token, &join));
    line("\nCtrl-C ends the invitation; the run goes on");

    let (control, mut controls) = mpsc::channel(CONTROL_CAPACITY);
    signals.watch(control);
    let routes = Router::new().fallback(axum::routing::get(
        move |ConnectInfo(peer): ConnectInfo<SocketAddr>, uri: Uri| async move {
            match files
                .get(blake3::hash(uri.path().as_bytes()).as_bytes())
                .filter(|_| is_nearby(peer.ip()))
            {
                Some((system, bytes)) => {
                    system.iter().for_each(|it| {
                        line(&format!("{} fetches the program for {}", peer.ip(), it.names().1))
                    });
                    bytes.clone().into_response()
                }
                None => (
                    StatusCode::NOT_FOUND,
                    "use a line that `ffp2p invite` printed, on its network\n",
                )
                    .into_response(),
            }
        },
    ));
    let served = runtime.block_on(async {
        listener.set_nonblocking(true)?;
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let stopped = async { while controls.recv().await.is_some_and(|it| it != Control::Stop) {} };
        tokio::select! {
            served = axum::serve(listener, routes.into_make_service_with_connect_info::<SocketAddr>()) => served,
            () = stopped => Ok(()),
        }
    });
    served.map_err(failed)
}

/// Prints the lines, and returns the files that they fetch.
fn publish(programs: BTreeMap<System, Program>, at: SocketAddr, token: &str, join: &str) -> Files {
    let (base, mut files) = (format!("http://{at}{token}"), Files::new());
    let mut add = |path: &str, system, bytes| {
        files.insert(blake3::hash(format!("{token}/{path}").as_bytes()).into(), (system, bytes));
    };
    // A script on standard input could not ask for the secret.
    let is_open = token.is_empty();
    let mut short = vec![format!("curl -fsS {at} | sh")];
    if is_open {
        add("", None, lines::script(&programs, &base, join).into());
    }
    for (system, Program { bytes, sha256 }) in programs {
        let text = lines::line(system, &sha256, &base, join);
        line(&format!("\n{}:\n{text}", system.names().0));
        add(system.names().1, Some(system), bytes);
        if is_open && system == System::Windows {
            add("windows", None, text.into());
            short.push(format!("curl.exe -fsS {at}/windows | iex"));
        }
    }
    if is_open {
        line(&format!(
            "\nshorter to type, but anybody who controls this network could change what they run:\n{}",
            short.join("\n")
        ));
    }
    files
}
