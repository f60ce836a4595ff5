//! `ffp2p join`: runs one node until the run is complete or the user stops it.

pub(crate) mod run_selection;
pub(crate) mod running;

pub(super) use running::{HAS_SIBLINGS, SIBLING};

use super::shared::{
    checks::{check_ending, thread_count},
    dry_run,
    error::CommandError,
};
use crate::{app::cli::JoinArgs, env::Env, job::session, train::pipeline::budget::Budget};

pub(super) fn run(args: JoinArgs) -> Result<(), CommandError> {
    if args.node.output.dry_run {
        return run_dry(args);
    }
    args.node.output.out.as_deref().map_or(Ok(()), check_ending)?;
    session::Session::new(args)?.run()
}

fn run_dry(args: JoinArgs) -> Result<(), CommandError> {
    let given = args.node.spec.clone().read()?;
    if given.data.is_none() && !args.new {
        let text = "--dry-run does not look for runs on the network; name your data with --data";
        return Err(CommandError::Usage(text.to_owned()));
    }
    let job = args.job(&given).threads(thread_count(args.node.threads, 1)?);
    job.check_sharing()?;
    let previews_rooms = job.shares_features(Env::process());
    let budget =
        job.budget(Env::process(), false).map(|budget| Budget { previews_rooms, ..budget });
    dry_run::run(&job, &args.node.output, budget)
}
