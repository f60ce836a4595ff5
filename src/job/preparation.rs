//! The steps of every job before its run: a place in the catalogue, the announcement, the stages, checks and notes.

use std::{fmt::Display, path::Path, sync::Arc, time::Instant};

use ffp2p_files::output_file;
use ffp2p_proto::PieceLeases;

use super::{options::Job, run::prepare_run};
use crate::{
    env::Env,
    events::{EventSink, Note, NoteKind, Topic, notes::note},
    model::{FileKind, Which, model_size},
    node::{
        Announcement, JoinError, Network,
        description::preparation::{announcement, sharing_announcement},
        features::PhotoOwner,
        joining::{backbone::NetworkSource, network::as_visitor},
    },
    spec::{Run, Spec},
    store::kept::{
        catalogue::{Catalogue, Scope, Ticket},
        opening::NONE,
    },
    system::{activity::Working, private_seed},
    text::shown_path,
    train::{
        advice::report_recipe,
        config::{RunConfig, SpecArgsError},
        prepare::{budget::Budget, fine_tuning::advice::sharing_note},
    },
};

/// Who trains a job.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Mode<'a> {
    /// This process, without a node.
    Alone,
    /// This process, for a project, whose runs no command lists. Peers are only asked for a pretrained network.
    Project(&'a Network),
    /// A node of this process.
    Node(&'a Network),
    /// A node of this process for the default run, which nobody has asked for.
    Demonstration(&'a Network),
    /// The processes that `up` starts. Each prepares the job again, from the cache.
    Children(&'a Network),
}

impl<'a> Mode<'a> {
    /// The network on which the run is shared.
    fn network(self) -> Option<&'a Network> {
        match self {
            Self::Alone | Self::Project(_) => None,
            Self::Node(network) | Self::Demonstration(network) | Self::Children(network) => {
                Some(network)
            }
        }
    }

    /// The network on which a pretrained network is looked for, if not the usual one.
    fn visitor(self) -> Option<Network> {
        match self {
            Self::Alone | Self::Children(_) => None,
            Self::Project(network) | Self::Node(network) | Self::Demonstration(network) => {
                Some(as_visitor(network.clone()))
            }
        }
    }
}

/// A job whose run is known.
pub(crate) struct PreparedJob {
    /// The settings, with those that `--time` has chosen.
    pub(crate) config: RunConfig,
    pub(crate) run: Run,
    pub(crate) name: Option<String>,
    pub(crate) scope: Scope,
    /// Holds the run's place in the catalogue until it is recorded.
    pub(crate) ticket: Option<Ticket>,
    /// Stands in for the node until that starts.
    pub(crate) announcement: Option<Announcement>,
}

impl Job {
    /// Blocks, maybe for hours. A shared job needs a Tokio runtime that runs on another thread meanwhile.
    pub(crate) fn prepare(
        &self,
        env: &Env,
        mode: Mode<'_>,
        sink: &mut dyn EventSink,
    ) -> Result<PreparedJob, JoinError> {
        self.check_flags()?;
        let _working = Working::new();

        let store = self.store.as_deref();
        let has_children = matches!(mode, Mode::Children(_));
        let name = match &self.name {
            None if !has_children => self.config.run_name(),
            typed => typed.clone(),
        };
        let scope = Scope::new(store, mode.network());
        let is_listed = match mode {
            Mode::Alone => store.is_none(),
            Mode::Node(_) | Mode::Children(_) => true,
            Mode::Project(_) | Mode::Demonstration(_) => false,
        };
        let ticket = is_listed.then(|| Catalogue::of(env).begin(name.clone(), scope.clone()));
        let owner = self.invite_helpers(env, mode, sink);
        let announcement = match mode.network() {
            Some(network) if is_listed => Some(self.announce(
                env,
                network,
                name.clone(),
                ticket.as_ref(),
                owner.clone(),
                sink,
            )),
            _ => None,
        };

        let visitor = mode.visitor();
        let source = NetworkSource {
            network: visitor.as_ref(),
            usual_network: self.usual_network,
            may_download: self.may_download.unwrap_or(|_| false),
            team: owner.as_deref().map(PhotoOwner::team),
            is_users_choice: false,
        };
        let budget = self.budget(env, matches!(mode, Mode::Alone));
        let (config, run) = prepare_run(
            env,
            self.config.clone(),
            budget,
            store,
            self.chosen.as_deref(),
            source,
            sink,
        )?;
        if let Some(owner) = &owner {
            owner.report(sink);
        }

        self.check_spec(&run.spec, mode.network().is_some())?;
        if !has_children {
            report_recipe(sink, &config, &run);
        }
        Ok(PreparedJob { config, run, name, scope, ticket, announcement })
    }

    /// The refusals that need no data.
    pub(crate) fn check_flags(&self) -> Result<(), JoinError> {
        self.check_sharing()?;
        self.check_format()
    }

    /// The refusals that need the size of the run.
    pub(crate) fn check_spec(&self, spec: &Spec, is_shared: bool) -> Result<(), JoinError> {
        if is_shared {
            spec.check_fetchable(ffp2p_net::MAX_BLOB).map_err(SpecArgsError::Spec)?;
        }
        check_out(self.out.as_deref(), spec, Which::Best)
    }

    /// The part of [`check_out`] that needs no data.
    fn check_format(&self) -> Result<(), JoinError> {
        let Some((path, task)) = self.out.as_deref().zip(self.config.settings.typed_task()) else {
            return Ok(());
        };
        FileKind::of(path).check_task(task).map_err(|error| unfit_out(path, error))
    }

    /// Refuses `--share-photos` and `--share-texts` where there is nothing for helpers to compute.
    fn check_sharing(&self) -> Result<(), JoinError> {
        let is_new_model = self.config.init.is_none() && !self.config.settings.is_federated();
        if self.shares_photos && (self.config.data.is_none() || !is_new_model) {
            let text = "--share-photos is for a new model of the photos that --data names, without --init or --placement federated; on the machines that help, type only `ffp2p join`";
            return Err(JoinError::Input(text.to_owned()));
        }
        if self.shares_texts && (!self.config.has_table() || !is_new_model) {
            let text = "--share-texts is for a new model of the table that --data names, without --init or --placement federated; on the machines that help, type only `ffp2p join`";
            return Err(JoinError::Input(text.to_owned()));
        }
        Ok(())
    }

    /// The budget of `--time`, which begins now. A tuning sends photos to peers, so it is chosen only if there are none, or they may have them.
    pub(crate) fn budget(&self, env: &Env, is_alone: bool) -> Option<Budget> {
        Some(Budget {
            time: self.time?,
            began: Instant::now(),
            threads: self.thread_count(env),
            audit_percent: self.audit_percent,
            may_tune: is_alone || self.shares_photos,
            previews_rooms: false,
            is_resumable: self.store.as_deref() != Some(Path::new(NONE)),
        })
    }

    /// Tells the network of the job while it is prepared. A withdrawal from there ends it.
    fn announce(
        &self,
        env: &Env,
        network: &Network,
        name: Option<String>,
        ticket: Option<&Ticket>,
        owner: Option<Arc<PhotoOwner>>,
        sink: &mut dyn EventSink,
    ) -> Announcement {
        let info = match owner {
            Some(_) => sharing_announcement(name, self.shares_texts),
            None => announcement(name, self.config.data.as_deref()),
        };
        let started =
            Announcement::start(env, network, info, ticket.map(Ticket::stamp), owner, sink.gauge());

        let exit = self.on_withdrawal;
        let control = env.control().clone();
        started.on_withdrawal(move || match exit {
            Some(exit) => exit(),
            None => control.cancel(),
        })
    }

    /// Opens the features to helpers; `None` if this machine computes them all.
    fn invite_helpers(
        &self,
        env: &Env,
        mode: Mode<'_>,
        sink: &mut dyn EventSink,
    ) -> Option<Arc<PhotoOwner>> {
        let Mode::Node(network) = mode else { return None };
        if !self.shares_features() {
            return None;
        }
        Some(Arc::new(invite_helpers(
            env,
            network,
            sharing_note(&self.config),
            self.audit_percent,
            sink,
        )))
    }
}

/// Tells the user how other machines can help, and of the `exposure` of the samples.
pub(crate) fn invite_helpers(
    env: &Env,
    network: &Network,
    exposure: Note,
    audit_percent: u64,
    sink: &mut dyn EventSink,
) -> PhotoOwner {
    let unlock = if network.room.is_given() { " --secret" } else { "" };
    let command = format!("`ffp2p join{unlock}`");
    let invitation = Note::new(format!("on the other machines, type {command} now"));
    note(sink, invitation.headline(Topic::Invite, format!("run {command} on other machines")));
    note(sink, exposure.with_kind(NoteKind::Exposure));
    PhotoOwner::new(env, PieceLeases::new(audit_percent, private_seed()))
}

/// Refuses an `--out` that could not hold the model.
pub(crate) fn check_out(out: Option<&Path>, spec: &Spec, which: Which) -> Result<(), JoinError> {
    let Some(path) = out else { return Ok(()) };
    FileKind::of(path)
        .check_with(spec, which == Which::Best && spec.is_averaged())
        .map_err(|error| unfit_out(path, error))?;
    check_out_room(path, model_size(spec))
}

/// Refuses an `--out` that could not take so many bytes.
pub(crate) fn check_out_room(path: &Path, bytes: u64) -> Result<(), JoinError> {
    output_file::check(path, bytes).map_err(|error| {
        unfit_out(
            path,
            format!("{error}; name a file in a folder that has room and can be written"),
        )
    })
}

fn unfit_out(path: &Path, reason: impl Display) -> JoinError {
    JoinError::Input(format!("--out {}: {reason}", shown_path(path)))
}
