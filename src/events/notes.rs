//! Notes on loading data and on other slow tasks.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{Event, EventSink, Headline, Note, Topic};
use crate::{
    data::{Data, Remark, SampleKind, Task, counted, listed_names},
    text::thousands,
};

pub(crate) fn note(sink: &mut dyn EventSink, note: impl Into<Note>) {
    sink.take_note(note.into());
}

/// Keeps a wait from being silent: a note when it begins, and then an event every few seconds.
#[derive(Debug, Default)]
pub(crate) struct WaitReporter {
    /// What is waited for, and since when.
    wait: Option<(String, Instant)>,
    next_report: Duration,
}

impl WaitReporter {
    const INTERVAL: Duration = Duration::from_secs(8);

    /// A reporter for a wait that has had its note.
    pub(crate) fn after_note(message: &str) -> Self {
        Self { wait: Some((message.to_owned(), Instant::now())), next_report: Self::INTERVAL }
    }

    /// Reports the wait when that is due. Call it regularly, with `None` while nothing is waited for.
    pub(crate) fn update(&mut self, sink: &mut dyn EventSink, message: Option<String>) {
        self.wait.take_if(|(last, _)| Some(&*last) != message.as_ref());
        let Some(message) = message else { return };
        match self.wait.as_ref().map(|(_, began)| began.elapsed()) {
            None => {
                note(sink, Note::about(Topic::Task, &message));
                *self = Self::after_note(&message);
            }
            Some(waited) if waited >= self.next_report => {
                self.next_report = waited + Self::INTERVAL;
                sink.on_event(&Event::Waiting { message, seconds: waited.as_secs() });
            }
            Some(_) => {}
        }
    }
}

/// Goes on reporting a wait that has had its note, until `work` is done.
#[cfg(feature = "net")]
pub(crate) async fn remind_during<T>(
    work: impl Future<Output = T>,
    message: String,
    sink: &mut dyn EventSink,
) -> T {
    let mut reporter = WaitReporter::after_note(&message);
    let mut work = std::pin::pin!(work);
    loop {
        if let Ok(result) = tokio::time::timeout(WaitReporter::INTERVAL, &mut work).await {
            return result;
        }
        reporter.update(sink, Some(message.clone()));
    }
}

fn data_in_short(data: &Data, is_preview: bool) -> String {
    let shape = data.shape();
    let noun = match data.sample_kind() {
        SampleKind::Table => "test row",
        SampleKind::Pixels if !is_preview => "test image",
        SampleKind::Pixels | SampleKind::Features | SampleKind::Photos | _ => "test photo",
    };
    let train = thousands(shape.train.into());
    let test = counted(shape.test as usize, noun);
    let sizes = format!("{train} training and {test}");
    let names = listed_names(data.names());
    let named = match data.task() {
        Task::Regression => format!("{sizes}, regression of {names}"),
        Task::Classification | Task::Multilabel | _ => {
            format!("{sizes}, {}: {names}", data.target_in_words())
        }
    };
    if named.chars().count() <= Headline::WIDTH {
        return named;
    }
    named.chars().take(Headline::WIDTH - 1).chain(['…']).collect()
}

/// A remark's topic; `None` if it changes no decision.
fn topic_of(remark: &Remark) -> Option<Topic> {
    if remark.warning_about_data().or_else(|| remark.warning_about_split()).is_some() {
        return Some(Topic::Warning);
    }
    let is_routine = matches!(
        remark,
        Remark::Turned(_)
            | Remark::Related(_)
            | Remark::Oblong
            | Remark::Narrow
            | Remark::SomeNarrow
            | Remark::HeldOutImages
            | Remark::HeldOutRows
            | Remark::HeldOutSamples
    );
    (!is_routine).then_some(Topic::Remark)
}

fn with_headlines(mut found: Note, remarks: &[Remark]) -> Note {
    for remark in remarks {
        if let Remark::Blank { count, example } = remark {
            let images = counted(*count, "blank image");
            found = found.headline(Topic::Remark, format!("{images}, such as {example}"));
        } else if let Some(topic) = topic_of(remark) {
            found = found.headline(topic, remark.to_string());
        }
    }
    found
}

pub(crate) fn warnings(remarks: &[Remark]) -> Event {
    Event::Warnings {
        data: remarks.iter().filter_map(Remark::warning_about_data).collect(),
        split: remarks.iter().filter_map(Remark::warning_about_split).collect(),
    }
}

pub(crate) fn report_data(sink: &mut dyn EventSink, data: &Data) {
    DataNotes::default().begin(sink, data, false);
}

/// Tells what a job has read once, however often it reads its files.
#[derive(Debug, Default)]
pub(crate) struct DataNotes(Mutex<Option<Told>>);

#[derive(Debug)]
struct Told {
    sizes: [u32; 2],
    classes: Vec<String>,
    remarks: Vec<Remark>,
    warnings: Event,
}

impl Told {
    fn of(data: &Data) -> Self {
        Self {
            sizes: [data.shape().train, data.shape().test],
            classes: data.names().to_vec(),
            remarks: data.remarks().to_vec(),
            warnings: warnings(data.remarks()),
        }
    }
}

impl DataNotes {
    /// Tells the first reading. The pixels of a preview are not what the run trains on.
    pub(crate) fn begin(&self, sink: &mut dyn EventSink, data: &Data, is_preview: bool) {
        let mut told = self.0.lock();
        let (None, Some(found)) = (&*told, data.found()) else { return };
        let found = Note::new(if is_preview { data.found_without_size() } else { found });
        let found = found.headline(Topic::Data, data_in_short(data, is_preview));
        note(sink, with_headlines(found, data.remarks()));
        sink.on_event(&told.insert(Told::of(data)).warnings);
    }

    /// Tells what is new in the run's own set: all, if the files or their split have changed meanwhile.
    pub(crate) fn end(self, sink: &mut dyn EventSink, data: &Data) {
        let Told { sizes, classes, mut remarks, warnings } = Told::of(data);
        let told =
            self.0.into_inner().filter(|told| told.sizes == sizes && told.classes == classes);
        let Some(told) = told else { return report_data(sink, data) };
        remarks.retain(|remark| !told.remarks.contains(remark));
        for remark in remarks {
            note(sink, with_headlines(Note::detail(remark.to_string()), &[remark]));
        }
        if warnings != told.warnings {
            sink.on_event(&warnings);
        }
    }
}
