//! Selects the first run for `join`: from the flags, from the network or from disk.
//!
//! Rule: if several runs qualify, the user chooses. A peer's spec is checked and shown before training.

use std::io::{BufRead, IsTerminal as _};

use super::selected_run::{Choice, Target};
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
    events::{EventSink, notes::note},
    node::{
        JoinError,
        joining::{
            discovery::{Discovery, FoundRun, add_details, discover_runs},
            search::{Joinable, find_joinable},
            unfinished_runs::{kept_by_id, resumable_runs, several_unfinished},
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
pub(super) fn helps_all_day(args: &JoinArgs, given: &RunConfig) -> bool {
    let names_a_run = args.run.is_some()
        || args.new
        || args.node.name.is_some()
        || *given != RunConfig::default();
    !names_a_run && args.node.output.out.is_none() && !args.exit_when_done && !args.leave_on_eof
}

/// If the run is locked, this prompts for its secret and stores it in `network`.
pub(super) async fn choose(
    args: &JoinArgs,
    given: &RunConfig,
    network: &mut ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<Target, CommandError> {
    let JoinArgs { ref node, ref run, wait, new, .. } = *args;
    if args.share_photos
        && (given.data.is_none() || given.init.is_some() || given.settings.is_federated())
    {
        let text = "--share-photos is for a new model of the photos that --data names, without --init or --placement federated; on the machines that help, type only `ffp2p join`";
        return Err(CommandError::Usage(text.to_owned()));
    }
    let reads_as_usual =
        given.reading == Reading::default() || given.data.is_some() || run.is_some();
    let is_plain = reads_as_usual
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

/// Looks for an invitation or a run on the network, then for a run on disk.
async fn find_named(network: &mut ffp2p_net::Config, run: &str) -> Result<Target, CommandError> {
    match unlocking(network, async |network| find_joinable(network, Some(run)).await).await {
        Err(CommandError::NothingYet(nobody)) => {
            let kept = kept_by_id(run).ok_or(CommandError::NothingYet(nobody))?;
            Ok(Target::Run(Choice::on_disk(kept)))
        }
        found => Ok(match found? {
            Joinable::Run(run) => Target::Run(Choice::on_network(*run)),
            Joinable::Preparation(preparation) => Target::Later(Some(preparation)),
            Joinable::Invitation(invitation) => Target::Invitation(invitation),
        }),
    }
}

fn resume_unfinished(
    mut runs: Vec<KeptRun>,
    is_interactive: bool,
    sink: &mut dyn EventSink,
) -> Result<Choice, CommandError> {
    if runs.len() > 1 && !is_interactive {
        return Err(several_unfinished(&runs).into());
    }
    let run = if runs.len() > 1 { Some(prompt(runs, kept_as_text)?) } else { runs.pop() };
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
    let mut around = discover_runs(network).await?;
    while around.runs.is_empty() && around.preparing.is_empty() && around.invitations.is_empty() {
        match unlock(network, &around.locked, "starts a run of your own")? {
            Unlock::Typed => around = discover_runs(network).await?,
            Unlock::Declined => return Ok(Target::Run(Choice::Flags)),
            Unlock::NotAsked => break,
        }
    }
    if let Some(invitation) = around.invitation(None)? {
        return Ok(Target::Invitation(invitation));
    }
    around = around.for_choice(None);
    if let Some(awaited) = around.awaited(None)? {
        return Ok(Target::Later(Some(awaited.clone())));
    }
    around.prefer_work(None);
    if around.runs.len() > 1 {
        add_details(&mut around.runs, network).await;
    }
    let Discovery { runs: found, locked, has_visitors, .. } = around;
    if found.is_empty() && !locked.is_empty() {
        let text =
            format!("{}, or start one of your own with --new", JoinError::locked(network, &locked));
        return Err(CommandError::Usage(text));
    }
    let is_interactive = !node.output.json && std::io::stdin().is_terminal();
    if found.is_empty() {
        let kept = if node.store.is_none() { resumable_runs() } else { Vec::new() };
        // Somebody means a run that is not there now, and digits must not stand in for it.
        if kept.is_empty() && (has_visitors || !network.peers.is_empty()) {
            return Ok(Target::Later(None));
        }
        return resume_unfinished(kept, is_interactive, sink).map(Target::Run);
    }
    if found.len() > 1 && is_interactive {
        return prompt(found, FoundRun::in_words).map(Choice::on_network).map(Target::Run);
    }
    if found.len() > 1 {
        let list: Vec<_> = found.iter().map(FoundRun::in_words).collect();
        let text = format!("there are several runs; choose one with --run:\n{}", list.join("\n"));
        return Err(CommandError::Usage(text));
    }
    let only = found.into_iter().next();
    Ok(Target::Run(only.map_or(Choice::Demonstration, Choice::on_network)))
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
