//! Makes the run that `join` has chosen ready to train, and announces it meanwhile.

use std::sync::Arc;

use ffp2p_proto::AUDIT_ALL;

use super::SessionOptions;
use crate::{
    cache::Cache,
    data::{PRIVATE, Reading, Source},
    env::Env,
    events::EventSink,
    job::{Mode, PreparedJob},
    node::Fetched,
    node::{
        Announcement, Arrival, Inputs, JoinError, Network,
        description::{
            Invitation, aim,
            preparation::{Preparation, announcement},
        },
        joining::{
            discovery::FoundRun,
            loading::{LoadOptions, load_for_model, load_run},
            search::Joinable,
            unfinished_runs::as_found,
        },
        lifecycle::{lookout::Lookout, offers::Offer},
    },
    store::{
        Audience, KeptRun,
        kept::{catalogue::Ticket, requests::had_allow_list},
    },
    train::config::RunConfig,
};

/// A run whose inputs are on this machine, or on their way.
pub(crate) struct SelectedRun {
    pub(crate) inputs: Inputs,
    pub(crate) name: Option<String>,
    /// Whether the flags describe it, rather than a peer or the store.
    pub(crate) is_new: bool,
    /// Whether it was found only on disk.
    pub(super) is_resumed: bool,
    /// Whether another machine was training it.
    pub(super) had_workers: bool,
    /// Whether it is the default run, which nobody asked for.
    pub(super) is_demonstration: bool,
    /// Stands in for the node until that starts.
    pub(super) announcement: Option<Announcement>,
    /// Holds the run's place in the catalogue until it is recorded.
    pub(super) ticket: Option<Ticket>,
    /// Its last checkpoints, if a helper has finished it.
    pub(super) fetched: Fetched,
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
            fetched: Fetched::default(),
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

impl From<Joinable> for Target {
    fn from(found: Joinable) -> Self {
        match found {
            Joinable::Run(run) => Self::Run(Choice::on_network(*run)),
            Joinable::Preparation(preparation) => Self::Later(Some(preparation)),
            Joinable::Invitation(invitation) => Self::Invitation(invitation),
        }
    }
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

    pub(crate) fn on_disk(env: &Env, kept: KeptRun) -> Self {
        Self::Existing(Box::new(Candidate { found: as_found(env, &kept), kept: Some(kept) }))
    }
}

/// Turns a [`Choice`] into a [`SelectedRun`].
pub(super) struct Loader<'a> {
    pub(super) env: &'a Env,
    pub(super) options: &'a SessionOptions,
    pub(super) given: &'a RunConfig,
    /// The network of the node that will train the run.
    pub(super) network: &'a Network,
}

impl Loader<'_> {
    /// Reads or fetches the run's inputs. A run that is not on the network yet is announced meanwhile.
    pub(super) async fn load(
        &self,
        choice: Choice,
        visitor: &mut Network,
        sink: &mut dyn EventSink,
    ) -> Result<SelectedRun, JoinError> {
        let name = self.options.job.name.clone();
        match choice {
            Choice::Existing(candidate) => self.load_existing(*candidate, visitor, sink).await,
            Choice::Offered(offer) => {
                let fetched = offer
                    .fetch_checkpoints(
                        self.env,
                        Lookout::open(self.env, visitor).await?.net(),
                        sink,
                    )
                    .await?;
                aim(visitor, offer.network_id());
                let inputs =
                    Inputs::ModelOnly { spec: Box::new(offer.spec().clone()), samples: None };
                Ok(SelectedRun {
                    fetched,
                    ..SelectedRun::joined(inputs, name.or(offer.summary().name))
                })
            }
            // A name means that somebody wants this run.
            Choice::Demonstration if name.is_none() => {
                self.prepare(Mode::Demonstration(self.network), sink).await
            }
            Choice::Demonstration | Choice::Flags => {
                self.prepare(Mode::Node(self.network), sink).await
            }
        }
    }

    async fn load_existing(
        &self,
        Candidate { found, kept }: Candidate,
        visitor: &mut Network,
        sink: &mut dyn EventSink,
    ) -> Result<SelectedRun, JoinError> {
        let Self { env, options, given, network } = *self;
        let name = options.job.name.clone().or_else(|| found.name());
        let is_demonstration = found.is_demonstration() && options.run.is_none();
        let is_resumed = kept.is_some();
        let had_workers = found.is_complete() || found.workers() > 0;

        // A stored run that was shared more narrowly will be refused, and must not be announced either.
        let announcement = if let Some(kept) = &kept
            && Audience::of(network).admits(kept)
            && !had_allow_list(kept)
        {
            let info = announcement(name.clone(), kept.data().as_deref());
            Some(Announcement::start(env, network, info, None, None, sink.gauge()))
        } else {
            None
        };

        let is_complete = found.is_complete()
            || kept.as_ref().is_some_and(|kept| kept.is_complete() && kept.data().is_none());
        let mut arrival = None;
        let inputs = if is_complete && skips_data(env, &found, options, given) {
            load_for_model(env, &found, kept.as_ref(), visitor, sink).await?
        } else {
            let loading = LoadOptions { kept, arrival: Some(&mut arrival) };
            load_run(env, found, given, visitor, options.may_download, loading, sink).await?.into()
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
        &self,
        mode: Mode<'_>,
        sink: &mut dyn EventSink,
    ) -> Result<SelectedRun, JoinError> {
        // This blocks only the command's own thread, which is none of the runtime's workers.
        let prepared = self.options.job.prepare(self.env, mode, sink)?;
        let PreparedJob { config, run, name, ticket, announcement, .. } =
            prepared.or_federated_run(self.env, self.network, sink).await?;
        Ok(SelectedRun {
            is_new: true,
            had_workers: false,
            flags: Some(config),
            is_demonstration: matches!(mode, Mode::Demonstration(_)),
            announcement,
            ticket,
            ..SelectedRun::joined(run.into(), name)
        })
    }
}

/// Whether a node for this run, once it is complete, does without the data. It would have to fetch them only to audit.
pub(super) fn skips_data(
    env: &Env,
    found: &FoundRun,
    options: &SessionOptions,
    given: &RunConfig,
) -> bool {
    let Ok(spec) = found.spec() else { return false };
    given.data.is_none()
        && given.reading == Reading::default()
        && options.job.audit_percent < AUDIT_ALL
        && !spec.data.starts_with(PRIVATE)
        && Source::of_id(&spec.data).is_none()
        && !Cache::of(env).is_ok_and(|cache| cache.has(&spec.data))
}
