//! Probes of made-up features, in which only one block tells the classes apart.

use super::*;
use crate::{Network, Optimizer};

const BLOCKS: [FeatureBlock; 3] = [FeatureBlock { len: 100, prior: 1.0 }; 3];
const CLASSES: usize = 20;

fn spec() -> NetworkSpec {
    let layers = [300, LinearProbe::min_units(CLASSES)];
    NetworkSpec {
        norm: Norm::Batch,
        ..NetworkSpec::default_for(Objective::Softmax, Optimizer::Adam, layers, CLASSES)
    }
}

fn samples(seed: u64, count: usize, telling_block: usize) -> (Array2<f32>, Vec<u16>) {
    let centres = orthonormal_rows(0, CLASSES, 100);
    let mut noise = Key::new(seed, Purpose::Data).stream();
    let features = Array2::from_shape_fn((count, 300), |(sample, at)| {
        let signal = if at / 100 == telling_block {
            7.0 * centres[[sample % CLASSES, at % 100]]
        } else {
            0.0
        };
        1.0 + signal + noise.normal()
    });
    (features, (0..count).map(|sample| (sample % CLASSES) as u16).collect())
}

fn start(features: Array2<f32>, labels: Vec<u16>, is_balanced: bool) -> ShardState {
    let input = Batch::new(&spec(), features, labels, Vec::new());
    LinearProbe::fit(input, &spec(), &BLOCKS, is_balanced).first_state(&spec())
}

#[test]
fn three_samples_a_class_find_the_block_that_tells() {
    for seed in 0..9 {
        let telling = seed as usize % 3;
        let (mut features, labels) = samples(seed, 3 * CLASSES, telling);
        centre(&mut features);
        let gains = weigh(&features, &labels, CLASSES, &BLOCKS).gains;
        for other in [1, 2].map(|step| (telling + step) % 3) {
            assert!(gains[100 * telling] > 1.4 * gains[100 * other], "seed {seed}");
        }
    }
}

#[test]
fn the_layer_answers_before_its_first_step() {
    assert!(spec().can_hold_probe());
    let (features, labels) = samples(1, 3 * CLASSES, 1);
    let network = Network::from_shards(spec(), vec![start(features, labels, false)]).unwrap();
    let (features, labels) = samples(2, 200, 1);
    assert!(
        crate::Evaluation::from_answers(&network.answer(&features, true, &Inline), &labels)
            .softmax_correct
            > 190
    );
}

#[test]
fn a_mean_of_fits_beats_each_of_them() {
    let fit = |seed: usize| {
        let (features, labels) = samples(seed as u64, CLASSES, 1);
        LinearProbe::fit(Batch::new(&spec(), features, labels, Vec::new()), &spec(), &BLOCKS, false)
    };
    let state = |seeds: std::ops::Range<usize>| {
        LinearProbe::mean(seeds.map(fit)).unwrap().first_state(&spec())
    };
    let (features, labels) = samples(9, 400, 1);
    let correct = |seeds| {
        let network = Network::from_shards(spec(), vec![state(seeds)]).unwrap();
        crate::Evaluation::from_answers(&network.answer(&features, true, &Inline), &labels)
            .softmax_correct
    };
    assert!((1..4).all(|seed| correct(1..4) > correct(seed..seed + 1)));
    assert!(state(1..2) == fit(1).first_state(&spec()));
}

#[test]
fn equal_samples_and_missing_classes_give_a_sound_start() {
    for (count, is_balanced) in [(1, true), (2, false), (7, true), (50, false)] {
        let (features, labels) = samples(3, count, 0);
        for features in [features.mapv(|_| 0.0), features.mapv(|_| 0.3), features] {
            assert_eq!(
                start(features, labels.clone(), is_balanced).fault(),
                None,
                "{count} samples"
            );
        }
    }
}

#[test]
fn the_factor_solves_and_inverts() {
    for size in [1, 16, 37] {
        let system = regularized(times_transposed(samples(4, size, 0).0.view(), &Inline), 0.1);
        let factor = Cholesky::of(system.clone());
        let identity = Array2::eye(size);
        for inverse in [factor.inverse(), factor.solve(&identity)] {
            assert!(
                (times(system.view(), inverse.view(), &Inline) - &identity)
                    .iter()
                    .all(|error| error.abs() < 1e-4)
            );
        }
    }
}
