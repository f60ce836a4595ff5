//! Makes the run that `join` has chosen ready to train, and announces it meanwhile.

use std::sync::Arc;

use ffp2p_proto::PieceLeases;

use crate::{
    app::{
        cli::JoinArgs,
        commands::shared::{
            backbone::{may_download, supply},
            error::CommandError,
        },
    },
    events::{EventSink, NoteKind, notes::note},
    node::{
        Announcement,
        description::{
            invitation::Invitation,
            preparation::{Preparation, announcement, sharing_announcement},
        },
        features::PhotoOwner,
        joining::{
            backbone::{Supply, prepare_or_resume},
            discovery::FoundRun,
            federated_tables::find_federated_run,
            lan::private_seed,
            loading::load_run,
            network::defaults::on_any_port,
            unfinished_runs::as_found,
        },
    },
    spec::Run,
    store::{Guard, KeptRun},
    system::activity::Working,
    train::{
        advice::recipe::report_recipe,
        config::{
            RunConfig,
            upgrades::{resume_across_upgrade, resume_chosen_run},
        },
        pipeline::fine_tuning::advice::sharing_note,
    },
};

pub(super) struct SelectedRun {
    pub(super) run: Run,
    pub(super) name: Option<String>,
    /// Whether the flags describe it, rather than a peer or the store.
    pub(super) is_new: bool,
    /// Whether it was found only on disk.
    pub(super) is_resumed: bool,
    /// Whether it is the default run, which nobody asked for.
    pub(super) is_demonstration: bool,
    /// Stands in for the node until that starts.
    pub(super) announcement: Option<Announcement>,
}

/// What `join` has chosen.
pub(super) enum Target {
    Run(Choice),
    /// A run that has not begun, with its announcement if there is one.
    Later(Option<Preparation>),
    Invitation(Invitation),
}

/// Where the run comes from.
pub(super) enum Choice {
    Flags,
    Demonstration,
    Existing(Box<Candidate>),
}

pub(super) struct Candidate {
    found: FoundRun,
    /// Its saved state, if it was found on disk and not on the network.
    kept: Option<KeptRun>,
}

impl Choice {
    pub(super) fn on_network(found: FoundRun) -> Self {
        Self::Existing(Box::new(Candidate { found, kept: None }))
    }

    /// The run, if it was found on the network.
    pub(super) fn live(&self) -> Option<&FoundRun> {
        let Self::Existing(candidate) = self else { return None };
        candidate.kept.is_none().then_some(&candidate.found)
    }

    pub(super) fn on_disk(kept: KeptRun) -> Self {
        Self::Existing(Box::new(Candidate { found: as_found(&kept), kept: Some(kept) }))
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
    let announce = |name: &Option<String>, data: Option<&str>| {
        Announcement::start(&node, announcement(name.clone(), data))
    };
    let name = args.node.name.clone();
    let store = args.node.store.as_deref();
    if let Choice::Existing(candidate) = choice {
        let Candidate { found, kept } = *candidate;
        let name = name.or_else(|| found.name());
        let is_demonstration = found.is_demonstration() && args.run.is_none();
        // A stored run that lacks its lock will be refused, and must not be announced either.
        let is_guarded = |kept: &&KeptRun| {
            (node.secret.is_some() || !Guard::Secret.is_recorded_for(kept))
                && (node.allowed.is_some() || !Guard::AllowList.is_recorded_for(kept))
        };
        let announcement =
            kept.as_ref().filter(is_guarded).map(|kept| announce(&name, kept.data().as_deref()));
        let mut beside =
            if announcement.is_some() { on_any_port(network) } else { network.clone() };
        let is_resumed = kept.is_some();
        let run = load_run(found, kept, given, &mut beside, may_download, sink).await?;
        network.run = beside.run;
        return Ok(SelectedRun {
            run,
            name,
            is_new: false,
            is_resumed,
            is_demonstration,
            announcement,
        });
    }
    let _working = Working::new();
    // A name means that somebody wants this run.
    let is_demonstration = matches!(choice, Choice::Demonstration) && name.is_none();
    let shares = shares_features(args, given);
    let owner = shares
        .then(|| Arc::new(PhotoOwner::new(PieceLeases::new(args.node.keep.audit, private_seed()))));
    let announcement = if shares {
        let unlock = if node.secret.is_some() { " --secret" } else { "" };
        note(sink, format!("on the other machines, type `ffp2p join{unlock}` now"));
        sink.on_note(NoteKind::Exposure, &sharing_note(&node));
        Some(Announcement::serving(&node, sharing_announcement(name.clone()), owner.clone()))
    } else {
        (!is_demonstration).then(|| announce(&name, given.data.as_deref()))
    };
    let beside = on_any_port(network);
    // A node of `up` may have a new store beside those that hold the run.
    let stores =
        if args.chosen.is_some() { store.and_then(std::path::Path::parent) } else { store };
    let supply = Supply { team: owner.as_deref().map(PhotoOwner::team), ..supply(Some(&beside)) };
    let run = prepare_or_resume(given, stores, supply, sink)?;
    owner.iter().for_each(|owner| owner.report(sink));
    let run = match &args.chosen {
        Some(id) => resume_chosen_run(run, given, store, id, sink),
        None => resume_across_upgrade(run, given, store, sink),
    };
    report_recipe(sink, given, &run);
    let (run, name) = match find_federated_run(&run, given, &beside).await? {
        Some((found, run)) => {
            found.report_joining(sink);
            (run, name.or_else(|| found.name()))
        }
        None => (run, name),
    };
    let name = name.or_else(|| given.run_name());
    Ok(SelectedRun { run, name, is_new: true, is_resumed: false, is_demonstration, announcement })
}

/// Whether other machines help with the features of a new run.
pub(super) fn shares_features(args: &JoinArgs, given: &RunConfig) -> bool {
    match given.settings.tune {
        // Tuning shares its photos anyway. Nodes of `up` all have the files.
        Some(true) => given.makes_quick_model_first() && args.chosen.is_none(),
        Some(false) | None => args.share_photos,
    }
}
