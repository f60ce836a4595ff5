//! What a user may say about how files become a set.
//!
//! Rule: what is said here changes the bytes of the set, and so its id; what is not said follows from the
//! files alone, so that equal files are equal sets on every machine.

use crate::{column::Column, error::DataError, limits::MAX_PIXELS};

/// The side of images that have several sizes or are too large, where none is asked for, pixels.
pub(crate) const SIDE: usize = 64;

/// The share of samples that is held out where there is no test half, and none is asked for.
const SHARE: f64 = 0.1;

/// How files become a set, where they leave that open.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Reading {
    /// Cut images to a centred square, and resize them to this side, pixels.
    pub image_size: Option<usize>,
    /// The share of each class that is held out to test on, where there is no test half.
    pub test_share: Option<f64>,
    /// Whether images become colour ones, even if all are grey.
    pub colour: bool,
    /// Whether the set is only tested on: then it may lack a training half.
    pub test_only: bool,
    /// The inputs that the columns of a table become; learnt from its training half where there are none.
    pub table: Vec<Column>,
}

/// Who hears how many files are read, and of how many.
pub type Watch<'a> = dyn FnMut(usize, usize) + 'a;

impl Reading {
    /// To be tested on, and nothing else.
    pub const TO_TEST: Self = Self {
        image_size: None,
        test_share: None,
        colour: false,
        test_only: true,
        table: Vec::new(),
    };

    /// These answers, and those of `other` where there is none.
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

    /// The same as flags.
    #[must_use]
    pub fn to_flags(&self) -> Vec<String> {
        let side = self.image_size.map(|side| ["--image-size".to_owned(), side.to_string()]);
        let share = self.test_share.map(|share| ["--test-share".to_owned(), share.to_string()]);
        side.into_iter().chain(share).flatten().collect()
    }

    /// The share that is held out.
    pub(crate) fn share(&self) -> f64 {
        self.test_share.unwrap_or(SHARE)
    }

    /// Checks the numbers.
    ///
    /// # Errors
    /// If one is out of bounds.
    pub(crate) fn check(&self) -> Result<(), DataError> {
        let most = (MAX_PIXELS / 3).isqrt();
        if let Some(side) = self.image_size.filter(|side| !(1..=most).contains(side)) {
            return Err(DataError::Side { side, most });
        }
        let most = if self.test_only { 1.0 } else { 0.9 };
        match self.test_share.filter(|share| !(*share > 0.0 && *share <= most)) {
            Some(share) => Err(DataError::Share { share, most }),
            None => Ok(()),
        }
    }
}
