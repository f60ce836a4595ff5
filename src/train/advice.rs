//! What a user is told about a new run: its settings, its time, and what else to try.

use super::{
    bench,
    config::RunConfig,
    prepare::{
        fine_tuning::{advice::duration_note, cost::lora_seconds},
        selection,
    },
    sim::{Change, helpful_changes, useful_machines},
};
use crate::{
    backbone::{PixelCause, pixel_causes},
    data::{Column, Cues, Data, Remark, SampleKind, SplitRecord, counted, kind_of, listed_names},
    env::Env,
    events::{EventSink, Note, NoteKind, Stage, Topic, notes::note},
    ff::{LabelEmbedding, Objective},
    spec::{ActivationKind, Features, Placement, Run, Spec, SpecBuilder},
    system::pool::Pool,
    text::{duration, thousands},
};

/// Says why a run trains on pixels, and how to get features instead. `None` unless the samples are pixels that might be photos.
pub(crate) fn pixel_note(config: &RunConfig, data: &Data) -> Option<String> {
    let are_digits = ["digits", "mnist"].contains(&data.kind());
    if !data.are_images()
        || data.sample_kind() == SampleKind::Photos
        || data.shape().height == 1
        || are_digits
    {
        return None;
    }
    let causes = pixel_causes(&config.settings, &config.reading, data);
    let (why, way) = if config.init.is_some() {
        ("the model of --init reads pixels".to_owned(), "start without --init".to_owned())
    } else if causes.is_empty() {
        (
            "this run was begun on them".to_owned(),
            format!("add --features {}", Features::for_photos()),
        )
    } else {
        (causes.iter().map(why_pixels).collect::<Vec<_>>().join(", and "), way_to_features(&causes))
    };
    Some(format!(
        "training on pixels, because {why}; to train on the features of a pretrained network, {way}"
    ))
}

fn why_pixels(cause: &PixelCause) -> String {
    match cause {
        PixelCause::Setting(flag) => format!("{flag} means pixels"),
        PixelCause::DenseLayers => "--layers begins with the number of pixels".to_owned(),
        PixelCause::Federated => {
            "the machines of --placement federated must choose alike".to_owned()
        }
        PixelCause::NoFolder => "only folder: data get features by default".to_owned(),
        PixelCause::Small(side) => format!("the pictures are small ({side} pixels a side)"),
        PixelCause::Drawings => "the pictures look like drawings on a plain background".to_owned(),
    }
}

fn way_to_features(causes: &[PixelCause]) -> String {
    let mut flags = Vec::new();
    let mut steps = Vec::new();
    let mut needs_asking = false;
    for cause in causes {
        match cause {
            PixelCause::Setting(flag) => flags.push(flag.as_str()),
            PixelCause::DenseLayers => {
                steps.push("leave out the first number of --layers".to_owned())
            }
            PixelCause::Federated
            | PixelCause::NoFolder
            | PixelCause::Small(_)
            | PixelCause::Drawings => needs_asking = true,
        }
    }
    if !flags.is_empty() {
        steps.push(format!("leave {} out of the command or spec file", flags.join(" ")));
    }
    if needs_asking {
        let scope = if causes.contains(&PixelCause::Federated) { " on every machine" } else { "" };
        steps.push(format!("add --features {}{scope}", Features::for_photos()));
    }
    steps.join(", and ")
}

/// Timing a shorter run would delay it noticeably.
const MIN_TIMED_STEPS: u64 = 20;

/// Images with a longer side are worth making smaller.
const SMALL_SIDE: usize = 32;

/// Reports the recipe's choices as flags, and warns of settings that do not suit the images.
pub(crate) fn report_recipe(
    sink: &mut dyn EventSink,
    config: &RunConfig,
    Run { spec, data, .. }: &Run,
) {
    let network = &spec.network;
    report_choices(sink, config, spec, data);
    report_added_input(sink, &config.settings, spec);
    report_held_values(sink, spec);
    if config.settings.crop.is_none() && config.init.is_none() {
        report_crop(sink, spec, data);
    }
    if data.backbone().is_some() && config.settings.features.is_none() && config.init.is_none() {
        let Cues { handedness, position, .. } = data.previews().target_cues();
        if handedness || position {
            let advice = "left and right, or exact position, may tell these classes apart; features show little of that, so also try --features none";
            sink.on_note(NoteKind::IfPoor, advice);
        } else {
            let advice = "training on the features of a pretrained network; --features none trains on pixels";
            sink.on_note(NoteKind::Routine, advice);
        }
    }
    if let Some(message) = pixel_note(config, data) {
        note(sink, message);
    }

    if !network.layers.is_convolutional() {
        if config.settings.recipe.is_none() && config.settings.wants_convolutions(data) {
            note(
                sink,
                "these settings train dense layers; images learn better with --recipe images alone",
            );
        }
        return;
    }

    let Cues { handedness, brightness, position } = data.target_cues();
    if network.flip && !handedness && config.settings.flip.is_none() && !data.is_drawn() {
        let advice =
            "mirrored images count as the same class; if left and right matter, add --flip false";
        let advice =
            if spec.form.is_fine_tuning() { Note::detail(advice) } else { Note::new(advice) };
        note(sink, advice.with_kind(NoteKind::IfPoor));
    }
    for (matters, cue, is_kept, flag) in [
        (handedness, "left and right", !network.flip, "--flip false"),
        (
            brightness && data.sample_kind() != SampleKind::Photos,
            "brightness or contrast",
            network.standardized,
            "--keep-brightness true",
        ),
        (position, "exact position", network.shift == 0, "--shift 0"),
    ] {
        let finding = format!("{cue} may tell these classes apart");
        if matters && is_kept {
            sink.on_note(NoteKind::Routine, &format!("{finding}, which {flag} preserves"));
        } else if matters {
            note(sink, format!("{finding}, but these settings discard that: try {flag}"));
        }
    }
}

/// From this width on, a power of two is a usual layer.
const USUAL_LAYER: usize = 16;

/// The first number of `--layers` may have been meant as the input, or as a layer.
fn report_added_input(sink: &mut dyn EventSink, settings: &SpecBuilder, spec: &Spec) {
    let layers = &spec.network.layers;
    let width = layers.map(0).values();
    let Some(first) = settings.typed_input().map(|input| input.values()) else { return };
    if first != width {
        note(
            sink,
            format!("the input has {width} values, so {first} is a layer: --layers {layers}"),
        );
    } else if !spec.form.table.is_empty() && first >= USUAL_LAYER && first.is_power_of_two() {
        note(
            sink,
            format!(
                "{first} is taken as the input's width; --layers auto,{layers} makes it a layer"
            ),
        );
    }
}

/// So many values of a column are more likely names or addresses than a short list of choices.
const MANY_VALUES: usize = 20;

fn report_held_values(sink: &mut dyn EventSink, spec: &Spec) {
    let mut held = spec.form.held_values();
    held.retain(|(_, count)| *count >= MANY_VALUES);
    if held.is_empty() {
        return;
    }

    let count = thousands(held.iter().map(|(_, count)| *count as u64).sum());
    let columns = listed_names(&Vec::from_iter(held.into_iter().map(|(column, _)| column)));
    let finding = format!("the model holds {count} values of {columns}");
    note(
        sink,
        format!("{finding}, for anyone who gets it to read; if they are private, use --ignore"),
    );
}

fn report_crop(sink: &mut dyn EventSink, spec: &Spec, data: &Data) {
    let Some(frame) = spec.form.frame() else { return };
    if frame.is_squeezed() {
        sink.on_note(
            NoteKind::Routine,
            "each photo is squeezed whole into a square; --crop true uses only its middle",
        );
    } else if data.has_oblong_files() {
        note(
            sink,
            Note::new("only the central square of a photo is used, so if objects lie near its ends, add --crop false").headline(Topic::IfPoor, "photos are cropped; if objects lie near the ends, add --crop false"),
        );
    }
}

/// Reports the recipe's choices. Nothing is said of a resumed or fine-tuned run, which inherits its settings.
fn report_choices(sink: &mut dyn EventSink, config: &RunConfig, spec: &Spec, data: &Data) {
    let tuned = if spec.form.is_fine_tuning() { spec.network.layers.pretrained() } else { None };
    let given = tuned
        .map_or_else(|| config.settings.clone(), |network| config.settings.for_network(network));
    let mut chosen = given.chosen(data);
    let longest =
        chosen.epochs.filter(|epochs| *epochs > spec.epochs && selection::chooses_epochs(spec));
    if tuned.is_some() {
        let all = SpecBuilder::of(spec);
        chosen.crop = if config.settings.crop.is_none() { all.crop } else { None };
        chosen.resolution =
            if config.settings.resolution.is_none() { all.resolution } else { None };
    }
    chosen.epochs = longest.map(|_| spec.epochs).or(chosen.epochs);

    let Ok(mut built) = given.or(chosen.clone()).build(data) else { return };
    built.start = if config.init.is_none() { spec.start.clone() } else { None };
    built.copy_findings(spec);
    if chosen == SpecBuilder::default() || built != *spec {
        return;
    }

    sink.on_note(NoteKind::Routine, &format!("the recipe chose {}", chosen.to_flags().join(" ")));
    if let Some(longest) = longest {
        let epochs = counted(spec.epochs as usize, "epoch");
        let message = format!(
            "it stops after {epochs} of {longest}: in trials on the training rows, longer runs did worse"
        );
        sink.on_note(NoteKind::Routine, &message);
    }
}

/// Says how many machines can speed the run up, and which flag raises that number.
pub(crate) fn machine_limit(config: &RunConfig, run: &Run) -> Option<String> {
    // Tables and features take seconds on one machine; these placements are not chosen for speed.
    let is_small = !run.data.table().is_empty() || run.data.backbone().is_some();
    if is_small || [Placement::Federated, Placement::Sequential].contains(&run.spec.placement) {
        return None;
    }
    let network = &run.spec.network;
    let most = useful_machines(&run.spec.run_plan());
    // Goodness loses too much accuracy with branches.
    let may_branch =
        network.objective == Objective::Softmax && run.spec.activations == ActivationKind::Online;
    let changes: &[Change] = if may_branch {
        &[Change::MoreBranches, Change::MoreShards]
    } else {
        &[Change::MoreShards, Change::MoreLag]
    };
    let remedy = helpful_changes(run, changes, |changed| {
        let machines = useful_machines(&changed.spec.run_plan());
        (machines > most).then_some(machines)
    })
    .next();

    let branches = matches!(remedy, Some((Change::MoreBranches, ..)));
    let is_short = config.settings.branches.is_none() && network.branches == 1;
    let cost = match (is_short && branches, network.layers.is_convolutional()) {
        (true, false) => {
            "; on MNIST that costs 1.3 points of accuracy in 1,200 steps, and 0.4 in 4,800"
        }
        (true, true) if run.data.sample_kind() == SampleKind::Photos => {
            ", at some cost in accuracy"
        }
        (true, true) => "; on 2,000 photos that costs 4 points of accuracy in 5 epochs",
        (false, _) => ", at some cost in accuracy",
    };
    let remedy = remedy.map_or_else(String::new, |(_, flag, more)| {
        format!(". {flag} raises that to {more}{cost}")
    });
    let machines = if most == 1 { "machine" } else { "machines" };
    Some(format!("this run gains no speed beyond {most} {machines}{remedy}"))
}

/// Estimates the duration of a convolutional run, and suggests how to shorten it.
pub(crate) fn report_duration(env: &Env, sink: &mut dyn EventSink, run: &Run, threads: usize) {
    let spec = &run.spec;
    let is_short =
        spec.network.steps < MIN_TIMED_STEPS && run.data.sample_kind() != SampleKind::Photos;
    if !spec.network.layers.is_convolutional() || is_short {
        return;
    }
    let pool = Pool::new(threads);
    let seconds = lora_seconds(env, run, &pool)
        .or_else(|| pool.inside(|| bench::whole_run(env, run, threads, &pool)).ok());
    let Some(seconds) = seconds else { return };
    if run.data.sample_kind() == SampleKind::Photos {
        return note(sink, Note::detail(duration_note(spec, seconds)));
    }

    sink.on_forecast(Stage::Train, seconds);
    let mut message =
        format!("the whole run will take about {} on this machine alone", duration(seconds));
    let fewer = spec.epochs.div_ceil(3);
    if fewer < spec.epochs {
        let shorter = duration(seconds * fewer as f64 / spec.epochs as f64);
        message += &format!("; --epochs {fewer} instead of {} takes about {shorter}", spec.epochs);
    }
    if kind_of(&spec.data) == "folder" && spec.form.height > SMALL_SIDE {
        message += &format!("; --image-size {SMALL_SIDE} is faster, too");
    }
    note(sink, message);
}

/// What a run's settings do that its user may not expect.
pub(crate) fn setting_notes(spec: &Spec) -> Vec<Note> {
    let warnings = [covered_columns(spec), idle_negatives(spec)].into_iter().flatten();
    let warnings = warnings.map(|text| Note::about(Topic::Warning, text));
    warnings.chain(sample_limit(spec).map(Note::new)).collect()
}

/// Says that the initial model may have learnt some of the test samples.
pub(crate) fn possibly_seen(Run { spec, data, .. }: &Run) -> Option<Note> {
    let may_be_seen = spec.split_record().is_some_and(SplitRecord::may_leak)
        || data.remarks().contains(&Remark::PossiblySeen);
    may_be_seen.then(|| Note::new(Remark::PossiblySeen.to_string()))
}

/// Warns that the run ends before its first adaptive negatives are due.
fn idle_negatives(spec: &Spec) -> Option<String> {
    let plan = spec.run_plan();
    let lag = plan.feedback_lag().filter(|lag| plan.chapters() <= *lag)?;
    Some(format!(
        "adaptive negatives have no effect here, and the model is that of --negatives random: they lag by {}, and the run has only {}; raise --epochs, or lower --chapter-steps",
        counted(lag as usize, "chapter"),
        plan.chapters()
    ))
}

/// Warns that the label takes the place of a table's first inputs. The corner of an image is blank, but those are not.
fn covered_columns(spec: &Spec) -> Option<String> {
    if spec.network.label_embedding != LabelEmbedding::Overlay {
        return None;
    }
    let covered = Column::by_source(spec.form.table.get(..spec.network.classes)?);
    let names =
        listed_names(&Vec::from_iter(covered.map(|inputs| Column::source(inputs).to_owned())));
    Some(format!("the label overwrites the inputs of {names}; --label-embedding append keeps them"))
}

/// Says that the run leaves training samples out.
fn sample_limit(spec: &Spec) -> Option<String> {
    let samples = thousands(spec.named_settings().limit?.into());
    Some(format!("it trains on at most {samples} of the training samples (--limit)"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adaptive_negatives_that_come_too_late_are_a_warning() {
        let data = Data::open("digits:200+10").unwrap();
        let warns = |epochs| {
            let settings = Spec::builder().layers([784, 8, 8, 8]).epochs(epochs);
            let spec = settings.negatives(crate::ff::Negatives::Adaptive).build(&data).unwrap();
            idle_negatives(&spec).is_some()
        };
        assert_eq!([3, 4].map(warns), [true, false]);
    }

    #[test]
    fn the_machine_limit_names_a_flag_that_raises_it() {
        let limit = |settings: SpecBuilder| {
            let settings = settings.layers([784; 5]).chapter_steps(10);
            let run = settings.check(Data::open("digits:2000+10").unwrap()).unwrap();
            machine_limit(&RunConfig { settings, ..RunConfig::default() }, &run)
        };
        let softmax = || Spec::builder().objective(Objective::Softmax).epochs(100);
        for (settings, expected) in [
            (softmax(), "beyond 4 machines. --branches 4 raises that to 16; on MNIST"),
            (softmax().branches(4), "beyond 16 machines. --branches 8 raises that to 32, at some"),
            (Spec::builder().epochs(100), "--shards 2 raises that"),
        ] {
            let said = limit(settings).unwrap();
            assert!(said.contains(expected), "{said}");
        }
        assert_eq!(limit(softmax().placement(Placement::Sequential)), None);
    }
}
