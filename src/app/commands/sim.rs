//! `ffp2p sim`: forecasts a run on machines that the user describes.

use std::{fmt::Display, time::Instant};

use super::shared::{
    backbone::prepare_to_simulate, checks::thread_count, error::CommandError,
    network::protocol_config,
};
use crate::{
    app::{cli::SimArgs, view::line},
    events::{
        report_parts::{NewcomerSpeed, Remedy, Stall},
        reports::Report,
    },
    spec::Run,
    system::pool::Pool,
    train::{
        TrainError, bench,
        sim::{
            Change, Churn, CostModel, Link, MAX_NODES, MAX_PER_HOUR, Medium, Newcomer, Prediction,
            Simulation, Start, WholeJob, helpful_changes,
        },
    },
};

/// The gain at which doubling the machines is worthwhile.
const MIN_GAIN_PERCENT: f64 = 10.0;

/// Benchmark rounds, if `--gflops` is not given.
const ROUNDS: usize = 5;

/// Possible GFLOP/s of a machine.
const GFLOPS: std::ops::RangeInclusive<f64> = 0.01..=1e6;

pub(super) fn run(args: SimArgs) -> Result<(), CommandError> {
    let nodes = checked_nodes(&args.nodes)?;
    if args.joins.is_some() && nodes.first() == Some(&1) {
        return Err(usage(
            "nodes",
            1,
            "with --joins there are 2 or more, of which the last comes later",
        ));
    }
    if let Some(wrong) = args.gflops.iter().find(|gflops| !GFLOPS.contains(gflops)) {
        return Err(usage("gflops", wrong, "choose 0.01 to 1000000 for each machine"));
    }
    if !(0.0..=MAX_PER_HOUR).contains(&args.churn) {
        return Err(usage("churn", args.churn, format!("choose 0 to {MAX_PER_HOUR} an hour")));
    }

    let (run, quick_model) = prepare_to_simulate(args.spec.clone(), args.gflops.is_empty())?;
    let simulation = simulation(&args, &run)?;
    if !args.json {
        print_header(&simulation, &args);
    }

    let start = Start::new(&run, quick_model.as_ref(), &simulation);
    let start = if args.warm { start.with_cached_weights() } else { start };
    let (found, stalled) = print_rows(&simulation, start, &nodes, &args)?;
    let remedy = scaling_limit(&found).and_then(|limit| remedy(&args, &run, &found, limit));
    print_conclusion(&found, stalled, remedy.as_ref(), args.json);
    Ok(())
}

fn simulation(args: &SimArgs, run: &Run) -> Result<Simulation, CommandError> {
    let link: Link = args.link.parse().map_err(|error| usage("link", &args.link, error))?;
    let config = protocol_config(&args.keep)?;
    let (costs, gflops) = machines(args, run)?;
    Ok(Simulation {
        churn: Churn { per_hour: args.churn },
        joins: args.joins,
        config,
        seed: args.sim_seed,
        chapters: args.chapters,
        ..Simulation::new(run, costs, gflops, link)
    })
}

/// Simulates each setting that adds parallel work or saves traffic, with the first number of nodes above the limit.
fn remedy(args: &SimArgs, run: &Run, found: &[Prediction], limit: usize) -> Option<Remedy> {
    let nodes = found.iter().map(|row| row.nodes).find(|nodes| *nodes > limit)?;
    let best =
        found.iter().filter(|row| row.nodes <= nodes).map(Prediction::speed_up).fold(0.0, f64::max);
    let changes = helpful_changes(run, &Change::ALL, |changed: &Run| {
        let speed_up =
            simulation(args, changed).ok()?.predict_on(nodes, medium(args)).ok()?.speed_up();
        (speed_up >= best * (1.0 + MIN_GAIN_PERCENT / 100.0)).then_some(speed_up)
    });
    changes
        .map(|(_, flag, speed_up)| Remedy { flag, nodes, speed_up })
        .max_by(|one, other| one.speed_up.total_cmp(&other.speed_up))
}

/// Prints a line for each number of nodes, up to the first with which the run stalls. Returns the forecasts, and
/// whether it stalled.
fn print_rows(
    simulation: &Simulation,
    start: Start,
    nodes: &[usize],
    args: &SimArgs,
) -> Result<(Vec<Prediction>, bool), CommandError> {
    let as_json = args.json;
    let mut found = Vec::new();
    for &nodes in nodes {
        match simulation.predict_on(nodes, medium(args)) {
            Ok(next) => {
                let job = start.before(&next, simulation);
                line(&if as_json { report(&next, job).to_json() } else { row(&next, job) });
                if !as_json && let Some(newcomer) = next.newcomer {
                    line(&newcomer_line(newcomer));
                }
                found.push(next);
            }
            Err(reason) => {
                let text = format!("{nodes} nodes stall: {reason}");
                if found.is_empty() {
                    return Err(CommandError::Failed(text));
                }
                if as_json {
                    let stall = Stall { nodes, reason: reason.to_string() };
                    line(&Report::Stalled(stall.clone()).to_json());
                    line(&Report::Still(stall).to_json());
                } else {
                    line(&text);
                }
                return Ok((found, true));
            }
        }
    }
    Ok((found, false))
}

fn medium(args: &SimArgs) -> Medium {
    if args.shared_medium { Medium::Shared } else { Medium::Switched }
}

fn usage(flag: &str, value: impl Display, reason: impl Display) -> CommandError {
    CommandError::Usage(format!("--{flag} {value}: {reason}"))
}

/// The numbers of nodes, in rising order.
fn checked_nodes(nodes: &[usize]) -> Result<Vec<usize>, CommandError> {
    if let Some(wrong) = nodes.iter().find(|count| !(1..=MAX_NODES).contains(*count)) {
        return Err(usage("nodes", wrong, format!("choose 1 to {MAX_NODES}")));
    }
    let mut nodes = nodes.to_vec();
    nodes.sort_unstable();
    nodes.dedup();
    Ok(nodes)
}

/// The cost of the machines' work, and their speeds.
fn machines(args: &SimArgs, run: &Run) -> Result<(CostModel, Vec<f64>), CommandError> {
    let network = &run.spec.network;
    if !args.gflops.is_empty() {
        return Ok((CostModel::default_for(network, run.data.is_drawn()), args.gflops.clone()));
    }

    let threads = thread_count(args.threads, 1)?;
    let pool = Pool::new(threads);
    let began = Instant::now();
    if run.data.is_drawn() {
        run.data.train(threads);
    }
    let drawing = began.elapsed().as_secs_f64() / f64::from(run.data.shape().train);

    let cost = pool.inside(|| bench::step(run, threads, ROUNDS, &pool));
    let cost = cost.map_err(TrainError::from)?;
    let (costs, gflops) = CostModel::measured(network, &cost, drawing);
    Ok((costs, vec![gflops]))
}

fn print_header(simulation: &Simulation, args: &SimArgs) {
    let spec = &simulation.spec;
    let layers = &spec.network.layers;
    let gflops =
        simulation.gflops.iter().map(|speed| format!("{speed:.0}")).collect::<Vec<_>>().join(",");
    let shards = spec.network.shards_per_layer;
    let placement = serde_json::json!(spec.placement);
    let placement = placement.as_str().unwrap_or_default();
    line(&format!("layers {layers}, {shards} shards, {placement}, {} epochs", spec.epochs));
    line(&format!(
        "machines of {gflops} GFLOP/s, link {}, {} crashes an hour",
        args.link, args.churn
    ));
    line(
        "nodes  busy    alone s  together s  speed-up  ceiling  share  MB/epoch  network %  again %  chapters      whole job",
    );
}

fn row(found: &Prediction, job: WholeJob) -> String {
    let chapters = format!("{} of {}", found.chapters_simulated, found.chapters);
    format!(
        "{:>5} {:>5} {:>10.1} {:>11.1} {:>9.2} {:>8.2} {:>6.3} {:>9.2} {:>10.1} {:>8.1}  {chapters:<12} {:>10.2}",
        found.nodes,
        found.busy,
        found.alone_seconds,
        found.together_seconds,
        found.speed_up(),
        found.ceiling,
        found.speed_up() / found.ceiling,
        found.megabytes,
        found.network * 100.0,
        found.again * 100.0,
        job.speed_up(),
    )
}

fn newcomer_line(newcomer: Newcomer) -> String {
    let Newcomer { at, lowest_before: before, lowest_after: after, slow_seconds, later } = newcomer;
    format!(
        "      the last one joins at {at:.1} s: lowest speed before {before:.2}, after {after:.2}, \
         below 0.90 for {slow_seconds:.1} s, later {later:.2}"
    )
}

fn report(found: &Prediction, job: WholeJob) -> Report {
    Report::Sim {
        nodes: found.nodes,
        busy: found.busy,
        alone_seconds: found.alone_seconds,
        together_seconds: found.together_seconds,
        speed_up: found.speed_up(),
        job_seconds: job.together,
        job_speed_up: job.speed_up(),
        ceiling: found.ceiling,
        share: found.speed_up() / found.ceiling,
        megabytes_a_link_and_epoch: found.megabytes,
        network_share: found.network,
        network_seconds: found.network * found.together_seconds * found.nodes as f64,
        crashes: found.crashes,
        trained_again: found.again,
        chapters_simulated: found.chapters_simulated,
        chapters: found.chapters,
        newcomer: found.newcomer.map(|newcomer| NewcomerSpeed {
            joined_seconds: newcomer.at,
            lowest_before: newcomer.lowest_before,
            lowest_after: newcomer.lowest_after,
            slow_seconds: newcomer.slow_seconds,
            later: newcomer.later,
        }),
    }
}

fn print_conclusion(found: &[Prediction], stalled: bool, remedy: Option<&Remedy>, as_json: bool) {
    if found.len() + usize::from(stalled) < 2 {
        return;
    }

    let mut stops = scaling_limit(found);
    if stalled && stops.is_none() {
        stops = found.last().map(|row| row.nodes);
    }
    if as_json {
        let report = Report::Pays {
            until_nodes: stops,
            margin_percent: MIN_GAIN_PERCENT,
            remedy: remedy.cloned(),
        };
        return line(&report.to_json());
    }

    line(&match stops {
        Some(nodes) => format!(
            "It stops paying at {nodes} nodes: from there, twice as many gain less than {MIN_GAIN_PERCENT} %."
        ),
        None => format!(
            "It pays up to the last line: twice as many always gain {MIN_GAIN_PERCENT} % or more."
        ),
    });
    if let Some(Remedy { flag, nodes, speed_up }) = remedy {
        line(&format!(
            "With {flag}, {nodes} nodes reach {speed_up:.2}. That changes the model, so check its accuracy."
        ));
    }
}

/// The first node count at which doubling gains too little, judged by the next row.
fn scaling_limit(found: &[Prediction]) -> Option<usize> {
    for (fewer, more) in found.iter().zip(found.iter().skip(1)) {
        let doublings = (more.nodes as f64 / fewer.nodes as f64).log2();
        let gain = (more.speed_up() / fewer.speed_up()).powf(1.0 / doublings);
        let is_enough = gain >= 1.0 + MIN_GAIN_PERCENT / 100.0;
        if !is_enough {
            return Some(fewer.nodes);
        }
    }
    None
}
