//! When images get features without `--features`, and which. The borders are measured in docs/reference/RESULTS.md, "Photos".
//!
//! Rule: images get features unless there is a cause for pixels, so that the user can be told the cause.

use super::{
    error::FeaturesError,
    weights::{Fallback, resolve},
};
use crate::{
    data::{BackboneId, Data, PHOTO_SIDE, Reading, kind_of},
    ff::Pretrained,
    spec::{Features, Preset, SpecBuilder, pretrained_of},
};

/// From this side on, a picture is a photo. Large and mixed sizes have been read at this size.
pub(crate) const MIN_PHOTO_SIDE: usize = 64;
/// Smaller pictures gain nothing.
const SMALL_SIDE: usize = 32;
/// Between the two sides, training on pixels catches up beyond this many images a class.
const FEW_PER_CLASS: u32 = 200;

/// Smaller photos are enlarged to this side, and gain nothing from more.
const ENLARGED_SIDE: usize = 96;

/// Why images are trained on as pixels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PixelCause {
    /// A setting, as it is typed, that needs pixels or asks for them.
    Setting(String),
    /// Dense layers whose input is not the features.
    DenseLayers,
    /// Federated machines must choose alike without comparing their images.
    Federated,
    /// Arrays rather than image files.
    NoFolder,
    /// Pictures whose shorter side has this many pixels.
    Small(usize),
    /// The backbone has never seen drawings, and convolutions learn them from few examples.
    Drawings,
}

/// The causes that lie in the settings alone.
pub(crate) fn causes_in_settings(settings: &SpecBuilder, reading: &Reading) -> Vec<PixelCause> {
    let needing = settings.needing_pixels().into_iter().map(|(name, value)| {
        let flag = format!("--{}", name.replace('_', "-"));
        if value == "true" { flag } else { format!("{flag} {value}") }
    });
    let asking = [
        (settings.features == Some(Features::None)).then(|| "--features none".to_owned()),
        (settings.recipe == Some(Preset::Digits)).then(|| "--recipe none".to_owned()),
        reading.image_size.map(|side| format!("--image-size {side}")),
    ];
    let dense = settings.layers.as_ref().filter(|layers| !layers.is_convolutional());
    let pretrained = settings.pretrained();
    let feature_counts = [pretrained.last_stage_features(), pretrained.features()];
    let names_pixels =
        dense.is_some_and(|layers| !feature_counts.contains(&layers.map(0).values()));
    (asking.into_iter().flatten().chain(needing).map(PixelCause::Setting))
        .chain(names_pixels.then_some(PixelCause::DenseLayers))
        .chain(settings.is_federated().then_some(PixelCause::Federated))
        .collect()
}

/// All causes. Without any, these settings train on the features of these images.
pub(crate) fn pixel_causes(
    settings: &SpecBuilder,
    reading: &Reading,
    images: &Data,
) -> Vec<PixelCause> {
    let shape = images.shape();
    let side = shape.height.min(shape.columns());
    let are_few = shape.train <= FEW_PER_CLASS * shape.classes as u32;
    let gains = side >= MIN_PHOTO_SIDE || side >= SMALL_SIDE && are_few && shape.channels == 3;
    let in_images = if kind_of(images.id()) != "folder" {
        Some(PixelCause::NoFolder)
    } else if reading.image_size.is_some() {
        // Resized pictures say little about their files.
        None
    } else if !gains {
        Some(PixelCause::Small(side))
    } else {
        images.are_drawings().then_some(PixelCause::Drawings)
    };
    causes_in_settings(settings, reading).into_iter().chain(in_images).collect()
}

/// The side at which the default backbone sees photos whose files usually have this shorter side.
pub(crate) fn feature_side(of_files: usize) -> usize {
    side_for(Pretrained::DEFAULT, of_files)
}

fn side_for(pretrained: &Pretrained, of_files: usize) -> usize {
    let step = pretrained.side_step;
    let nearest = (of_files.max(ENLARGED_SIDE) + step / 2) / step * step;
    pretrained.limit_side(nearest)
}

/// The backbone that `--features` means for these images.
pub(crate) fn backbone_for(
    asked: &Features,
    settings: &SpecBuilder,
    images: &Data,
    fallback: Fallback,
) -> Result<Option<BackboneId>, FeaturesError> {
    // Layers that read the last stage alone mean the features, and by default the weights, of version 0.2.0.
    let inputs = settings.layers.as_ref().map(|layers| layers.map(0).values());
    if inputs == Some(settings.pretrained().last_stage_features()) {
        let is_default = *asked == Features::Resnet18;
        return if is_default {
            Ok(Some(BackboneId::resnet18()))
        } else {
            resolve(asked, fallback)
        };
    }
    let Some(weights) = resolve(asked, fallback)? else { return Ok(None) };
    // Federated machines must choose alike without comparing their images.
    let of_files = if settings.is_federated() { PHOTO_SIDE } else { images.usual_side() };
    let side = side_for(pretrained_of(&weights), of_files);
    Ok(Some(weights.with_stages(side).squeezed(squeezes(settings, images))))
}

/// Whether whole photos are squeezed into their square, rather than cropped to it.
pub(crate) fn squeezes(settings: &SpecBuilder, images: &Data) -> bool {
    settings.crop.map_or(images.has_narrow_files() && !settings.is_federated(), |crops| !crops)
}
