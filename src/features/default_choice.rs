//! When images get features without `--features`. The borders are measured in docs/RESULTS.md, "Photos".

use crate::{
    data::{Background, Data, Reading, kind_of},
    spec::SpecBuilder,
};

/// Settings that suit any network. All others describe one that is trained on pixels.
const NEUTRAL: &str = "batch-size branches chapter-steps classes delta dropout epochs head-lr head-weight-decay \
                       label-smoothing lr placement schedule seed warmup weight-decay wire";
/// From this side on, a picture is a photo. Large and mixed sizes have been read at this size.
pub(crate) const MIN_PHOTO_SIDE: usize = 64;
/// Smaller pictures gain nothing.
const SMALL_SIDE: usize = 32;
/// Between the two sides, training on pixels catches up beyond this many images a class.
const FEW_PER_CLASS: u32 = 200;

/// Whether these settings train on the features of these images.
pub(crate) fn is_default(settings: &SpecBuilder, reading: &Reading, images: &Data) -> bool {
    let is_neutral = |flag: &String| NEUTRAL.split(' ').any(|it| it == flag);
    // Federated machines must choose alike without comparing their images.
    let is_open = !settings.is_federated()
        && reading.image_size.is_none()
        && settings.by_flag().keys().all(is_neutral);
    if !is_open || kind_of(images.id()) != "folder" {
        return false;
    }
    let shape = images.shape();
    let side = shape.height.min(shape.columns());
    let are_few = shape.train <= FEW_PER_CLASS * shape.classes as u32;
    let gains = side >= MIN_PHOTO_SIDE || side >= SMALL_SIDE && are_few && shape.channels == 3;
    // The backbone has never seen drawings, and convolutions learn them from few examples.
    gains && images.background() == Background::Varied
}
