//! Shows a set's training images to the probes.

use super::{Cues, examples};
use crate::{label::Label, set::Data, shape::Dims};

/// Of more labels, some stand for all.
const MAX_LABELS: usize = 16;

impl Data {
    pub(crate) fn find_cues(&self) -> Cues {
        let mut cues = Cues::default();
        for labels in self.partitions() {
            cues = cues.or(self.examine_by(&labels, Cues::of));
        }
        cues
    }

    /// What `probe` finds in some training images of each class.
    pub(crate) fn examine<T>(&self, probe: impl FnOnce(Dims, &[Vec<&[u8]>]) -> T) -> T {
        self.examine_by(self.train_split().labels(), probe)
    }

    fn examine_by<T>(&self, labels: &[Label], probe: impl FnOnce(Dims, &[Vec<&[u8]>]) -> T) -> T {
        let train = self.train_split();
        let classes = Vec::from_iter(examples(labels).into_iter().map(|class| train.read(class)));
        probe(
            self.shape().dims(),
            &Vec::from_iter(classes.iter().map(|class| class.rows().collect())),
        )
    }

    /// The classes of the training samples. For a number and for each label, those above the mean are one class.
    fn partitions(&self) -> Vec<Vec<Label>> {
        let train = self.train_split();
        let Some(targets) = train.targets() else { return vec![train.labels().to_vec()] };
        let outputs = self.names().len();

        let mut partitions = Vec::new();
        for column in (0..outputs).step_by(outputs.div_ceil(MAX_LABELS).max(1)) {
            let values = Vec::from_iter(targets.column(column));
            let mean = values.iter().sum::<f64>() / values.len() as f64;
            partitions.push(values.iter().map(|value| Label::from(*value > mean)).collect());
        }
        partitions
    }
}
