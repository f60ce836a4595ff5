//! `ffp2p invite`: serves the program to this network, and prints the lines that fetch it and join the run.
//!
//! Rule: only the programs are served, to nearby machines that know the address's random part. The code is only in the
//! lines, which go to standard output.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use ffp2p_net::{Config, DEFAULT_PORT, lan_address};

use super::{
    shared::{
        access::{own_invitation, unlocking},
        error::CommandError,
        signals::Signals,
    },
    status::TAKES_NO_HELP,
};
use crate::{
    app::{
        cli::InviteArgs,
        dashboard::http::{or_loopback, serve},
        installer::{
            self,
            server::{self, Entry},
        },
        view::line,
    },
    env::Env,
    node::{
        description::{contributing_line, preparation::Preparation},
        joining::{
            network::runtime,
            search::{Joinable, find_joinable},
        },
    },
    store::kept::catalogue::Catalogue,
    system::naming::random_text,
};

/// Letters of the random part of an address: 80 bits.
const TOKEN_LENGTH: usize = 16;

fn failed(error: std::io::Error) -> CommandError {
    CommandError::Failed(format!("the invitation has ended: {error}"))
}

pub(super) fn run(args: InviteArgs) -> Result<(), CommandError> {
    let env = Env::process();
    let signals = Signals::listen()?;
    let programs = installer::collect(&args.add).map_err(CommandError::Usage)?;
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, args.port)).map_err(|error| {
        CommandError::Usage(format!("--port {}: {error}; name another port", args.port))
    })?;
    let at = lan_address(listener.local_addr().map_err(failed)?);
    let is_offline = at.ip().is_unspecified();
    let at = or_loopback(at);
    let (network, run) = runtime()?.block_on(find_target(&args))?;
    let token = random_text(TOKEN_LENGTH).map_err(failed)?;
    let port = args.network.listen()?.first().map(SocketAddr::port).filter(|port| *port != 0);
    let port = port.unwrap_or(DEFAULT_PORT);
    let join = join_arguments(run.as_ref(), SocketAddr::new(at.ip(), port), &network);
    let entry =
        Entry { code: network.room.code()?, is_remembered: !network.room.is_for_guests(), join };
    line(&match run {
        Some(Joinable::Run(run)) => {
            format!("to join run {}, paste the line for each machine's system", run.label())
        }
        Some(Joinable::Invitation(invitation)) => format!(
            "to help with {}, paste the line for each machine's system; to give photos too, end it with Ctrl-C and type ./{} --secret",
            invitation.name,
            contributing_line(&invitation.name)
        ),
        Some(Joinable::Preparation(job)) => {
            format!("to join {}, paste the line for each machine's system", job.label())
        }
        None if !Catalogue::of(env).solo_jobs(None).is_empty() => {
            format!("{TAKES_NO_HELP}. Machines that paste their line wait for that")
        }
        None => "no run was found; machines that paste their line wait for the next one".to_owned(),
    });
    let routes = server::routes(programs, at, &token, &entry);
    line("\neach line holds the code that lets a machine in; give it only to those whom you trust");
    if is_offline {
        line(
            "\nthis machine has no IPv4 network, so these lines work only here; connect it and run `ffp2p invite` again",
        );
    }
    line("\nCtrl-C ends the invitation; the run goes on");
    serve(runtime()?, listener, routes, signals.controls()).map_err(failed)
}

/// The network that machines are invited to, and its job. An invitation that the page has open comes before the room.
async fn find_target(args: &InviteArgs) -> Result<(Config, Option<Joinable>), CommandError> {
    let env = Env::process();
    let asked = args.run.as_deref();
    let mut network = args.network.visitor()?;
    if let Some((guests, invitation)) = own_invitation(&network, asked).await {
        return Ok((guests, Some(Joinable::Invitation(invitation))));
    }

    let find = async |network: &mut Config| find_joinable(env, network, asked).await;
    let run = match unlocking(&mut network, find).await {
        Err(CommandError::NothingYet(_)) if asked.is_none() => None,
        found => Some(found?),
    };
    Ok((network, run))
}

/// Whether it was chosen on this machine, every shell passes it on as it is, and it cannot be taken for a flag.
fn is_safe_in_line(name: &str) -> bool {
    let own = Catalogue::of(Env::process()).read().pending;
    own.iter().any(|job| job.name.as_deref() == Some(name))
        && name.is_ascii()
        && !name.starts_with('-')
}

/// `peer` is for networks that block multicast.
fn join_arguments(run: Option<&Joinable>, peer: SocketAddr, network: &Config) -> String {
    let which = match run {
        Some(Joinable::Run(run)) => format!("--run {}", run.run_id().short()),
        Some(Joinable::Invitation(invitation)) => format!("--run {}", invitation.id.short()),
        // Its run has no id yet.
        Some(Joinable::Preparation(Preparation { name: Some(name), .. }))
            if is_safe_in_line(name) =>
        {
            format!("--run {name}")
        }
        Some(Joinable::Preparation(_)) | None => "--wait".to_owned(),
    };
    let mut text = format!("join {which} --peer {peer}");
    if network.swarm != Config::default().swarm {
        text += &format!(" --swarm={}", network.swarm);
    }
    text
}
