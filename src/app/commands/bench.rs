//! `ffp2p bench`: measures how fast this machine trains.

use super::shared::{backbone::prepare_to_measure, checks::thread_count, error::CommandError};
use crate::{
    app::{
        cli::{BenchArgs, BenchCommand},
        view::line,
    },
    env::Env,
    events::{
        report_parts::{BatchCost, PhaseCost},
        reports::Report,
    },
    ff::{Kernel, Phase, Precision},
    spec::Spec,
    system::pool::Pool,
    train::{
        TrainError,
        bench::{StepCost, critical_path, peak_memory, step},
    },
};

/// Phases in the order of a step.
const PHASES: [(Phase, &str); 7] = [
    (Phase::Forward, "forward"),
    (Phase::Normalization, "normalization"),
    (Phase::Directions, "directions"),
    (Phase::Head, "head"),
    (Phase::Gradient, "gradient"),
    (Phase::Optimizer, "optimizer"),
    (Phase::Encoding, "encoding"),
];

pub(super) fn run(args: BenchArgs) -> Result<(), CommandError> {
    let BenchCommand::Step(args) = args.command;
    let threads = thread_count(args.threads, 1)?;
    let run = prepare_to_measure(args.spec)?;
    let pool = Pool::new(threads);
    let rounds = usize::from(args.rounds);
    let cost = pool.inside(|| step(&run, threads, rounds, &pool)).map_err(TrainError::from)?;
    let speedup = args
        .critical_path
        .map(|threads| critical_path(Env::process(), &run, threads.into(), rounds))
        .transpose()
        .map_err(TrainError::from)?;

    if args.json {
        line(&report(&run.spec, threads, &cost, speedup).to_json());
    } else {
        table(&run.spec, threads, &cost);
        if let Some((threads, speedup)) = args.critical_path.zip(speedup) {
            line(&format!(
                "by its critical path, the step is at most {speedup:.1} times as fast on {threads} threads as on one"
            ));
        }
    }
    Ok(())
}

fn report(
    spec: &Spec,
    threads: usize,
    cost: &StepCost,
    critical_path_speedup: Option<f64>,
) -> Report {
    let layers = 0..spec.network.depth();
    let cells = layers.flat_map(|layer| PHASES.map(|(phase, name)| (layer, phase, name)));
    let phases = cells.map(|(layer, phase, name)| PhaseCost {
        layer,
        phase: name,
        thread_seconds: spent(cost, layer, phase),
    });
    let batches = cost.activation_batches.iter().map(|batch| BatchCost {
        bytes: batch.bytes,
        encode_seconds: batch.encode,
        decode_seconds: batch.decode,
    });
    let batches: Vec<_> = batches.collect();

    Report::Bench {
        layers: spec.network.layers.clone(),
        products: spec.network.layers.products(),
        kernel: Kernel::chosen().name(),
        batch_size: spec.network.batch_size,
        threads,
        samples_per_second: spec.network.batch_size as f64 / cost.step,
        gflops: gflops(cost, cost.step),
        products_gflops: gflops(cost, cost.products),
        ratio: cost.ratio(),
        step_seconds: cost.step,
        input_seconds: cost.input,
        phases: phases.collect(),
        activation_batches: batches.clone(),
        handing_on: batches,
        peak_memory_bytes: peak_memory(),
        critical_path_speedup,
    }
}

/// The speed at which the operations of a step take `seconds`.
fn gflops(cost: &StepCost, seconds: f64) -> f64 {
    cost.operations as f64 / seconds / 1e9
}

/// Thread-seconds spent in a phase of a layer.
fn spent(cost: &StepCost, layer: usize, phase: Phase) -> f64 {
    let timings = cost.phases.iter().filter(|timed| (timed.layer, timed.phase) == (layer, phase));
    timings.fold(0.0, |sum, timed| sum + timed.seconds)
}

fn table(spec: &Spec, threads: usize, cost: &StepCost) {
    let ms = 1e3;
    let layers = &spec.network.layers;
    let batch = spec.network.batch_size;
    line(&format!("layers {layers}, {batch} samples a step, threads {threads}"));
    if layers.products() == Precision::I8 {
        line(&format!("integer products, kernel {}", super::shared::kernel::describe()));
    }

    line(&format!(
        "whole step     {:8.3} ms {:7.1} GFLOP/s {:9.1} samples/s",
        cost.step * ms,
        gflops(cost, cost.step),
        batch as f64 / cost.step
    ));
    line(&format!(
        "float products {:8.3} ms {:7.1} GFLOP/s",
        cost.products * ms,
        gflops(cost, cost.products)
    ));
    line(&format!("ratio          {:8.3}", cost.ratio()));
    match peak_memory() {
        Some(bytes) => line(&format!("peak memory    {:8.1} MB", bytes as f64 / 1e6)),
        None => line("peak memory    unknown on this system"),
    }
    line(&format!("images, labels {:8.3} ms a step", cost.input * ms));

    let names: Vec<_> = PHASES.iter().map(|(_, name)| format!("{name:>14}")).collect();
    line(&format!("{:18}{}", "ms a thread", names.concat()));
    for layer in 0..spec.network.depth() {
        let cells = PHASES.map(|(phase, _)| format!("{:14.3}", spent(cost, layer, phase) * ms));
        line(&format!("layer {layer:<12}{}", cells.concat()));
    }

    for (layer, batch) in cost.activation_batches.iter().enumerate() {
        line(&format!(
            "an activation batch of layer {layer} is {:.2} MB: {:.3} ms to encode, {:.3} ms to decode",
            batch.bytes as f64 / 1e6,
            batch.encode * ms,
            batch.decode * ms
        ));
    }
}
