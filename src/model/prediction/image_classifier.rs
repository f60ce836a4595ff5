//! Answers images with a model. Each member of an ensemble sees them at its own size.

use std::ops::Deref;

use ndarray::Array2;

use super::{PredictError, Prediction, image_reader::ImageReader};
use crate::{
    backbone::{FeaturesError, PieceFormat, decode_jpeg_input, encode_jpeg_input, text_record},
    data::{BackboneId, Frame, ImageFlaw, Images, rescaled},
    env::Env,
    ff::Fidelity,
    model::{
        trained_network::{Model, QuickMember},
        tuning::weight::weighted_mean,
    },
    system::pool::Pool,
};

/// Classifies images with a model that it borrows or shares.
pub(super) struct ImageClassifier<M> {
    env: Env,
    model: M,
    fidelity: Fidelity,
    reader: ImageReader,
    quick: Option<(QuickMember, ImageReader)>,
}

/// An image as a model sees it.
#[derive(Clone)]
pub(super) struct DecodedImage {
    pixels: Vec<u8>,
    /// Empty unless the model is an ensemble.
    for_quick: Vec<u8>,
}

impl DecodedImage {
    pub(super) fn into_pixels(self) -> Vec<u8> {
        self.pixels
    }
}

/// Each field has a row for each image.
pub(super) struct Answered {
    pub(super) photos: Vec<Vec<u8>>,
    pub(super) samples: Images,
    pub(super) quick_samples: Option<Images>,
    pub(super) probabilities: Array2<f32>,
}

impl<M: Deref<Target = Model> + Sync> ImageClassifier<M> {
    /// Fails if a pretrained network is not in the cache.
    pub(super) fn new(env: &Env, model: M, fidelity: Fidelity) -> Result<Self, FeaturesError> {
        let quick = model
            .quick_member()
            .map(|quick| ImageReader::new(env, &quick.model().spec).map(|reader| (quick, reader)))
            .transpose()?;
        Ok(Self {
            env: env.clone(),
            reader: ImageReader::new(env, &model.spec)?,
            model,
            fidelity,
            quick,
        })
    }

    pub(super) fn has_detector(&self) -> bool {
        self.reader.has_detector()
    }

    /// Channels, height and width of [`DecodedImage::into_pixels`].
    pub(super) fn measures(&self) -> [usize; 3] {
        self.reader.image_measures()
    }

    /// Decodes a file, and tells whether the image was inverted to match the training images.
    pub(super) fn decode(&self, file: &[u8]) -> Result<(DecodedImage, bool), ImageFlaw> {
        if let Some((_, of_quick)) = &self.quick {
            let [pixels, for_quick] = self.reader.decode_with(of_quick, file)?;
            return Ok((DecodedImage { pixels, for_quick }, false));
        }
        let (pixels, is_inverted) = self.reader.decode(file)?;
        Ok((DecodedImage { pixels, for_quick: Vec::new() }, is_inverted))
    }

    /// Fast answers see photos as the training did. Precise ones agree with exported models, which have no JPEG encoder.
    fn is_jpeg(&self) -> bool {
        self.fidelity == Fidelity::Fast && self.was_trained_on_jpeg()
    }

    fn was_trained_on_jpeg(&self) -> bool {
        let spec = &self.model.spec;
        spec.quick_backbone().is_some_and(BackboneId::is_jpeg)
            && (!spec.form.is_fine_tuning() || spec.named_settings().jpeg_bytes.is_some())
    }

    /// The side of each member's photo.
    fn sides(&self) -> impl Iterator<Item = usize> {
        let of_quick = self.quick.as_ref().map(|(_, reader)| reader.image_measures());
        [self.measures()].into_iter().chain(of_quick).map(|[_, side, _]| side)
    }

    /// A decoded file as helpers get it: a JPEG file for each member; or their pixels, and a byte that says whether they
    /// are inverted.
    pub(super) fn input(&self, file: &[u8]) -> Result<Vec<u8>, ImageFlaw> {
        let (image, is_inverted) = self.decode(file)?;
        Ok(self.joined_input(image, is_inverted))
    }

    fn joined_input(&self, image: DecodedImage, is_inverted: bool) -> Vec<u8> {
        if self.is_jpeg() {
            let photos = [image.pixels, image.for_quick].into_iter().zip(self.sides());
            let files = photos.flat_map(|(photo, side)| encode_jpeg_input(&photo, side));
            return text_record::from_bytes(&Vec::from_iter(files));
        }
        [image.pixels, image.for_quick, vec![is_inverted.into()]].concat()
    }

    /// The reverse, for bytes of the right length.
    pub(super) fn split_input(&self, input: &[u8]) -> (DecodedImage, bool) {
        if self.is_jpeg() {
            let mut files = text_record::split(text_record::body(input));
            let mut photos =
                self.sides().map(|side| decode_jpeg_input(files.next().unwrap_or_default(), side));
            let pixels = photos.next().unwrap_or_default();
            return (DecodedImage { pixels, for_quick: photos.next().unwrap_or_default() }, false);
        }
        let (both, inverted) = input.split_at(input.len() - 1);
        let (own, for_quick) = both.split_at(self.measures().iter().product());
        (DecodedImage { pixels: own.to_vec(), for_quick: for_quick.to_vec() }, inverted != [0])
    }

    pub(super) fn piece_format(&self) -> PieceFormat {
        let of_quick = self.quick.as_ref().map(|(_, reader)| reader.image_measures());
        let members = [self.measures()].into_iter().chain(of_quick);
        let pixels = members.map(|measures| measures.iter().product::<usize>()).sum();
        // A second network may see the photos enlarged.
        let networks = self.model.pretrained_networks().into_iter();
        let largest = networks.map(|network| network.frame().values()).fold(pixels, usize::max);
        let [.., width] = of_quick.unwrap_or(self.measures());
        PieceFormat::for_images(pixels + 1, largest, width).as_jpeg(self.is_jpeg())
    }

    /// The pixels that [`Model::predict`] takes.
    pub(super) fn resize(&self, pixels: &[u8]) -> Result<DecodedImage, PredictError> {
        let wanted = self.measures().iter().product();
        let given = match self.model.spec.form.frame() {
            Some(_) if pixels.len() == Frame::TIMM.values() => Some(Frame::TIMM),
            own if pixels.len() == wanted => own,
            _ => return Err(PredictError::Length { found: pixels.len(), wanted }),
        };
        let for_model = |model: &Model| match given.zip(model.spec.form.frame()) {
            Some((from, to)) if from.side() != to.side() => rescaled(pixels, from, to),
            _ => pixels.to_vec(),
        };
        let for_quick = self.quick.as_ref().map(|(quick, _)| for_model(quick.model()));
        Ok(self.as_trained(DecodedImage {
            pixels: for_model(&self.model),
            for_quick: for_quick.unwrap_or_default(),
        }))
    }

    /// `edit` gets the pixels of each member, with their channels, height and width.
    pub(super) fn edited(
        &self,
        image: &DecodedImage,
        edit: impl Fn(&[u8], [usize; 3]) -> Vec<u8>,
    ) -> DecodedImage {
        let for_quick =
            self.quick.as_ref().map(|(_, reader)| edit(&image.for_quick, reader.image_measures()));
        DecodedImage {
            pixels: edit(&image.pixels, self.measures()),
            for_quick: for_quick.unwrap_or_default(),
        }
    }

    pub(super) fn answer(&self, images: Vec<DecodedImage>, pool: &Pool) -> Answered {
        let (photos, for_quick): (Vec<_>, Vec<_>) =
            images.into_iter().map(|image| (image.pixels, image.for_quick)).unzip();
        let samples = self.reader.samples(&photos, self.fidelity, pool);
        let own = self.model.own_probabilities(&self.env, &samples, pool);
        let Some((quick, reader)) = &self.quick else {
            return Answered { photos, samples, quick_samples: None, probabilities: own };
        };
        let features = reader.samples(&for_quick, self.fidelity, pool);
        let of_quick = quick.model().probabilities_in(&self.env, &features, pool);
        Answered {
            photos,
            samples,
            quick_samples: Some(features),
            probabilities: weighted_mean(own, &of_quick, quick.percent()),
        }
    }

    /// The prediction for the image in this row.
    pub(super) fn prediction(&self, answered: &Answered, row: usize) -> Prediction {
        let is_out_of_distribution = self.reader.is_out_of_distribution(answered.samples.row(row))
            && !self.is_familiar_as_jpeg(&answered.photos[row]);
        Prediction {
            is_out_of_distribution,
            ..self.model.prediction(answered.probabilities.row(row).to_vec())
        }
    }

    /// JPEG smooths fine noise, so a detector that has seen only JPEG files may reject even a training photo's exact pixels.
    fn is_familiar_as_jpeg(&self, photo: &[u8]) -> bool {
        if !self.was_trained_on_jpeg() || self.is_jpeg() {
            return false;
        }
        let [_, side, _] = self.measures();
        let photo = decode_jpeg_input(&encode_jpeg_input(photo, side), side);
        let samples = self.reader.samples(&[photo], Fidelity::Fast, &Pool::new(1));
        !self.reader.is_out_of_distribution(samples.row(0))
    }

    pub(super) fn predict(&self, images: Vec<DecodedImage>, pool: &Pool) -> Vec<Prediction> {
        self.predictions(&self.answer(images, pool), pool)
    }

    pub(super) fn predictions(&self, answered: &Answered, pool: &Pool) -> Vec<Prediction> {
        let rows = Vec::from_iter(0..answered.photos.len());
        // The detector may run a network.
        pool.map(&rows, |row| self.prediction(answered, *row))
    }

    pub(super) fn predict_one(&self, image: DecodedImage) -> Prediction {
        self.predict(vec![image], &Pool::new(1)).swap_remove(0)
    }

    /// An image after the JPEG file that the training would have made of it, if any.
    fn as_trained(&self, image: DecodedImage) -> DecodedImage {
        self.split_input(&self.joined_input(image, false)).0
    }

    /// The image that `predict` answers for a file. Errors call the file `name`.
    pub(super) fn decode_named(
        &self,
        name: &str,
        file: &[u8],
    ) -> Result<DecodedImage, PredictError> {
        self.decode(file)
            .map(|(image, _)| self.as_trained(image))
            .map_err(|flaw| PredictError::Image(name.to_owned(), flaw))
    }
}
