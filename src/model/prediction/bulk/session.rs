//! Gets each sample's answer from the journal, from this machine or from a team.
//!
//! One wrong answer voids all of that helper's answers, and all that helpers left in the journal in earlier commands.
//!
//! Rule: a team only fills the journal. Nothing is shown before its last audit, which may void earlier answers.

use std::{
    io,
    mem::take,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    thread,
};

use ffp2p_proto::{BlobRef, Hash};
use ndarray::{Array2, ArrayView1};

use super::{
    inference::{Answer, Inference},
    sources::{Entry, PhotoSources},
};
use crate::{
    backbone::{FeaturesError, HelperCache, SharedWork, Team, TextEncoder},
    cache::answers::AnswerJournal,
    data::{
        DataError, FileHash, ImageFlaw, ParallelPass, PredictionBlock, PredictionInput, RowNote,
        decoding_threads,
    },
    env::{Cancelled, Env},
    ff::Workers as _,
    model::prediction::{PredictError, texts::RowAnswers},
    system::pool::Pool,
};

/// A lie voids answers, which another round computes again. After this many rounds, this machine does the rest.
const MAX_ROUNDS: usize = 4;

struct Sample {
    key: FileHash,
    state: State,
}

enum State {
    Answered(Answer),
    Input(Vec<u8>),
}

impl Sample {
    /// The input for the model, or `None` if the sample has its answer.
    fn input(&self) -> Option<&[u8]> {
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

/// Takes each sample of a pass, or `None` for an unreadable one. An error ends the pass.
type Offer<'a> = dyn FnMut(Option<&Sample>) -> Result<(), Cancelled> + 'a;

pub(crate) struct Session<'a> {
    env: Env,
    inference: Arc<Inference>,
    pool: Arc<Pool>,
    journal: Option<AnswerJournal>,
    /// The team, and the model's file that its helpers fetch.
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
    pub(crate) fn new(
        env: &Env,
        inference: Inference,
        pool: Pool,
        watch: &'a (dyn Fn(Count) + Sync),
    ) -> Self {
        let (inference, pool) = (Arc::new(inference), Arc::new(pool));
        Self {
            env: env.clone(),
            inference,
            pool,
            journal: None,
            team: None,
            watch,
            computed: AtomicUsize::new(0),
        }
    }

    /// Rows of numbers get no journal, because they are answered as fast as they could be looked up. After an error, the
    /// session has a journal that ends with the process.
    pub(crate) fn open_journal(&mut self, audit_percent: u64) -> io::Result<()> {
        let model = self.inference.model();
        if model.spec.form.table.is_empty() || model.spec.form.has_texts() {
            self.journal = Some(AnswerJournal::temporary(&self.env));
            let file = Hash::of(&model.to_file()?);
            self.journal = Some(AnswerJournal::open(
                &self.env,
                file,
                self.inference.fidelity(),
                audit_percent,
            )?);
        }
        Ok(())
    }

    pub(crate) fn set_team(&mut self, team: &'a Team, model: BlobRef) {
        self.journal.get_or_insert_with(|| AnswerJournal::temporary(&self.env));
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

    fn batch(&self) -> usize {
        self.inference.batch(&self.pool)
    }

    /// Reports the progress. It is the only place where a session pauses or is cancelled.
    fn report(&self, done: usize, of: usize) -> Result<(), Cancelled> {
        let is_unsaved = self.journal.as_ref().is_some_and(|journal| !journal.is_durable());
        (self.watch)(Count { done, of, computed: self.computed(), is_unsaved });
        self.env.check()
    }

    /// A helper's answer may have escaped the audits, so an impossible one counts as missing.
    fn look_up(&self, key: &FileHash) -> Option<Answer> {
        Answer::from_bytes(self.inference.model(), &self.journal.as_ref()?.get(key)?)
            .filter(|answer| answer.is_possible(self.inference.model()))
    }

    /// The sample with this `content`. Its `input` is only made if the journal has no answer.
    fn sample<E>(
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
    fn answer(&self, samples: Vec<Sample>) -> Vec<Answer> {
        let model = self.inference.model();
        let inputs = Vec::from_iter(samples.iter().filter_map(Sample::input));
        self.computed.fetch_add(inputs.len(), Relaxed);
        let mut computed = self.inference.answers(&self.env, &self.pool, &inputs).into_iter();

        let answers = samples.into_iter().map(|Sample { key, state }| {
            if let State::Answered(answer) = state {
                return answer;
            }
            let own = computed.next().expect("each input has got an answer");
            let row = &own.to_bytes(model);
            // What the disk refuses would pile up in memory.
            if let Some(journal) = &self.journal
                && journal.is_durable()
            {
                journal.add_own(&key, row);
            }
            let kept = Answer::from_bytes(model, row).expect("the bytes are those of an answer");
            Answer { embedding: own.embedding, ..kept }
        });
        answers.collect()
    }

    /// Fills the journal with the `count` samples of a `pass`, if there is a team. Returns the result of the last pass.
    fn share<T>(
        &self,
        count: usize,
        pass: impl Fn(&mut Offer<'_>) -> T,
    ) -> Result<Option<T>, Cancelled> {
        let (Some((team, model)), Some(journal)) = (self.team, &self.journal) else {
            return Ok(None);
        };
        let round = self.inference.round(model);
        let mut result = None;
        for _ in 0..MAX_ROUNDS {
            let (inference, pool) = (Arc::clone(&self.inference), Arc::clone(&self.pool));
            let env = self.env.clone();
            let mut work = SharedWork::new(
                &self.env,
                team,
                &round,
                Some(Box::new(journal)),
                self.batch(),
                Box::new(move |inputs| inference.answer(&env, &pool, inputs)),
            );
            let computed_before = self.computed();
            let record = |work: &mut SharedWork<'_>, offered: usize| {
                for (key, row) in work.take_own() {
                    journal.add_own(&key, &row);
                }
                self.computed.store(computed_before + work.done(), Relaxed);
                self.report(offered - work.open(), count)
            };

            let mut offered = 0;
            let mut reported = Ok(());
            result = Some(pass(&mut |sample| {
                offered += 1;
                if let Some(Sample { key, state: State::Input(input) }) = sample {
                    work.add(*key, input);
                }
                reported = record(&mut work, offered);
                reported
            }));
            // After any other error of the pass, the open pieces are still finished.
            reported?;

            while work.drain_piece() {
                record(&mut work, offered)?;
            }
            record(&mut work, offered)?;
            // The journal has the helpers' rows already.
            drop(work.finish());
            if !work.has_expelled() {
                break;
            }
        }
        Ok(result)
    }

    pub(crate) fn answer_photos(
        &self,
        sources: &PhotoSources,
        sink: &mut dyn PhotoSink,
    ) -> Result<(), Cancelled> {
        let outline =
            self.share(sources.count(), |offer| self.offer_photos(sources, sink, offer))?;

        let mut queue = Queue {
            session: self,
            sink,
            count: sources.count(),
            done: 0,
            waiting: Waiting::default(),
        };
        let mut replayed = 0;
        if let Some(outline) = outline.transpose()?
            && !queue.sink.needs_files()
        {
            let entries = outline.len();
            replayed = queue.replay(outline);
            if replayed == entries {
                return Ok(());
            }
        }

        let mut seen = 0;
        self.scan(sources, &mut |entry| {
            seen += 1;
            if seen > replayed {
                queue.push(entry)?;
            }
            Ok(!queue.sink.is_closed())
        })?;
        queue.flush()
    }

    /// Returns the photos' keys, so that a large archive need not be read twice.
    fn offer_photos(
        &self,
        sources: &PhotoSources,
        sink: &dyn PhotoSink,
        offer: &mut Offer<'_>,
    ) -> Result<Vec<Entry<FileHash>>, Cancelled> {
        let mut outline = Vec::new();
        self.scan(sources, &mut |entry| {
            match &entry {
                Entry::Photo(path, photo) if !sink.skips(path, &photo.file) => {
                    offer(Some(&photo.sample))?
                }
                Entry::Photo(..) | Entry::Failure(..) => offer(None)?,
                Entry::End(_) => {}
            }
            outline.extend(entry.convert(|path, photo| Some(Entry::Photo(path, photo.sample.key))));
            Ok(true)
        })?;
        Ok(outline)
    }

    /// Gives `each` the photos in order, while other threads hash and decode the next ones. `each` returns whether to continue.
    fn scan(
        &self,
        sources: &PhotoSources,
        each: &mut dyn FnMut(Entry<Scanned>) -> Result<bool, Cancelled>,
    ) -> Result<(), Cancelled> {
        let images = self.inference.images();
        let work = |entry: &Entry<Vec<u8>>| {
            entry.photo().map(|file| self.sample(file, || images.input(file)))
        };
        let mut outcome = Ok(true);
        let mut pass_on = |done: Vec<_>| {
            outcome.is_ok()
                && done.into_iter().filter_map(Scanned::entry).all(|entry| {
                    outcome = each(entry);
                    outcome == Ok(true)
                })
        };

        thread::scope(|scope| {
            let mut pass = ParallelPass::new(scope, decoding_threads(self.pool.count()), &work);
            let is_complete = sources.read(&mut |entry| {
                let is_end = entry.is_end();
                let bytes = entry.photo().map_or(0, Vec::len);
                // The next path may be a pipe, which can keep the answers waiting.
                pass_on(pass.push(entry, bytes)) && (!is_end || pass_on(pass.drain()))
            });
            if is_complete {
                pass_on(pass.drain());
            }
        });
        outcome.map(drop)
    }

    /// Answers the rows of a table, a block at a time. The journal knows a row with free text by its inputs.
    pub(crate) fn answer_table<E: From<DataError> + From<FeaturesError> + From<Cancelled>>(
        &self,
        table: &PredictionInput<'_>,
        mut each: impl FnMut(&PredictionBlock<'_>, RowAnswers) -> Result<(), E>,
    ) -> Result<(), E> {
        if let Some(encoder) = self.inference.encoder() {
            self.share(table.count(), |offer| {
                table.each_block(|block| {
                    for sample in self.text_samples(encoder, block, &mut [])? {
                        offer(Some(&sample))?;
                    }
                    Ok::<_, E>(())
                })
            })?
            .transpose()?;
        }

        let mut done = 0;
        let mut advance = |rows| {
            done += rows;
            self.report(done, table.count())
        };
        table.each_block(|block| each(block, self.answer_block::<E>(block, &mut advance)?))
    }

    fn text_samples(
        &self,
        encoder: &TextEncoder,
        block: &PredictionBlock<'_>,
        notes: &mut [RowNote],
    ) -> Result<Vec<Sample>, FeaturesError> {
        let model = self.inference.model();
        let inputs =
            model.text_inputs(encoder, block.samples(), block.texts(), notes, &self.pool)?;
        Ok(self.pool.map(&inputs, |input| {
            let Ok(sample) = self.sample(input, || Ok::<_, !>(input.clone()));
            sample
        }))
    }

    fn answer_block<E: From<FeaturesError> + From<Cancelled>>(
        &self,
        block: &PredictionBlock<'_>,
        advance: &mut dyn FnMut(usize) -> Result<(), Cancelled>,
    ) -> Result<RowAnswers, E> {
        let model = self.inference.model();
        let count = block.samples().count();
        let Some(encoder) = self.inference.encoder() else {
            self.computed.fetch_add(count, Relaxed);
            let answers = model.answer_block(&self.env, block, &self.pool)?;
            let embeddings = self.inference.embeddings(block.samples(), &self.pool);
            advance(count)?;
            return Ok(RowAnswers { embeddings, ..answers });
        };

        let mut notes = block.notes().to_vec();
        let mut samples = self.text_samples(encoder, block, &mut notes)?.into_iter();
        let mut probabilities = Array2::zeros((count, model.spec.network.classes));
        let mut embeddings = Vec::new();
        for first in (0..count).step_by(self.batch()) {
            let answers = self.answer(samples.by_ref().take(self.batch()).collect());
            for (row, answer) in (first..).zip(&answers) {
                probabilities
                    .row_mut(row)
                    .assign(&ArrayView1::from(&answer.prediction.probabilities));
            }
            advance(answers.len())?;
            embeddings.extend(answers.into_iter().map(|answer| answer.embedding));
        }
        Ok(RowAnswers { probabilities, notes, embeddings })
    }
}

/// The most photos, and bytes of them, that wait for a batch to fill up.
const MAX_QUEUED: usize = 1024;
const MAX_QUEUED_BYTES: usize = 256 << 20;

/// Where the answers go.
pub(crate) trait PhotoSink {
    fn on_answer(&mut self, path: PathBuf, file: &[u8], answer: Answer);

    fn on_failure(&mut self, path: PathBuf, error: PredictError);

    fn on_remark(&mut self, _remark: &str) {}

    /// Whether the sink needs each photo's bytes. Otherwise the `file` of an answer is empty.
    fn needs_files(&self) -> bool {
        false
    }

    /// Whether a photo needs no answer.
    fn skips(&self, _path: &Path, _file: &[u8]) -> bool {
        false
    }

    fn on_skipped(&mut self, _path: &Path, _file: &[u8]) {}

    fn is_closed(&self) -> bool {
        false
    }
}

struct Scanned {
    file: Vec<u8>,
    sample: Sample,
}

impl Scanned {
    /// Joins a photo's file and its sample. A flawed photo becomes a failure.
    fn entry(
        (entry, sample): (Entry<Vec<u8>>, Option<Result<Sample, ImageFlaw>>),
    ) -> Option<Entry<Self>> {
        entry.convert(|path, file| {
            Some(Entry::new(path, sample?.map(|sample| Self { file, sample })))
        })
    }
}

/// The entries from the first one that lacks its answer.
#[derive(Default)]
struct Waiting {
    entries: Vec<Entry<Vec<u8>>>,
    /// A sample for each photo in `entries`.
    samples: Vec<Sample>,
    unanswered: usize,
    bytes: usize,
}

struct Queue<'a> {
    session: &'a Session<'a>,
    sink: &'a mut dyn PhotoSink,
    count: usize,
    done: usize,
    waiting: Waiting,
}

impl Queue<'_> {
    /// Passes on the entries up to the first that the journal lacks, and returns their number.
    fn replay(&mut self, outline: Vec<Entry<FileHash>>) -> usize {
        let mut replayed = 0;
        for entry in outline {
            let answered = entry.convert(|path, key| {
                Some(Entry::Photo(path, (Vec::new(), self.session.look_up(&key)?)))
            });
            let Some(entry) = answered else { break };
            self.pass_on(entry);
            replayed += 1;
        }
        replayed
    }

    fn push(&mut self, entry: Entry<Scanned>) -> Result<(), Cancelled> {
        let is_end = entry.is_end();
        let waiting = &mut self.waiting;
        let entry = entry.convert(|path, Scanned { file, sample }| {
            if self.sink.skips(&path, &file) {
                self.sink.on_skipped(&path, &file);
                self.done += 1;
                return None;
            }
            let file = if self.sink.needs_files() { file } else { Vec::new() };
            waiting.unanswered += usize::from(sample.input().is_some());
            waiting.bytes += file.len();
            waiting.samples.push(sample);
            Some(Entry::Photo(path, file))
        });
        waiting.entries.extend(entry);
        let is_filling = (1..self.session.batch()).contains(&waiting.unanswered)
            && waiting.entries.len() < MAX_QUEUED
            && waiting.bytes < MAX_QUEUED_BYTES;
        if is_end || !is_filling {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Cancelled> {
        let Waiting { entries, samples, .. } = take(&mut self.waiting);
        let mut answers = self.session.answer(samples).into_iter();
        for entry in entries {
            if let Some(entry) =
                entry.convert(|path, file| Some(Entry::Photo(path, (file, answers.next()?))))
            {
                self.pass_on(entry);
            }
        }
        self.session.report(self.done, self.count)
    }

    fn pass_on(&mut self, entry: Entry<(Vec<u8>, Answer)>) {
        self.done += usize::from(!entry.is_end());
        match entry {
            Entry::Photo(path, (file, answer)) => self.sink.on_answer(path, &file, answer),
            Entry::Failure(path, error) => self.sink.on_failure(path, error),
            Entry::End(Some(remark)) => self.sink.on_remark(&remark),
            Entry::End(None) => {}
        }
    }
}
