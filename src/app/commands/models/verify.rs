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
    data::{Data, PRIVATE, Reading, Source, kind_of},
    events::{
        EventSink, Note, Topic,
        notes::{note, report_data},
        progress::JobProgress,
    },
    model::{Model, Which},
    spec::{Run, SampleForm, Spec},
    system::control::JobControl,
    text::shown_path,
    train::{
        TrainOptions,
        config::run_inputs::{local_data, with_local_start_model},
        pipeline::{DataRequest, Reader},
        train_and_store,
    },
};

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
    let data = data_of(&model.spec, &args, &mut sink)?;
    report_data(&mut sink, &data);
    let mut spec = model.spec.clone();
    if data.id() == spec.data && !spec.form.is_nameless() {
        // A project gives the classes of its model other names than their folders have. No tensor depends on them.
        spec.form.classes = SampleForm::of(&data).classes;
    }
    let run = Run::of(spec, data)
        .map_err(|error| CommandError::Usage(format!("{}: {error}", shown_path(&args.model))))?;
    if model.spec.frozen_weights().is_some() {
        require_backbone_of_file(&model.spec)?;
    } else if args.init.is_none() {
        require_initial_weights(&model.spec)?;
    }
    let run = with_local_start_model(run, args.init.as_deref())?;
    let message = "training the run again, to compare; this takes as long as on one machine";
    note(&mut sink, message);
    let options = TrainOptions { threads, stop: signals.flag(), ..TrainOptions::default() };
    // A quick model has a spec of its own.
    let (again, _) = train_and_store(&run, options, Which::Tuned, &JobControl::new(), &mut sink)?;
    if let Some(tensor) = difference(&model, &again) {
        return Err(CommandError::Failed(format!(
            "{} is not what its run gives: {tensor} is the first tensor that differs; somebody changed it, or a \
             machine that trained it computes falsely",
            shown_path(&args.model)
        )));
    }
    let result = "the run gives this model, byte by byte";
    note(&mut sink, Note::new(format!("verified: {result}")).headline(Topic::Verified, result));
    Ok(())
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
fn data_of(spec: &Spec, args: &VerifyArgs, sink: &mut dyn EventSink) -> Result<Data, CommandError> {
    if let Some(named) = &args.data {
        let source: Source = named.parse()?;
        let reading = Reading { test_share: args.test_share, ..Reading::default() };
        let request =
            DataRequest::from_spec(spec, source, reading).with_target(args.target.as_deref())?;
        require_backbone_of_file(spec)?;
        let reader = Reader::for_spec(spec, sink).without_index();
        return Ok(reader.surviving_changes(&request.source, || reader.read_for(spec, &request))?);
    }
    local_data(&spec.data)?.ok_or_else(|| {
        let model = shown_path(&args.model);
        let kind = kind_of(&spec.data);
        CommandError::Usage(format!(
            "{model}: name the data that it was trained on with --data {kind}:PATH"
        ))
    })
}

/// The name of the first tensor in which two models of one run differ.
fn difference(one: &Model, other: &Model) -> Option<String> {
    let one = one.network.tensors();
    let other = other.network.tensors();
    let mut pairs = one.iter().zip(&other);
    pairs.find(|(one, other)| one != other).map(|(tensor, _)| tensor.name.clone())
}
