//! Scores a model on the test samples of a set.

use ndarray::Array2;

use super::Model;
use crate::{
    backbone::{FeaturesError, attach_frozen},
    data::{Background, Data, Images, Label, gather},
    env::Env,
    ff::{Answers, Evaluation, Metrics, Workers},
    model::{
        labels::{MismatchError, labels_in, values_in},
        measured::{Measured, OutputRows, scored_count},
        results::{Judgement, Results},
        scoring::each_block,
        tuning::weight::mix_into,
    },
};

impl Model {
    /// The model's training set, if `data` was opened from the same files but has another test split. That happens with
    /// continued models, and with those of versions up to 0.5.0. The files are read again.
    #[must_use]
    pub fn original_split(&self, data: &Data) -> Option<Data> {
        if data.has_id(&self.spec.data) {
            return None;
        }
        let spec = &self.spec;
        #[cfg(feature = "net")]
        let spec = &crate::cache::seen::with_samples(Env::process(), spec);
        data.split_by(spec.split_plan()).filter(|own| own.has_id(&spec.data))
    }

    /// Scores the classifiers on the test samples of `data`, whose labels stand for the classes of
    /// the same names. If there is an [original split](Model::original_split), it takes that one.
    ///
    /// # Errors
    /// If its images are not like those that the model was trained on, or a class is unknown to it.
    pub fn evaluate(
        &self,
        data: &Data,
        workers: &dyn Workers,
    ) -> Result<Evaluation, MismatchError> {
        let original = self.original_split(data);
        let data = original.as_ref().unwrap_or(data);
        let labels = Vec::from_iter(labels_in(&self.spec, data)?.into_iter().map(Some));
        Ok(self
            .results(Env::process(), data, &labels, workers, &mut |_, _| ())?
            .evaluation()
            .clone())
    }

    /// As [`Model::evaluate`], with the confusion matrix. `progress` receives the samples done and
    /// their total. To get the mistakes of an original split, pass that as `data`.
    ///
    /// # Errors
    /// As [`Model::evaluate`].
    pub fn judge(
        &self,
        data: &Data,
        workers: &dyn Workers,
        progress: &mut dyn FnMut(usize, usize),
    ) -> Result<Judgement, MismatchError> {
        if let Some(original) = self.original_split(data) {
            // Their indices would name other samples in `data`.
            return Ok(Judgement {
                mistakes: Vec::new(),
                ..self.judge(&original, workers, progress)?
            });
        }
        let labels = Vec::from_iter(labels_in(&self.spec, data)?.into_iter().map(Some));
        Ok(self.results(Env::process(), data, &labels, workers, progress)?.into_judgement())
    }

    /// Leaves out the test samples without a label.
    pub(crate) fn results(
        &self,
        env: &Env,
        data: &Data,
        labels: &[Option<Label>],
        workers: &dyn Workers,
        progress: &mut dyn FnMut(usize, usize),
    ) -> Result<Results, MismatchError> {
        self.results_with_probabilities(env, data, labels, workers, progress, &mut |_, _| ())
    }

    /// As [`Model::results`]. `each_block` gets the numbers of some samples, and their probabilities.
    pub(crate) fn results_with_probabilities(
        &self,
        env: &Env,
        data: &Data,
        labels: &[Option<Label>],
        workers: &dyn Workers,
        progress: &mut dyn FnMut(usize, usize),
        each_block: &mut dyn FnMut(&[u32], &Array2<f32>),
    ) -> Result<Results, MismatchError> {
        let mut found = Results::new(self.spec.network.classes);
        let all: Vec<u32> =
            (0..labels.len() as u32).filter(|at| labels[*at as usize].is_some()).collect();
        let labels: Vec<Label> = labels.iter().map(|label| label.unwrap_or(0)).collect();
        self.answer_tests(env, data, &all, workers, progress, |samples, answers, quick| {
            if let Some((of_quick, percent)) = quick {
                mix_into(answers, &self.spec.network, &of_quick, percent);
            }
            each_block(samples, &found.add(&self.spec, samples, &labels, answers));
        })?;
        Ok(found)
    }

    /// Scores a model of labels or of a number on the test samples of `data`, as [`Model::evaluate`] does one of classes.
    /// Labels match by name, and those that the model lacks are left out.
    ///
    /// # Errors
    /// If the model predicts a class, or the samples are not like those that it was trained on.
    pub fn metrics(&self, data: &Data, workers: &dyn Workers) -> Result<Metrics, MismatchError> {
        let original = self.original_split(data);
        Ok(self
            .measure(Env::process(), original.as_ref().unwrap_or(data), workers, &mut |_, _| ())?
            .metrics)
    }

    pub(crate) fn measure(
        &self,
        env: &Env,
        data: &Data,
        workers: &dyn Workers,
        progress: &mut dyn FnMut(usize, usize),
    ) -> Result<Measured, MismatchError> {
        if self.spec.target().is_class() {
            return Err(MismatchError::HasClasses);
        }
        let count = scored_count(&self.spec, data);
        let values = values_in(&self.spec, data, count)?;
        let mut outputs = OutputRows::new(&self.spec);
        let all = Vec::from_iter(0..count as u32);
        self.answer_tests(env, data, &all, workers, progress, |_, answers, quick| {
            outputs.add(answers, quick);
        })?;
        outputs.measure(values)
    }

    /// `done` gets blocks of these test samples, the network's answers, and the outputs and the percentage of any quick member.
    fn answer_tests(
        &self,
        env: &Env,
        data: &Data,
        all: &[u32],
        workers: &dyn Workers,
        progress: &mut dyn FnMut(usize, usize),
        mut done: impl FnMut(&[u32], &mut Answers, Option<(Array2<f32>, u8)>),
    ) -> Result<(), MismatchError> {
        let lacking = |error: FeaturesError| MismatchError::Weights(error.to_string());
        attach_frozen(env, &self.spec).map_err(lacking)?;
        let threads = workers.count();
        let background = self.spec.background();
        let adapts = background != Background::Varied && data.id() != self.spec.data;
        let pixels = |samples: &[u32]| {
            if adapts {
                self.adapted(data, samples, background)
            } else {
                data.test_batch(samples, threads)
            }
        };

        // Each member is a part of the work.
        let before = if self.is_ensemble() { all.len() } else { 0 };
        let total = before + all.len();
        let mut watch = |done, of: usize| {
            progress(done * before / of.max(1), total);
            Ok(())
        };
        let member = self.quick_member();
        let quick = match &member {
            Some(quick) => Some((
                quick.answer_test_photos(env, &self.spec, data, &mut watch).map_err(lacking)?,
                quick.percent(),
            )),
            None => None,
        };

        let mut answered = before;
        let Ok(()) = each_block(&mut &self.network, pixels, all, workers, |samples, answers| {
            done(
                &samples,
                answers,
                quick.as_ref().map(|(outputs, percent)| (outputs.rows(env, &samples), *percent)),
            );
            answered += samples.len();
            progress(answered, total);
        });
        Ok(())
    }

    /// Test images on the background of the training images.
    fn adapted(&self, data: &Data, samples: &[u32], background: Background) -> Array2<f32> {
        let images = data.test_split().read(samples.iter().map(|sample| *sample as usize));
        let mut pixels: Vec<u8> = images.rows().flatten().copied().collect();
        for image in pixels.chunks_exact_mut(images.width()) {
            background.adapt(image, self.spec.form.measures());
        }
        gather(&Images::new(images.width(), pixels), &Vec::from_iter(0..samples.len() as u32))
    }
}
