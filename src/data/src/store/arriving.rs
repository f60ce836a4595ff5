//! The samples of a set that is trained on while it is downloaded.

use std::{
    ops::Range,
    panic::RefUnwindSafe,
    sync::{Arc, OnceLock},
};

use super::rows::LostSampleError;
use crate::images::Images;

/// The content of a set that is still being downloaded.
pub trait ArrivingContent: Send + Sync + RefUnwindSafe {
    /// Asks for these bytes before all others.
    fn prioritize(&self, range: Range<u64>);

    /// Waits until these bytes are here and verified. An error says why they never will be.
    fn read(&self, range: Range<u64>) -> Result<Vec<u8>, String>;
}

/// Consecutive samples of such content. As in a store, one that cannot be read is black, and `check` then fails.
pub(crate) struct ArrivingRows {
    content: Arc<dyn ArrivingContent>,
    /// Where each sample begins, and where the last ends.
    bounds: Vec<u64>,
    width: usize,
    failure: OnceLock<String>,
}

impl ArrivingRows {
    pub(crate) fn new(content: Arc<dyn ArrivingContent>, bounds: Vec<u64>, width: usize) -> Self {
        Self { content, bounds, width, failure: OnceLock::new() }
    }

    pub(crate) fn width(&self) -> usize {
        self.width
    }

    fn range(&self, sample: usize) -> Range<u64> {
        self.bounds[sample]..self.bounds[sample + 1]
    }

    pub(crate) fn prioritize(&self, samples: &[usize]) {
        for sample in samples {
            self.content.prioritize(self.range(*sample));
        }
    }

    /// A sample as the content has it, whatever its length.
    pub(super) fn record(&self, sample: usize) -> Vec<u8> {
        let Range { start, end } = self.range(sample);
        self.content.read(start..end).unwrap_or_else(|reason| {
            self.failure.get_or_init(|| reason);
            vec![0; (end - start) as usize]
        })
    }

    pub(super) fn record_lens(&self) -> impl Iterator<Item = usize> {
        self.bounds.windows(2).map(|pair| (pair[1] - pair[0]) as usize)
    }

    pub(crate) fn read(&self, samples: &[usize]) -> Images {
        self.prioritize(samples);
        let pixels = samples.iter().flat_map(|sample| self.record(*sample)).collect();
        Images { width: self.width, pixels }
    }

    pub(crate) fn check(&self) -> Result<(), LostSampleError> {
        LostSampleError::check(&self.failure)
    }
}
