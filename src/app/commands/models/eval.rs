//! `ffp2p eval`: a model's accuracy, by classifier and by class.

use std::{collections::BTreeMap, path::Path};

use super::{has_extension, metrics, worst};
use crate::{
    app::{
        cli::EvalArgs,
        commands::shared::{
            backbone::require_backbone_of_file,
            checks::{check_writable, load_model, save_report, thread_count},
            error::CommandError,
            named_files::{NamedFiles, Reads},
        },
        view::{
            self,
            layout::{self, StatusLine, Table},
            line,
        },
    },
    data::{Data, Reading, Remark, Source, counted, listed_names},
    env::Env,
    events::{
        Event, Stage,
        progress::{JobProgress, Progress},
        report_parts::ColumnImportance,
        reports::Report,
    },
    ff::{Label, Objective},
    model::{
        LISTED_PAIRS, MAX_MISTAKES, Model, Results, known_labels_in, other_correct,
        report::{
            columns, confusion,
            mistakes::{self, PhotoPaths},
            quality::{accuracy_in_words, percent},
            worst_images,
        },
    },
    spec::{Classifier, Spec},
    system::pool::Pool,
    text::shown_path,
    train::prepare::{Compute, DataRequest, following_changes, read_unseen},
};

const ALL_SEEN: &str = "the model was trained on all of these samples or on related ones, so any accuracy would be \
     too high; name new samples with --data, or train from scratch with a --test-share above 0";

pub(crate) fn run(args: EvalArgs) -> Result<(), CommandError> {
    if args.test_share == Some(0.0) {
        let text = "--test-share 0 leaves nothing to evaluate; leave it out, and name samples that the model has not seen";
        return Err(CommandError::Usage(text.to_owned()));
    }
    let env = Env::process();
    let pool = Pool::new(thread_count(args.threads, 1)?);
    check_files(&args)?;

    let source: Source = args.data.parse()?;
    let model = load_model(&args.model)?;
    metrics::check(&model.spec, &args)?;
    let request = request(&args, &model.spec, source)
        .with_target(args.target.as_deref())?
        .with_label_columns(&args.repeated_target.label_columns);
    require_backbone_of_file(&model)?;

    let mut sink = JobProgress::new(view::for_command(args.json, false)).after_a_second();
    let data = {
        let mut work = Compute::for_spec(env, &model.spec, &mut sink);
        following_changes(&mut work, &request.source, |work| {
            read_unseen(work, &model.spec, &request, args.test_share)
        })?
    };
    let data =
        data.ok_or_else(|| CommandError::Usage(format!("--data {}: {ALL_SEEN}", args.data)))?;

    let mismatch = |error| CommandError::Usage(format!("--data {}: {error}", args.data));
    if !model.spec.target().is_class() {
        let measured = model
            .measure(env, &data, &pool, &mut Progress::new(env, &mut sink).follow(Stage::Evaluate))
            .map_err(mismatch)?;
        data.check().map_err(|error| CommandError::Failed(error.to_string()))?;
        drop(sink);
        print_remarks(&model.spec, &data);
        return metrics::report(&args, &model, &request.source, &data, &measured, &pool);
    }

    let labels = known_labels_in(&model.spec, &data).map_err(mismatch)?;
    let judged = model
        .results(
            env,
            &data,
            &labels,
            &pool,
            &mut Progress::new(env, &mut sink).follow(Stage::Evaluate),
        )
        .map_err(mismatch)?;
    data.check().map_err(|error| CommandError::Failed(error.to_string()))?;
    // Flushes the progress notes before the result.
    drop(sink);
    print_remarks(&model.spec, &data);

    let unknown = unknown_classes(&data, &labels);
    let importance = columns::importance(env, &model, &data, &pool);
    let in_words = columns::importance_in_words(model.spec.task(), &importance);
    if layout::is_wanted(args.json, args.verbose) {
        print_table(&model.spec, &judged, unknown);
    } else {
        report(&model, &data, &judged, unknown, importance, args.json);
    }
    if !args.json
        && let Some(text) = in_words
    {
        line(&text);
    }
    save_files(&args, &request, &model, &data, &judged)
}

/// The number of test samples of each class that has no label in the model.
fn unknown_classes(data: &Data, labels: &[Option<Label>]) -> BTreeMap<String, usize> {
    let mut unknown = BTreeMap::new();
    for (own, label) in data.test_split().labels().iter().zip(labels) {
        if label.is_none() {
            *unknown.entry(data.names()[usize::from(*own)].clone()).or_default() += 1;
        }
    }
    unknown
}

/// Writes the files of `--confusion` and `--worst`.
fn save_files(
    args: &EvalArgs,
    request: &DataRequest,
    model: &Model,
    data: &Data,
    judged: &Results,
) -> Result<(), CommandError> {
    let names = model.spec.form.names(model.spec.network.classes);
    if let Some(path) = &args.confusion {
        let bytes = if has_extension(path, "csv") {
            confusion::csv(judged, &names)
        } else {
            confusion::svg(judged, &names).into_bytes()
        };
        save_report(path, Ok(bytes))?;
    }
    if let Some(path) = &args.worst {
        save_report(path, Ok(worst_file(request, args.json, path, model, data, judged)?))?;
    }
    Ok(())
}

fn print_remarks(spec: &Spec, data: &Data) {
    if let Some(found) = data.found()
        && data.id() != spec.data
        && !data.remarks().is_empty()
    {
        view::remark(&found);
    } else {
        for warning in data.remarks().iter().filter_map(Remark::warning_about_split) {
            view::remark(&warning);
        }
    }
}

fn request(args: &EvalArgs, spec: &Spec, source: Source) -> DataRequest {
    let mut request = DataRequest::from_spec(
        spec,
        source,
        Reading { test_share: args.test_share, ..Reading::TO_TEST },
    );
    request.hints.date_order = args.date_order;
    request.hints.labels = args.labels.or(request.hints.labels);
    request
}

fn report(
    model: &Model,
    data: &Data,
    judged: &Results,
    unknown_classes: BTreeMap<String, usize>,
    importance: Vec<ColumnImportance>,
    is_json: bool,
) {
    let network = &model.spec.network;
    let found = judged.evaluation();
    let names = model.spec.form.names(network.classes);
    let fraction = |correct: u32| f64::from(correct) / f64::from(found.samples.max(1));
    let softmax = fraction(found.softmax_correct);
    let other = fraction(other_correct(&model.spec, found));
    let goodness_accuracy = network.embeds_labels().then_some(other);
    let last_layer_accuracy = (network.objective == Objective::Softmax).then_some(other);
    let hash = model.hash().to_string();
    if is_json {
        let by_class = |figure: fn(&Results, usize) -> Option<f64>| {
            (0..names.len()).map(|class| figure(judged, class)).collect()
        };
        let report = Report::Eval {
            model: hash,
            samples: found.samples,
            may_be_seen: super::may_be_seen(data),
            softmax_accuracy: softmax,
            goodness_accuracy,
            last_layer_accuracy,
            layer_accuracies: layer_accuracies(judged),
            classes: names.clone(),
            confusion: judged.matrix().unwrap_or_default(),
            top5_accuracy: judged.top5_accuracy(),
            most_confused: judged.most_confused(LISTED_PAIRS),
            precision: by_class(Results::precision),
            recall: by_class(Results::recall),
            f1: by_class(Results::f1),
            unknown_classes,
            importance,
        };
        line(&report.to_json());
    } else {
        let own = " (the run's)";
        let (softmax_mark, other_mark) =
            if model.spec.classifier == Classifier::Softmax { (own, "") } else { ("", own) };
        line(&format!("model {hash}"));
        line(&format!("{:10} {:.2} %{softmax_mark}", "softmax", softmax * 100.0));
        for (name, accuracy) in
            [("goodness", goodness_accuracy), ("last layer", last_layer_accuracy)]
        {
            if let Some(accuracy) = accuracy {
                line(&format!("{name:10} {:.2} %{other_mark}", accuracy * 100.0));
            }
        }
        if judged.has_many_classes() {
            line(&format!("{:10} {:.2} %", "top 5", judged.top5_accuracy() * 100.0));
        }
        if let Some(text) = layers_in_words(&model.spec, judged) {
            line(&format!("{:10} {text}", "by layer"));
        }
        line(&format!("on {} test samples of {}", found.samples, data.id()));
        if let Some(text) = unknown_note(&model.spec, judged, unknown_classes) {
            line(&text);
        }
        for text in confusion::lines(judged, &names) {
            line(&text);
        }
    }
}

fn layer_accuracies(judged: &Results) -> Vec<f64> {
    let found = judged.evaluation();
    let samples = f64::from(found.samples.max(1));
    found.layers_correct.iter().map(|correct| f64::from(*correct) / samples).collect()
}

/// The accuracy of each layer, for a network of several that was trained from random weights.
fn layers_in_words(spec: &Spec, judged: &Results) -> Option<String> {
    let all = Vec::from_iter(layer_accuracies(judged).into_iter().map(Some).map(percent));
    (all.len() > 1 && spec.network.layers.pretrained().is_none()).then(|| all.join(", "))
}

/// The right answers of the run's own classifier.
fn correct(spec: &Spec, judged: &Results) -> f64 {
    let found = judged.evaluation();
    let by_softmax = spec.classifier == Classifier::Softmax;
    f64::from(if by_softmax { found.softmax_correct } else { other_correct(spec, found) })
}

fn unknown_note(spec: &Spec, judged: &Results, classes: BTreeMap<String, usize>) -> Option<String> {
    let count: usize = classes.values().sum();
    let all = f64::from(judged.evaluation().samples) + count as f64;
    let left_out = counted(count, "more sample");
    let names = listed_names(&Vec::from_iter(classes.into_keys()));
    let accuracy = 100.0 * correct(spec, judged) / all;
    (count > 0).then(|| format!(
        "{left_out} left out, because the model does not know {names}; counted as mistakes, they make it {accuracy:.2} %"
    ))
}

fn print_table(spec: &Spec, judged: &Results, unknown_classes: BTreeMap<String, usize>) {
    let samples = judged.evaluation().samples;
    let accuracy = correct(spec, judged) / f64::from(samples.max(1));
    StatusLine::new("Accuracy", accuracy_in_words(accuracy, samples)).print();
    if judged.has_many_classes() {
        StatusLine::new("Top 5", percent(Some(judged.top5_accuracy()))).print();
    }
    if let Some(text) = layers_in_words(spec, judged) {
        StatusLine::new("By layer", text).print();
    }
    if let Some(text) = unknown_note(spec, judged, unknown_classes) {
        StatusLine::warning("Warning", text).print();
    }
    line("");
    let names = spec.form.names(spec.network.classes);
    let classes = confusion::by_recall(judged, names.len());
    let mut table =
        Table::new(["CLASS", "MISTAKEN FOR", "PRECISION", "RECALL", "F1", "SAMPLES"], "PRECISION");
    for &(class, recall) in classes.iter().take(confusion::MAX_LINES) {
        let mistake = confusion::commonest_mistake(judged, class);
        table.push([
            names[class].clone(),
            mistake.map_or("-", |pair| &names[usize::from(pair.taken_for)]).to_owned(),
            percent(judged.precision(class)),
            percent(Some(recall)),
            percent(judged.f1(class)),
            judged.tested(class).to_string(),
        ]);
    }
    table.print();
    if let left @ 1.. = classes.len().saturating_sub(confusion::MAX_LINES) {
        line(&format!("and {left} more with a higher recall"));
    }
}

fn check_files(args: &EvalArgs) -> Result<(), CommandError> {
    NamedFiles::default()
        .reads("the model", [&args.model], Reads::All)
        .reads_set(Some(&args.data))
        .writes("--confusion", &args.confusion)
        .writes("--worst", &args.worst)
        .writes("--plot", &args.plot)
        .check()?;

    let kinds = "a .csv file, or an .svg picture";
    check_output("--confusion", args.confusion.as_deref(), &["csv", "svg"], kinds)?;
    let kinds = "a .csv or .json file, or an .svg picture";
    check_output("--worst", args.worst.as_deref(), &["csv", "json", "svg"], kinds)?;
    check_output("--plot", args.plot.as_deref(), &["svg"], "an .svg picture")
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

/// The content of `--worst`, by the extension of its `path`.
fn worst_file(
    request: &DataRequest,
    is_json: bool,
    path: &Path,
    model: &Model,
    data: &Data,
    judged: &Results,
) -> Result<Vec<u8>, CommandError> {
    let names = model.spec.form.names(model.spec.network.classes);
    let paths = PhotoPaths::of(&request.source);
    let wrong = judged.mistakes();
    let mut all = worst::on_test_samples(&wrong, data, &names, &paths);
    if has_extension(path, "svg") {
        let surest = &wrong[..wrong.len().min(MAX_MISTAKES)];
        if !data.table().is_empty() {
            return Ok(columns::svg(data, surest, &names).into_bytes());
        }
        let files: Vec<String> = all.into_iter().map(|mistake| mistake.path).collect();
        let sheet = worst_images::svg(data.previews(), surest, &files, &names);
        return Ok(sheet.map_err(|error| CommandError::Failed(error.to_string()))?.into_bytes());
    }
    // The report stays the last line of JSON.
    let sink = if is_json { Box::new(|_: &Event| ()) } else { view::for_command(false, false) };
    match worst::on_training_photos(
        request,
        model,
        data,
        &paths,
        JobProgress::new(sink).after_a_second(),
    ) {
        Ok(more) => all.extend(more),
        Err(error) => view::remark(&format!("the list has only test photos: {error}")),
    }
    all.sort_by(|one, other| other.confidence.total_cmp(&one.confidence));
    Ok(if has_extension(path, "csv") { mistakes::csv(&all, data) } else { mistakes::json(&all) })
}
