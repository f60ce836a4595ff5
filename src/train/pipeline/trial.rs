//! One trial: it trains on one side of a fold, and answers the other.

use ndarray::{Array2, Axis};

use crate::{
    data::{Data, Fold, gather},
    ff::{Answers, Network, Workers},
    model::HeldOut,
    spec::{Run, Spec, SpecBuilder},
    train::{schedule::Schedule, sequential::Sequential},
};

/// Samples that are answered at a time.
const BLOCK: usize = 512;

/// Trains a run without scoring or storing it. `None` if it diverges.
pub(super) fn fit_network(
    run: &Run,
    workers: &dyn Workers,
    after_epoch: &dyn Fn(),
) -> Option<Network> {
    let mut training = Sequential::new(run.spec.clone(), Schedule::new(run, 1).ok()?);
    let plan = run.spec.run_plan();
    for chapter in 0..plan.chapters() {
        training.chapter(chapter, workers).ok()?;
        plan.epochs_ending(plan.chapter_end(plan.chapter_start(chapter)))
            .for_each(|_| after_epoch());
    }
    Some(training.into_network())
}

/// A trial that was trained before its held-out samples were there.
pub(super) struct EarlyTrial {
    run: Run,
    network: Network,
}

/// The samples that a trial learns from in one fold, and those that it holds out.
pub(super) struct TrainingFold {
    learnt: Data,
    held_out: Vec<u32>,
}

impl TrainingFold {
    pub(super) fn new(data: &Data, fold: &Fold) -> Self {
        Self { learnt: data.part(&fold.learnt, 1), held_out: fold.held_out.clone() }
    }

    /// `None` if the settings do not fit the smaller set, or the training diverges.
    pub(super) fn run(
        &self,
        whole: &Run,
        epochs: u64,
        workers: &dyn Workers,
        after_epoch: &dyn Fn(),
    ) -> Option<HeldOut> {
        let run = self.smaller_run(whole, epochs)?;
        let network = fit_network(&run, workers, after_epoch)?;
        Some(self.answer(&run.spec, &network, &whole.data, workers))
    }

    pub(super) fn train_early(&self, whole: &Run, workers: &dyn Workers) -> Option<EarlyTrial> {
        let run = self.smaller_run(whole, whole.spec.epochs)?;
        Some(EarlyTrial { network: fit_network(&run, workers, &|| ())?, run })
    }

    /// What [`Self::run`] would give; `None` unless `early` had the same settings and training samples.
    pub(super) fn reuse(
        &self,
        early: &EarlyTrial,
        whole: &Run,
        epochs: u64,
        workers: &dyn Workers,
    ) -> Option<HeldOut> {
        let Run { mut spec, data, .. } = self.smaller_run(whole, epochs)?;
        // The id also covers the test samples.
        spec.data.clone_from(&early.run.spec.data);
        let is_same = spec.run_id() == early.run.spec.run_id()
            && data.train_split() == early.run.data.train_split();
        is_same.then(|| self.answer(&spec, &early.network, &whole.data, workers))
    }

    fn smaller_run(&self, whole: &Run, epochs: u64) -> Option<Run> {
        let mut settings = SpecBuilder::of(&whole.spec).epochs(epochs);
        settings.batch_size = settings.batch_size.min(Some(self.learnt.shape().train as usize));
        settings.chapter_steps = None;
        settings.first_chapter_steps = None;
        settings.check(self.learnt.clone()).ok()
    }

    fn answer(
        &self,
        spec: &Spec,
        network: &Network,
        whole: &Data,
        workers: &dyn Workers,
    ) -> HeldOut {
        let samples = Vec::from_iter(self.held_out.iter().map(|at| *at as usize));
        let mut scores = Array2::zeros((0, spec.network.classes));
        for block in samples.chunks(BLOCK) {
            let inputs = gather(
                &whole.train_split().read(block.iter().copied()),
                &Vec::from_iter(0..block.len() as u32),
            );
            let more = network.answer(&inputs, false, workers).softmax;
            scores.append(Axis(0), more.view()).expect("both have a column for each class");
        }
        let labels = samples.iter().map(|at| whole.train_split().labels()[*at]);
        HeldOut::new(&Answers::probabilities(&spec.network, &scores), labels.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{data::BackboneId, ff::Inline, model::Fit};

    #[test]
    fn an_early_trial_stands_in_only_for_the_same_training() {
        const WIDTH: usize = 960;
        let fold = Fold { learnt: (0..40).collect(), held_out: (40..60).collect() };
        let with_rows = |filled: usize| {
            let mut features: Vec<u8> =
                (0..filled * WIDTH).map(|at| (at * at / 97) as u8).collect();
            features.resize(70 * WIDTH, 0);
            let backbone = BackboneId::torchvision().with_stages(96);
            let data = Data::open("digits:60+10")
                .unwrap()
                .with_features(backbone, &crate::data::StoredRows::from_bytes(features, WIDTH));
            (TrainingFold::new(&data, &fold), Spec::builder().epochs(2).check(data).unwrap())
        };
        let loss = |answers: HeldOut| Fit::of(&[answers], false).loss;
        let (complete, whole) = with_rows(70);
        let reused = |filled, epochs| {
            let (fold, run) = with_rows(filled);
            let early = fold.train_early(&run, &Inline).unwrap();
            complete.reuse(&early, &whole, epochs, &Inline).map(loss)
        };
        let expected = loss(complete.run(&whole, 2, &Inline, &|| ()).unwrap());
        assert_eq!([reused(40, 2), reused(39, 2), reused(40, 1)], [Some(expected), None, None]);
    }
}
