//! A run: a spec with the data set that it was checked against.

use super::{
    Placement, Problem, SampleForm, Spec, SpecBuilder, SpecError, Start, UnfitError,
    check::require, extensions::NamedSettings, name_of,
};
use crate::{
    data::{Data, SampleKind},
    ff::Objective,
};

/// A checked spec with its open data set.
#[derive(Clone, Debug)]
pub struct Run {
    /// The spec of the run.
    pub spec: Spec,
    /// The samples of the run.
    pub data: Data,
    /// The initial model, if any.
    pub start: Option<Start>,
}

impl SpecBuilder {
    /// Applies the recipe and the defaults, and checks everything against the data set.
    ///
    /// # Errors
    /// The first invalid setting, with the values that it accepts.
    pub fn build(&self, data: &Data) -> Result<Spec, SpecError> {
        self.build_over(Self::default(), data)
    }

    /// Like [`SpecBuilder::build`], and takes the settings that are not given from `inherited`.
    pub(crate) fn build_over(&self, inherited: Self, data: &Data) -> Result<Spec, SpecError> {
        self.check_for_task(data.task())?;
        self.check_for_samples(data)?;
        require(self.probe_fits != Some(0), "probe_fits", 0, Problem::ProbeFits)?;
        let spec = self.with_input_of(data).or(inherited).build_valid(data)?;
        require(
            self.adjust_logits != Some(true) || spec.network.adjusts_logits(),
            "adjust_logits",
            "",
            Problem::AdjustLogits,
        )?;
        spec.check_learns()?;
        Ok(spec)
    }

    /// Like [`SpecBuilder::build`], but accepts useless settings, which a stored spec may have.
    pub(super) fn build_valid(&self, data: &Data) -> Result<Spec, SpecError> {
        let settings = self.clone().or(self.chosen(data));
        let mut spec = settings.build_without_recipe(data)?.with_conventions(data);
        let chapter_steps = spec.chapter_steps;
        let is_pretrained = spec.form.frame().is_some() || spec.form.has_texts();
        spec.edit(|extensions| {
            extensions.answers_as_scored = is_pretrained;
            extensions.balanced = self.balance == Some(true);
            extensions.squeezed =
                self.crop == Some(false) && data.sample_kind() == SampleKind::Photos;
            extensions.first_chapter_steps =
                settings.first_chapter_steps.filter(|steps| *steps != chapter_steps);
            extensions.extra_lag = settings.extra_lag.filter(|lag| *lag > 0);
        });

        // In a tuning, it concerns only the quick model.
        let probe_init =
            settings.probe_init == Some(true) && data.sample_kind() != SampleKind::Photos;
        spec.set_named_settings(&NamedSettings {
            calibration_limit: None,
            // Federated machines must agree on the spec, however many samples each has.
            limit: self
                .limit
                .filter(|limit| *limit < data.shape().train || settings.is_federated()),
            compact_photos: data.has_compact_photos() && !settings.is_federated(),
            jpeg_bytes: data.jpeg_bytes(),
            probe_init,
            probe_fits: settings.probe_fits.filter(|fits| probe_init && *fits != 1),
        });
        let may_adjust = spec.network.objective == Objective::Softmax
            && !settings.is_federated()
            && !spec.is_balanced();
        if may_adjust && settings.adjust_logits == Some(true) {
            spec.network.adjust_logits_for(data.train_split().labels());
        }

        spec.check_first_chapter()?;
        spec.check_lag()?;
        spec.check_probe()?;
        require(!spec.is_too_long(), "data", "", Problem::ClassNames)?;
        Ok(spec)
    }

    /// Like [`SpecBuilder::build`], but returns the spec together with its data set.
    ///
    /// # Errors
    /// See [`SpecBuilder::build`].
    pub fn check(&self, data: Data) -> Result<Run, SpecError> {
        // Such a run would silently start from random weights.
        require(data.sample_kind() != SampleKind::Photos, "tune", "", Problem::Tune)?;
        Ok(Run { spec: self.build(&data)?, data, start: None })
    }
}

impl Spec {
    /// Whether this is its data set. Any set with samples of the same form is that of a federated run.
    pub(crate) fn names_data(&self, data: &Data) -> bool {
        if self.placement == Placement::Federated {
            self.data == data.form(self.network.classes)
        } else {
            self.data == data.id()
        }
    }

    /// Whether these training samples fill its epoch, and have no class that it lacks.
    pub(crate) fn has_size_of(&self, data: &Data) -> bool {
        let samples = data.shape().train.min(self.named_settings().limit.unwrap_or(u32::MAX));
        let steps = u64::from(samples).checked_div(self.network.batch_size as u64);
        (self.placement == Placement::Federated || steps == Some(self.network.steps_per_epoch))
            && data.shape().classes <= self.network.classes
    }

    /// Whether all that it says about its samples is true of these.
    fn describes(&self, data: &Data) -> bool {
        let found = SampleForm::of(data);
        let shape = data.shape();
        let has_form = self.form.measures() == found.measures()
            && self.form.classes == found.classes
            && self.form.table == found.table
            && self.form.backbone().is_some() == found.backbone().is_some()
            && self.form.is_fine_tuning() == found.is_fine_tuning();
        let has_target = self.task() == data.task()
            && (self.target().is_class() || self.network.classes == shape.classes);

        let named = self.named_settings();
        let has_storage = named.jpeg_bytes == data.jpeg_bytes()
            && (self.placement == Placement::Federated
                || named.compact_photos == data.has_compact_photos());
        let contrast = self.network.layers.contrast();
        let has_image_size =
            !contrast.is_unsupervised() || contrast.image_size == [shape.height, shape.columns()];

        has_form
            && has_target
            && has_storage
            && has_image_size
            && self.has_size_of(data)
            && self.held_out().last().is_none_or(|last| *last < shape.train)
            && self.has_class_sizes_of(data)
    }

    fn has_class_sizes_of(&self, data: &Data) -> bool {
        if !self.network.adjusts_logits() {
            return true;
        }
        let mut network = self.network.clone();
        network.adjust_logits_for(data.train_split().labels());
        network == self.network
    }
}

impl Run {
    /// Checks an untrusted spec against a data set. The initial model, if any, is not loaded.
    ///
    /// # Errors
    /// If the spec names another data set, or does not fit it.
    pub fn of(spec: Spec, data: Data) -> Result<Self, UnfitError> {
        if !spec.names_data(&data) {
            return Err(UnfitError::Data { given: data.id().to_owned(), wanted: spec.data });
        }
        spec.check_against(&data).map_err(UnfitError::Spec)?;
        if !spec.describes(&data) || Spec::from_canonical(&spec.canonical()).is_err() {
            return Err(UnfitError::Form);
        }
        Ok(Self { spec, data, start: None })
    }

    /// This run with some settings changed, if they fit the others.
    pub(crate) fn with(&self, changed: SpecBuilder) -> Option<Self> {
        Some(Self { spec: rebuild(&self.spec, changed, &self.data).ok()?, ..self.clone() })
    }
}

/// Builds `original` again, and keeps the parts that follow neither from settings nor from samples.
fn rebuild(original: &Spec, changed: SpecBuilder, data: &Data) -> Result<Spec, SpecError> {
    // A recipe among the changes must not choose the products anew.
    let kept = SpecBuilder::of(original).products(original.network.layers.products());
    let mut spec = changed.or(kept).build_valid(data)?;
    require(spec.task() == original.task(), "task", name_of(&original.task()), Problem::Task)?;
    spec.copy_findings(original);
    spec.rounding = original.rounding;
    spec.start = original.start.clone();
    Ok(spec)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_untrusted_spec_matches_only_its_own_data() {
        let data = |name: &str| Data::open(name).unwrap();
        let spec = |name: &str| Spec::builder().seed(7).shift(1).build(&data(name)).unwrap();
        let fitting = |spec: &Spec, name: &str| Run::of(spec.clone(), data(name));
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
        assert!(fitting(&private, "digits:900+90").is_ok(), "the form is the same");
    }

    #[test]
    fn the_paper_gets_four_shards_unless_its_layers_or_their_schedule_are_given() {
        let paper = Spec::builder().preset(crate::spec::Preset::Paper);
        let data = Data::open("digits:400+50").unwrap();
        let cases = [paper.clone(), paper.clone().layers([784, 500]), paper.extra_lag(0)];
        let specs = cases.map(|settings| settings.build(&data).unwrap());
        let found = specs.map(|spec| (spec.network.shards_per_layer, spec.run_plan().extra_lag));
        assert_eq!(found, [(4, 12), (2, 6), (2, 0)]);
    }

    #[test]
    fn a_run_of_the_paper_in_floats_still_matches_its_recipe() {
        let paper = Spec::builder().preset(crate::spec::Preset::Paper);
        let data = Data::open("digits:400+50").unwrap();
        let earlier = paper.clone().products(crate::ff::Precision::F32).check(data).unwrap();
        assert_ne!(paper.build(&earlier.data).unwrap(), earlier.spec);
        assert_eq!(earlier.with(paper).unwrap().spec, earlier.spec);
    }
}
