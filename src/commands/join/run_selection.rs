//! Selects the run for `join`: from the flags, from the network or from disk.
//!
//! Rule: if several runs qualify, the user chooses. A peer's spec is checked and shown before training.

use std::{
    io::{BufRead, IsTerminal as _},
    time::Duration,
};

use super::{
    federated_tables::find_federated_run,
    run_loader::load_run,
    unfinished_runs::{as_found, resumable_runs, saved_by_id, several_unfinished},
};
use crate::{
    cli::{JoinArgs, NodeArgs},
    commands::shared::{
        backbone::check_given,
        error::CommandError,
        network::{
            access::{Unlock, locked_error, unlock},
            run_discovery::{Discovery, FoundRun, add_details, discover_runs, find_run},
        },
        output::{progress_notes::note, recipe_notes::report_recipe},
        run_choice::check_run,
        storage::{
            saved_runs::saved_as_text,
            upgrades::{resume_across_upgrade, resume_chosen_run},
        },
    },
    config::Given,
    data::Reading,
    events::EventSink,
    spec::{Run, SpecBuilder},
    store::KeptRun,
    view::line,
};

/// The pause between searches with `--wait`.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Attempts that the user has at the prompt.
const MAX_ANSWERS: usize = 5;

pub(super) struct SelectedRun {
    pub(super) checked: Run,
    pub(super) name: Option<String>,
    /// Whether the flags describe it, rather than a peer or the store.
    pub(super) is_new: bool,
}

/// If the run is locked, this prompts for its secret and stores it in `network`.
pub(super) async fn select_run(
    args: &JoinArgs,
    given: &Given,
    network: &mut ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<SelectedRun, CommandError> {
    let JoinArgs { ref node, ref run, ref chosen, wait, new, .. } = *args;
    let (name, store) = (node.name.clone(), node.store.as_deref());
    let reads_as_usual =
        given.reading == Reading::default() || given.data.is_some() || run.is_some();
    let is_plain = reads_as_usual
        && given.settings == SpecBuilder::default()
        && (given.init.is_none() || run.is_some());
    let found = match run {
        Some(run) => {
            if !is_plain {
                let text = "--run: its settings come from the run; leave the other ones out";
                return Err(CommandError::Usage(text.to_owned()));
            }
            check_run(run)?;
            Some(find_named(network, run).await?)
        }
        None if wait && !is_plain => {
            let text = "--wait: its settings come from the run; leave the other ones out";
            return Err(CommandError::Usage(text.to_owned()));
        }
        None if wait => Some((wait_for_run(network, sink).await?, None)),
        None if new || !is_plain || given.data.is_some() => None,
        None => discover_or_resume(network, node, sink).await?,
    };
    let Some((found, kept)) = found else {
        let checked = check_given(given, Some(network), sink)?;
        let checked = match chosen {
            Some(id) => resume_chosen_run(checked, given, store, id, sink),
            None => resume_across_upgrade(checked, given, store, sink),
        };
        report_recipe(sink, given, &checked);
        let Some((found, checked)) = find_federated_run(&checked, given, network).await? else {
            return Ok(SelectedRun { checked, name, is_new: true });
        };
        note(sink, format!("joining run {}", found.in_words()));
        return Ok(SelectedRun { checked, name: name.or_else(|| found.name()), is_new: true });
    };
    let name = name.or_else(|| found.name());
    Ok(SelectedRun {
        checked: load_run(found, kept, given, network, sink).await?,
        name,
        is_new: false,
    })
}

/// A run, with its saved state if it was found on disk and not on the network.
type Candidate = (FoundRun, Option<KeptRun>);

/// Looks for a run on the network, then on disk.
async fn find_named(network: &mut ffp2p_net::Config, run: &str) -> Result<Candidate, CommandError> {
    match find_run(network, Some(run)).await {
        Err(CommandError::NothingYet(nobody)) => {
            let kept = saved_by_id(run).ok_or(CommandError::NothingYet(nobody))?;
            Ok((as_found(&kept), Some(kept)))
        }
        found => Ok((found?, None)),
    }
}

/// Waits without limit for a run that needs help, and prefers the run with the fewest machines.
async fn wait_for_run(
    network: &ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<FoundRun, CommandError> {
    note(sink, "waiting until somebody trains here");
    loop {
        let found = discover_runs(network).await?.runs.into_iter().filter(FoundRun::needs_help);
        if let Some(run) = found.min_by_key(FoundRun::workers) {
            return Ok(run);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// `None` means that the default run starts.
fn resume_unfinished(
    mut runs: Vec<KeptRun>,
    is_interactive: bool,
    sink: &mut dyn EventSink,
) -> Result<Option<Candidate>, CommandError> {
    if runs.len() > 1 && !is_interactive {
        return Err(several_unfinished(&runs));
    }
    let run = if runs.len() > 1 { Some(prompt(runs, saved_as_text)?) } else { runs.pop() };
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
    Ok(run.map(|run| (as_found(&run), Some(run))))
}

/// For a plain `join`: a run on the network, or else an unfinished run on disk.
async fn discover_or_resume(
    network: &mut ffp2p_net::Config,
    node: &NodeArgs,
    sink: &mut dyn EventSink,
) -> Result<Option<Candidate>, CommandError> {
    let mut around = discover_runs(network).await?;
    if around.runs.is_empty() {
        match unlock(network, &around.locked, "starts a run of your own")? {
            Unlock::Given => around = discover_runs(network).await?,
            Unlock::Declined => return Ok(None),
            Unlock::NotAsked => {}
        }
    }
    if around.runs.len() > 1 {
        add_details(&mut around.runs, network).await;
    }
    let Discovery { runs: found, locked } = around;
    if found.is_empty() && !locked.is_empty() {
        let text =
            format!("{}, or start one of your own with --new", locked_error(network, &locked));
        return Err(CommandError::Usage(text));
    }
    let is_interactive = !node.output.json && std::io::stdin().is_terminal();
    if found.is_empty() {
        let kept = if node.store.is_none() { resumable_runs() } else { Vec::new() };
        return resume_unfinished(kept, is_interactive, sink);
    }
    if found.len() > 1 && is_interactive {
        return prompt(found, FoundRun::in_words).map(|run| Some((run, None)));
    }
    if found.len() > 1 {
        let list: Vec<_> = found.iter().map(FoundRun::in_words).collect();
        let text = format!("there are several runs; choose one with --run:\n{}", list.join("\n"));
        return Err(CommandError::Usage(text));
    }
    Ok(found.into_iter().next().map(|run| (run, None)))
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
