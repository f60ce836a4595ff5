//! What `train`, `join` and `up` refuse before they read any data.
//!
//! Rule: a run and its dry run make the same checks, which leave nothing behind. A new flag is checked here.

use std::{
    net::TcpListener,
    path::{Path, PathBuf},
};

use super::{
    checks::check_ending, error::CommandError, named_files::NamedFiles, network::protocol_config,
};
use crate::{
    app::{
        cli::{NodeArgs, OutputArgs},
        dashboard::{self, Logged},
    },
    job::{Job, check_out_room},
    node::{Network, NodeError},
    store::{check_store, kept::opening::NONE},
    system::writable::is_made_with,
};

/// The settings of a node whose flags have passed.
pub(crate) struct CheckedNode {
    /// It still lacks what `NetworkArgs::settle` adds.
    pub(crate) network: Network,
    pub(crate) protocol: ffp2p_proto::Config,
}

/// Checks the flags of a job without a node.
pub(crate) fn check_alone(job: &Job, output: &OutputArgs) -> Result<(), CommandError> {
    check_job(job, output, job.store.as_slice(), None)?;
    bind_page(output).map(drop)
}

/// Checks the flags of nodes that have these `stores`. It may ask for the secret.
pub(crate) fn check_nodes(
    job: &Job,
    args: &NodeArgs,
    stores: &[PathBuf],
) -> Result<CheckedNode, CommandError> {
    args.network.check_rendezvous()?;
    // `up` has checked the files for its nodes.
    if job.chosen.is_none() {
        NamedFiles::of_training([job], &args.spec, &args.output)
            .reads_secret(&args.network)
            .check()?;
    }
    check_job(job, &args.output, stores, args.network.rendezvous.as_deref())?;
    let protocol = protocol_config(&args.keep)?;

    let network = args.network.draft(args.network.room()?)?;
    network.check().map_err(NodeError::from)?;
    // The page and the node cannot share a port.
    let _page = bind_page(&args.output)?;
    network.check_listen().map_err(NodeError::from)?;
    Ok(CheckedNode { network, protocol })
}

/// A run creates the `rendezvous` folder before any of its files.
fn check_job(
    job: &Job,
    output: &OutputArgs,
    stores: &[PathBuf],
    rendezvous: Option<&Path>,
) -> Result<(), CommandError> {
    job.check_flags()?;
    if let Some(out) = &output.out {
        check_ending(out)?;
        if !is_made_with(out, rendezvous) {
            check_out_room(out, 0)?;
        }
    }
    if let Some(log) = &output.log
        && !is_made_with(log, rendezvous)
    {
        Logged::check_file(log)?;
    }
    for store in stores {
        if store != Path::new(NONE) {
            check_store(store)?;
        }
    }
    Ok(())
}

/// Binds the address that `--dashboard` names. Without one, any free port will do.
fn bind_page(output: &OutputArgs) -> Result<Option<TcpListener>, CommandError> {
    match &output.dashboard {
        Some(Some(address)) if output.has_page() => Ok(Some(dashboard::listen(Some(address))?)),
        Some(_) | None => Ok(None),
    }
}
