//! When images get features without `--features`, and which.
//!
//! Small sets of photos need features, while drawings do better on pixels. With the last stage of a ResNet-18, features reach 67.3
//! % on 100 CIFAR-10 images per class, and pixels 61.2. On 300 MNIST digits, features reach 89.8 and pixels 94.7.
//! Today's default networks were not part of this comparison.
//!
//! Rule: images get features unless there is a cause for pixels, so that the user can be told the cause.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::{
    error::FeaturesError,
    names::{default_weights, resolve},
};
use crate::{
    cache::files::read_at_most,
    data::{BackboneId, Data, Frame, Outlook, PHOTO_SIDE, Reading, Remark, Source},
    env::Env,
    spec::{
        Features, Preset, SpecBuilder, default_feature_count, native_side, nearest_side,
        pretrained_of, resolution_of, second_side, siglip,
    },
};

/// From this side on, a picture is a photo. Large and mixed sizes have been read at this size.
pub(crate) const MIN_PHOTO_SIDE: usize = 64;
/// Smaller pictures gain nothing.
const SMALL_SIDE: usize = 32;
/// Smaller grey pictures are mostly characters.
const SMALL_GREY_SIDE: usize = 40;

/// Smaller photos are enlarged to this side, and gain nothing from more.
const ENLARGED_SIDE: usize = 96;

/// Why images are trained on as pixels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PixelCause {
    /// A setting, as it is typed, that needs pixels or asks for them.
    Setting(String),
    /// Dense layers that begin with the number of pixels. Before the images are read, any number but that of features may be.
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
    let feature_counts = [settings.pretrained().features(), default_feature_count()];
    let names_pixels = dense_input(settings).is_some_and(|width| !feature_counts.contains(&width));
    (asking.into_iter().flatten().chain(needing).map(PixelCause::Setting))
        .chain(names_pixels.then_some(PixelCause::DenseLayers))
        .chain(settings.is_federated().then_some(PixelCause::Federated))
        .collect()
}

/// The first number of dense `--layers`, if that may be the input.
fn dense_input(settings: &SpecBuilder) -> Option<usize> {
    let is_dense = settings.layers.as_ref().is_some_and(|layers| !layers.is_convolutional());
    settings.typed_input().filter(|_| is_dense).map(|input| input.values())
}

/// All causes. Without any, these settings train on the features of these images.
pub(crate) fn pixel_causes(
    settings: &SpecBuilder,
    reading: &Reading,
    images: &Data,
) -> Vec<PixelCause> {
    let shape = images.shape();
    let side = shape.height.min(shape.columns());
    let gains = side >= if shape.channels == 3 { SMALL_SIDE } else { SMALL_GREY_SIDE };
    let names_pixels = dense_input(settings) == Some(shape.values());
    let in_images = if images.kind() != "folder" {
        Some(PixelCause::NoFolder)
    } else if reading.image_size.is_some() {
        // Resized pictures say little about their files.
        None
    } else if !gains {
        Some(PixelCause::Small(side))
    } else if shape.values() == default_feature_count() && names_pixels {
        // The pictures happen to have as many values as the features.
        Some(PixelCause::DenseLayers)
    } else {
        images.are_drawings().then_some(PixelCause::Drawings)
    };

    let mut causes = causes_in_settings(settings, reading);
    causes.retain(|cause| *cause != PixelCause::DenseLayers || names_pixels);
    causes.extend(in_images);
    causes
}

/// On smaller pictures it is no better than the usual pair.
///
/// On the small pictures of CIFAR-10 and EuroSAT, SigLIP loses 2 points on average.
pub(crate) const MIN_SIGLIP_SIDE: usize = 96;

/// In smaller pictures every pixel counts, and they take little room anyway.
const MIN_JPEG_SIDE: usize = MIN_SIGLIP_SIDE;

/// Whether these images, at this side, pass through JPEG by default. Grey ones often come from instruments, and their faint
/// details matter.
///
/// A tuning on JPEG loses 4.3, 2.0 and 0.3 points on the grey solar cells with three seeds; no other grey set was
/// measured. On colour photos that were JPEG files before, the features' accuracy stays within the standard error of
/// about 2 points. Lossless against JPEG: groceries 64.2 and 64.2 (both 64.7 on the exact pixels of `predict`), and
/// blood cells 65.6 and 67.3, with `resnet18-i8`; ants and bees 96.1 and 96.7 with the pair; hand signs 90.5 and 89.0
/// with SigLIP. None of these sets chose the quality.
pub(super) fn suits_jpeg(images: &Data, side: usize) -> bool {
    images.shape().channels > 1
        && images.usual_side().min(side) >= MIN_JPEG_SIDE
        && !images.are_drawings()
}

/// The file beside the photos of a project.
pub(crate) const PROJECT_SETTINGS: &str = "settings.json";
/// Another program's file of that name may have any size.
const MAX_SETTINGS_BYTES: u64 = 1 << 20;

/// The `network` in the settings of a project.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum NetworkChoice {
    /// The usual pair, which keeps up with a camera.
    Fast,
    /// What a plain folder gets.
    Accurate,
}

impl NetworkChoice {
    /// Settings that name no network mean the fast one.
    pub(crate) fn for_folder(photos: &Path) -> Self {
        let path = photos.with_file_name(PROJECT_SETTINGS);
        if !photos.ends_with("photos") || !path.is_file() {
            return Self::Accurate;
        }
        Self::in_settings(&path).unwrap_or(Self::Fast)
    }

    fn in_settings(path: &Path) -> Option<Self> {
        let file = read_at_most(path, MAX_SETTINGS_BYTES).ok()?;
        let settings: serde_json::Value = serde_json::from_slice(&file).ok()?;
        Self::deserialize(settings.get("network")?).ok()
    }
}

/// The network that the quick model of these photos gets instead of the usual pair, if it can be had.
pub(crate) fn stronger_default(
    settings: &SpecBuilder,
    source: &Source,
    images: &Data,
) -> Option<BackboneId> {
    let Source::Folder { path } = source else { return None };
    let suits = allows_siglip(settings) && images.usual_side() >= MIN_SIGLIP_SIDE;
    (suits && NetworkChoice::for_folder(path) == NetworkChoice::Accurate).then(siglip)
}

/// A typed resolution, and layers that begin with its features, are meant for the usual pair.
fn allows_siglip(settings: &SpecBuilder) -> bool {
    let reads_pair = dense_input(settings) == Some(default_feature_count());
    settings.features.is_none()
        && settings.resolution.is_none()
        && !reads_pair
        && !settings.is_federated()
}

/// DINOv2 does better on ten patches a side than on fewer, even if the photos have to be enlarged.
pub(crate) const UPSCALED_RESOLUTION: usize = 140;
/// Up to this many photos are enlarged without a trial, which would cost much of what it could save.
const FEW_PHOTOS: u32 = 1200;

/// The resolution that so many photos get at least, without a trial.
pub(crate) fn least_resolution(photos: u32) -> Option<usize> {
    (photos <= FEW_PHOTOS).then_some(UPSCALED_RESOLUTION)
}

/// The features of these weights for so many photos, whose files usually have this shorter side.
pub(crate) fn sized(weights: &BackboneId, of_files: usize, photos: u32) -> BackboneId {
    let usual = resolution_of(&with_sides(weights, of_files, None));
    let is_pair = weights.networks().count() > 1;
    with_sides(weights, of_files, if is_pair { usual.max(least_resolution(photos)) } else { None })
}

/// `resolution` is that of a second network, or of a transformer that is alone.
fn with_sides(weights: &BackboneId, of_files: usize, resolution: Option<usize>) -> BackboneId {
    let weights = weights.weights();
    let first = pretrained_of(&weights);
    let side = native_side(first)
        .unwrap_or(nearest_side(first, of_files.clamp(ENLARGED_SIDE, PHOTO_SIDE)));
    let Some(second) = weights.networks().nth(1) else {
        return weights.with_side(first.encoder().and(resolution).unwrap_or(side));
    };
    let pretrained = pretrained_of(&second);
    let usual = native_side(pretrained).unwrap_or(second_side(pretrained, side));
    weights.beside(second.with_side(resolution.unwrap_or(usual))).with_side(side)
}

/// The backbone that `--features`, or its absence, means for these images.
pub(crate) fn backbone_for(
    env: &Env,
    asked: Option<&Features>,
    settings: &SpecBuilder,
    images: &Data,
) -> Result<Option<BackboneId>, FeaturesError> {
    let weights = match asked {
        Some(asked) => resolve(env, asked)?,
        None => Some(default_weights()),
    };
    Ok(weights.map(|weights| framed(&weights, settings, images)))
}

/// The features of these weights, at the sides, with the crop and in the encoding that the settings mean for these images.
pub(crate) fn framed(weights: &BackboneId, settings: &SpecBuilder, images: &Data) -> BackboneId {
    // Federated machines must choose alike without comparing their images.
    let of_files = if settings.is_federated() { PHOTO_SIDE } else { images.usual_side() };
    let id =
        with_sides(weights, of_files, settings.resolution).squeezed(squeezes(settings, images));
    let is_jpeg = !settings.is_federated()
        && settings.jpeg_photos.unwrap_or_else(|| suits_jpeg(images, id.frame().side()));
    id.with_jpeg(is_jpeg)
}

/// The frames in which these weights, or the stronger default, may see such photos.
pub(crate) fn likely_frames(
    weights: &BackboneId,
    settings: &SpecBuilder,
    photos: &Outlook,
) -> Vec<Frame> {
    let of_files = if settings.is_federated() { PHOTO_SIDE } else { photos.usual_side };
    let stronger = (allows_siglip(settings) && of_files >= MIN_SIGLIP_SIDE).then(siglip);
    [weights]
        .into_iter()
        .chain(&stronger)
        .map(|weights| with_sides(weights, of_files, settings.resolution).frame())
        .collect()
}

/// Whether whole photos are squeezed into their square, rather than cropped to it.
pub(crate) fn squeezes(settings: &SpecBuilder, images: &Data) -> bool {
    settings
        .crop
        .map_or(images.remarks().contains(&Remark::Narrow) && !settings.is_federated(), |crops| {
            !crops
        })
}
