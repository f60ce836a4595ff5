//! Selects the run for `join`: from the flags, from the network or from disk.
//!
//! Rule: if several runs qualify, the user chooses. A peer's spec is checked and shown before training.

use std::{
    io::{BufRead, IsTerminal as _},
    path::Path,
    time::Duration,
};

use super::{
    checks::check_run,
    door::{Unlock, locked_error, unlock},
    error::CommandError,
    federating::find_federated_run,
    found::{Discovery, FoundRun, add_details, discover_runs, find_run},
    keeping::{file_progress, local_data, note, with_local_start_model},
    kept::{
        as_found, resumable_runs, saved_by_id, saved_data, saved_test_shares, several_unfinished,
    },
    outlook::report_recipe,
    resuming::{resume_across_upgrade, resume_chosen_run},
    runs::saved_as_text,
};
use crate::{
    about::{aim, run_info},
    cli::{JoinArgs, NodeArgs},
    config::Given,
    data::{Data, PRIVATE, Reading, Source},
    events::EventSink,
    export::begin_with,
    node::NodeError,
    sharing::{self, Cache, Wanted, fetch},
    spec::{Checked, SpecBuilder, StartName},
    store::KeptRun,
    view::line,
};

/// The pause between searches with `--wait`.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Attempts that the user has at the prompt.
const MAX_ANSWERS: usize = 5;

pub(super) struct SelectedRun {
    pub(super) checked: Checked,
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
        let checked = given.check_watched(&mut file_progress(sink))?;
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

/// Loads or fetches the data set and the starting model of an existing run.
async fn load_run(
    found: FoundRun,
    kept: Option<KeptRun>,
    given: &Given,
    network: &mut ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<Checked, CommandError> {
    if found.is_full() {
        return Err(NodeError::Full.into());
    }
    let spec = found.spec()?.clone();
    if kept.is_none() {
        aim(network, found.id);
    }
    note(sink, format!("joining run {}", found.in_words()));
    let flags = found.flags();
    if !flags.is_empty() {
        note(sink, format!("its settings: {flags}"));
    }
    let data = load_data(&found, given, kept, network, sink).await?;
    let checked = Checked::of(spec, data)
        .map_err(|error| CommandError::Usage(format!("run {}: {error}", found.label())))?;
    with_start_model(checked, given.init.as_deref(), network).await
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

/// Reads, generates or fetches a run's data set.
async fn load_data(
    found: &FoundRun,
    given: &Given,
    kept: Option<KeptRun>,
    network: &ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<Data, CommandError> {
    let spec = found.spec()?;
    let shares = kept.as_ref().map_or_else(|| found.test_shares(), saved_test_shares);
    let mut read = |own: &str| {
        let source: Source = own.parse()?;
        let mut with = |test_share| {
            let reading = Reading { test_share, ..given.reading.clone() };
            sharing::read_for(spec, &source, reading, &mut file_progress(sink))
        };
        let first = with(given.reading.test_share);
        let matches = |data: &Data| data.has_id(&spec.data);
        if given.reading.test_share.is_some()
            || spec.data.starts_with(PRIVATE)
            || first.as_ref().is_ok_and(matches)
        {
            return first;
        }
        // The spec does not have --test-share, although its data depend on it.
        shares.iter().find_map(|share| with(Some(*share)).ok().filter(matches)).map_or(first, Ok)
    };
    if let Some(own) = &given.data {
        return Ok(read(own)?);
    }
    if let Some(kept) = kept {
        return local_data(&spec.data)?.map_or_else(|| saved_data(&kept, read), Ok);
    }
    if spec.data.starts_with(PRIVATE) {
        let text = "in this run each machine trains on data of its own, which stay there; name yours \
                    with --data, and the run with --run";
        return Err(CommandError::Usage(text.to_owned()));
    }
    if given.reading != Reading::default() {
        let text = "--image-size and --test-share are for the files of --data; leave them out to get the run's own";
        return Err(CommandError::Usage(text.to_owned()));
    }
    if let Some(source) = Source::of_id(&spec.data) {
        return Ok(source.open()?);
    }
    let cache = Cache::of_user()?;
    let (run, network) = (run_info(spec, network, None, None), network.clone());
    Ok(fetch(Wanted { run, id: &spec.data, network, cache: &cache }, sink).await?)
}

/// Takes the starting model from the named file, the cache or a peer.
async fn with_start_model(
    checked: Checked,
    named: Option<&Path>,
    network: &ffp2p_net::Config,
) -> Result<Checked, CommandError> {
    let blob = checked.spec.start.as_ref().and_then(StartName::blob);
    let Some(blob) = blob.filter(|_| named.is_none()) else {
        return with_local_start_model(checked, named);
    };
    let file = match sharing::kept_model(blob) {
        Some(file) => file,
        None => {
            let run = run_info(&checked.spec, network, None, None);
            sharing::fetch_model(run, blob, network.clone()).await?
        }
    };
    Ok(begin_with(checked, Path::new("the model that the run begins with"), file)?)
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
