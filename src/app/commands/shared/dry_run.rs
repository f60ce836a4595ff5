//! `--dry-run` of `train`, `join` and `up`: prints how the data are read, and what the run would take.

use super::error::CommandError;
use crate::{
    app::{
        cli::OutputArgs,
        view::{layout::field, line},
    },
    data::{Task, counted},
    env::Env,
    events::{
        Event,
        progress::JobProgress,
        report_parts::{ClassSize, ColumnUse, Download, DryRun},
        reports::Report,
    },
    job::Job,
    node::{JoinError, joining::loading::check_memory},
    spec::Spec,
    text::{duration, megabytes, shown, thousands},
    train::prepare::{budget::Budget, dry_run::dry_run},
};

/// The width of the labels, in a pipe.
const WIDTH: usize = 10;

/// `check` refuses a spec of the run's size, as the command would.
pub(crate) fn run(
    job: &Job,
    output: &OutputArgs,
    budget: Option<Budget>,
    check: impl FnOnce(&Spec) -> Result<(), CommandError>,
) -> Result<(), CommandError> {
    let view = if output.json { Box::new(|_: &Event| ()) } else { output.view() };
    let (report, spec) = dry_run(
        Env::process(),
        job.config.clone(),
        budget,
        &mut JobProgress::new(view).after_a_second(),
    )
    .map_err(JoinError::from)?;
    spec.as_ref().map_or(Ok(()), check)?;

    if output.json {
        line(&Report::DryRun(report).to_json());
    } else {
        print(&report);
    }
    Ok(())
}

/// What a node refuses once its run is known.
pub(crate) fn check_for_node(job: &Job, spec: &Spec) -> Result<(), CommandError> {
    job.check_spec(spec, true)?;
    Ok(check_memory(spec, 0)?)
}

/// One item a line, and the label beside the first.
fn list(label: &str, items: impl IntoIterator<Item = String>) {
    for (at, item) in items.into_iter().enumerate() {
        field(if at == 0 { label } else { "" }, WIDTH, &item);
    }
}

fn split(train: usize, test: usize) -> String {
    format!("{} to train on, {} to test on", thousands(train as u64), thousands(test as u64))
}

fn print(report: &DryRun) {
    list(
        "columns",
        report.columns.iter().map(|ColumnUse { name, role }| format!("{}: {role}", shown(name))),
    );

    let count = report.classes.len();
    let (heading, learnt) = match report.task {
        Task::Regression => ("number", "for regression".to_owned()),
        Task::Multilabel => ("labels", format!("with {}", counted(count, "label"))),
        Task::Classification | _ => ("classes", format!("in {}", counted(count, "class"))),
    };
    list(
        heading,
        report.classes.iter().map(|ClassSize { name, train, test, .. }| {
            format!("{}: {}", shown(name), split(*train, *test))
        }),
    );
    let samples = split(report.train as usize, report.test as usize);
    field("split", WIDTH, &format!("{samples}, {learnt}"));
    for remark in &report.remarks {
        field("note", WIDTH, remark);
    }

    let model = match (&report.features, report.tune) {
        (Some(features), true) => {
            format!("a fine-tuned network, and a quick model on the features of {features}")
        }
        (Some(features), false) => format!("trained on the features of {features}"),
        (None, true) => "a fine-tuned network".to_owned(),
        (None, false) => "trained without a pretrained network".to_owned(),
    };
    field("model", WIDTH, &model);
    if let (Some(layers), Some(objective)) = (&report.layers, &report.objective) {
        field("layers", WIDTH, &format!("{layers}, with the {objective} objective"));
    }
    let downloads = report.downloads.iter().map(|Download { name, bytes }| {
        format!("{name} ({})", bytes.map_or("size unknown".to_owned(), megabytes))
    });
    let none = report.downloads.is_empty().then(|| "none".to_owned());
    list("downloads", downloads.chain(none));
    let time = report.seconds.map_or("unknown until the network is here".to_owned(), |seconds| {
        format!("about {} on this machine alone", duration(seconds.max(1.0)))
    });
    field("time", WIDTH, &time);
    for note in &report.notes {
        field("note", WIDTH, note);
    }
    field("next", WIDTH, "nothing was started; leave --dry-run out to train");
}
