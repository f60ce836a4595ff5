//! `ffp2p runs`: lists live and saved runs, and removes saved ones.
//!
//! Rule: a run is removed only if the user names it and no process is using it.

use std::collections::BTreeMap;

use super::{
    machine::report_kept,
    shared::{checks::ALL, error::CommandError},
};
use crate::{
    app::{
        cli::{RunsArgs, RunsCommand},
        view::line,
    },
    cache::owned_files::layouts,
    node::joining::{
        discovery::{
            Discovery, add_details, discover_runs, invitation_as_json, locked_as_json,
            preparation_as_json,
        },
        network::runtime::runtime,
    },
    store::{
        StateDir,
        kept::listing::{find_kept, kept_as_json, kept_as_text, unreadable_as_text},
    },
    text::megabytes,
};

pub(super) fn run(args: RunsArgs) -> Result<(), CommandError> {
    let state = StateDir::of_user()?;
    let runs = state.runs();
    let Some(RunsCommand::Rm { ids }) = args.command else {
        if !args.kept {
            list_live(&args)?;
        }
        let unreadable = state.unreadable(&runs);
        if runs.is_empty() && unreadable.is_empty() && !args.json {
            line(&format!("no run is kept in {}", state.path().display()));
        }
        for folder in unreadable.iter().filter(|_| !args.json) {
            line(&unreadable_as_text(folder));
        }
        runs.iter()
            .for_each(|run| line(&if args.json { kept_as_json(run) } else { kept_as_text(run) }));
        if runs.len() > 1 && !args.json {
            let size = megabytes(runs.iter().map(|run| run.bytes).sum());
            line(&format!(
                "{size} in total; `ffp2p runs rm ID` removes a run, `ffp2p runs rm all` every run"
            ));
        }
        return Ok(());
    };
    // All are checked before the first one is removed.
    let all = runs.iter().filter(|_| ids.iter().any(|id| id == ALL)).map(Ok);
    let named = ids.iter().filter(|id| *id != ALL).map(|id| find_kept(&runs, id)).chain(all);
    let named: BTreeMap<_, _> =
        named.collect::<Result<Vec<_>, _>>()?.into_iter().map(|run| (run.id(), run)).collect();
    if let Some(run) = named.values().find(|run| run.in_use) {
        let id = run.id().short();
        let text = format!("run {id} is in use: stop the process that trains it first");
        return Err(CommandError::Usage(text));
    }
    for run in named.into_values() {
        state.remove(run)?;
        if !args.json {
            line(&format!("removed run {}, {}", run.id().short(), megabytes(run.bytes)));
        }
        report_kept(&run.folder, layouts::run, args.json);
    }
    Ok(())
}

fn list_live(args: &RunsArgs) -> Result<(), CommandError> {
    let network = args.network.visitor()?;
    let runtime = runtime()?;
    let Discovery { mut runs, locked, preparing, invitations, .. } =
        runtime.block_on(discover_runs(&network))?;
    runtime.block_on(add_details(&mut runs, &network));
    if runs.len() + locked.len() + preparing.len() + invitations.len() == 0 && !args.json {
        line("no run is trained here now; start one with `ffp2p join`");
    }
    for run in runs {
        line(&if args.json { run.as_json() } else { run.in_words() });
    }
    for run in preparing {
        line(&if args.json { preparation_as_json(run) } else { run.to_string() });
    }
    for invitation in invitations {
        line(&if args.json { invitation_as_json(invitation) } else { invitation.to_string() });
    }
    for at in locked {
        let text = || match network.secret {
            Some(_) => format!("a node at {at} has another secret, or none"),
            None => format!("locked  at {at}; --secret asks for its secret"),
        };
        line(&if args.json { locked_as_json(&at) } else { text() });
    }
    Ok(())
}
