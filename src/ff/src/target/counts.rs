//! The counts behind precision, recall and F1.

#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub(super) found: u64,
    pub(super) answered: u64,
    pub(super) present: u64,
}

pub(super) fn ratio(part: u64, all: u64) -> f64 {
    part as f64 / all.max(1) as f64
}

impl Counts {
    /// A case is whether a label is in the answer, and whether the sample has it.
    pub(super) fn of(cases: impl Iterator<Item = (bool, bool)>) -> Self {
        cases.fold(Self::default(), |sum, (is_answered, is_present)| {
            sum.plus(Self {
                found: (is_answered && is_present).into(),
                answered: is_answered.into(),
                present: is_present.into(),
            })
        })
    }

    pub(super) fn plus(self, other: Self) -> Self {
        Self {
            found: self.found + other.found,
            answered: self.answered + other.answered,
            present: self.present + other.present,
        }
    }

    pub(super) fn f1(self) -> f64 {
        ratio(2 * self.found, self.answered + self.present)
    }
}
