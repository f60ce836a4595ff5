//! `ffp2p verify`: retrains a model's run locally and compares the bytes.

use crate::{
    app::{
        cli::VerifyArgs,
        commands::shared::{
            backbone::{require_backbone_of_file, require_initial_weights},
            checks::{load_model, thread_count},
            error::CommandError,
            signals::Signals,
        },
        view,
    },
    backbone::FeaturesError,
    data::{Data, DataError, PRIVATE, Reading, Source, kind_of},
    env::Env,
    events::{
        EventSink, Note, Topic,
        notes::{note, report_data},
        progress::JobProgress,
    },
    model::{Model, Which, baseline_file},
    spec::{Run, SampleForm, Spec},
    system::control::JobControl,
    text::shown_path,
    train::{
        TrainOptions,
        config::run_inputs::{local_data, with_local_start_model},
        prepare::{
            Compute, DataRequest, fine_tuning::late_fit::refit_quick_model, samples_of,
            surviving_changes,
        },
        train_and_store,
    },
};

const CAUSES: &str = "somebody changed it, or a machine that trained it computes falsely";

pub(crate) fn run(args: VerifyArgs) -> Result<(), CommandError> {
    let signals = Signals::listen()?;
    let threads = thread_count(args.threads, 1)?;
    let model = load_model(&args.model)?;
    check_spec(&model.spec)?;
    if model.step < model.spec.network.steps {
        let text = "it was taken out before its run was complete; export it again when the run is";
        return Err(CommandError::Usage(format!("{}: {text}", shown_path(&args.model))));
    }

    let mut sink = JobProgress::new(view::for_command(args.json, args.verbose)).after_a_second();
    let run = run_of(&model, &args, &mut sink)?;
    let message = "training the run again, to compare; this takes as long as on one machine";
    note(&mut sink, message);
    let which = match model.quick_member() {
        Some(quick) => {
            restore_quick_model(quick.model(), &run, &args, &mut sink)?;
            Which::Best
        }
        // A quick model has a spec of its own.
        None => Which::Tuned,
    };
    let options = TrainOptions { threads, stop: signals.flag(), ..TrainOptions::default() };
    let (again, _) =
        train_and_store(Env::process(), &run, options, which, &JobControl::new(), &mut sink)?;

    if let Some(difference) = difference(&model, &again) {
        return Err(CommandError::Failed(format!(
            "{} is not what its run gives: {difference}; {CAUSES}",
            shown_path(&args.model)
        )));
    }
    let result = "the run gives this model, byte by byte";
    note(&mut sink, Note::new(format!("verified: {result}")).headline(Topic::Verified, result));
    Ok(())
}

fn run_of(model: &Model, args: &VerifyArgs, sink: &mut dyn EventSink) -> Result<Run, CommandError> {
    let data = data_of(model, args, sink)?;
    report_data(sink, &data);
    let mut spec = model.spec.clone();
    if data.id() == spec.data && !spec.form.is_nameless() {
        // A project gives the classes of its model other names than their folders have. No tensor depends on them.
        spec.form.classes = SampleForm::of(&data).classes;
    }
    if !spec.names_data(&data) {
        return Err(CommandError::Usage(format!(
            "{}: these files give another data set than it was trained on. Name the very same files, with the same --test-share. \
             If they are the same, this version reads them in another way: verify the model with the version that trained it",
            shown_path(&args.model)
        )));
    }
    let run = Run::of(spec, data)
        .map_err(|error| CommandError::Usage(format!("{}: {error}", shown_path(&args.model))))?;
    if model.spec.frozen_weights().is_some() {
        require_backbone_of_file(model)?;
    } else if args.init.is_none() {
        require_initial_weights(&model.spec)?;
    }
    Ok(with_local_start_model(Env::process(), run, args.init.as_deref())?)
}

/// Makes the quick model of an ensemble's run again. Without the photos, the run's own copy has to do.
fn restore_quick_model(
    quick: &Model,
    tuning: &Run,
    args: &VerifyArgs,
    sink: &mut dyn EventSink,
) -> Result<(), CommandError> {
    let env = Env::process();
    if args.data.is_none() && baseline_file(env, &tuning.spec).is_some() {
        note(
            sink,
            "the quick model is compared with the run's copy; with --data, it is trained again too",
        );
        return Ok(());
    }
    if refit_quick_model(env, tuning, &run_of(quick, args, sink)?) {
        return Ok(());
    }
    Err(CommandError::Failed(format!(
        "{} is not what its run gives: its quick model differs; {CAUSES}",
        shown_path(&args.model)
    )))
}

/// Refuses runs that cannot be trained again here.
fn check_spec(spec: &Spec) -> Result<(), CommandError> {
    let text = if spec.data.starts_with(PRIVATE) {
        "this model was trained on data that never left their machines: nobody can train it again"
    } else if !spec.is_trainable_here() {
        "this machine's processor rounds differently from those that trained this model: verify it on one of them"
    } else {
        return Ok(());
    };
    Err(CommandError::Usage(text.to_owned()))
}

/// Reads `--data`, or else uses a generated or cached data set.
fn data_of(
    model: &Model,
    args: &VerifyArgs,
    sink: &mut dyn EventSink,
) -> Result<Data, CommandError> {
    let env = Env::process();
    let spec = &model.spec;
    if let Some(named) = &args.data {
        let source: Source = named.parse()?;
        let reading = Reading { test_share: args.test_share, ..Reading::default() };
        let request = DataRequest::from_spec(spec, source, reading)
            .with_target(args.target.as_deref())?
            .with_label_columns(&args.repeated_target.label_columns);
        require_backbone_of_file(model)?;
        let mut work = Compute::for_spec(env, spec, sink).without_index();
        let read =
            surviving_changes(&mut work, &request.source, |work| samples_of(work, spec, &request));
        return match read {
            Err(FeaturesError::Data(error @ DataError::Table { .. })) => {
                Err(CommandError::Usage(format!(
                    "{error}. If an earlier version trained the model on these very files, verify it with that version"
                )))
            }
            read => Ok(read?),
        };
    }
    local_data(env, &spec.data)?.ok_or_else(|| {
        let model = shown_path(&args.model);
        let kind = kind_of(&spec.data);
        CommandError::Usage(format!(
            "{model}: name the data that it was trained on with --data {kind}:PATH"
        ))
    })
}

/// How two models of one run differ.
fn difference(one: &Model, other: &Model) -> Option<String> {
    let temperatures = [one, other].map(|model| model.quick_spec().map(|spec| spec.form.divisor()));
    if temperatures[0] != temperatures[1] {
        return Some("its quick model counts differently".to_owned());
    }
    let targets =
        [one, other].map(|model| Vec::from_iter(model.specs().map(|spec| spec.target().clone())));
    if targets[0] != targets[1] {
        return Some("its calibration differs".to_owned());
    }
    let mut pairs = one.tensors().into_iter().zip(other.tensors());
    let (tensor, _) = pairs.find(|(one, other)| one != other)?;
    Some(format!("{} is the first tensor that differs", tensor.name))
}
