//! Options for reading files. They change the set's content, and so its id.

use crate::{column::Column, error::DataError, limits::MAX_PIXELS};

/// The default side for images that differ in size or are too large.
pub(crate) const SIDE: usize = 64;

/// The default test share.
const SHARE: f64 = 0.1;

/// Options for reading a set from files.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Reading {
    /// Crop images to their central square, and resize them to this many pixels a side.
    pub image_size: Option<usize>,
    /// The share of each class to hold out if there is no test split. With 0, all samples are trained on.
    pub test_share: Option<f64>,
    /// Convert images to RGB even if all are grey.
    pub colour: bool,
    /// The set is only for evaluation, and may lack a training split.
    pub test_only: bool,
    /// The inputs of a table. If empty, they are fitted on its training split.
    pub table: Vec<Column>,
}

/// A progress callback: files read, files in all; of a table, hundredths of the work.
pub type Watch<'a> = dyn FnMut(usize, usize) + 'a;

impl Reading {
    /// For evaluation only.
    pub const TO_TEST: Self = Self {
        image_size: None,
        test_share: None,
        colour: false,
        test_only: true,
        table: Vec::new(),
    };

    /// Fills unset options from `other`.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            image_size: self.image_size.or(other.image_size),
            test_share: self.test_share.or(other.test_share),
            colour: self.colour || other.colour,
            test_only: self.test_only || other.test_only,
            table: if self.table.is_empty() { other.table } else { self.table },
        }
    }

    /// The equivalent command-line flags.
    #[must_use]
    pub fn to_flags(&self) -> Vec<String> {
        let side = self.image_size.map(|side| ["--image-size".to_owned(), side.to_string()]);
        let share = self.test_share.map(|share| ["--test-share".to_owned(), share.to_string()]);
        side.into_iter().chain(share).flatten().collect()
    }

    pub(crate) fn share(&self) -> f64 {
        self.test_share.unwrap_or(SHARE)
    }

    pub(crate) fn check(&self) -> Result<(), DataError> {
        let most = (MAX_PIXELS / 3).isqrt();
        if let Some(side) = self.image_size.filter(|side| !(1..=most).contains(side)) {
            return Err(DataError::Side { side, most });
        }
        let most = if self.test_only { 1.0 } else { 0.9 };
        match self.test_share.filter(|share| !(0.0..=most).contains(share)) {
            Some(share) => Err(DataError::Share { share, most }),
            None => Ok(()),
        }
    }
}
