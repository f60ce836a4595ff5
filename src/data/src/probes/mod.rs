//! Finds differences between classes that augmentation or normalisation would destroy.
//!
//! Rule: only training images and integer arithmetic, so that every machine chooses the same settings.

pub(crate) mod background;
mod brightness;
mod handedness;
mod position;
pub(crate) mod shading;

#[cfg(test)]
mod tests;

use crate::{images::Images, shape::Dims};

/// Images that are examined: of a class, and in all.
const MAX_OF_CLASS: usize = 100;
const MAX_IMAGES: usize = 4000;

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
            brightness: brightness::matter(classes),
            position: position::matters(dims, classes),
        }
    }
}

/// Images of each class that has any, spread over the class.
pub(crate) fn examples<'a>(images: &'a Images, labels: &[u8]) -> Vec<Vec<&'a [u8]>> {
    let mut classes = vec![Vec::new(); 256];
    for (row, label) in labels.iter().enumerate() {
        classes[usize::from(*label)].push(images.row(row));
    }
    classes.retain(|class| !class.is_empty());
    let most = MAX_OF_CLASS.min(MAX_IMAGES / classes.len().max(1));
    for class in classes.iter_mut().filter(|class| class.len() > most) {
        *class = (0..most).map(|at| class[at * class.len() / most]).collect();
    }
    classes
}
