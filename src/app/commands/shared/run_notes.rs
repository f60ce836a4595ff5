//! Notes that a command adds at the start and at the end of a run.
//!
//! Rule: with `--json` no note is added after the last event of a command that ends by itself.

use std::thread::{self, JoinHandle};

use crate::{
    app::{cli::OutputArgs, view},
    cache::Cache,
    data::Remark,
    env::Env,
    events::{Event, EventSink, Note, NoteKind, Topic, notes::warnings, progress::Gauge},
    model::report::{
        classes::{ClassCounts, class_notes},
        diagnosis::ChanceWatch,
        quality::{baseline_in_words, coverage_warning},
    },
    spec::{Run, Spec},
    text::{megabytes, shown_path},
    train::{
        advice::{machine_limit, possibly_seen, setting_notes},
        config::RunConfig,
        prepare::fine_tuning::advice::{Verdict, baseline_note, baseline_score},
    },
};

/// Why `join` does not end with its run.
const STAYS: &str =
    "the run is complete. This node stays so that other machines can fetch the model";

const UNUSED: &str = "this machine has trained nothing: unless it took part earlier, the model has not learnt from its data. \
     To include them, start the run again on all machines, with another --seed";

const NO_SCORE: &str =
    "this run has no test samples, and so no score; `ffp2p eval` scores its model on new samples";

/// A sink that forwards all events and inserts the notes.
pub(crate) struct RunNotes {
    sink: Box<dyn EventSink>,
    is_json: bool,
    /// The notes that follow `ready`, which scripts expect first.
    first: Vec<Note>,
    quick_score: Option<Event>,
    last: Vec<Note>,
    stays: Option<Note>,
    is_done: bool,
    verdict: Option<PendingVerdict>,
    comparison: Option<JoinHandle<String>>,
    /// The run whose last confusion matrix is still to be explained.
    unexplained: Option<Spec>,
    chance: Option<ChanceWatch>,
    /// The remarks on the data of that run, which a warning about its intervals joins.
    remarks: Vec<Remark>,
    /// Whether the run is federated, and this machine has trained no step of it yet.
    has_unused_data: bool,
}

fn routine(message: String) -> Note {
    Note::new(message).with_kind(NoteKind::Routine)
}

/// A verdict that waits for the end of the run.
struct PendingVerdict {
    verdict: Verdict,
    last_epoch: u64,
    /// The accuracy of the last epoch, once it is known.
    accuracy: Option<f64>,
}

impl RunNotes {
    pub(crate) fn new(sink: Box<dyn EventSink>, output: &OutputArgs) -> Self {
        Self {
            sink,
            is_json: output.json,
            first: Vec::new(),
            quick_score: None,
            last: Vec::new(),
            stays: None,
            is_done: false,
            verdict: None,
            comparison: None,
            unexplained: None,
            chance: None,
            remarks: Vec::new(),
            has_unused_data: false,
        }
    }

    pub(crate) fn started(&mut self, spec: &Spec, name: Option<&str>, has_secret: bool) {
        let id = spec.run_id().short();
        let called = name.map_or_else(|| id.clone(), |name| format!("{name} ({id})"));
        let unlock = if has_secret { " --secret" } else { "" };
        let note = Note::new(format!("started run {called} on this machine"))
            .with_kind(NoteKind::Started)
            .headline(Topic::Invite, format!("run `ffp2p join{unlock}` on other machines"));
        self.first.push(note);
    }

    pub(crate) fn earlier_run(&mut self, notes: Vec<String>) {
        self.first.extend(notes.into_iter().map(Note::new));
    }

    pub(crate) fn invite(&mut self, name: &str) {
        let command = format!("`ffp2p join --run {name}`");
        let note = Note::new(format!("other machines join this run with {command}"));
        self.first.push(note.headline(Topic::Invite, format!("run {command} on other machines")));
    }

    pub(crate) fn machine_limit(&mut self, given: &RunConfig, run: &Run) {
        self.first.extend(machine_limit(given, run).map(routine));
    }

    /// Suggests `--tune` at the end, or compares its result with the quick model.
    pub(crate) fn judge_photos(&mut self, given: &RunConfig, run: &Run, threads: usize) {
        let env = Env::process();
        self.first.extend(baseline_note(env, run));
        self.quick_score = baseline_score(env, run);
        self.verdict = Verdict::of(env, given, run, threads).map(|verdict| PendingVerdict {
            verdict,
            last_epoch: run.spec.epochs,
            accuracy: None,
        });
    }

    /// Says at the end what the accuracy hides.
    pub(crate) fn explain_score(&mut self, run: &Run) {
        self.unexplained = (!run.data.is_drawn()).then(|| run.spec.clone());
        self.remarks = run.data.remarks().to_vec();
        self.first.extend(setting_notes(&run.spec));
        self.chance = Some(ChanceWatch::new(&run.spec));
        if run.data.shape().test == 0 {
            self.last.push(Note::new(NO_SCORE));
        } else {
            self.last.extend(possibly_seen(run));
        }
    }

    /// Says at the end if a federated run was complete without this machine's data.
    pub(crate) fn watch_private_data(&mut self, spec: &Spec) {
        self.has_unused_data = spec.run_plan().is_private();
    }

    fn begin_verdict(&mut self) {
        let Some(PendingVerdict { verdict, accuracy: Some(accuracy), .. }) = self.verdict.take()
        else {
            return;
        };
        match verdict {
            Verdict::Offer(offer) => self.last.extend(offer(accuracy).map(Note::new)),
            Verdict::Comparison(compare) => {
                self.last.push(Note::new(
                    "the tuned model is complete; comparing it with the quick one",
                ));
                self.comparison = thread::Builder::new().spawn(move || compare(accuracy)).ok();
            }
        }
    }

    /// Explains at the end why the node keeps running, and whether stopping it would lose the model.
    pub(crate) fn stays(&mut self, is_saved: bool, helps_all_day: bool) {
        let advice =
            if is_saved { " safely" } else { ", so first save the model: ffp2p export --out FILE" };
        let next = if helps_all_day { ", and helps with the next run" } else { "" };
        let headline = match (is_saved, helps_all_day) {
            (true, true) => "the model, and waiting for the next run; Ctrl-C is safe now",
            (true, false) => "the model to other machines; Ctrl-C is safe now",
            (false, _) => "the model from memory; before Ctrl-C, run `ffp2p export --out FILE`",
        };
        let note = Note::new(format!("{STAYS}{next}; Ctrl-C ends it{advice}"));
        self.stays = Some(note.headline(Topic::Serving, headline));
    }

    /// Mentions at the end that the fetched data set remains on disk.
    pub(crate) fn cached_data(&mut self, spec: &Spec, is_borrowed: bool) {
        let sets = Cache::of_user().map(|cache| cache.list()).unwrap_or_default();
        let id = spec.data.replacen(':', "-", 1);
        let kind = if spec.form.is_fine_tuning() { "downscaled" } else { "fetched" };
        for set in sets.iter().filter(|set| id.starts_with(&set.name)) {
            let size = megabytes(set.bytes);
            let folder = shown_path(&set.folder);
            let name = &set.name;
            let end = if is_borrowed { " for an hour, or until this command ends" } else { "" };
            self.last.push(routine(format!(
                "the {kind} data set ({size}) stays in {folder}{end}; `ffp2p data rm {name}` removes it"
            )));
        }
    }

    /// Explains at the end how to reopen the page. `is_kept` means that the run's folder has a log.
    pub(crate) fn replay(&mut self, output: &OutputArgs, spec: &Spec, is_kept: bool) {
        let log = output.log.as_deref().map(shown_path);
        let advice = match log.or_else(|| is_kept.then(|| spec.run_id().short())) {
            Some(log) if log.contains(' ') => format!("`ffp2p replay '{log}'` shows it again"),
            Some(log) => format!("`ffp2p replay {log}` shows it again"),
            None => "train with --log FILE to see it again with `ffp2p replay FILE`".to_owned(),
        };
        let message = format!("the page closes with this command; {advice}");
        self.last.push(if is_kept {
            Note::new(message + ", and lets you try the model").headline(Topic::Page, advice)
        } else {
            routine(message)
        });
    }

    fn emit(&mut self, notes: impl IntoIterator<Item = Note>) {
        for note in notes {
            self.sink.take_note(note);
        }
    }
}

impl EventSink for RunNotes {
    fn gauge(&self) -> Gauge {
        self.sink.gauge()
    }

    fn take_note(&mut self, note: Note) {
        self.sink.take_note(note);
    }

    fn on_event(&mut self, event: &Event) {
        if let Event::Eval { epoch, softmax_accuracy, .. } = event
            && let Some(pending) = &mut self.verdict
            && *epoch == pending.last_epoch
        {
            pending.accuracy = Some(*softmax_accuracy);
        } else if matches!(event, Event::Done { .. }) {
            self.begin_verdict();
            if self.has_unused_data {
                self.last.push(Note::new(UNUSED));
            }
        }
        self.has_unused_data &= !matches!(event, Event::Training { .. });

        self.last.extend(self.chance.as_mut().and_then(|watch| watch.warning(event)));
        if let Some((epoch, counts)) = ClassCounts::of_event(event)
            && let Some(spec) = self.unexplained.take_if(|spec| spec.epochs == epoch)
        {
            self.last.splice(..0, class_notes(&spec, &counts));
        }
        if let Event::FinalMetrics { test, .. } = event
            && self.unexplained.take().is_some()
        {
            if let Some(warning) = coverage_warning(test) {
                self.last.insert(0, Note::about(Topic::Warning, &warning));
                self.remarks.push(Remark::Doubt(warning));
                self.sink.on_event(&warnings(&self.remarks));
            }
            self.last.insert(0, Note::new(baseline_in_words(test)));
        }

        // A node that stays computes the matrix after it is done.
        let is_end = self.is_done || matches!(event, Event::Done { .. } | Event::Stopped(_));
        let mut notes = if is_end { std::mem::take(&mut self.last) } else { Vec::new() };
        if self.is_json {
            self.emit(notes.drain(..));
        }
        self.sink.on_event(event);
        self.is_done |= matches!(event, Event::Done { .. });
        if matches!(event, Event::Ready { .. }) {
            notes.append(&mut self.first);
            if let Some(score) = self.quick_score.take() {
                self.sink.on_event(&score);
            }
        }

        // With the next regular event, so that they follow the node's own notes and are the last lines on the screen.
        if self.is_done && self.stays.is_some() && matches!(event, Event::Traffic { .. }) {
            notes.extend(
                self.comparison
                    .take_if(|thread| thread.is_finished())
                    .and_then(|thread| thread.join().ok())
                    .map(Note::new),
            );
            notes.extend(self.stays.take_if(|_| self.comparison.is_none()));
        }
        self.emit(notes);
    }
}

impl Drop for RunNotes {
    /// A command that ends by itself waits for the comparison. A node that stays was told to stop.
    fn drop(&mut self) {
        if self.stays.is_some() {
            return;
        }
        match self.comparison.take().and_then(|thread| thread.join().ok()) {
            Some(message) if self.is_json => view::remark(&message),
            message => self.emit(message.map(Note::new)),
        }
    }
}
