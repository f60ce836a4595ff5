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
    start: u64,
    width: usize,
    failure: OnceLock<String>,
}

impl ArrivingRows {
    pub(crate) fn new(content: Arc<dyn ArrivingContent>, start: u64, width: usize) -> Self {
        Self { content, start, width, failure: OnceLock::new() }
    }

    pub(crate) fn width(&self) -> usize {
        self.width
    }

    fn range(&self, sample: usize) -> Range<u64> {
        let start = self.start + sample as u64 * self.width as u64;
        start..start + self.width as u64
    }

    pub(crate) fn prioritize(&self, samples: &[usize]) {
        samples.iter().for_each(|sample| self.content.prioritize(self.range(*sample)));
    }

    pub(crate) fn read(&self, samples: &[usize]) -> Images {
        self.prioritize(samples);
        let row = |sample: &usize| {
            self.content.read(self.range(*sample)).unwrap_or_else(|reason| {
                self.failure.get_or_init(|| reason);
                vec![0; self.width]
            })
        };
        Images { width: self.width, pixels: samples.iter().flat_map(row).collect() }
    }

    pub(crate) fn check(&self) -> Result<(), LostSampleError> {
        self.failure.get().map_or(Ok(()), |reason| Err(LostSampleError(reason.clone())))
    }
}
