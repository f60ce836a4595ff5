//! Selects the first run for `join`: from the flags, from the network or from disk.
//!
//! Rule: this machine's latest request comes first; among several others, the user chooses.
//! A peer's spec is checked and shown before training.

use std::io::BufRead;

use crate::{
    app::{
        cli::{JoinArgs, NodeArgs},
        commands::shared::{
            access::{offer_nearby_room, own_invitation, show_code, unlocking},
            error::CommandError,
        },
        view::{can_ask, line},
    },
    data::Reading,
    env::Env,
    events::{EventSink, notes::note},
    job::session::{Choice, Target},
    node::{
        JoinError,
        joining::{
            candidates::Candidates,
            discovery::{FoundRun, add_details},
            search::{discover_runs, find_joinable},
            unfinished_runs::{kept_by_name, resumable_runs, several_unfinished},
        },
        lifecycle::{
            lookout::Lookout,
            offers::{find_offer, past_runs},
        },
    },
    spec::SpecBuilder,
    store::{
        KeptRun,
        kept::{choice::check_run, listing::kept_as_text},
    },
    train::config::RunConfig,
};

/// Attempts that the user has at the prompt.
const MAX_ANSWERS: usize = 5;

/// A machine without members may first be asked for the code of a room that is there.
pub(super) async fn choose(
    args: &JoinArgs,
    given: &RunConfig,
    network: &mut ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<Target, CommandError> {
    let JoinArgs { ref node, ref run, wait, new, .. } = *args;
    let reads_as_usual =
        given.reading == Reading::default() || given.data.is_some() || run.is_some();
    let is_plain = reads_as_usual
        && node.time.limit.is_none()
        && given.settings == SpecBuilder::default()
        && (given.init.is_none() || run.is_some());

    if !is_plain && (run.is_some() || wait) {
        let flag = if run.is_some() { "--run" } else { "--wait" };
        let text = format!("{flag}: its settings come from the run; leave the other ones out");
        return Err(CommandError::Usage(text));
    }
    run.as_deref().map_or(Ok(()), check_run)?;
    if let Some(run) = run
        && let Some((guests, _)) = own_invitation(network, Some(run)).await
    {
        network.room.enter(&guests.room.code()?)?;
    } else if !(args.leave_on_eof || args.stop_on_eof) {
        offer_nearby_room(network).await?;
        show_code(&network.room, node.output.json)?;
    }

    match run {
        Some(run) => find_named(network, run).await,
        None if wait => Ok(Target::Later(None)),
        None if new || !is_plain || given.data.is_some() => Ok(Target::Run(Choice::Flags)),
        None => discover_or_resume(network, node, sink).await,
    }
}

/// Looks for an invitation or a run on the network, then for a run on disk, then for a model that a helper offers.
async fn find_named(network: &mut ffp2p_net::Config, run: &str) -> Result<Target, CommandError> {
    let env = Env::process();
    let found = unlocking(network, async |network: &mut ffp2p_net::Config| {
        match find_joinable(env, network, Some(run)).await {
            // The machine of the other room may have nothing to do with this run.
            Err(locked @ JoinError::Locked { .. }) => {
                find_offered(network, run).await?.ok_or(locked)
            }
            found => found.map(Target::from),
        }
    })
    .await;
    let Err(CommandError::NothingYet(nobody)) = found else { return found };

    match kept_by_name(env, network, run) {
        Some(kept) => Ok(Target::Run(Choice::on_disk(env, kept))),
        None => find_offered(network, run).await?.ok_or(CommandError::NothingYet(nobody)),
    }
}

async fn find_offered(
    network: &ffp2p_net::Config,
    asked: &str,
) -> Result<Option<Target>, JoinError> {
    let env = Env::process();
    let lookout = Lookout::open(env, network).await?;
    let mut all = Candidates::new(env, network);
    all.add_past(past_runs(lookout.net()).await);
    let Some(run) = all.select(Some(asked))?.and_then(|chosen| chosen.run) else { return Ok(None) };
    let offer = find_offer(lookout.net(), run, |_| true).await;
    Ok(offer.map(|offer| Target::Run(Choice::Offered(Box::new(offer)))))
}

/// Without such a run, the machine waits for one.
fn resume_unfinished(
    mut runs: Vec<KeptRun>,
    is_interactive: bool,
    sink: &mut dyn EventSink,
) -> Result<Target, CommandError> {
    let env = Env::process();
    let run = match runs.len() {
        0 | 1 => runs.pop(),
        _ if is_interactive => Some(prompt(runs, |run| kept_as_text(env, run))?),
        _ => return Err(several_unfinished(env, &runs).into()),
    };
    let Some(run) = run else { return Ok(Target::Later(None)) };

    let text = "no run was found here: resuming the unfinished one on this machine; `ffp2p join --wait` does not";
    note(sink, text);
    Ok(Target::Run(Choice::on_disk(env, run)))
}

/// For a plain `join`: an invitation or a run on the network, or else an unfinished run on disk.
async fn discover_or_resume(
    network: &ffp2p_net::Config,
    node: &NodeArgs,
    sink: &mut dyn EventSink,
) -> Result<Target, CommandError> {
    let env = Env::process();
    let mut around = discover_runs(env, network).await?;
    // It may have been heard just now, and turn out to have no run.
    if around.awaits_a_peer() {
        around = discover_runs(env, network).await?;
    }

    if let Some(invitation) = around.invitation(None)? {
        return Ok(Target::Invitation(invitation));
    }
    let is_interactive = !node.output.json && can_ask();
    match around.joinable(env, network, None) {
        Ok(Some(found)) => return Ok(found.into()),
        Ok(None) => {}
        Err(JoinError::Several(_)) if around.preparing.is_empty() => {
            return ask_user(around.runs, network, is_interactive).await.map(Target::Run);
        }
        Err(error) => return Err(error.into()),
    }

    let kept = if node.store.is_none() { resumable_runs(env, network) } else { Vec::new() };
    resume_unfinished(kept, is_interactive, sink)
}

async fn ask_user(
    mut runs: Vec<FoundRun>,
    network: &ffp2p_net::Config,
    is_interactive: bool,
) -> Result<Choice, CommandError> {
    if runs.iter().filter(|run| run.is_unfinished() && !run.is_demonstration()).count() > 1 {
        runs.retain(|run| run.is_unfinished() && !run.is_demonstration());
    }
    add_details(Env::process(), &mut runs, network).await;
    if is_interactive {
        return prompt(runs, FoundRun::in_words).map(Choice::on_network);
    }
    let list: Vec<_> = runs.iter().map(FoundRun::in_words).collect();
    Err(CommandError::Usage(format!(
        "there are several runs; choose one with --run:\n{}",
        list.join("\n")
    )))
}

fn prompt<T>(mut found: Vec<T>, in_words: impl Fn(&T) -> String) -> Result<T, CommandError> {
    for (number, run) in (1..).zip(&found) {
        line(&format!("{number}  {}", in_words(run)));
    }
    match read_number(std::io::stdin().lock(), found.len()) {
        Some(number) => Ok(found.swap_remove(number - 1)),
        None => {
            let text = "no run was chosen; choose one with --run NAME or ID";
            Err(CommandError::Usage(text.to_owned()))
        }
    }
}

/// Asks for a number from 1 to `count`, again after a wrong answer; `None` at the end of the input.
fn read_number(input: impl BufRead, count: usize) -> Option<usize> {
    let mut answers = input.lines();
    for _ in 0..MAX_ANSWERS {
        line(&format!("which run? 1 to {count}, or Ctrl-C for none"));
        let number = answers.next()?.ok()?.trim().parse().ok();
        if number.is_some_and(|number| (1..=count).contains(&number)) {
            return number;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_answer_is_asked_again() {
        assert_eq!(read_number(&b"x\n\n3\n 2\n"[..], 2), Some(2));
        assert_eq!(read_number(&b"0\n"[..], 2), None);
    }
}
