//! Out-of-distribution (OOD) detection: photos whose features are far from those of all training photos.
//!
//! A few centres stand for the training photos, so that the summary fits into a spec.

use std::ops::Range;

use base64::{Engine as _, engine::general_purpose::STANDARD};

use crate::{data::Images, ff::ResNet, spec::Spec};

/// The features of the two lowest stages, of the third and of the fourth. Texture and content are judged apart,
/// because a plain wall is near the average photo in content.
const LEVELS: [Range<usize>; 3] = [0..192, 192..448, 448..ResNet::STAGE_FEATURES];

const CENTRES: usize = 6;
const ROUNDS: usize = 8;

/// Training photos that are used: at least, and at most.
const MIN_PHOTOS: usize = 2 * CENTRES;
const MAX_PHOTOS: usize = 3000;

/// One photo in this many shapes no centre, and shows how far new photos lie.
const HELD_OUT: usize = 3;

/// The limit is this many times the distance that so many percent of those photos stay within.
const MARGIN: f32 = 1.1;
const PERCENTILE: usize = 98;

/// Photos of one scene are so close to each other that a limit from them alone would reject the next one.
const MIN_LIMIT: f32 = 0.15;

/// A limit is stored as a byte; distances are at most the square root of 2.
const LIMIT_STEPS: f32 = 170.0;

/// What the training photos were like.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OodDetector {
    /// For each level, the distance from the nearest centre that is still usual.
    limits: [u8; LEVELS.len()],
    /// Rows of features. The levels of a row are unrelated.
    centres: Vec<u8>,
}

impl OodDetector {
    /// `None` if there are too few photos, or these are other features.
    pub(crate) fn of(features: &Images) -> Option<Self> {
        if features.count() < MIN_PHOTOS || features.width() != ResNet::STAGE_FEATURES {
            return None;
        }
        let count = features.count().min(MAX_PHOTOS);
        // Classes alternate, so consecutive photos would tie the choice to the number of classes.
        let order = crate::ff::epoch_order(0, 0, count as u32);
        let (held_out, learnt) = order.split_at(count / HELD_OUT);
        let mut found =
            Self { limits: [0; LEVELS.len()], centres: vec![0; CENTRES * features.width()] };
        for (at, level) in LEVELS.iter().enumerate() {
            let part = |photo: &u32| &features.row(*photo as usize)[level.clone()];
            let centres = k_means(&learnt.iter().map(part).collect::<Vec<_>>());
            let mut distances: Vec<f32> =
                held_out.iter().map(|it| nearest(&centres, part(it)).1).collect();
            distances.sort_by(f32::total_cmp);
            let limit = MARGIN * distances[distances.len() * PERCENTILE / 100];
            found.limits[at] = (limit.max(MIN_LIMIT) * LIMIT_STEPS).ceil() as u8;
            for (row, centre) in found.centres.chunks_exact_mut(features.width()).zip(centres) {
                row[level.clone()].copy_from_slice(&centre);
            }
        }
        Some(found)
    }

    /// The summary that a spec records, if it is well formed.
    pub(crate) fn in_spec(spec: &Spec) -> Option<Self> {
        let bytes = STANDARD.decode(spec.form.conventions.details().ood_detector.as_ref()?).ok()?;
        let (limits, centres) = bytes.split_first_chunk()?;
        let is_sound = centres.len() == CENTRES * ResNet::STAGE_FEATURES
            && spec.form.width == ResNet::STAGE_FEATURES;
        is_sound.then(|| Self { limits: *limits, centres: centres.to_vec() })
    }

    pub(crate) fn to_text(&self) -> String {
        STANDARD.encode([&self.limits[..], &self.centres].concat())
    }

    pub(crate) fn accepts(&self, features: &[u8]) -> bool {
        LEVELS.iter().zip(self.limits).all(|(level, limit)| {
            let rows = self.centres.chunks_exact(ResNet::STAGE_FEATURES);
            let centres: Vec<&[u8]> = rows.map(|row| &row[level.clone()]).collect();
            nearest(&centres, &features[level.clone()]).1 * LIMIT_STEPS <= f32::from(limit)
        })
    }
}

/// The nearest centre, and its distance after both are scaled to length 1. Sums are integers, so that all
/// machines agree.
fn nearest(centres: &[impl AsRef<[u8]>], point: &[u8]) -> (usize, f32) {
    let dot = |a: &[u8], b: &[u8]| {
        f64::from(a.iter().zip(b).map(|(a, b)| u32::from(*a) * u32::from(*b)).sum::<u32>())
    };
    let own = dot(point, point);
    let distance = |centre: &[u8]| {
        let cosine = dot(centre, point) / (own * dot(centre, centre)).sqrt().max(1.0);
        (2.0 - 2.0 * cosine).max(0.0).sqrt() as f32
    };
    let all = centres.iter().map(|it| distance(it.as_ref())).enumerate();
    all.min_by(|a, b| a.1.total_cmp(&b.1)).unwrap_or_default()
}

/// Lloyd's algorithm, from the first points.
fn k_means(points: &[&[u8]]) -> Vec<Vec<u8>> {
    let mut centres: Vec<Vec<u8>> = points[..CENTRES].iter().map(|it| it.to_vec()).collect();
    for _ in 0..ROUNDS {
        let mut sums = vec![(0, vec![0; points[0].len()]); CENTRES];
        for point in points {
            let (count, sums) = &mut sums[nearest(&centres, point).0];
            *count += 1;
            sums.iter_mut().zip(*point).for_each(|(sum, it)| *sum += u32::from(*it));
        }
        for (centre, (count, sums)) in centres.iter_mut().zip(sums).filter(|(_, it)| it.0 > 0) {
            *centre = sums.iter().map(|sum| ((sum + count / 2) / count) as u8).collect();
        }
    }
    centres
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Features that are high where `period` divides their number, with noise.
    fn photo(period: usize, seed: u64) -> Vec<u8> {
        let noise = crate::ff::epoch_order(seed, 0, ResNet::STAGE_FEATURES as u32);
        let value =
            |(at, noise): (usize, u32)| (noise % 40) as u8 + if at % period == 0 { 150 } else { 0 };
        noise.into_iter().enumerate().map(value).collect()
    }

    #[test]
    fn new_photos_of_each_kind_are_in_distribution_and_others_are_not() {
        let photos = (0..60).flat_map(|seed| photo(2 + seed as usize % 2, seed));
        let detector =
            OodDetector::of(&Images::new(ResNet::STAGE_FEATURES, photos.collect())).unwrap();
        assert!((100..120).all(|seed| detector.accepts(&photo(2 + seed as usize % 2, seed))));
        assert!(!detector.accepts(&photo(7, 1)) && !detector.accepts(&[0; ResNet::STAGE_FEATURES]));
        let mut other_texture = photo(2, 200);
        other_texture[LEVELS[0].clone()].reverse();
        assert!(!detector.accepts(&other_texture));
    }
}
