//! Gets a missing backbone for a command, which asks before a download if there is a terminal.

use std::io;

use console::Term;
use ffp2p_net::Config;

use super::error::CommandError;
use crate::{
    app::{
        cli::NetworkArgs,
        view::{self, layout::StatusLine},
    },
    backbone::{Backbone, initial_weights, weights_file},
    env::Env,
    events::{Event, notes::note},
    job::prepare_with_best_weights,
    model::Model,
    node::joining::backbone::{NetworkSource, load_backbone, with_backbone},
    spec::{Run, Spec},
    train::{
        advice::pixel_note, config::SpecFlags, prepare::dry_run::outline_tuning, sim::QuickModel,
    },
};

pub(super) fn usual_network() -> Option<Config> {
    NetworkArgs { swarm: Config::default().swarm, ..NetworkArgs::default() }.visitor().ok()
}

pub(crate) fn supply(network: Option<&Config>) -> NetworkSource<'_> {
    NetworkSource { network, usual_network, may_download, team: None, is_users_choice: false }
}

/// The run that the flags describe, for a command that only measures it. Notes go to standard error.
pub(crate) fn prepare_to_measure(args: SpecFlags) -> Result<Run, CommandError> {
    let given = args.read()?;
    let run =
        prepare_with_best_weights(Env::process(), &given, None, supply(None), &mut to_stderr)?;
    if let Some(message) = pixel_note(&given, &run.data) {
        note(&mut to_stderr, message);
    }
    Ok(run)
}

/// The run for a simulation, which needs no features of a tuning's photos, and its network only if it `times_steps`.
pub(crate) fn prepare_to_simulate(
    args: SpecFlags,
    times_steps: bool,
) -> Result<(Run, Option<QuickModel>), CommandError> {
    let env = Env::process();
    let Some((run, quick_model)) = outline_tuning(env, &args.clone().read()?, &mut to_stderr)?
    else {
        let run = prepare_to_measure(args)?;
        let quick_model = QuickModel::of(env, &run.spec);
        return Ok((run, quick_model));
    };
    if times_steps {
        load_backbone(env, &run.spec, supply(None), &mut to_stderr)?;
    }
    Ok((run, quick_model))
}

/// Makes sure that the pretrained networks of a model are here. Notes go to standard error.
pub(crate) fn require_backbone(
    model: &Model,
    network: Option<&Config>,
) -> Result<(), CommandError> {
    Ok(model.specs().try_for_each(|spec| {
        load_backbone(Env::process(), &spec, supply(network), &mut to_stderr)
    })?)
}

/// Gets the pretrained networks of a model file that the user has named.
pub(crate) fn require_backbone_of_file(model: &Model) -> Result<(), CommandError> {
    let supply = NetworkSource { is_users_choice: true, ..supply(None) };
    Ok(model
        .specs()
        .try_for_each(|spec| load_backbone(Env::process(), &spec, supply, &mut to_stderr))?)
}

/// Gets the pretrained networks of whichever model a run ends with: its own, its quick one, or both.
pub(crate) fn require_backbones_of_run(spec: &Spec, network: &Config) -> Result<(), CommandError> {
    let env = Env::process();
    load_backbone(env, spec, supply(Some(network)), &mut to_stderr)?;
    let of_quick = spec.baseline().map(|baseline| &baseline.backbone);
    with_backbone(env, supply(Some(network)), &mut to_stderr, |_| {
        of_quick.map(Backbone::cached).transpose()
    })?;
    Ok(())
}

/// Makes sure that the pretrained weights from which a model was tuned are here, if they are on the hub.
pub(crate) fn require_initial_weights(spec: &Spec) -> Result<(), CommandError> {
    let env = Env::process();
    with_backbone(env, supply(None), &mut to_stderr, |_| {
        initial_weights(spec).as_ref().map(|id| weights_file(env, id)).transpose()
    })?;
    Ok(())
}

pub(crate) fn to_stderr(event: &Event) {
    if let Event::Note { message } = event {
        view::remark(message);
    }
}

pub(crate) fn may_download(what: &str) -> bool {
    let terminal = Term::stderr();
    let mut answer = String::new();
    if !(terminal.is_term() && view::can_ask()) {
        return true;
    }
    let question = StatusLine::warning("Needed once", format!("Download {what}? [Y/n]"));
    let question = format!("{} ", question.render_for_stderr().trim_end());
    let read = terminal.write_str(&question).and_then(|()| io::stdin().read_line(&mut answer));
    read.is_ok_and(|length| length > 0)
        && ["", "y", "yes"].contains(&answer.trim().to_lowercase().as_str())
}
