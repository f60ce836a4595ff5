//! `ffp2p eval` for a model of labels or of a number.

use super::has_extension;
use crate::{
    app::{
        cli::EvalArgs,
        commands::shared::{checks::save_report, error::CommandError},
        view::{
            self,
            layout::{StatusLine, Table},
            line,
        },
    },
    data::{Data, Source, listed_names},
    env::Env,
    events::reports::Report,
    ff::Metrics,
    model::{
        AnswerForm, Measured, Model,
        report::{
            columns,
            mistakes::{self, PhotoPaths},
            plot,
            quality::{Quality, coverage_warning, metric_name, metric_value, percent},
        },
        unknown_labels,
    },
    spec::{Spec, name_of},
    system::pool::Pool,
};

/// More points only hide each other.
const MAX_POINTS: usize = 5000;

/// Refuses the files that the model's task does not have.
pub(super) fn check(spec: &Spec, args: &EvalArgs) -> Result<(), CommandError> {
    let is_class = spec.target().is_class();
    let has_sheet = args.worst.as_deref().is_some_and(|path| has_extension(path, "svg"));
    let unfit = [
        ("--plot is for a number", args.plot.is_some() && spec.target().as_number().is_none()),
        ("--confusion is for classes", args.confusion.is_some() && !is_class),
        ("--worst draws only the mistakes of classes", has_sheet && !is_class),
    ];
    let Some((reason, _)) = unfit.into_iter().find(|(_, is_unfit)| *is_unfit) else {
        return Ok(());
    };
    let plot = spec.target().as_number().map_or("", |_| ", and --plot FILE.svg draws them");
    Err(CommandError::Usage(format!(
        "{reason}, and this model's task is {}; --worst FILE.csv lists its errors{plot}",
        name_of(&spec.task())
    )))
}

pub(super) fn report(
    args: &EvalArgs,
    model: &Model,
    source: &Source,
    data: &Data,
    measured: &Measured,
    pool: &Pool,
) -> Result<(), CommandError> {
    let form = AnswerForm::new(&model.spec, None);
    let unknown = unknown_labels(&model.spec, data);
    let importance = columns::importance(Env::process(), model, data, pool);
    if args.json {
        let Metrics { samples, metrics, baseline, by_label, .. } = measured.metrics.clone();
        let report = Report::EvalMetrics {
            model: model.hash().to_string(),
            task: model.spec.task(),
            samples,
            may_be_seen: super::may_be_seen(data),
            metrics,
            baseline,
            classes: form.names().to_vec(),
            by_label,
            unknown_labels: unknown,
            importance,
        };
        line(&report.to_json());
    } else {
        print_metrics(&measured.metrics);
        print_labels(&measured.metrics, form.names());
        if !unknown.is_empty() {
            view::remark(&format!(
                "no figure counts the labels that the model does not know: {}",
                listed_names(&unknown)
            ));
        }
        if let Some(text) = columns::importance_in_words(model.spec.task(), &importance) {
            line(&text);
        }
    }
    if let Some(warning) = coverage_warning(&measured.metrics) {
        view::remark(&warning);
    }
    if let Some(path) = &args.plot {
        let picture = plot::svg(&form.names()[0], &measured.points(MAX_POINTS), &measured.metrics);
        save_report(path, Ok(picture.into()))?;
    }
    let Some(path) = &args.worst else { return Ok(()) };
    let largest = mistakes::largest_errors(measured, &form, data, &PhotoPaths::of(source));
    let bytes = match has_extension(path, "csv") {
        true => mistakes::csv(&largest, data),
        false => mistakes::json(&largest),
    };
    save_report(path, Ok(bytes))
}

fn print_metrics(Metrics { samples, metrics, baseline, .. }: &Metrics) {
    StatusLine::new("Score", Quality::Metrics(metrics.clone()).with_samples(*samples)).print();
    line("");
    let mut table = Table::new(["METRIC", "MODEL", "CONSTANT ANSWER"], "MODEL");
    for (metric, value) in metrics {
        let constant = baseline
            .get(metric)
            .map_or_else(|| "-".to_owned(), |value| metric_value(*metric, *value));
        table.push([metric_name(*metric).to_owned(), metric_value(*metric, *value), constant]);
    }
    table.print();
}

/// The worst first. Those without test samples come last.
fn print_labels(metrics: &Metrics, names: &[String]) {
    let mut labels = Vec::from_iter(names.iter().zip(&metrics.by_label));
    if labels.is_empty() {
        return;
    }
    labels.sort_by(|(_, one), (_, other)| {
        (one.samples == 0).cmp(&(other.samples == 0)).then(one.f1.total_cmp(&other.f1))
    });
    line("");
    let mut table =
        Table::new(["LABEL", "PRECISION", "RECALL", "F1", "AP", "SAMPLES"], "PRECISION");
    for (name, own) in labels {
        let [precision, recall, f1, average] =
            [own.precision, own.recall, own.f1, own.average_precision]
                .map(|share| percent((own.samples > 0).then_some(share)));
        table.push([name.clone(), precision, recall, f1, average, own.samples.to_string()]);
    }
    table.print();
    let untested = metrics.by_label.iter().filter(|label| label.samples == 0).count();
    if untested > 0 {
        view::remark(&format!(
            "labels without a test sample count as 0 in macro-F1 and mAP ({untested} of {})",
            names.len()
        ));
    }
}
