//! Finds differences between classes that augmentation or normalisation would destroy.
//!
//! Rule: only training images and integer arithmetic, so that every machine chooses the same settings.

pub(crate) mod background;
mod brightness;
mod examination;
mod handedness;
mod position;
pub(crate) mod shading;

#[cfg(test)]
mod tests;

use crate::{
    label::{BYTE_CLASSES, Label, class_sizes},
    shape::Dims,
};

/// Images that are examined: of a class, and in all.
const MAX_OF_CLASS: usize = 100;
pub(crate) const MAX_EXAMPLES: usize = 4000;

/// The properties in which classes differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cues {
    /// Left and right: mirroring would mix classes up.
    pub handedness: bool,
    /// Brightness or contrast of the whole image: normalising would.
    pub brightness: bool,
    /// A few pixels of position: shifting would.
    pub position: bool,
}

impl Cues {
    pub(crate) fn of(dims: Dims, classes: &[Vec<&[u8]>]) -> Self {
        Self {
            handedness: handedness::matters(dims, classes),
            brightness: brightness::brightness_matters(classes),
            position: position::position_matters(dims, classes),
        }
    }

    pub(crate) fn or(self, other: Self) -> Self {
        Self {
            handedness: self.handedness || other.handedness,
            brightness: self.brightness || other.brightness,
            position: self.position || other.position,
        }
    }
}

/// Samples of each class that has any, spread over the class. Of very many classes, some stand for all.
pub(crate) fn examples(labels: &[Label]) -> Vec<Vec<usize>> {
    let sizes = class_sizes(labels.iter().copied());
    let present = Vec::from_iter((0..sizes.len()).filter(|class| sizes[*class] > 0));
    let chosen = present.iter().step_by(present.len().div_ceil(BYTE_CLASSES).max(1));
    let most = MAX_OF_CLASS.min(MAX_EXAMPLES / chosen.len().max(1));
    let mut wanted = vec![0; sizes.len()];
    for class in chosen {
        wanted[*class] = most.min(sizes[*class]);
    }
    let mut classes = vec![Vec::new(); sizes.len()];
    let mut passed = vec![0; sizes.len()];
    for (sample, class) in labels.iter().copied().map(usize::from).enumerate() {
        let taken = classes[class].len();
        if taken < wanted[class] && passed[class] == taken * sizes[class] / wanted[class] {
            classes[class].push(sample);
        }
        passed[class] += 1;
    }
    classes.retain(|class| !class.is_empty());
    classes
}
