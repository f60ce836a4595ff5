//! Gets each sample's answer from the journal, from this machine or from a team.
//!
//! Rule: a team only fills the journal. Nothing is shown before its last audit, which may void earlier answers.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use ffp2p_proto::{BlobRef, Hash};

use super::{answer::Answer, inference::Inference};
use crate::{
    backbone::{HelperCache, SharedWork, Team},
    cache::answers::AnswerJournal,
    data::FileHash,
    system::{context::Context, pool::Pool},
};

/// A lie voids answers, which another round computes again. After so many, this machine does the rest.
const MAX_ROUNDS: usize = 4;

pub(super) struct Sample {
    pub(super) key: FileHash,
    state: State,
}

enum State {
    Answered(Answer),
    Input(Vec<u8>),
}

impl Sample {
    /// `None` if it has its answer.
    pub(super) fn input(&self) -> Option<&[u8]> {
        match &self.state {
            State::Input(input) => Some(input),
            State::Answered(_) => None,
        }
    }
}

/// How far one pass over the samples has come.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Count {
    pub(crate) done: usize,
    pub(crate) of: usize,
    /// The answers of the whole session that were not in the journal.
    pub(crate) computed: usize,
    /// Whether the disk has failed to take a part of the journal.
    pub(crate) is_unsaved: bool,
}

/// Takes each sample of a pass, or `None` for an unreadable one.
pub(super) type Offer<'a> = dyn FnMut(Option<&Sample>) + 'a;

pub(crate) struct Session<'a> {
    inference: Arc<Inference>,
    pool: Arc<Pool>,
    journal: Option<AnswerJournal>,
    /// With the model's file, which its helpers fetch.
    team: Option<(&'a Team, BlobRef)>,
    watch: &'a (dyn Fn(Count) + Sync),
    computed: AtomicUsize,
}

impl HelperCache for &AnswerJournal {
    fn add(&mut self, key: &FileHash, row: &[u8]) -> io::Result<()> {
        self.add_of_helper(key, row)
    }

    fn clear(&mut self) -> io::Result<()> {
        self.forget_helpers()
    }
}

impl<'a> Session<'a> {
    pub(crate) fn new(inference: Inference, pool: Pool, watch: &'a (dyn Fn(Count) + Sync)) -> Self {
        let (inference, pool) = (Arc::new(inference), Arc::new(pool));
        Self { inference, pool, journal: None, team: None, watch, computed: AtomicUsize::new(0) }
    }

    /// Rows of numbers get none, because they are answered as fast as they could be looked up. After an error it has one
    /// that ends with the process.
    pub(crate) fn open_journal(&mut self, audit_percent: u64) -> io::Result<()> {
        let model = self.inference.model();
        if model.spec.form.table.is_empty() || model.spec.form.has_texts() {
            self.journal = Some(AnswerJournal::temporary());
            let file = Hash::of(&model.to_file()?);
            self.journal =
                Some(AnswerJournal::open(file, self.inference.fidelity(), audit_percent)?);
        }
        Ok(())
    }

    pub(crate) fn set_team(&mut self, team: &'a Team, model: BlobRef) {
        self.journal.get_or_insert_with(AnswerJournal::temporary);
        // Helpers can load the model while this machine lists its files.
        team.begin_round(&self.inference.round(model));
        self.team = Some((team, model));
    }

    pub(crate) fn inference(&self) -> &Inference {
        &self.inference
    }

    /// The number of answers that were not in the journal.
    pub(crate) fn computed(&self) -> usize {
        self.computed.load(Relaxed)
    }

    pub(super) fn pool(&self) -> &Pool {
        &self.pool
    }

    pub(super) fn batch(&self) -> usize {
        self.inference.batch(&self.pool)
    }

    pub(super) fn count_computed(&self, answers: usize) {
        self.computed.fetch_add(answers, Relaxed);
    }

    /// This is also where the job pauses or is cancelled.
    pub(super) fn report(&self, done: usize, of: usize) {
        let is_unsaved = self.journal.as_ref().is_some_and(|journal| !journal.is_durable());
        (self.watch)(Count { done, of, computed: self.computed(), is_unsaved });
        Context::current().pause_or_cancel();
    }

    /// A helper's answer may have escaped the audits, so an impossible one counts as missing.
    pub(super) fn look_up(&self, key: &FileHash) -> Option<Answer> {
        Answer::from_bytes(self.inference.model(), &self.journal.as_ref()?.get(key)?)
            .filter(|answer| answer.is_possible(self.inference().model()))
    }

    /// The sample with this `content`. Its `input` is only made if the journal has no answer.
    pub(super) fn sample<E>(
        &self,
        content: &[u8],
        input: impl FnOnce() -> Result<Vec<u8>, E>,
    ) -> Result<Sample, E> {
        let key = blake3::hash(content).into();
        let state = match self.look_up(&key) {
            Some(answer) => State::Answered(answer),
            None => State::Input(input()?),
        };
        Ok(Sample { key, state })
    }

    /// Computes and journals the missing answers of a batch.
    pub(super) fn answer(&self, samples: Vec<Sample>) -> Vec<Answer> {
        let model = self.inference.model();
        let inputs = Vec::from_iter(samples.iter().filter_map(Sample::input));
        self.count_computed(inputs.len());
        let computed = self.inference.answer(&self.pool, &inputs);
        let mut rows = computed.chunks(Answer::encoded_len(model));
        let answer = |Sample { key, state }| {
            if let State::Answered(answer) = state {
                return answer;
            }
            let row = rows.next().unwrap_or_default();
            self.journal.iter().for_each(|journal| journal.add_own(&key, row));
            Answer::from_bytes(model, row).expect("each input has got a well-formed answer")
        };
        samples.into_iter().map(answer).collect()
    }

    /// Fills the journal with the `count` samples of a `pass`, if there is a team. Returns the result of the last pass.
    pub(super) fn share<T>(&self, count: usize, pass: impl Fn(&mut Offer<'_>) -> T) -> Option<T> {
        let (team, model) = self.team?;
        let journal = self.journal.as_ref()?;
        let round = self.inference.round(model);
        let mut result = None;
        for _ in 0..MAX_ROUNDS {
            let (inference, pool) = (Arc::clone(&self.inference), Arc::clone(&self.pool));
            let mut work = SharedWork::new(
                team,
                &round,
                Some(Box::new(journal)),
                self.batch(),
                Box::new(move |inputs| inference.answer(&pool, inputs)),
            );
            let computed_before = self.computed();
            let record = |work: &mut SharedWork<'_>, offered: usize| {
                work.take_own().iter().for_each(|(key, row)| journal.add_own(key, row));
                self.computed.store(computed_before + work.done(), Relaxed);
                self.report(offered - work.open(), count);
            };
            let mut offered = 0;
            result = Some(pass(&mut |sample| {
                offered += 1;
                if let Some(Sample { key, state: State::Input(input) }) = sample {
                    work.add(*key, input);
                }
                record(&mut work, offered);
            }));
            while work.drain_piece() {
                record(&mut work, offered);
            }
            record(&mut work, offered);
            // The journal has the helpers' rows already.
            drop(work.finish());
            if !work.has_expelled() {
                break;
            }
        }
        result
    }
}
