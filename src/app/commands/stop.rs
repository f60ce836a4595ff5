//! `ffp2p stop`: ends a job of any member, on all its machines.

use super::shared::{access::unlocking, error::CommandError};
use crate::{
    app::{cli::StopArgs, view},
    data::counted,
    env::Env,
    events::{Note, Topic, notes::note},
    node::{
        joining::network::Online,
        lifecycle::stopping::{Outcome, Stopping, stop_run},
    },
    store::kept::choice::check_run,
};

pub(super) fn run(args: StopArgs) -> Result<(), CommandError> {
    let env = Env::process();
    let asked = args.run.as_deref();
    asked.map_or(Ok(()), check_run)?;
    let mut sink = view::for_command(args.json, false);
    let mut visitor = args.network.visitor()?;
    let stop =
        async |visitor: &mut ffp2p_net::Config| stop_run(env, visitor, asked, &mut *sink).await;
    let Stopping { label: run, outcome, reach, was_finished } =
        Online::start(env, &visitor)?.block_on(unlocking(&mut visitor, stop))?;

    if let Some(reach) = reach.as_ref().filter(|_| args.json) {
        view::line(&reach.as_json());
    }
    let reached = reach.as_ref().map(|reach| format!("; {reach}")).unwrap_or_default();
    if outcome == Outcome::NobodyAnswers
        && reach.as_ref().is_some_and(|reach| reach.has_failed(was_finished))
    {
        return Err(CommandError::Failed(format!(
            "run {run} is stopped only here{reached}. Type `ffp2p stop --run` with its id again, when they are on and share this machine's code"
        )));
    }

    let message = match outcome {
        Outcome::Stopped => format!(
            "run {run} is stopped, and keeps its checkpoints; the command that started it resumes it"
        ),
        Outcome::Withdrawn => format!(
            "run {run} is complete, and is stopped: its data and its model are no longer served. The command that started it shares them again"
        ),
        Outcome::Cancelled => format!("{run} is stopped before its training began"),
        Outcome::PredictionStopped => format!(
            "{run} is stopped, and keeps its answers; the command that started it resumes it"
        ),
        Outcome::StillWanted(others) if was_finished => format!(
            "this machine no longer asks for run {run}, but its model is still served for {} that started it too; type `ffp2p stop` there",
            counted(others, "machine")
        ),
        Outcome::StillWanted(others) => format!(
            "this machine no longer asks for run {run}, but it goes on for {} that started it too; `ffp2p stop --run` with its id ends it for all",
            counted(others, "machine")
        ),
        Outcome::NobodyAnswers => format!(
            "no machine of run {run} answers, so it is stopped only here; if one returns, type `ffp2p stop` again"
        ),
        Outcome::Unresponsive => {
            let text = format!("{run} has not ended yet; press Ctrl-C in its terminal");
            return Err(CommandError::Failed(text));
        }
        Outcome::Unconfirmed => {
            let text =
                format!("some machines are still in run {run}{reached}. `ffp2p status` names them");
            return Err(CommandError::Failed(text));
        }
    };
    note(&mut *sink, Note::about(Topic::Stopped, message + &reached));
    Ok(())
}
