//! The quick model's probabilities for a run's photos, so that peers can score the result without its backbone.
//!
//! The probabilities are stored as pairs of a u16 class and an f32 for each photo, in Base64.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use ndarray::Array2;

use crate::{data::Label, ff::NetworkSpec};

/// Beyond this many probabilities, only the likeliest classes of each photo are kept.
const MAX_ENTRIES: usize = 1 << 20;
const MIN_KEPT: usize = 5;

#[derive(Debug)]
pub(crate) struct RecordedProbabilities {
    classes: usize,
    /// The entries of each photo.
    kept: usize,
    entries: Vec<(Label, f32)>,
}

impl RecordedProbabilities {
    /// An empty record for so many photos.
    pub(crate) fn new(photos: usize, classes: usize) -> Self {
        let kept = (MAX_ENTRIES / photos.max(1)).max(MIN_KEPT).min(classes);
        Self { classes, kept, entries: Vec::new() }
    }

    /// Records probabilities, which have a row for each photo.
    pub(crate) fn of(probabilities: &Array2<f32>) -> Self {
        let mut recorded = Self::new(probabilities.nrows(), probabilities.ncols());
        recorded.extend(probabilities);
        recorded
    }

    /// Adds a row for each photo.
    pub(crate) fn extend(&mut self, probabilities: &Array2<f32>) {
        for row in probabilities.rows() {
            let mut ranked: Vec<(Label, f32)> = (0..).zip(row.iter().copied()).collect();
            ranked.sort_by(|(_, one), (_, other)| other.total_cmp(one));
            self.entries.extend(ranked.into_iter().take(self.kept));
        }
    }

    /// Photos x classes. What was not recorded is 0.
    pub(crate) fn rows(&self, photos: &[u32]) -> Array2<f32> {
        let mut all = Array2::zeros((photos.len(), self.classes));
        for (mut row, photo) in all.rows_mut().into_iter().zip(photos) {
            let entries = self.entries.chunks(self.kept).nth(*photo as usize).unwrap_or_default();
            for (class, probability) in entries {
                row[usize::from(*class)] = *probability;
            }
        }
        all
    }

    pub(in crate::model) fn to_text(&self) -> String {
        let mut bytes = Vec::new();
        for (class, probability) in &self.entries {
            bytes.extend(class.to_le_bytes());
            bytes.extend(probability.to_le_bytes());
        }
        STANDARD.encode(bytes)
    }

    /// Reads and checks an untrusted text.
    pub(super) fn from_text(text: &str, photos: usize, network: &NetworkSpec) -> Option<Self> {
        let classes = network.classes;
        let bytes = STANDARD.decode(text).ok()?;
        let mut found = Self::new(photos, classes);
        for &[low, high, ref probability @ ..] in bytes.as_chunks::<6>().0 {
            let class = Label::from_le_bytes([low, high]);
            let probability = f32::from_le_bytes(*probability);
            let is_possible = match network.target().as_number() {
                Some(_) => probability.is_finite(),
                None => (0.0..=1.0).contains(&probability),
            };
            if usize::from(class) >= classes || !is_possible {
                return None;
            }
            found.entries.push((class, probability));
        }
        (found.entries.len() == photos * found.kept).then_some(found)
    }
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;
    use crate::{data::Data, spec::Spec};

    #[test]
    fn only_sound_probabilities_read_back() {
        let usual = Spec::builder().build(&Data::open("digits:100+10").unwrap()).unwrap().network;
        let read = |rows: Array2<f32>, photos, classes| {
            let network = NetworkSpec { classes, ..usual.clone() };
            let mut recorded = RecordedProbabilities::new(rows.nrows(), rows.ncols());
            recorded.extend(&rows);
            RecordedProbabilities::from_text(&recorded.to_text(), photos, &network)
        };
        let sound = array![[0.1, 0.7, 0.2], [0.5, 0.2, 0.3]];
        assert_eq!(read(sound.clone(), 2, 3).unwrap().rows(&[0, 1]), sound);
        assert!(read(sound.clone(), 3, 2).is_none() && read(sound, 3, 3).is_none());
        assert!(read(array![[f32::NAN, 0.0]], 1, 2).is_none());
    }

    #[test]
    fn a_large_set_keeps_the_likeliest_classes() {
        let mut recorded = RecordedProbabilities::new(MAX_ENTRIES, 6);
        recorded.extend(&array![[0.1, 0.01, 0.2, 0.3, 0.09, 0.3]]);
        assert_eq!(recorded.rows(&[0]), array![[0.1, 0.0, 0.2, 0.3, 0.09, 0.3]]);
    }
}
