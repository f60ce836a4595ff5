//! Answers photos in their order, while other threads hash and decode the next ones.

use std::{
    mem::take,
    path::{Path, PathBuf},
    thread,
};

use super::{
    answer::Answer,
    session::{Offer, Sample, Session},
    sources::{Entry, PhotoSources},
};
use crate::{
    data::{FileHash, ParallelPass, decoding_threads},
    ff::Workers as _,
    model::prediction::PredictError,
};

/// What may wait for a batch to fill up.
const MAX_QUEUED: usize = 1024;
const MAX_QUEUED_BYTES: usize = 256 << 20;

/// Where the answers go.
pub(crate) trait PhotoSink {
    fn on_answer(&mut self, path: PathBuf, file: &[u8], answer: Answer);

    fn on_failure(&mut self, path: PathBuf, error: PredictError);

    fn on_remark(&mut self, _remark: &str) {}

    /// If not, the `file` of an answer is empty.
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

impl Session<'_> {
    pub(crate) fn answer_photos(&self, sources: &PhotoSources, sink: &mut dyn PhotoSink) {
        let outline = self.share(sources.count(), |offer| self.offer_photos(sources, sink, offer));
        let outline = outline.filter(|_| !sink.needs_files());
        let mut queue = Queue {
            session: self,
            sink,
            count: sources.count(),
            done: 0,
            waiting: Waiting::default(),
        };
        let mut replayed = 0;
        if let Some(outline) = outline {
            let entries = outline.len();
            replayed = queue.replay(outline);
            if replayed == entries {
                return;
            }
        }
        let mut seen = 0;
        self.scan(sources, &mut |entry| {
            seen += 1;
            if seen > replayed {
                queue.push(entry);
            }
            !queue.sink.is_closed()
        });
        queue.flush();
    }

    /// Returns the photos' keys, so that a large archive need not be read twice.
    fn offer_photos(
        &self,
        sources: &PhotoSources,
        sink: &dyn PhotoSink,
        offer: &mut Offer<'_>,
    ) -> Vec<Entry<FileHash>> {
        let mut outline = Vec::new();
        self.scan(sources, &mut |entry| {
            let is_skipped =
                matches!(&entry, Entry::Photo(path, photo) if sink.skips(path, &photo.file));
            if !entry.is_end() {
                offer(entry.photo().filter(|_| !is_skipped).map(|photo| &photo.sample));
            }
            outline.extend(entry.convert(|path, photo| Some(Entry::Photo(path, photo.sample.key))));
            true
        });
        outline
    }

    fn scan(&self, sources: &PhotoSources, each: &mut dyn FnMut(Entry<Scanned>) -> bool) {
        let images = self.inference().images();
        let work = |entry: &Entry<Vec<u8>>| {
            entry.photo().map(|file| self.sample(file, || images.input(file)))
        };
        let scanned = |(entry, sample): (Entry<_>, Option<Result<_, _>>)| {
            entry.convert(|path, file| {
                Some(Entry::new(path, sample?.map(|sample| Scanned { file, sample })))
            })
        };
        let mut pass_on = |done: Vec<_>| done.into_iter().filter_map(scanned).all(&mut *each);
        thread::scope(|scope| {
            let mut pass = ParallelPass::new(scope, decoding_threads(self.pool().count()), &work);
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
    }
}

/// The entries from the first one that lacks its answer.
#[derive(Default)]
struct Waiting {
    entries: Vec<Entry<Vec<u8>>>,
    /// One for each photo among them.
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
        let session = self.session;
        let answered = |path, key| Some(Entry::Photo(path, (Vec::new(), session.look_up(&key)?)));
        let mut replayed = 0;
        for entry in outline.into_iter().map_while(|entry| entry.convert(answered)) {
            self.pass_on(entry);
            replayed += 1;
        }
        replayed
    }

    fn push(&mut self, entry: Entry<Scanned>) {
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
            self.flush();
        }
    }

    fn flush(&mut self) {
        let Waiting { entries, samples, .. } = take(&mut self.waiting);
        let mut answers = self.session.answer(samples).into_iter();
        let mut answered = |path, file| Some(Entry::Photo(path, (file, answers.next()?)));
        for entry in entries.into_iter().filter_map(|entry| entry.convert(&mut answered)) {
            self.pass_on(entry);
        }
        self.session.report(self.done, self.count);
    }

    fn pass_on(&mut self, entry: Entry<(Vec<u8>, Answer)>) {
        self.done += usize::from(!entry.is_end());
        match entry {
            Entry::Photo(path, (file, answer)) => self.sink.on_answer(path, &file, answer),
            Entry::Failure(path, error) => self.sink.on_failure(path, error),
            Entry::End(remark) => remark.iter().for_each(|remark| self.sink.on_remark(remark)),
        }
    }
}
