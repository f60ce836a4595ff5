//! The flags that several commands take.
//!
//! Flatten a group with a heading last: clap also puts all later flags under that heading.

use std::{ffi::OsString, path::PathBuf, time::Duration};

use clap::Args;
use ffp2p_net::{MAX_NODE_NAME, is_node_name};
use ffp2p_proto::AUDIT_ALL;

use crate::{node::joining::lan::AUDIT_PERCENT, train::config::SpecFlags};

/// The output of a command.
#[derive(Args, Clone, Debug, Default)]
pub struct OutputArgs {
    /// Print one JSON object per line instead of text
    #[arg(long)]
    pub(crate) json: bool,
    /// In a terminal, also print the settings, each epoch and who trains what; a file or a pipe always gets those
    #[arg(short, long)]
    pub(crate) verbose: bool,
    /// Write the trained model to this file (.safetensors, .onnx, .npz or .html)
    #[arg(long, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
    /// Show the run in a browser [default: 127.0.0.1:4478 for `up`, otherwise none]
    ///
    /// Without an address, only this machine can open the page.
    #[arg(long, value_name = "ADDRESS|none", num_args = 0..=1)]
    pub(crate) dashboard: Option<Option<String>>,
    /// Write all events to this file as JSON lines, for `ffp2p replay` [default: a file in the run's store]
    #[arg(long, value_name = "FILE")]
    pub(crate) log: Option<PathBuf>,
    /// Show how the data are read, the downloads and the expected time, and start nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
}

const MAX_TIME: Duration = Duration::from_hours(365 * 24);

/// The time budget of a job.
#[derive(Args, Clone, Copy, Debug, Default)]
pub(crate) struct TimeArgs {
    /// Train the best model that can be ready in this time, such as `20m` or `8h`
    ///
    /// It chooses the network, the resolution, the tuning and the epochs, and prints them as flags. Photos leave this
    /// machine only with --tune or --share-photos.
    #[arg(id = "time", long = "time", value_name = "DURATION", value_parser = parse_time)]
    pub(crate) limit: Option<Duration>,
}

fn parse_time(text: &str) -> Result<Duration, &'static str> {
    humantime::parse_duration(text)
        .ok()
        .filter(|time| *time <= MAX_TIME)
        .ok_or("write a time with its unit, such as 90s, 20m or 1h30m, up to a year")
}

/// The network of a node.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Network")]
pub struct NetworkArgs {
    /// Address to listen on [default: port 4477 of every interface; if it is taken, 4481 or a free port]
    #[arg(long, value_name = "IP:PORT")]
    pub(crate) listen: Vec<String>,
    /// Connect to this peer; each node prints its address when it starts
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) peer: Vec<String>,
    /// Connect only to nodes with the same swarm name
    #[arg(long, value_name = "NAME", default_value = "default")]
    pub(crate) swarm: String,
    /// Do not look for peers by multicast DNS
    #[arg(long)]
    pub(crate) no_mdns: bool,
    /// Folder through which nodes on one host find each other [default: one per user]
    #[arg(long, value_name = "DIR")]
    pub(crate) rendezvous: Option<PathBuf>,
    /// Use this secret instead of the room's remembered code
    ///
    /// Asks for the secret, or reads it from FILE. You can also set FFP2P_SECRET.
    #[arg(long, value_name = "FILE", num_args = 0..=1, require_equals = true)]
    pub(crate) secret: Option<Option<PathBuf>>,
}

impl NetworkArgs {
    /// These values as flags for another process, without the secret.
    pub(crate) fn to_flags(&self) -> Vec<OsString> {
        let Self { listen, peer, swarm, no_mdns, rendezvous, secret: _ } = self;
        let mut flags = Vec::new();
        flags.extend(listen.iter().map(|at| format!("--listen={at}").into()));
        flags.extend(peer.iter().map(|at| format!("--peer={at}").into()));
        flags.push(format!("--swarm={swarm}").into());
        if *no_mdns {
            flags.push("--no-mdns".into());
        }
        if let Some(folder) = rendezvous {
            flags.extend(["--rendezvous".into(), folder.into()]);
        }
        flags
    }
}

/// Replication, failure detection and audits.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Recovery and audits (not part of the spec: nodes may differ)")]
pub struct KeepArgs {
    /// Replicas of each checkpoint on other nodes
    #[arg(long, value_name = "N", default_value_t = 2)]
    pub(crate) replicas: usize,
    /// Seconds of silence after which a node's shards are taken over
    #[arg(long, value_name = "SECONDS", default_value_t = 2.5)]
    pub(crate) silence: f64,
    /// Maximum space for activation batches kept for takeovers
    #[arg(long, value_name = "MIB", default_value_t = 512)]
    pub(crate) batch_space: u64,
    /// Stop accepting other nodes' checkpoints when checkpoints take this much space
    #[arg(long, value_name = "MIB", default_value_t = 4096)]
    pub(crate) copy_space: u64,
    /// Percent of the chapters to compute again, besides each machine's first and last result; the highest value in a run
    /// holds, and `all` checks every result
    #[arg(long, value_name = "PERCENT|all", default_value_t = AUDIT_PERCENT, value_parser = parse_audit)]
    pub(crate) audit: u64,
}

pub(super) fn parse_audit(text: &str) -> Result<u64, String> {
    match text.parse() {
        _ if text == "all" => Ok(AUDIT_ALL),
        Ok(percent @ 0..=1000) => Ok(percent),
        _ => Err("choose 0 to 1000 percent, or all".to_owned()),
    }
}

impl KeepArgs {
    /// These values as flags for another process.
    pub fn to_flags(&self) -> Vec<String> {
        let Self { replicas, silence, batch_space, copy_space, audit } = self;
        let audit = if *audit == AUDIT_ALL { "all".to_owned() } else { audit.to_string() };
        vec![
            format!("--replicas={replicas}"),
            format!("--silence={silence}"),
            format!("--batch-space={batch_space}"),
            format!("--copy-space={copy_space}"),
            format!("--audit={audit}"),
        ]
    }
}

/// The flags that `join` and `up` have in common.
#[derive(Args, Clone, Debug)]
pub struct NodeArgs {
    #[command(flatten)]
    pub(crate) spec: SpecFlags,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) time: TimeArgs,
    /// Name the run, so that others can choose it [default: the name of its data; for `up`, that of this host]
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    pub(crate) name: Option<String>,
    /// Name this node; `up` appends a number for each [default: the host name]
    #[arg(long, value_name = "NAME", value_parser = parse_name)]
    pub(crate) node_name: Option<String>,
    /// Store checkpoints in this folder; `up` makes a subfolder for each node, and `none` stores nothing
    /// [default: a folder in ~/.local/state/ffp2p/runs]
    #[arg(long, value_name = "DIR|none")]
    pub(crate) store: Option<PathBuf>,
    /// Threads per node [default: all cores, divided among the nodes of `up`]
    #[arg(long, value_name = "N")]
    pub(crate) threads: Option<usize>,
    /// Train at the lowest priority, and give way to other programs
    #[arg(long)]
    pub(crate) nice: bool,
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
    #[command(flatten)]
    pub(crate) keep: KeepArgs,
}

/// Validates a name from the command line.
///
/// # Errors
/// If it is invalid; the message lists the allowed characters.
pub(super) fn parse_name(text: &str) -> Result<String, String> {
    if is_node_name(text) {
        return Ok(text.to_owned());
    }
    Err(format!(
        "a node's name has 1 to {MAX_NODE_NAME} letters, digits, dots, dashes and underscores"
    ))
}

const TARGET_FLAG: &str = "--target";

// For `eval` and `verify`. A doc comment here would replace the help of those commands.
#[derive(Args, Clone, Debug)]
pub(crate) struct RepeatedTarget {
    /// The columns of 0 and 1 that a repeated --target names
    #[arg(
        long,
        value_name = "COLUMNS",
        value_delimiter = ',',
        conflicts_with = "target",
        hide = true
    )]
    pub(crate) label_columns: Vec<String>,
}

/// The arguments of a command line, with a repeated `--target` spelt so that it can be parsed.
///
/// The released flag holds one column, so several become `--label-columns`.
#[doc(hidden)]
#[must_use]
pub fn with_label_columns(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let end = arguments.iter().position(|argument| argument == "--").unwrap_or(arguments.len());
    let flags = &mut arguments[..end];
    if flags.iter().filter_map(as_label_columns).count() > 1 {
        for flag in flags {
            if let Some(renamed) = as_label_columns(flag) {
                *flag = renamed;
            }
        }
    }
    arguments
}

/// `None` unless the argument is a `--target`.
fn as_label_columns(argument: &OsString) -> Option<OsString> {
    let rest = argument.to_str()?.strip_prefix(TARGET_FLAG)?;
    (rest.is_empty() || rest.starts_with('=')).then(|| format!("--label-columns{rest}").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_repeated_target_is_renamed() {
        let renamed = |line: &str| {
            with_label_columns(line.split(' ').map(OsString::from).collect()).join(" ".as_ref())
        };
        assert_eq!(
            renamed("train --target a --target=b"),
            "train --label-columns a --label-columns=b"
        );
        for same in ["train --target a --targets b", "eval --target a -- --target"] {
            assert_eq!(renamed(same), same);
        }
    }
}
