//! `ffp2p eval`: a model's accuracy, by classifier and by class.

use std::path::Path;

use ffp2p_files::output_file;

use super::worst;
use crate::{
    app::{
        cli::EvalArgs,
        commands::shared::{
            backbone::{require_backbone, to_stderr},
            checks::{check_writable, load_model, thread_count},
            error::CommandError,
        },
        view::{self, line},
    },
    backbone::FeaturesError,
    data::{Data, Hints, Reading, Source, Watch},
    events::{
        notes::{file_progress, progress_notes},
        reports::Report,
    },
    ff::{Objective, Workers as _},
    model::{
        Judgement, MAX_MISTAKES, Model, other_correct,
        report::{
            columns, confusion,
            mistakes::{self, PhotoPaths},
            worst_images,
        },
    },
    spec::{Classifier, Spec},
    system::pool::Pool,
    text::shown_path,
    train::reading,
};

pub(crate) fn run(args: EvalArgs) -> Result<(), CommandError> {
    let pool = Pool::new(thread_count(args.threads, 1)?);
    let kinds = "a .csv file, or an .svg picture";
    check_output("--confusion", args.confusion.as_deref(), &["csv", "svg"], kinds)?;
    let kinds = "a .csv or .json file, or an .svg picture";
    check_output("--worst", args.worst.as_deref(), &["csv", "json", "svg"], kinds)?;
    let source: Source = args.data.parse()?;
    let model = load_model(&args.model)?;
    require_backbone(&model.spec, None)?;
    let network = &model.spec.network;
    let mut sink = view::for_stdout(args.json);
    let data = read(&args, &model.spec, &source, &mut file_progress(&mut *sink))?;
    if let Some(found) =
        data.found().filter(|_| data.id() != model.spec.data && !data.remarks().is_empty())
    {
        view::complain(&format!("note: {found}"));
    }
    let judged = model
        .judge_with_all_mistakes(&data, &pool, &mut progress_notes(&mut *sink, "asking the model"))
        .map_err(|error| CommandError::Usage(format!("--data {}: {error}", args.data)))?;
    data.check().map_err(|error| CommandError::Failed(error.to_string()))?;
    // Flushes the progress notes before the result.
    drop(sink);
    let found = &judged.evaluation;
    let names = model.spec.form.names(network.classes);
    let fraction = |correct: u32| f64::from(correct) / f64::from(found.samples.max(1));
    let softmax = fraction(found.softmax_correct);
    let other = fraction(other_correct(&model.spec, found));
    let by_goodness = network.objective == Objective::Goodness;
    let name = if by_goodness { "goodness" } else { "last layer" };
    let hash = model.hash().to_string();
    if args.json {
        let report = Report::Eval {
            model: hash,
            samples: found.samples,
            softmax_accuracy: softmax,
            goodness_accuracy: by_goodness.then_some(other),
            last_layer_accuracy: (!by_goodness).then_some(other),
            classes: names.clone(),
            confusion: judged.confusion.clone(),
        };
        line(&report.to_json());
    } else {
        let lead = |is_lead| if is_lead { " (the run's)" } else { "" };
        let by_softmax = model.spec.classifier == Classifier::Softmax;
        line(&format!("model {hash}"));
        line(&format!("{:10} {:.2} %{}", "softmax", softmax * 100.0, lead(by_softmax)));
        line(&format!("{name:10} {:.2} %{}", other * 100.0, lead(!by_softmax)));
        line(&format!("on {} test samples of {}", found.samples, data.id()));
        confusion::lines(&judged, &names).iter().for_each(|text| line(text));
        columns::importance(&model, &data, &pool).iter().for_each(|text| line(text));
    }
    if let Some(path) = &args.confusion {
        let bytes = match has_extension(path, "csv") {
            true => confusion::csv(&judged, &names),
            false => confusion::svg(&judged, &names).into_bytes(),
        };
        save(path, &bytes)?;
    }
    args.worst
        .as_deref()
        .map_or(Ok(()), |path| save(path, &worst_file(&args, path, &model, &data, &judged, &pool)?))
}

fn read(
    args: &EvalArgs,
    spec: &Spec,
    source: &Source,
    watch: &mut Watch<'_>,
) -> Result<Data, FeaturesError> {
    let recorded = spec.hints();
    let hints =
        Hints { date_order: args.date_order, labels: args.labels.or(recorded.labels), ..recorded };
    match args.test_share {
        None => reading::read_unseen(spec, source, &hints, watch),
        test_share => reading::read_with_hints(
            spec,
            source,
            Reading { test_share, ..Reading::TO_TEST },
            &hints,
            watch,
        ),
    }
}

/// `kinds` describes the extensions to the user.
fn check_output(
    flag: &str,
    path: Option<&Path>,
    extensions: &[&str],
    kinds: &str,
) -> Result<(), CommandError> {
    let Some(path) = path else { return Ok(()) };
    if extensions.iter().any(|extension| has_extension(path, extension)) {
        return check_writable(flag, path);
    }
    let path = shown_path(path);
    Err(CommandError::Usage(format!("{flag} {path}: name {kinds}, which any browser shows")))
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|own| own.eq_ignore_ascii_case(extension))
}

fn save(path: &Path, bytes: &[u8]) -> Result<(), CommandError> {
    output_file::replace(path, bytes)
        .map_err(|error| CommandError::Failed(format!("{}: {error}", shown_path(path))))
}

/// The content of `--worst`, by the extension of its `path`.
fn worst_file(
    args: &EvalArgs,
    path: &Path,
    model: &Model,
    data: &Data,
    judged: &Judgement,
    pool: &Pool,
) -> Result<Vec<u8>, CommandError> {
    let names = model.spec.form.names(model.spec.network.classes);
    let paths = PhotoPaths::of(&args.data.parse()?);
    let mut all = worst::on_test_samples(&judged.mistakes, data, &names, &paths);
    if has_extension(path, "svg") {
        let surest = &judged.mistakes[..judged.mistakes.len().min(MAX_MISTAKES)];
        if !data.table().is_empty() {
            return Ok(columns::svg(data, surest, &names).into_bytes());
        }
        let files: Vec<String> = all.into_iter().map(|mistake| mistake.path).collect();
        let sheet = worst_images::svg(data.previews(), pool.count(), surest, &files, &names);
        return Ok(sheet.map_err(|error| CommandError::Failed(error.to_string()))?.into_bytes());
    }
    let mut notes = to_stderr;
    let training =
        worst::on_training_photos(args, model, data, &paths, pool, &mut file_progress(&mut notes));
    match training {
        Ok(more) => all.extend(more),
        Err(error) => view::complain(&format!("note: the list has only test photos: {error}")),
    }
    all.sort_by(|one, other| other.confidence.total_cmp(&one.confidence));
    Ok(if has_extension(path, "csv") { mistakes::csv(&all) } else { mistakes::json(&all) })
}
