//! Turns image files into a model's samples, as its training did.

use std::sync::Arc;

use super::ood_detector::OodDetector;
use crate::{
    backbone::{Backbone, FeaturesError, attach_frozen},
    data::{
        BackboneId, Background, Frame, ImageFlaw, Images, Tones, photo, photo_pair, picture,
        rescaled,
    },
    env::Env,
    ff::{Fidelity, Workers as _},
    spec::Spec,
    system::pool::Pool,
};

#[derive(Debug)]
pub(super) struct ImageReader {
    /// Channels, height and width of a sample.
    measures: [usize; 3],
    tones: Tones,
    background: Background,
    /// The frame of photos, with or without a backbone.
    frame: Option<Frame>,
    backbone: Option<(BackboneId, Arc<Backbone>)>,
    detector: Option<OodDetector>,
    /// The network whose features the detector of a tuned model judges.
    for_detector: Option<(BackboneId, Arc<Backbone>)>,
}

impl ImageReader {
    /// # Errors
    /// If the model's backbone is not in the cache.
    pub(super) fn new(env: &Env, spec: &Spec) -> Result<Self, FeaturesError> {
        attach_frozen(env, spec)?;
        let load =
            |id: &BackboneId| Backbone::cached_in(env, id).map(|backbone| (id.clone(), backbone));
        let detector = OodDetector::in_spec(spec);
        Ok(Self {
            measures: spec.form.measures(),
            tones: spec.form.tones(),
            background: spec.background(),
            frame: spec.form.frame(),
            backbone: spec.form.backbone().map(load).transpose()?,
            for_detector: detector.as_ref().and(spec.frozen_weights()).map(load).transpose()?,
            detector,
        })
    }

    pub(super) fn has_detector(&self) -> bool {
        self.detector.is_some()
    }

    /// Whether a sample is unlike those of the training. A model without a detector cannot tell.
    pub(super) fn is_out_of_distribution(&self, sample: &[u8]) -> bool {
        let features = self.for_detector.as_ref().zip(self.frame).map(|((id, backbone), frame)| {
            backbone.features(id, &[&rescaled(sample, Frame::whole(frame.side()), id.frame())])
        });
        self.detector
            .as_ref()
            .is_some_and(|detector| !detector.accepts(features.as_deref().unwrap_or(sample)))
    }

    /// Channels, height and width of a decoded image.
    pub(super) fn image_measures(&self) -> [usize; 3] {
        self.frame.map_or(self.measures, |frame| [3, frame.side(), frame.side()])
    }

    /// The cropped and resized pixels, and whether they were inverted to match the training images.
    pub(super) fn decode(&self, file: &[u8]) -> Result<(Vec<u8>, bool), ImageFlaw> {
        if let Some(frame) = self.frame {
            return Ok((photo(file, self.tones, frame)?, false));
        }
        let mut pixels = picture(file, self.measures, self.tones)?;
        let is_inverted = self.background.adapt(&mut pixels, self.measures);
        Ok((pixels, is_inverted))
    }

    /// The photo of a file for this reader and for `other`.
    pub(super) fn decode_with(&self, other: &Self, file: &[u8]) -> Result<[Vec<u8>; 2], ImageFlaw> {
        match self.frame.zip(other.frame) {
            Some(frames) if self.tones == other.tones => {
                photo_pair(file, self.tones, frames.into())
            }
            _ => Ok([self.decode(file)?.0, other.decode(file)?.0]),
        }
    }

    /// The samples for decoded images.
    pub(super) fn samples(&self, images: &[Vec<u8>], fidelity: Fidelity, pool: &Pool) -> Images {
        let values = match &self.backbone {
            Some((id, backbone)) => {
                // Photos that pass together share the packing of the float weights.
                let photos: Vec<&[u8]> = images.iter().map(Vec::as_slice).collect();
                let parts: Vec<_> =
                    photos.chunks(photos.len().div_ceil(pool.count()).max(1)).collect();
                pool.map(&parts, |part| backbone.features_with(id, part, fidelity)).concat()
            }
            None => images.concat(),
        };
        Images::new(self.measures.iter().product(), values)
    }
}
