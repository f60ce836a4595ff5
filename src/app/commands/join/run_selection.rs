//! Selects the first run for `join`: from the flags, from the network or from disk.
//!
//! Rule: this machine's latest request comes first; among several others, the user chooses.
//! A peer's spec is checked and shown before training.

use std::io::{BufRead, IsTerminal as _};

use crate::{
    app::{
        cli::{JoinArgs, NodeArgs},
        commands::shared::{
            access::{Unlock, unlock, unlocking},
            error::CommandError,
        },
        view::line,
    },
    data::Reading,
    env::Env,
    events::{EventSink, notes::note},
    job::session::selected_run::{Choice, Target},
    node::{
        JoinError,
        joining::{
            candidates::Candidates,
            discovery::{FoundRun, add_details},
            search::{Joinable, discover_runs, find_joinable},
            unfinished_runs::{kept_by_name, resumable_runs, several_unfinished},
        },
        lifecycle::{
            lookout::Lookout,
            offers::{Offer, find_offer, past_runs},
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

/// Whether the node goes on from run to run, because nothing that was typed belongs to one run.
pub(crate) fn helps_all_day(args: &JoinArgs, given: &RunConfig) -> bool {
    let names_a_run = args.run.is_some()
        || args.new
        || args.node.time.limit.is_some()
        || args.node.name.is_some()
        || *given != RunConfig::default();
    !names_a_run && args.node.output.out.is_none() && !args.exit_when_done && !args.leave_on_eof
}

/// If the run is locked, this prompts for its secret and stores it in `network`.
pub(crate) async fn choose(
    args: &JoinArgs,
    given: &RunConfig,
    network: &mut ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<Target, CommandError> {
    let JoinArgs { ref node, ref run, wait, new, .. } = *args;
    args.job(given).check_sharing()?;
    let reads_as_usual =
        given.reading == Reading::default() || given.data.is_some() || run.is_some();
    let is_plain = reads_as_usual
        && node.time.limit.is_none()
        && given.settings == SpecBuilder::default()
        && (given.init.is_none() || run.is_some());
    match run {
        Some(_) if !is_plain => {
            let text = "--run: its settings come from the run; leave the other ones out";
            Err(CommandError::Usage(text.to_owned()))
        }
        Some(run) => {
            check_run(run)?;
            find_named(network, run).await
        }
        None if wait && !is_plain => {
            let text = "--wait: its settings come from the run; leave the other ones out";
            Err(CommandError::Usage(text.to_owned()))
        }
        None if wait => Ok(Target::Later(None)),
        None if new || !is_plain || given.data.is_some() => Ok(Target::Run(Choice::Flags)),
        None => discover_or_resume(network, node, sink).await,
    }
}

/// Looks for an invitation or a run on the network, then for a run on disk, then for a model that a helper offers.
async fn find_named(network: &mut ffp2p_net::Config, run: &str) -> Result<Target, CommandError> {
    let find = async |network: &mut ffp2p_net::Config| match find_joinable(
        Env::process(),
        network,
        Some(run),
    )
    .await
    {
        // The locked machine may have nothing to do with this run.
        Err(locked @ JoinError::Locked { .. }) => {
            let offer = find_offered(network, run).await?.ok_or(locked)?;
            Ok(Target::Run(Choice::Offered(Box::new(offer))))
        }
        found => found.map(target),
    };
    match unlocking(network, find).await {
        Err(CommandError::NothingYet(nobody)) => {
            Ok(Target::Run(match kept_by_name(Env::process(), network, run) {
                Some(kept) => Choice::on_disk(kept),
                None => Choice::Offered(Box::new(
                    find_offered(network, run).await?.ok_or(CommandError::NothingYet(nobody))?,
                )),
            }))
        }
        found => found,
    }
}

async fn find_offered(
    network: &ffp2p_net::Config,
    asked: &str,
) -> Result<Option<Offer>, JoinError> {
    let lookout = Lookout::open(Env::process(), network).await?;
    let mut all = Candidates::new(Env::process(), network);
    all.add_past(past_runs(lookout.net()).await);
    let Some(run) = all.select(Some(asked))?.and_then(|chosen| chosen.run) else { return Ok(None) };
    Ok(find_offer(lookout.net(), run, |_| true).await)
}

fn target(found: Joinable) -> Target {
    match found {
        Joinable::Run(run) => Target::Run(Choice::on_network(*run)),
        Joinable::Preparation(preparation) => Target::Later(Some(preparation)),
        Joinable::Invitation(invitation) => Target::Invitation(invitation),
    }
}

fn resume_unfinished(
    mut runs: Vec<KeptRun>,
    is_interactive: bool,
    sink: &mut dyn EventSink,
) -> Result<Choice, CommandError> {
    if runs.len() > 1 && !is_interactive {
        return Err(several_unfinished(Env::process(), &runs).into());
    }
    let run = if runs.len() > 1 {
        Some(prompt(runs, |run| kept_as_text(Env::process(), run))?)
    } else {
        runs.pop()
    };
    let text = match run {
        Some(_) => {
            "no run was found here: resuming the unfinished one on this machine; `ffp2p join --new` starts \
             the default run"
        }
        None => {
            "no run was found here: starting the default one, on generated digits; others join it with \
             `ffp2p join`"
        }
    };
    note(sink, text);
    Ok(run.map_or(Choice::Demonstration, Choice::on_disk))
}

/// For a plain `join`: an invitation or a run on the network, or else an unfinished run on disk.
async fn discover_or_resume(
    network: &mut ffp2p_net::Config,
    node: &NodeArgs,
    sink: &mut dyn EventSink,
) -> Result<Target, CommandError> {
    let mut around = discover_runs(Env::process(), network).await?;
    // It may have been heard just now, and turn out to have no run.
    if around.awaits_a_peer() && around.locked.is_empty() {
        around = discover_runs(Env::process(), network).await?;
    }
    while around.is_empty() {
        match unlock(network, &around.locked, "starts a run of your own")? {
            Unlock::Typed => around = discover_runs(Env::process(), network).await?,
            Unlock::Declined => return Ok(Target::Run(Choice::Flags)),
            Unlock::NotAsked => break,
        }
    }
    if let Some(invitation) = around.invitation(None)? {
        return Ok(Target::Invitation(invitation));
    }
    let is_interactive = !node.output.json && std::io::stdin().is_terminal();
    match around.joinable(Env::process(), network, None) {
        Ok(Some(found)) => return Ok(target(found)),
        Ok(None) => {}
        Err(JoinError::Several(_)) if around.preparing.is_empty() => {
            return ask_user(around.runs, network, is_interactive).await.map(Target::Run);
        }
        Err(error) => return Err(error.into()),
    }
    if !around.locked.is_empty() {
        let text = format!(
            "{}, or start one of your own with --new",
            JoinError::locked(network, &around.locked)
        );
        return Err(CommandError::Usage(text));
    }
    let kept =
        if node.store.is_none() { resumable_runs(Env::process(), network) } else { Vec::new() };
    // Somebody means a run that cannot be joined now, and digits must not stand in for it.
    if kept.is_empty()
        && (around.has_visitors
            || around.awaits_a_peer()
            || around.mismatch.is_some()
            || !around.runs.is_empty()
            || !network.peers.is_empty())
    {
        return Ok(Target::Later(None));
    }
    resume_unfinished(kept, is_interactive, sink).map(Target::Run)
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
