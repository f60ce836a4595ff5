//! Makes the run that `join` has chosen ready to train, and announces it meanwhile.

use std::sync::Arc;

use bytes::Bytes;
use ffp2p_proto::{AUDIT_ALL, Checkpoint};

use crate::{
    app::{
        cli::JoinArgs,
        commands::shared::{backbone::may_download, error::CommandError},
    },
    cache::Cache,
    data::{PRIVATE, Reading, Source},
    env::Env,
    events::EventSink,
    job::{Mode, PreparedJob},
    node::{
        Announcement, Arrival, Inputs,
        description::{
            Invitation, aim,
            preparation::{Preparation, announcement},
        },
        joining::{
            discovery::FoundRun,
            loading::{load_for_model, load_run},
            unfinished_runs::as_found,
        },
        lifecycle::{lookout::Lookout, offers::Offer},
    },
    store::{Guard, KeptRun, kept::catalogue::Ticket},
    train::config::RunConfig,
};

pub(super) struct SelectedRun {
    pub(super) inputs: Inputs,
    pub(super) name: Option<String>,
    /// Whether the flags describe it, rather than a peer or the store.
    pub(super) is_new: bool,
    /// Whether it was found only on disk.
    pub(super) is_resumed: bool,
    /// Whether another machine was training it.
    pub(super) had_workers: bool,
    /// Whether it is the default run, which nobody asked for.
    pub(super) is_demonstration: bool,
    /// Stands in for the node until that starts.
    pub(super) announcement: Option<Announcement>,
    /// Holds its place in the catalogue until then.
    pub(super) ticket: Option<Ticket>,
    /// Its last checkpoints, if a helper has finished it.
    pub(super) fetched: Vec<(Checkpoint, Bytes)>,
    /// The download of its photos.
    pub(super) arrival: Option<Arc<Arrival>>,
    /// The flags of a new run, with those that `--time` has chosen.
    pub(super) flags: Option<RunConfig>,
}

impl SelectedRun {
    /// A run that was found on the network.
    pub(super) fn joined(inputs: Inputs, name: Option<String>) -> Self {
        Self {
            inputs,
            name,
            is_new: false,
            is_resumed: false,
            had_workers: true,
            is_demonstration: false,
            announcement: None,
            ticket: None,
            fetched: Vec::new(),
            arrival: None,
            flags: None,
        }
    }
}

/// What `join` has chosen.
pub(crate) enum Target {
    Run(Choice),
    /// A run that has not begun, with its announcement if there is one.
    Later(Option<Preparation>),
    Invitation(Invitation),
}

/// Where the run comes from.
pub(crate) enum Choice {
    Flags,
    Demonstration,
    Existing(Box<Candidate>),
    Offered(Box<Offer>),
}

pub(crate) struct Candidate {
    found: FoundRun,
    /// Its saved state, if it was found on disk and not on the network.
    kept: Option<KeptRun>,
}

impl Choice {
    pub(crate) fn on_network(found: FoundRun) -> Self {
        Self::Existing(Box::new(Candidate { found, kept: None }))
    }

    /// The run, if it was found on the network.
    pub(super) fn live(&self) -> Option<&FoundRun> {
        let Self::Existing(candidate) = self else { return None };
        candidate.kept.is_none().then_some(&candidate.found)
    }

    pub(crate) fn on_disk(kept: KeptRun) -> Self {
        Self::Existing(Box::new(Candidate {
            found: as_found(Env::process(), &kept),
            kept: Some(kept),
        }))
    }
}

/// Reads or fetches the run's inputs. A run that is not on the network yet is announced meanwhile.
pub(super) async fn load(
    choice: Choice,
    args: &JoinArgs,
    given: &RunConfig,
    node: &ffp2p_net::Config,
    network: &mut ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<SelectedRun, CommandError> {
    let node = ffp2p_net::Config { secret: network.secret.clone(), ..node.clone() };
    let name = args.node.name.clone();
    match choice {
        Choice::Existing(candidate) => {
            load_existing(*candidate, args, given, &node, network, sink).await
        }
        Choice::Offered(offer) => {
            let fetched = offer
                .fetch_checkpoints(
                    Env::process(),
                    Lookout::open(Env::process(), network).await?.net(),
                    sink,
                )
                .await?;
            aim(network, offer.network_id());
            let inputs = Inputs::ModelOnly { spec: Box::new(offer.spec().clone()), samples: None };
            Ok(SelectedRun {
                fetched,
                ..SelectedRun::joined(inputs, name.or(offer.summary().name))
            })
        }
        Choice::Flags => prepare(false, args, given, &node, sink).await,
        // A name means that somebody wants this run.
        Choice::Demonstration => prepare(name.is_none(), args, given, &node, sink).await,
    }
}

/// Whether a node for this run, once it is complete, does without the data. It would have to fetch them only to audit.
pub(super) fn skips_data(found: &FoundRun, args: &JoinArgs, given: &RunConfig) -> bool {
    let Ok(spec) = found.spec() else { return false };
    let is_cached = || Cache::of_user().is_ok_and(|cache| cache.has(&spec.data));
    given.data.is_none()
        && given.reading == Reading::default()
        && args.node.keep.audit < AUDIT_ALL
        && !spec.data.starts_with(PRIVATE)
        && Source::of_id(&spec.data).is_none()
        && !is_cached()
}

async fn load_existing(
    Candidate { found, kept }: Candidate,
    args: &JoinArgs,
    given: &RunConfig,
    node: &ffp2p_net::Config,
    network: &mut ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<SelectedRun, CommandError> {
    let name = args.node.name.clone().or_else(|| found.name());
    let is_demonstration = found.is_demonstration() && args.run.is_none();
    // A stored run that lacks its lock will be refused, and must not be announced either.
    let is_guarded = |kept: &&KeptRun| {
        (node.secret.is_some() || !Guard::Secret.is_recorded_for(kept))
            && (node.allowed.is_some() || !Guard::AllowList.is_recorded_for(kept))
    };
    let announce = |kept: &KeptRun| {
        let run = announcement(name.clone(), kept.data().as_deref());
        Announcement::start(Env::process(), node, run, None, None, sink.gauge())
    };
    let announcement = kept.as_ref().filter(is_guarded).map(announce);
    let is_resumed = kept.is_some();
    let had_workers = found.is_complete() || found.workers() > 0;
    let is_complete = found.is_complete()
        || kept.as_ref().is_some_and(|kept| kept.is_complete() && kept.data().is_none());
    let mut arrival = None;
    let inputs = match is_complete && skips_data(&found, args, given) {
        true => load_for_model(Env::process(), &found, kept.as_ref(), network, sink).await?,
        false => load_run(
            Env::process(),
            found,
            kept,
            given,
            network,
            may_download,
            Some(&mut arrival),
            sink,
        )
        .await?
        .into(),
    };
    Ok(SelectedRun {
        is_resumed,
        had_workers,
        arrival,
        is_demonstration,
        announcement,
        ..SelectedRun::joined(inputs, name)
    })
}

/// Builds the run that the flags describe.
async fn prepare(
    is_demonstration: bool,
    args: &JoinArgs,
    given: &RunConfig,
    node: &ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<SelectedRun, CommandError> {
    let mode = if is_demonstration { Mode::Demonstration(node) } else { Mode::Node(node) };
    // This blocks only the command's own thread, which is none of the runtime's workers.
    let prepared = args.job(given).prepare(Env::process(), mode, sink)?;
    let PreparedJob { config, run, name, ticket, announcement, .. } =
        prepared.or_federated_run(Env::process(), node, sink).await?;
    Ok(SelectedRun {
        is_new: true,
        had_workers: false,
        flags: Some(config),
        is_demonstration,
        announcement,
        ticket,
        ..SelectedRun::joined(run.into(), name)
    })
}
