//! `ffp2p runs`: lists the runs on the network and on this disk.

use ffp2p_proto::Hash;

use super::{
    machine::remove_runs,
    shared::{access::own_invitation, error::CommandError},
};
use crate::{
    app::{
        cli::{RunsArgs, RunsCommand},
        view::{
            layout::{self, RunRow, run_table},
            line,
        },
    },
    data::listed_names,
    env::Env,
    events::{report_parts::QueuedJob, reports::Report},
    node::{
        FoundRun,
        description::preparation::Preparation,
        joining::{
            discovery::{Discovery, LISTEN_TIME, add_details, invitation_as_json, locked_as_json},
            error::other_room,
            network::Online,
        },
        lifecycle::{
            jobs::{jobs_in_order, wait_in_words},
            lookout::Lookout,
            offers::{PastRun, past_runs},
        },
        sweep::Saved,
    },
    spec::Spec,
    store::{
        KeptRun, StateDir,
        kept::{
            catalogue::{Catalogue, Role, Storage},
            choice::run_label,
            listing::{kept_as_json, kept_as_text, unreadable_as_text},
        },
    },
    text::megabytes,
};

pub(super) fn run(args: RunsArgs) -> Result<(), CommandError> {
    let env = Env::process();
    let state = StateDir::of_user()?;
    if let Some(RunsCommand::Rm { ids }) = &args.command {
        return remove_runs(&state, ids, &args);
    }
    let mut runs = state.runs();
    let (mut rows, jobs) = if args.kept { Default::default() } else { list_live(&args)? };
    let unreadable = state.unreadable(&runs);
    let is_preparing = rows.iter().any(|row| row.id.is_none());
    if runs.is_empty() && !is_preparing && unreadable.is_empty() && !args.json {
        line(&format!("no run is kept in {}", state.path().display()));
    }
    if !args.json {
        for folder in &unreadable {
            line(&unreadable_as_text(folder));
        }
    }

    let index = Catalogue::of(env).read();
    let entry_of = |run: &KeptRun| {
        let id = run.id();
        index.runs().find(|entry| entry.run == id && entry.scope.storage == Storage::Default)
    };
    let latest = index.runs().find(|entry| entry.role == Role::Asked).map(|entry| entry.run);
    runs.sort_by_cached_key(|run| std::cmp::Reverse(entry_of(run).map(|entry| entry.stamp)));
    let is_table = layout::is_wanted(args.json, args.verbose);
    for run in &runs {
        if is_table {
            if rows.iter().all(|row| row.id != Some(run.id())) {
                rows.push(RunRow::from_kept(run));
            }
            continue;
        }
        let role = entry_of(run).map_or(Role::Asked, |entry| entry.role);
        let remark = match role {
            Role::Asked if Some(run.id()) == latest && runs.len() > 1 => {
                " (this machine's latest request)"
            }
            Role::Asked => "",
            Role::Joined | Role::Helped => " (helped)",
        };
        line(&if args.json {
            kept_as_json(env, run, role)
        } else {
            kept_as_text(env, run) + remark
        });
    }

    if is_table {
        run_table(rows).print();
        for text in jobs.iter().filter_map(wait_in_words) {
            line(&text);
        }
    }
    if !args.json {
        list_sweeps(env);
    }
    if runs.len() > 1 && !args.json {
        let size = megabytes(runs.iter().map(|run| run.bytes).sum());
        line(&format!(
            "{size} in total; `ffp2p runs rm ID` removes a run, `ffp2p runs rm all` every run"
        ));
    }
    Ok(())
}

/// Names the sweeps on this disk, whose ids `compare` and `runs rm` take.
fn list_sweeps(env: &Env) {
    for (is_asked, remark) in [(true, ""), (false, " (helped)")] {
        for plan in Saved::all(env, is_asked).iter().filter_map(Saved::plan) {
            line(&(plan.in_words() + remark));
        }
    }
}

/// What the network shows of a job.
enum Listed<'a> {
    Run(&'a FoundRun),
    Preparation(&'a Preparation),
    Postponed,
}

/// The unfinished jobs in their order, and then the other runs.
fn in_order<'a>(
    jobs: &'a [QueuedJob],
    runs: &'a [FoundRun],
    preparing: &'a [Preparation],
) -> Vec<(Option<&'a QueuedJob>, Listed<'a>)> {
    let mut rest = Vec::from_iter(
        runs.iter().map(Listed::Run).chain(preparing.iter().map(Listed::Preparation)),
    );
    let mut all = Vec::new();
    for job in jobs {
        let at = rest.iter().position(|listed| match listed {
            Listed::Run(run) => job.id == Some(run.run_id().to_string()) && job.name == run.name(),
            Listed::Preparation(new) => job.id.is_none() && job.name == new.name,
            Listed::Postponed => false,
        });
        all.push((Some(job), at.map_or(Listed::Postponed, |at| rest.remove(at))));
    }
    all.extend(rest.into_iter().map(|listed| (None, listed)));
    all
}

/// Returns the rows for the table of a terminal with the jobs in their order, and prints whatever no table shows.
fn list_live(args: &RunsArgs) -> Result<(Vec<RunRow>, Vec<QueuedJob>), CommandError> {
    let env = Env::process();
    let network = args.network.visitor()?;
    let online = Online::start(env, &network)?;
    let lookout = online.block_on(Lookout::open(env, &network))?;
    let Discovery { mut runs, locked, preparing, mut invitations, mismatch, .. } =
        online.block_on(lookout.listen(LISTEN_TIME, LISTEN_TIME));
    let mut offered = online.block_on(past_runs(lookout.net()));
    offered.retain(|past| {
        !past.holders.is_empty() && runs.iter().all(|run| run.id != past.network_id)
    });
    let jobs = online.block_on(jobs_in_order(env, &lookout));
    online.block_on(add_details(env, &mut runs, &network));
    invitations.extend(online.block_on(own_invitation(&network, None)).map(|(_, own)| own));
    let solo = Catalogue::of(env).solo_jobs(None);
    if jobs.len() + runs.len() + solo.len() + locked.len() + preparing.len() + invitations.len()
        == 0
        && !args.json
    {
        line("no run is trained here now; start one with `ffp2p join`");
    }

    let is_table = layout::is_wanted(args.json, args.verbose);
    let mut rows = list_jobs(in_order(&jobs, &runs, &preparing), args);
    rows.extend(solo.iter().map(RunRow::from_solo));
    if !is_table {
        for job in &solo {
            line(&if args.json { job.as_json() } else { job.in_words() });
        }
    }

    for invitation in invitations {
        line(&if args.json { invitation_as_json(invitation) } else { invitation.to_string() });
    }
    for PastRun { run, name, holders, .. } in offered {
        if args.json {
            line(&Report::Offered { run: run.to_string(), name, holders }.to_json());
        } else {
            let label = run_label(name.as_deref(), run);
            line(&format!("{label}  complete; its model is on {}", listed_names(&holders)));
        }
    }
    if !args.json
        && let Some(note) = &mismatch
    {
        line(note);
    }
    for at in locked {
        line(&if args.json { locked_as_json(&at) } else { other_room(&[at]) });
    }
    Ok((rows, jobs))
}

/// Returns their rows for the table of a terminal, or else prints them.
fn list_jobs(jobs: Vec<(Option<&QueuedJob>, Listed<'_>)>, args: &RunsArgs) -> Vec<RunRow> {
    let is_table = layout::is_wanted(args.json, args.verbose);
    let mut rows = Vec::new();
    for (job, listed) in jobs {
        let is_waiting = job.is_some_and(|job| job.reason.is_some());
        let row = match listed {
            Listed::Run(run)
                if is_table && run.spec.as_ref().is_ok_and(Spec::is_trainable_here) =>
            {
                Some(RunRow::from_live(run))
            }
            Listed::Preparation(job) if is_table => Some(RunRow::from_preparation(job)),
            Listed::Postponed => job.filter(|_| is_table).map(postponed_row),
            Listed::Run(run) => {
                line(&if args.json { run.as_json() } else { run.in_words() });
                None
            }
            Listed::Preparation(job) => {
                line(&if args.json { job.as_json() } else { job.in_words() });
                None
            }
        };
        rows.extend(
            row.map(|row| if is_waiting { RunRow { state: "waiting", ..row } } else { row }),
        );
        if let Some(job) = job.filter(|_| !is_table)
            && let Some(text) = wait_in_words(job)
        {
            line(&if args.json { Report::Queued(job.clone()).to_json() } else { text });
        }
    }
    rows
}

/// The row of a job that no machine is in.
fn postponed_row(job: &QueuedJob) -> RunRow {
    RunRow {
        id: job.id.as_deref().and_then(Hash::from_hex),
        name: job.name.clone(),
        state: job.state,
        percent_done: job.percent,
        quality: None,
        machines: 0,
        age_seconds: None,
    }
}
