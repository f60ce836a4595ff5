//! `ffp2p join`: runs one node until the run is complete or the user stops it.

mod frontend;
mod run_selection;
mod running;

use ffp2p_proto::Config;
pub(super) use running::HAS_SIBLINGS;

use self::frontend::Terminal;
use super::shared::{
    access::on_leaving_room,
    backbone::may_download,
    checks::thread_count,
    dry_run,
    error::CommandError,
    signals::Signals,
    start_checks::{CheckedNode, check_nodes},
};
use crate::{
    app::{awake::stay_awake_while_busy, cli::JoinArgs},
    env::Env,
    job::{
        Job,
        session::{Session, SessionOptions},
    },
    node::{Network, joining::network::check_identity},
    system::private_seed,
    train::{config::RunConfig, prepare::budget::Budget},
};

pub(super) fn run(args: JoinArgs) -> Result<(), CommandError> {
    let node = &args.node;
    // A dry run is no node that `ffp2p pause` could reach.
    let signals = if node.output.dry_run { None } else { Some(Signals::listen_as_node()?) };
    let threads = thread_count(node.threads, 1)?;
    let given = node.spec.clone().read()?;
    let job = args.job(&given);
    let CheckedNode { network, protocol, .. } = check_nodes(&job, node, node.store.as_slice())?;
    let Some(signals) = signals else { return run_dry(&args, &job.threads(threads)) };

    let mut network = Network { limit_mbit: args.limit_mbit, ..node.network.settle(network)? };
    network.name = node.node_name.clone().unwrap_or(network.name);
    let config =
        Config { exit_when_done: args.exit_when_done, audit_seed: private_seed(), ..protocol };
    if args.stop_on_eof {
        signals.stop_on_eof();
    }
    // A service starts the command again, in whichever room the machine is then.
    on_leaving_room(&network.room, signals.stopper());
    let site = node.output.site(false)?;

    let options = SessionOptions {
        job,
        run: args.run.clone(),
        waits: args.wait,
        helps_all_day: helps_all_day(&args, &given),
        helper_space: u64::from(args.helper_space) << 20,
        threads,
        nice: node.nice,
        is_apart: args.apart,
        has_parent: args.leave_on_eof,
        has_page: node.output.has_page(),
        may_download,
    };
    let terminal = Terminal { args, signals, site };
    let session = Session::new(Env::process(), terminal, options, given, network, config)?;
    stay_awake_while_busy();
    session.run()
}

/// Whether the node goes on from run to run, because nothing that was typed belongs to one run.
fn helps_all_day(args: &JoinArgs, given: &RunConfig) -> bool {
    let names_a_run = args.run.is_some()
        || args.new
        || args.node.time.limit.is_some()
        || args.node.name.is_some()
        || *given != RunConfig::default();
    !names_a_run && args.node.output.out.is_none() && !args.exit_when_done && !args.leave_on_eof
}

fn run_dry(args: &JoinArgs, job: &Job) -> Result<(), CommandError> {
    if job.config.data.is_none() && !args.new {
        let text = "--dry-run does not look for runs on the network; name your data with --data";
        return Err(CommandError::Usage(text.to_owned()));
    }

    let env = Env::process();
    check_identity()?;
    let previews_rooms = job.shares_features();
    let budget = job.budget(env, false).map(|budget| Budget { previews_rooms, ..budget });
    dry_run::run(job, &args.node.output, budget, |spec| dry_run::check_for_node(job, spec))
}
