//! `ffp2p runs rm`: removes saved runs, and ends their sharing.
//!
//! Rule: a run is removed only if the user names it and nobody trains it here. A helper that only serves it lets go.

use std::{
    collections::BTreeSet,
    thread::sleep,
    time::{Duration, Instant},
};

use ffp2p_proto::Hash;

use super::{
    report_kept,
    withdrawal::{Withdrawal, is_untold},
};
use crate::{
    app::{
        cli::RunsArgs,
        commands::shared::{checks::ALL, error::CommandError},
        view::line,
    },
    cache::owned_files,
    env::Env,
    node::sweep::Saved,
    store::{
        StateDir,
        kept::{
            catalogue::{Catalogue, Entry, Storage},
            helped::HelpedRuns,
            listing::find_by_id,
        },
    },
    text::{megabytes, shown},
};

/// How long a helper gets to leave a complete run.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(15);
const RELEASE_POLL: Duration = Duration::from_millis(250);

pub(crate) fn remove_runs(
    state: &StateDir,
    names: &[String],
    args: &RunsArgs,
) -> Result<(), CommandError> {
    let env = Env::process();
    let catalogue = Catalogue::of(env);
    let index = catalogue.read();
    let mut runs = state.runs();
    let untold = index.entries.iter().filter(|entry| is_untold(&index, entry));
    let recorded = index.runs().chain(untold.clone()).map(|entry| entry.run);
    let known: BTreeSet<Hash> = runs.iter().map(|run| run.id()).chain(recorded).collect();

    // All are checked before the first one is removed.
    let named = names
        .iter()
        .filter(|name| *name != ALL)
        .map(|name| find_by_id(known.iter().copied(), |id| *id, name));
    let named = named.collect::<Result<_, _>>()?;
    let ids = if names.iter().any(|name| name == ALL) { known } else { named };
    runs.retain(|run| ids.contains(&run.id()));
    let entries: Vec<&Entry> = index.runs().filter(|entry| ids.contains(&entry.run)).collect();
    for run in runs.iter().filter(|run| run.in_use) {
        let id = run.id();
        let is_only_served = entries
            .iter()
            .any(|entry| entry.run == id && entry.is_disposable && entry.percent == 100);
        if !is_only_served {
            return Err(in_use(id));
        }
    }

    let mut shared = entries.clone();
    shared.extend(untold.filter(|entry| ids.contains(&entry.run)));
    let withdrawal = Withdrawal::send(shared, &args.network)?;

    let mark = |id: Hash, is_removed| {
        for entry in entries.iter().filter(|entry| entry.run == id) {
            catalogue.amend(entry, |entry| entry.is_removed = is_removed);
        }
    };
    for run in runs {
        let id = run.id();
        mark(id, true);
        remove_when_free(state, id).inspect_err(|_| mark(id, false))?;
        if !args.json {
            line(&format!("removed run {}, {}", id.short(), megabytes(run.bytes)));
        }
        report_kept(&run.folder, owned_files::run, args.json);
    }
    for id in &ids {
        mark(*id, true);
        for is_asked in [true, false] {
            if let Some(sweep) = Saved::of(env, *id, is_asked).filter(Saved::exists) {
                sweep.delete(env, !is_asked);
                if !args.json {
                    line(&format!("removed sweep {}", id.short()));
                }
            }
        }
    }

    for entry in &entries {
        if let Some(helped) = HelpedRuns::of(env) {
            helped.erase_inputs(entry);
        }
        let rest = match &entry.scope.storage {
            Storage::Default => continue,
            Storage::Folder(folder) => format!("; its checkpoints stay in {}", shown(folder)),
            Storage::Memory => String::new(),
        };
        if !args.json && entry.access.is_some() {
            line(&format!("run {} is no longer shared{rest}", entry.label()));
        }
    }
    let remedy = "Type this command again when they are on, and share this machine's code";
    withdrawal.map_or(Ok(()), |withdrawal| withdrawal.report(remedy, args.json))
}

fn in_use(id: Hash) -> CommandError {
    CommandError::Usage(format!(
        "run {} is in use: stop the process that trains it first, with Ctrl-C or `ffp2p stop`",
        id.short()
    ))
}

fn remove_when_free(state: &StateDir, id: Hash) -> Result<(), CommandError> {
    let began = Instant::now();
    while let Some(run) = state.run(id) {
        if !run.in_use {
            return Ok(state.remove(&run)?);
        }
        if began.elapsed() >= RELEASE_TIMEOUT {
            return Err(in_use(id));
        }
        sleep(RELEASE_POLL);
    }
    Ok(())
}
