//! Out-of-distribution (OOD) detection: photos whose features are far from those of all training photos.
//!
//! A few centres stand for the training photos, so that the summary fits into a spec.
//!
//! Parts of the features are checked separately: ResNet-18's stages 1 and 2 together, its stage 3, its stage 4, and a
//! transformer's first and last stage. Each part gets its centres from k-means, and distances are between L2-normalised
//! vectors. A quick model with few photos holds out each third in turn, if it has a record of its samples.

use std::{
    ops::Range,
    sync::atomic::{AtomicUsize, Ordering},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};

use crate::{
    backbone::Backbone,
    data::{BackboneId, Data, Frame, Images, rescaled},
    env::Cancelled,
    ff::byte_dot,
    spec::{Spec, feature_count, pretrained_of},
    system::pool::Pool,
};

const CENTRES: usize = 6;
const ROUNDS: usize = 8;

/// The fewest training photos that make a detector.
const MIN_PHOTOS: usize = 2 * CENTRES;

/// One photo in this many shapes no centre, and shows how far new photos lie.
const HELD_OUT: usize = 3;

/// With fewer photos, even all their distances are too few for the percentile below.
const FEW_PHOTOS: usize = 50;

/// The limit is this many times the distance that so many percent of those photos stay within.
const MARGIN: f32 = 1.1;
const PERCENTILE: usize = 98;

/// Photos of one scene are so close to each other that a limit from them alone would reject the next one.
const MIN_LIMIT: f32 = 0.15;

/// A limit is stored as a byte; distances seldom exceed the square root of 2.
const LIMIT_STEPS: f32 = 170.0;

/// Features that are judged together.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Group {
    /// Where the features are in a photo's features, and in a row of centres.
    features: Range<usize>,
    in_centres: Range<usize>,
    zero_point: u8,
}

/// `None` unless the backbone gives the features of all stages.
fn groups_of(backbone: &BackboneId) -> Option<Vec<Group>> {
    let mut groups = Vec::new();
    let mut first = 0;
    let mut stored = 0;
    for network in backbone.networks() {
        network.side()?;
        let pretrained = pretrained_of(&network);
        for own in pretrained.detector_groups() {
            groups.push(Group {
                features: first + own.start..first + own.end,
                in_centres: stored..stored + own.len(),
                zero_point: pretrained.zero_point(),
            });
            stored += own.len();
        }
        first += pretrained.features();
    }
    Some(groups)
}

/// What the training photos were like.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OodDetector {
    groups: Vec<Group>,
    /// For each group, the distance from the nearest centre that is still usual.
    limits: Vec<u8>,
    /// Rows with the features of each group in turn. The groups of a row are unrelated.
    centres: Vec<u8>,
}

impl OodDetector {
    /// The side at which the frozen network looks at a tuned model's photos. Tuned features show little but the class.
    pub(crate) const SIDE: usize = 84;

    /// The training photos that are used, at most.
    pub(crate) const MAX_PHOTOS: usize = 3000;

    /// The most photos whose features are computed only for a detector.
    pub(crate) const MAX_COMPUTED_PHOTOS: usize = 300;

    /// The photos of a tuning that a detector is made from, as `id` sees them.
    fn sample_of(id: &BackboneId, photos: &Data, pool: &Pool) -> Vec<Vec<u8>> {
        let mut samples = crate::ff::epoch_order(0, 0, photos.shape().train);
        samples.truncate(Self::MAX_COMPUTED_PHOTOS);
        pool.map(&samples, |sample| {
            let pixels = photos.train_batch(&[*sample], 1, ndarray::Array2::default((0, 0)));
            let photo: Vec<u8> = pixels.iter().map(|pixel| (255.0 * pixel).round() as u8).collect();
            rescaled(&photo, Frame::whole(photos.shape().height), id.frame())
        })
    }

    /// The detector for the photos of a tuning. `watch` gets the photos that are done and their total, and its error ends the work.
    pub(crate) fn of_photos(
        id: &BackboneId,
        backbone: &Backbone,
        photos: &Data,
        pool: &Pool,
        watch: &(dyn Fn(usize, usize) -> Result<(), Cancelled> + Sync),
    ) -> Result<Option<Self>, Cancelled> {
        let sample = Self::sample_of(id, photos, pool);
        let done = AtomicUsize::new(0);
        let features = pool.map(&sample, |photo| {
            watch(done.fetch_add(1, Ordering::Relaxed), sample.len())?;
            Ok(backbone.features(id, &[photo]))
        });
        let features = features.into_iter().collect::<Result<Vec<_>, Cancelled>>()?;
        Ok(Self::of(id, &Images::new(feature_count(id), features.concat())))
    }

    /// `None` if there are too few photos, or these are not the features of all stages.
    pub(crate) fn of(backbone: &BackboneId, features: &Images) -> Option<Self> {
        Self::with_folds(backbone, features, 1)
    }

    /// As [`OodDetector::of`], but a small set holds out all its photos in turn. A limit from a dozen of them depends on chance.
    pub(crate) fn cross_validated(backbone: &BackboneId, features: &Images) -> Option<Self> {
        let folds = if features.count() < FEW_PHOTOS { HELD_OUT } else { 1 };
        Self::with_folds(backbone, features, folds)
    }

    fn with_folds(backbone: &BackboneId, features: &Images, folds: usize) -> Option<Self> {
        if features.count() < MIN_PHOTOS || features.width() != feature_count(backbone) {
            return None;
        }
        let count = features.count().min(Self::MAX_PHOTOS);
        // Classes alternate, so consecutive photos would tie the choice to the number of classes.
        let order = crate::ff::epoch_order(0, 0, count as u32);
        let fold_size = count / HELD_OUT;
        let groups = groups_of(backbone)?;
        let width = groups.last()?.in_centres.end;
        let mut limits = Vec::new();
        let mut rows = vec![0; CENTRES * width];
        for group in &groups {
            let mut centres = Vec::new();
            let mut distances = Vec::new();
            // The centres of the first fold are kept.
            for fold in (0..folds).rev() {
                let mut photos: Vec<_> = order
                    .iter()
                    .map(|photo| &features.row(*photo as usize)[group.features.clone()])
                    .collect();
                photos.rotate_left(fold * fold_size);
                let (held_out, learnt) = photos.split_at(fold_size);
                centres = k_means(learnt, group.zero_point);
                distances.extend(
                    held_out
                        .iter()
                        .map(|photo| nearest(&centres, photo, group.zero_point).distance),
                );
            }
            distances.sort_by(f32::total_cmp);
            let limit = MARGIN * distances[distances.len() * PERCENTILE / 100];
            limits.push((limit.max(MIN_LIMIT) * LIMIT_STEPS).ceil() as u8);
            for (row, centre) in rows.chunks_exact_mut(width).zip(centres) {
                row[group.in_centres.clone()].copy_from_slice(&centre);
            }
        }
        Some(Self { groups, limits, centres: rows })
    }

    /// The summary that a spec records, if it is well formed.
    pub(crate) fn in_spec(spec: &Spec) -> Option<Self> {
        let bytes = STANDARD.decode(spec.extensions().ood_detector.as_ref()?).ok()?;
        let backbone = spec.pretrained_weights()?;
        let groups = groups_of(backbone)?;
        let (limits, centres) = bytes.split_at_checked(groups.len())?;
        let width = groups.last()?.in_centres.end;
        let is_sound = centres.len() == CENTRES * width
            && (spec.frozen_weights().is_some() || spec.form.width == feature_count(backbone));
        is_sound.then(|| Self { groups, limits: limits.to_vec(), centres: centres.to_vec() })
    }

    pub(crate) fn to_text(&self) -> String {
        STANDARD.encode([&self.limits[..], &self.centres].concat())
    }

    pub(crate) fn accepts(&self, features: &[u8]) -> bool {
        self.groups.iter().zip(&self.limits).all(|(group, limit)| {
            let rows = self.centres.chunks_exact(self.centres.len() / CENTRES);
            let centres: Vec<&[u8]> = rows.map(|row| &row[group.in_centres.clone()]).collect();
            let nearest = nearest(&centres, &features[group.features.clone()], group.zero_point);
            nearest.distance * LIMIT_STEPS <= f32::from(*limit)
        })
    }
}

#[derive(Default)]
struct Nearest {
    centre: usize,
    distance: f32,
}

/// The nearest centre, and its distance after both are scaled to length 1. Sums are integers, so that all
/// machines agree.
fn nearest(centres: &[impl AsRef<[u8]>], point: &[u8], zero_point: u8) -> Nearest {
    let dot = |a: &[u8], b: &[u8]| f64::from(byte_dot(a, b, zero_point));
    let own = dot(point, point);
    let distances = centres.iter().map(AsRef::as_ref).map(|centre| {
        let cosine = dot(centre, point) / (own * dot(centre, centre)).sqrt().max(1.0);
        (2.0 - 2.0 * cosine).max(0.0).sqrt() as f32
    });
    let all = distances.enumerate().map(|(centre, distance)| Nearest { centre, distance });
    all.min_by(|a, b| a.distance.total_cmp(&b.distance)).unwrap_or_default()
}

/// Lloyd's algorithm, from the first points.
fn k_means(points: &[&[u8]], zero_point: u8) -> Vec<Vec<u8>> {
    let mut centres: Vec<Vec<u8>> = points[..CENTRES].iter().map(|point| point.to_vec()).collect();
    for _ in 0..ROUNDS {
        let mut sums = vec![(0, vec![0; points[0].len()]); CENTRES];
        for point in points {
            let (count, sums) = &mut sums[nearest(&centres, point, zero_point).centre];
            *count += 1;
            for (sum, feature) in sums.iter_mut().zip(*point) {
                *sum += u32::from(*feature);
            }
        }
        for (centre, (count, sums)) in centres.iter_mut().zip(sums) {
            if count == 0 {
                continue;
            }
            *centre = sums.iter().map(|sum| ((sum + count / 2) / count) as u8).collect();
        }
    }
    centres
}

#[cfg(test)]
mod tests {
    use super::*;

    const WIDTH: usize = 960;

    /// Features that are high where `period` divides their number, with noise.
    fn photo(period: usize, seed: u64) -> Vec<u8> {
        let noise = crate::ff::epoch_order(seed, 0, WIDTH as u32);
        let value =
            |(at, noise): (usize, u32)| (noise % 40) as u8 + if at % period == 0 { 150 } else { 0 };
        noise.into_iter().enumerate().map(value).collect()
    }

    #[test]
    fn the_limit_of_a_small_set_allows_for_its_odd_photo_wherever_that_is() {
        let backbone = BackboneId::torchvision().with_stages(96);
        for odd in 0..12 {
            let photos = (0..12).flat_map(|seed| photo(if seed == odd { 3 } else { 2 }, seed));
            let photos = Images::new(WIDTH, photos.collect());
            let detector = OodDetector::cross_validated(&backbone, &photos).unwrap();
            assert!(detector.accepts(&photo(3, 99)) && detector.accepts(&photo(4, 99)), "{odd}");
        }
    }

    #[test]
    fn new_photos_of_each_kind_are_in_distribution_and_others_are_not() {
        let photos = (0..60).flat_map(|seed| photo(2 + seed as usize % 2, seed));
        let detector = OodDetector::of(
            &BackboneId::torchvision().with_stages(96),
            &Images::new(WIDTH, photos.collect()),
        )
        .unwrap();
        assert!((100..120).all(|seed| detector.accepts(&photo(2 + seed as usize % 2, seed))));
        assert!(!detector.accepts(&photo(7, 1)) && !detector.accepts(&[0; WIDTH]));
        let mut other_texture = photo(2, 200);
        other_texture[detector.groups[0].features.clone()].reverse();
        assert!(!detector.accepts(&other_texture));
    }
}
