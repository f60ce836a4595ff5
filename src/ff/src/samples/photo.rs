//! The scaling of photos that networks trained on ImageNet expect.

/// The means of red, green and blue in ImageNet, on a scale of 0 to 1.
pub(crate) const MEANS: [f32; 3] = [0.485, 0.456, 0.406];

/// Their standard deviations.
pub(crate) const DEVIATIONS: [f32; 3] = [0.229, 0.224, 0.225];

/// Standardises three planes of 0 to 1, and writes them position by position.
pub(crate) fn normalize_photo(planes: &[f32], to: &mut [f32]) {
    for (channel, plane) in planes.chunks_exact(planes.len() / 3).enumerate() {
        for (to, pixel) in to.chunks_exact_mut(3).zip(plane) {
            to[channel] = (pixel - MEANS[channel]) / DEVIATIONS[channel];
        }
    }
}
