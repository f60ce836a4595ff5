//! Notes before a new run: the recipe's choices, the limit on machines and the estimated duration.

use super::progress_notes::note;
use crate::{
    bench,
    config::Given,
    data::{Cues, kind_of},
    events::EventSink,
    ff::Objective,
    pool::Pool,
    spec::{ActivationKind, BRANCHES, Run, Spec},
    text::duration,
};

/// Timing a shorter run would delay it noticeably.
const MIN_TIMED_STEPS: u64 = 20;

/// Images with a longer side are worth making smaller.
const SMALL_SIDE: usize = 32;

/// Reports the recipe's choices as flags, and warns of settings that do not suit the images.
pub(crate) fn report_recipe(sink: &mut dyn EventSink, given: &Given, Run { spec, data, .. }: &Run) {
    let (network, chosen) = (&spec.network, given.settings.chosen(data).to_flags());
    // A resumed or fine-tuned run inherits its settings.
    if !chosen.is_empty() && given.settings.build(data).is_ok_and(|built| built == *spec) {
        note(sink, format!("the recipe chose {}", chosen.join(" ")));
    }
    if data.backbone().is_some() && given.settings.features.is_none() && given.init.is_none() {
        let Cues { handedness, position, .. } = data.previews().cues();
        let advice = if handedness || position {
            "left and right, or exact position, may tell these classes apart; features show little of that, so also try --features none"
        } else {
            "training on the features of a pretrained network; --features none trains on pixels"
        };
        note(sink, advice);
    }
    if !network.layers.is_convolutional() {
        if given.settings.recipe.is_none() && given.settings.wants_convolutions(data) {
            note(
                sink,
                "these settings train dense layers; images learn better with --recipe images alone",
            );
        }
        return;
    }
    let Cues { handedness, brightness, position } = data.cues();
    if network.flip && !handedness && given.settings.flip.is_none() && !data.is_drawn() {
        note(
            sink,
            "mirrored images count as the same class; if left and right matter, add --flip false",
        );
    }
    for (matters, cue, is_kept, flag) in [
        (handedness, "left and right", !network.flip, "--flip false"),
        (brightness, "brightness or contrast", network.standardized, "--keep-brightness true"),
        (position, "exact position", network.shift == 0, "--shift 0"),
    ] {
        let effect = match is_kept {
            true => format!("which {flag} preserves"),
            false => format!("but these settings discard that: try {flag}"),
        };
        if matters {
            note(sink, format!("{cue} may tell these classes apart, {effect}"));
        }
    }
}

/// Says how many machines a short run can use, if the default gave it one branch for being short.
pub(crate) fn report_branches(sink: &mut dyn EventSink, given: &Given, run: &Run) {
    let network = &run.spec.network;
    let is_short = given.settings.branches.is_none()
        && network.branches == 1
        // Refreshed activations get one branch at any length.
        && run.spec.activations == ActivationKind::Online
        && network.objective == Objective::Softmax;
    // Tables and features take seconds on one machine.
    let is_small = !run.data.table().is_empty() || run.data.backbone().is_some();
    if is_short && !is_small && run.with(Spec::builder().branches(BRANCHES)).is_some() {
        let most = network.shards().len();
        let more = most * usize::from(BRANCHES);
        note(
            sink,
            format!(
                "this run is short, so it has one branch, and machines beyond {most} add nothing. --branches {BRANCHES} raises \
             that limit to {more}; on digits it costs 8 points of accuracy in 150 steps, and 0.4 in 5,000"
            ),
        );
    }
}

/// Estimates the duration of a convolutional run, and suggests how to shorten it.
pub(crate) fn report_duration(sink: &mut dyn EventSink, checked: &Run, threads: usize) {
    let spec = &checked.spec;
    if !spec.network.layers.is_convolutional() || spec.network.steps < MIN_TIMED_STEPS {
        return;
    }
    let pool = Pool::new(threads);
    let Ok(seconds) = pool.inside(|| bench::whole_run(checked, threads, &pool)) else { return };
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
