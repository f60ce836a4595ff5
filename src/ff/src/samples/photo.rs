//! The scaling of photos that a pretrained network expects.

/// The means and standard deviations of red, green and blue, on a scale of 0 to 1.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PixelScaling {
    pub(crate) means: [f32; 3],
    pub(crate) deviations: [f32; 3],
}

impl PixelScaling {
    pub(crate) const IMAGENET: Self =
        Self { means: [0.485, 0.456, 0.406], deviations: [0.229, 0.224, 0.225] };

    /// Standardises three planes of 0 to 1, and writes them position by position.
    pub(crate) fn apply(self, planes: &[f32], to: &mut [f32]) {
        for (channel, plane) in planes.chunks_exact(planes.len() / 3).enumerate() {
            let mean = self.means[channel];
            let deviation = self.deviations[channel];
            for (to, pixel) in to.as_chunks_mut::<3>().0.iter_mut().zip(plane) {
                to[channel] = (pixel - mean) / deviation;
            }
        }
    }
}
