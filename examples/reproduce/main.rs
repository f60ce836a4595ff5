//! Trains a table of runs, several seeds each, and compares their accuracy with the paper's figures.
//!
//! Rule: the result is that of the last epoch on the whole test set, never of the best epoch. Each
//! finished run is saved, so an interrupted table resumes.
//!
//! ```sh
//! cargo run --release --example reproduce -- --data mnist=mnist:DIR --data cifar10=folder:PATH
//! cargo run --release --example reproduce -- --table
//! ```

mod peers;
mod results;
mod table;

use std::{
    error::Error,
    path::PathBuf,
    process::{Command, ExitCode},
    time::Instant,
};

use clap::Parser;
use ffp2p::{
    ff::Inline,
    model::{Model, other_correct},
    spec::Run,
    train::{config::SpecFlags, schedule::Schedule, sequential::Sequential},
};
use peers::Federation;
use results::{Line, Results};
use serde::Deserialize;

/// Trains the runs of a table that have no result yet, one after the other, on one thread.
#[derive(Debug, Parser)]
struct Args {
    /// The runs
    #[arg(long, default_value = "examples/reproduce/runs.toml", value_name = "FILE")]
    runs: PathBuf,
    /// The results so far
    #[arg(long, default_value = "docs/generated/results.csv", value_name = "FILE")]
    results: PathBuf,
    /// The page to write
    #[arg(long, default_value = "docs/generated/PUBLISHED.md", value_name = "FILE")]
    page: PathBuf,
    /// Data of a group, such as mnist=mnist:DIR
    #[arg(long, value_name = "GROUP=SET")]
    data: Vec<String>,
    /// Train only the runs whose name contains this
    #[arg(long, value_name = "TEXT")]
    only: Option<String>,
    /// Train no more, only write the page
    #[arg(long)]
    table: bool,
}

/// The table as the file has it.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Runs {
    run: Vec<Experiment>,
}

/// One row of the table.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Experiment {
    /// Its name in the page.
    pub(crate) name: String,
    /// The group of its data.
    pub(crate) group: String,
    /// The number of seeds, from 1.
    pub(crate) seeds: u64,
    /// Its spec, data and seed aside.
    pub(crate) spec: SpecFlags,
    /// The split of the data in a federated run.
    pub(crate) federation: Option<Federation>,
    /// The paper's figures, in words.
    pub(crate) paper: String,
    /// A published figure of a similar network and loss, with its source.
    pub(crate) best: String,
}

impl Experiment {
    /// The run's spec as flags, for the page, and how its data are split.
    pub(crate) fn flags(&self) -> String {
        let split = self.federation.map(Federation::words);
        self.spec.to_flags().into_iter().chain(split).collect::<Vec<_>>().join(" ")
    }
}

fn main() -> ExitCode {
    match work(&Args::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn work(args: &Args) -> Result<(), Box<dyn Error>> {
    let text = std::fs::read_to_string(&args.runs)
        .map_err(|error| format!("{}: {error}", args.runs.display()))?;
    let runs: Runs = toml::from_str(&text)?;
    let mut results = Results::read(&args.results)?;
    if !args.table {
        for run in runs.run.iter().filter(|run| is_asked_for(args, run)) {
            train_seeds(args, run, &mut results)?;
        }
    }
    let earlier =
        if args.page.exists() { std::fs::read_to_string(&args.page)? } else { String::new() };
    std::fs::write(&args.page, table::page(&earlier, &runs.run, &results))?;
    Ok(())
}

fn is_asked_for(args: &Args, experiment: &Experiment) -> bool {
    args.only.as_ref().is_none_or(|text| experiment.name.contains(text.as_str()))
}

/// Trains the seeds of a run that have no result.
fn train_seeds(
    args: &Args,
    experiment: &Experiment,
    results: &mut Results,
) -> Result<(), Box<dyn Error>> {
    let is_group =
        |pair: &&String| pair.split_once('=').is_some_and(|(group, _)| group == experiment.group);
    let Some((_, set)) = args.data.iter().find(is_group).and_then(|pair| pair.split_once('='))
    else {
        eprintln!(
            "{}: skipped, because there is no --data {}=SET",
            experiment.name, experiment.group
        );
        return Ok(());
    };
    for seed in 1..=experiment.seeds {
        if results.find(&experiment.group, &experiment.name, seed, &experiment.flags()).is_some() {
            continue;
        }
        let mut spec = experiment.spec.clone();
        spec.data = Some(set.to_owned());
        spec.seed = Some(seed);
        let run = spec.check()?;
        eprintln!("{}, seed {seed}: {} epochs", experiment.name, run.spec.epochs);
        let line = train(experiment, seed, &run)?;
        eprintln!("{}, seed {seed}: {:.2} % softmax", experiment.name, line.softmax);
        results.add(line)?;
    }
    Ok(())
}

/// Trains one run to its end.
fn train(experiment: &Experiment, seed: u64, run: &Run) -> Result<Line, Box<dyn Error>> {
    let begun = Instant::now();
    let mut training = Sequential::new(run.spec.clone(), Schedule::new(run, 1)?);
    if let Some(federation) = experiment.federation {
        training.take_turns(federation.schedules(run)?);
    }
    for chapter in 0..run.spec.run_plan().chapters() {
        training.chapter(chapter, &Inline)?;
    }
    let seconds = begun.elapsed().as_secs_f64();
    let spec = run.spec.clone();
    let network = training.into_network();
    let step = spec.network.steps;
    let model = Model { spec, network, provenance: Vec::new(), step };
    let found = model.evaluate(&run.data, &Inline)?;
    let other = other_correct(&run.spec, &found);
    let percent = |right: u32| 100.0 * f64::from(right) / f64::from(found.samples.max(1));
    Ok(Line {
        group: experiment.group.clone(),
        run: experiment.name.clone(),
        seed,
        flags: experiment.flags(),
        softmax: percent(found.softmax_correct),
        other: percent(other),
        seconds,
        commit: commit(),
        model: model.hash().to_string().chars().take(8).collect(),
    })
}

/// The commit that this is built from, if that can be told.
fn commit() -> String {
    let output = Command::new("git").args(["rev-parse", "--short", "HEAD"]).output();
    let text = output.ok().and_then(|output| String::from_utf8(output.stdout).ok());
    text.map_or_else(|| "unknown".to_owned(), |text| text.trim().to_owned())
}
