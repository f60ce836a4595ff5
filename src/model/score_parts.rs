//! The last score in parts, which peers share. Each part comes with its details by class and by layer, so that nobody has
//! to score the whole test set again to show them.

use std::ops::Range;

use ffp2p_proto::{SCORE_PARTS, Score, ScorePart};
use serde::{Deserialize, Serialize};

use super::{
    results::Results,
    scoring::{Classified, classify},
};
use crate::{
    data::Data,
    env::Env,
    events::{ConfusedPair, Event},
    ff::{LayerActivity, Layers, Workers},
    spec::Spec,
};

#[derive(Debug, Serialize, Deserialize)]
struct Details {
    /// The cells of the confusion matrix that are not 0.
    pairs: Vec<ConfusedPair>,
    /// `None` if the answers name only one class each.
    top5_correct: Option<u32>,
    activity: Vec<LayerActivity>,
}

impl Details {
    fn of(found: Classified, spec: &Spec) -> Self {
        let Classified { results, activity, are_ranked } = found;
        Self {
            pairs: (0..spec.network.classes).flat_map(|class| results.pairs(class)).collect(),
            top5_correct: are_ranked.then(|| results.top5_correct()),
            activity,
        }
    }

    /// `None` unless these untrusted bytes describe so many samples of this run.
    fn read(bytes: &[u8], samples: usize, spec: &Spec) -> Option<Self> {
        let details: Self = ffp2p_net::decode_details(bytes)?;
        let counted: u64 = details.pairs.iter().map(|pair| u64::from(pair.count)).sum();
        let mut classes = details.pairs.iter().flat_map(|pair| [pair.label, pair.taken_for]);
        let fits = counted == samples as u64
            && details.top5_correct.is_none_or(|correct| u64::from(correct) <= counted)
            && details.activity.len() <= spec.network.depth()
            && classes.all(|class| usize::from(class) < spec.network.classes);
        fits.then_some(details)
    }
}

fn samples_of(part: u8, data: &Data) -> Range<u32> {
    let count = u64::from(data.shape().test);
    let edge = |part: u8| (u64::from(part) * count / u64::from(SCORE_PARTS)) as u32;
    edge(part)..edge(part + 1)
}

/// The counts of a part, and its details. Those are empty if they would not fit into a message.
pub(crate) fn score_part<L: Layers>(
    env: &Env,
    layers: &mut L,
    spec: &Spec,
    data: &Data,
    part: u8,
    workers: &dyn Workers,
) -> Result<(Score, Vec<u8>), L::Error> {
    let samples = Vec::from_iter(samples_of(part, data));
    let found = classify(env, layers, spec, data, spec.epochs, &samples, workers)?;
    let score = found.score(spec, spec.epochs);
    Ok((score, ffp2p_net::encode_details(&Details::of(found, spec))))
}

/// The events that show the last epoch by class and by layer. Samples that no known part describes are scored here.
pub(crate) fn last_events<L: Layers>(
    env: &Env,
    layers: &mut L,
    spec: &Spec,
    data: &Data,
    known: &[ScorePart],
    workers: &dyn Workers,
) -> Result<Vec<Event>, L::Error> {
    let mut all = Vec::new();
    let mut missing = Vec::new();
    for number in 0..SCORE_PARTS {
        let samples = samples_of(number, data);
        let part = known.iter().find(|part| part.number == number);
        match part.and_then(|part| Details::read(&part.details, samples.len(), spec)) {
            Some(details) => all.push(details),
            None => missing.extend(samples),
        }
    }
    if !missing.is_empty() {
        let found = classify(env, layers, spec, data, spec.epochs, &missing, workers)?;
        all.push(Details::of(found, spec));
    }

    let results = Results::new(spec.network.classes);
    let mut sum = Classified { results, activity: Vec::new(), are_ranked: true };
    for Details { pairs, top5_correct, activity } in all {
        sum.results.add_counts(&pairs, top5_correct.unwrap_or(0));
        sum.are_ranked &= top5_correct.is_some();
        sum.activity.resize_with(activity.len().max(sum.activity.len()), LayerActivity::default);
        for (layer, of_part) in sum.activity.iter_mut().zip(activity) {
            layer.add(of_part);
        }
    }
    Ok(sum.events(spec, spec.epochs))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        ff::Inline,
        model::score,
        spec::Run,
        train::{schedule::Schedule, sequential::Sequential},
    };

    #[test]
    fn parts_add_up_to_the_whole_score_whatever_has_arrived() {
        let settings = Spec::builder().layers([784, 40, 40]).epochs(1);
        let run = settings.check(Data::open("digits:200+100").unwrap()).unwrap();
        let mut sequential = Sequential::new(run.spec.clone(), Schedule::new(&run, 1).unwrap());
        sequential.chapter(0, &Inline).unwrap();
        let (env, layers, Run { spec, data, .. }) =
            (Env::process(), &mut sequential.network(), &run);
        let Ok((_, whole)) = score(env, layers, spec, data, 1, &Inline);
        let [Event::Goodness(expected), matrix] = &whole[..] else { panic!("{whole:?}") };

        let mut parts = Vec::from_iter((0..SCORE_PARTS).map(|number| {
            let Ok((score, details)) = score_part(env, layers, spec, data, number, &Inline);
            assert!(Details::read(&details, score.samples as usize, spec).is_some());
            assert!(Details::read(&details, score.samples as usize + 1, spec).is_none());
            ScorePart { number, score, details }
        }));
        parts[11].details = vec![0xfd; 40];
        for known in [&parts[..], &parts[..3], &[]] {
            let Ok(events) = last_events(env, layers, spec, data, known, &Inline);
            let [Event::Goodness(found), last] = &events[..] else { panic!("{events:?}") };
            assert_eq!((last, found.layers.len()), (matrix, 2));
            for (found, expected) in found.layers.iter().zip(&expected.layers) {
                let [found, expected] = [found, expected].map(|it| {
                    it.positive.unwrap_or(0.0) + it.negative.unwrap_or(0.0) + it.dead_share
                });
                assert!((found - expected).abs() < 1e-9);
            }
        }
    }
}
