//! `ffp2p doctor`: explains why nodes do not find each other.

use ffp2p_net::{Diagnosis, Echo, Finding, Neighbour, examine};

use super::shared::error::CommandError;
use crate::{
    app::{
        cli::DoctorArgs,
        view::{
            layout::{self, StatusLine},
            line,
        },
    },
    events::{report_parts, reports::Report},
    ff::Rounding,
    node::{NodeError, joining::network::runtime},
};

/// How each system opens the ports of a node, of a host's training, and of its guests.
const FIREWALLS: [(&str, &str); 4] = [
    ("Linux, ufw", "sudo ufw allow 4477,4480,4481/tcp && sudo ufw allow 5353/udp"),
    (
        "Linux, firewalld",
        "sudo firewall-cmd --permanent --add-port=4477/tcp --add-port=4480-4481/tcp --add-service=mdns && sudo firewall-cmd --reload",
    ),
    (
        "macOS",
        "System Settings, Network, Firewall, Options: add ffp2p and allow incoming connections",
    ),
    (
        "Windows, as administrator",
        "netsh advfirewall firewall add rule name=ffp2p dir=in action=allow program=\"PATH\\ffp2p.exe\"",
    ),
];

const TITLE_WIDTH: usize = 13;

/// The placeholder for this program's path in the command for Windows.
const PROGRAM: &str = "PATH\\ffp2p.exe";

pub(super) fn run(args: DoctorArgs) -> Result<(), CommandError> {
    let network = args.network.node()?;
    let machine = network.machine.id().to_string();
    if !args.json {
        line("looking around for ten seconds ...");
    }
    let diagnosis = runtime()?.block_on(examine(network)).map_err(NodeError::from)?;
    if args.json {
        line(&report(&diagnosis, machine).to_json());
    } else {
        print(&diagnosis, &machine);
    }
    Ok(())
}

fn row(title: &str, text: String) {
    layout::field(title, TITLE_WIDTH, &text);
}

fn print(diagnosis: &Diagnosis, machine: &str) {
    row(if layout::is_terminal() { "machine" } else { "this machine" }, machine.to_owned());
    row("rounding", describe_rounding());
    row("kernel", super::shared::kernel::describe());
    for interface in &diagnosis.interfaces {
        row("address", format!("{}/{} on {}", interface.ip, interface.prefix, interface.name));
    }
    let listening: Vec<_> = diagnosis.report.listening.iter().map(ToString::to_string).collect();
    row("tested with", listening.join(", "));
    for (family, echo) in ["IPv4", "IPv6"].iter().zip(&diagnosis.multicast) {
        row("multicast", format!("{family}: {}", describe_echo(echo.as_ref())));
    }
    if let Some((folder, files)) = &diagnosis.report.rendezvous {
        row("this host", format!("{files} other nodes in {}", folder.display()));
    }
    for neighbour in &diagnosis.neighbours {
        row("met", describe_neighbour(neighbour));
    }
    for peer in &diagnosis.report.unreached {
        row("not reached", peer.to_string());
    }

    line("");
    if diagnosis.findings.is_empty() {
        line("nothing keeps nodes apart here");
    }
    for finding in &diagnosis.findings {
        if layout::is_terminal() {
            StatusLine::warning("Found", finding.to_string()).print();
        } else {
            line(&format!("found: {finding}"));
        }
    }

    if diagnosis.findings.iter().any(Finding::is_firewall) {
        line("\nto open the ports:");
        let program = match std::env::current_exe() {
            Ok(path) if cfg!(windows) => path.display().to_string(),
            _ => PROGRAM.to_owned(),
        };
        for (system, how) in FIREWALLS {
            line(&format!("  {system}: {}", how.replace(PROGRAM, &program)));
        }
    }
}

fn describe_rounding() -> String {
    match Rounding::measured() {
        rounding if rounding.is_usual() => "as most processors: it can train with them".to_owned(),
        rounding => format!(
            "{rounding}, unlike most: this processor has no fused multiply-add; it can train with others like it, \
             and keeps replicas for other machines"
        ),
    }
}

fn describe_echo(echo: Option<&Echo>) -> String {
    match echo {
        None => "no address".to_owned(),
        Some(Echo::Heard) => "sent and heard".to_owned(),
        Some(Echo::Silent) => "sent, and not heard on this machine itself".to_owned(),
        Some(Echo::Failed(why)) => format!("does not work: {why}"),
    }
}

fn describe_neighbour(neighbour: &Neighbour) -> String {
    let met = &neighbour.met;
    let at = met.listens.first().map_or_else(|| "an unknown port".to_owned(), ToString::to_string);
    let run = met.run.map_or_else(|| "no run".to_owned(), |run| format!("run {}", run.short()));
    let came = if met.came { "it connected" } else { "this machine connected" };
    let heard = if met.heard { "heard by multicast" } else { "not heard by multicast" };
    let port = match &neighbour.port {
        Some(Ok(())) => "its port is open".to_owned(),
        Some(Err(why)) => format!("its port: {why}"),
        None => "its port was not tried".to_owned(),
    };
    format!("{} at {at}, {run}; {came}, {port}, {heard}", met.name)
}

fn echo_in_report(echo: &Echo) -> String {
    match echo {
        Echo::Heard => "heard".to_owned(),
        Echo::Silent => "silent".to_owned(),
        Echo::Failed(why) => why.clone(),
    }
}

fn report(diagnosis: &Diagnosis, machine: String) -> Report {
    let [ipv4, ipv6] =
        diagnosis.multicast.each_ref().map(|family| family.as_ref().map(echo_in_report));
    let interfaces = diagnosis.interfaces.iter().map(|interface| report_parts::Interface {
        name: interface.name.clone(),
        address: interface.ip.to_string(),
        prefix: interface.prefix,
    });
    let met = diagnosis.neighbours.iter().map(|neighbour| report_parts::Met {
        name: neighbour.met.name.clone(),
        listens: neighbour.met.listens.iter().map(ToString::to_string).collect(),
        run: neighbour.met.run.map(|run| run.to_string()),
        came: neighbour.met.came,
        heard: neighbour.met.heard,
        port: neighbour.port.clone().map(|port| port.err().unwrap_or_else(|| "open".to_owned())),
    });
    let unreached = diagnosis.report.unreached.iter().map(|peer| {
        peer.tried.iter().cloned().map(|(at, why)| report_parts::Tried { at, why }).collect()
    });
    let findings = diagnosis
        .findings
        .iter()
        .map(|found| report_parts::Finding { cause: found.code(), text: found.to_string() });

    Report::Doctor {
        machine,
        rounding: Rounding::measured().to_string(),
        interfaces: interfaces.collect(),
        listening: diagnosis.report.listening.iter().map(ToString::to_string).collect(),
        multicast: report_parts::Multicast { ipv4, ipv6 },
        rendezvous: diagnosis
            .report
            .rendezvous
            .as_ref()
            .map(|(folder, _)| folder.display().to_string()),
        met: met.collect(),
        unreached: unreached.collect(),
        findings: findings.collect(),
    }
}
