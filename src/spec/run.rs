//! A spec with the data set that it was checked against.
//!
//! Rule: whatever trains takes both, and may rely on their fitting.

use super::{builder::SpecBuilder, canonical::Spec, error::UnfitError, flags::given, start::Start};
use crate::data::Data;

/// A checked spec with its open data set.
#[derive(Clone, Debug)]
pub struct Checked {
    /// The spec of the run.
    pub spec: Spec,
    /// Its samples.
    pub data: Data,
    /// The model that it begins with, if there is one.
    pub start: Option<Start>,
}

impl Checked {
    /// A spec that may come from a stranger, with the data set that it is about. The model that it may begin with
    /// is still missing.
    ///
    /// # Errors
    /// If the data set is another one, or no settings give this spec for it.
    pub fn of(spec: Spec, data: Data) -> Result<Self, UnfitError> {
        let again = given(&spec).build(&data).map_err(UnfitError::Spec)?;
        let again = inheriting(again, &spec).named_as(&spec, &data);
        if again.data != spec.data {
            return Err(UnfitError::Data { given: data.id().to_owned(), wanted: spec.data });
        }
        if again == spec { Ok(Self { spec, data, start: None }) } else { Err(UnfitError::Form) }
    }

    /// The same run with some settings changed, if they fit the others.
    pub(crate) fn with(&self, changed: SpecBuilder) -> Option<Self> {
        let Self { spec, data, .. } =
            changed.or(given(&self.spec)).check(self.data.clone()).ok()?;
        let spec = inheriting(spec, &self.spec).named_as(&self.spec, &data);
        Some(Self { spec, data, start: self.start.clone() })
    }
}

/// `spec` with the parts of `original` that follow neither from settings nor from samples.
fn inheriting(mut spec: Spec, original: &Spec) -> Spec {
    spec.form.conventions = original.form.conventions.clone();
    Spec { rounding: original.rounding, start: original.start.clone(), ..spec }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Placement;

    #[test]
    fn a_strangers_spec_goes_with_its_own_data_only() {
        let data = |name: &str| Data::open(name).unwrap();
        let spec = |name: &str| Spec::builder().seed(7).shift(1).build(&data(name)).unwrap();
        let fitting = |spec: &Spec, name: &str| Checked::of(spec.clone(), data(name));
        let small = spec("digits:400+50");
        assert_eq!(fitting(&small, "digits:400+50").unwrap().spec, small);
        let other = fitting(&small, "digits:400+60");
        assert!(matches!(other, Err(UnfitError::Data { .. })), "{other:?}");
        let mut longer = small.clone();
        longer.network.steps_per_epoch += 1;
        assert!(matches!(fitting(&longer, "digits:400+50"), Err(UnfitError::Form)));
        let mut named = small.clone();
        named.form.classes = vec!["cat".to_owned()];
        assert!(matches!(fitting(&named, "digits:400+50"), Err(UnfitError::Form)));
        let mut larger = small;
        larger.network.batch_size = 401;
        assert!(matches!(fitting(&larger, "digits:400+50"), Err(UnfitError::Spec(_))));
        let private = Spec::builder().placement(Placement::Federated);
        let private = private.build(&data("digits:400+50")).unwrap();
        assert!(fitting(&private, "digits:900+90").is_ok(), "of one form");
    }
}
