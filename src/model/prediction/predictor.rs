//! The library's streams of answers, for folders and for rows.

use std::{
    iter,
    panic::resume_unwind,
    path::{Path, PathBuf},
    sync::{Arc, mpsc},
    thread,
};

use super::{
    PredictError, Prediction,
    bulk::{Answer, Inference, PhotoSink, PhotoSources, Session},
};
use crate::{
    cache::answers::VERIFIED_PERCENT,
    data::{DateOrder, Hints, PredictionInput},
    env::Env,
    ff::Fidelity,
    model::trained_network::Model,
    system::pool::Pool,
};

/// The answers for photos that may wait for their reader.
const MAX_UNREAD: usize = 64;
/// The rows that are read at a time.
const BLOCK_ROWS: usize = 1000;

/// Answers many photos or rows, as `ffp2p predict` does. For a photo or a text, all but the 256 likeliest classes get a
/// probability of 0.
///
/// ```no_run
/// use ffp2p::model::{Model, Predictor};
///
/// let pets = Predictor::new(Model::load("pets.safetensors".as_ref())?).resumable();
/// for (path, answer) in pets.files(["archive"])? {
///     println!("{}: {}", path.display(), answer?.class);
/// }
///
/// let tickets = Predictor::new(Model::load("tickets.safetensors".as_ref())?);
/// for answer in tickets.rows(["text", "plan"], [["My card is lost", "gold"]])? {
///     println!("{}", answer?.class);
/// }
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct Predictor {
    model: Arc<Model>,
    threads: usize,
    fidelity: Fidelity,
    is_resumable: bool,
    date_order: Option<DateOrder>,
}

type FileAnswer = (PathBuf, Result<Prediction, PredictError>);

struct Channel {
    sender: mpsc::SyncSender<FileAnswer>,
    is_closed: bool,
}

impl PhotoSink for Channel {
    fn on_answer(&mut self, path: PathBuf, _: &[u8], answer: Answer) {
        self.is_closed = self.sender.send((path, Ok(answer.prediction))).is_err();
    }

    fn on_failure(&mut self, path: PathBuf, error: PredictError) {
        self.is_closed = self.sender.send((path, Err(error))).is_err();
    }

    fn is_closed(&self) -> bool {
        self.is_closed
    }
}

fn strings(cells: impl IntoIterator<Item: AsRef<str>>) -> Vec<String> {
    cells.into_iter().map(|cell| cell.as_ref().to_owned()).collect()
}

impl Predictor {
    /// A predictor that uses all cores, and writes nothing to the disk.
    #[must_use]
    pub fn new(model: impl Into<Arc<Model>>) -> Self {
        let model = model.into();
        Self {
            fidelity: model.fidelity(),
            model,
            threads: Env::process().threads(),
            is_resumable: false,
            date_order: None,
        }
    }

    /// As `--threads`.
    #[must_use]
    pub fn threads(self, threads: usize) -> Self {
        Self { threads, ..self }
    }

    /// As `--precise`: the answers of an exported model, rather than those that were scored.
    #[must_use]
    pub fn precise(self) -> Self {
        Self { fidelity: Fidelity::Precise, ..self }
    }

    /// As `--fast`: the answers that were scored, also for a model of version 0.8 or earlier.
    #[must_use]
    pub fn fast(self) -> Self {
        Self { fidelity: Fidelity::Fast, ..self }
    }

    /// Keeps the answers for photos and texts in the journal of `ffp2p predict`, and computes only new ones.
    #[must_use]
    pub fn resumable(self) -> Self {
        Self { is_resumable: true, ..self }
    }

    /// As `--date-order`.
    #[must_use]
    pub fn date_order(self, order: DateOrder) -> Self {
        Self { date_order: Some(order), ..self }
    }

    /// The path and the answer of each image in these files, folders and archives. One that cannot be read has an
    /// error, and does not stop the rest. The work ends soon after the iterator is dropped.
    ///
    /// # Errors
    /// If the model was trained on a table, its network is not on this machine, or the journal cannot be opened.
    pub fn files<Paths: IntoIterator<Item: AsRef<Path>>>(
        &self,
        paths: Paths,
    ) -> Result<impl Iterator<Item = FileAnswer> + use<Paths>, PredictError> {
        if !self.model.spec.form.table.is_empty() {
            return Err(PredictError::NeedsRow);
        }
        let session = self.session()?;
        let paths = Vec::from_iter(paths.into_iter().map(|path| path.as_ref().to_owned()));
        let (sender, answers) = mpsc::sync_channel(MAX_UNREAD);
        let mut channel = Channel { sender, is_closed: false };
        let worker = thread::spawn(move || {
            // The environment of the process is not interruptible, so nothing cancels the session.
            _ = session.answer_photos(&PhotoSources::list(&paths), &mut channel);
        });
        // A panic must not pass for the end of the photos.
        let end =
            iter::once_with(|| worker.join().map_or_else(|panic| resume_unwind(panic), |()| None));
        Ok(answers.into_iter().chain(end.flatten()))
    }

    /// The answer of each row. Every 1,000 rows are read like one CSV file with these `columns`, which may have any order.
    /// So name the [order of dates](Self::date_order) if it differs from the training's.
    /// If a column is missing or its dates are ambiguous, the stream ends with that error.
    /// A row with a missing, unreadable or outlying cell gets an answer with a [note](Prediction::note).
    ///
    /// # Errors
    /// If the model was trained on images, its network is not on this machine, or the journal cannot be opened.
    pub fn rows<Names, Rows>(
        &self,
        columns: Names,
        rows: Rows,
    ) -> Result<
        impl Iterator<Item = Result<Prediction, PredictError>> + use<Names, Rows>,
        PredictError,
    >
    where
        Names: IntoIterator<Item: AsRef<str>>,
        Rows: IntoIterator<Item: IntoIterator<Item: AsRef<str>>>,
    {
        if self.model.spec.form.table.is_empty() {
            return Err(PredictError::NeedsImage);
        }
        let session = self.session()?;
        let hints = Hints { date_order: self.date_order, ..self.model.spec.hints() };
        let header = strings(columns);
        let mut rest = Some(rows.into_iter().map(strings).fuse());
        let blocks = iter::from_fn(move || {
            let block = Vec::from_iter(rest.as_mut()?.take(BLOCK_ROWS));
            if block.is_empty() {
                return None;
            }
            Some(match answer_rows(&session, &hints, &header, &block) {
                Ok(answers) => answers.into_iter().map(Ok).collect(),
                Err(error) => {
                    rest = None;
                    vec![Err(error)]
                }
            })
        });
        Ok(blocks.flatten())
    }

    fn session(&self) -> Result<Session<'static>, PredictError> {
        let env = Env::process();
        let inference =
            Inference::new(env, Arc::clone(&self.model), self.fidelity == Fidelity::Fast)?;
        let mut session = Session::new(env, inference, Pool::new(self.threads), &|_| ());
        if self.is_resumable {
            // A program has not agreed to trust the helpers of earlier commands.
            session
                .open_journal(VERIFIED_PERCENT)
                .map_err(|error| PredictError::Io("the journal of answers".to_owned(), error))?;
        }
        Ok(session)
    }
}

fn answer_rows(
    session: &Session<'_>,
    hints: &Hints,
    header: &[String],
    rows: &[Vec<String>],
) -> Result<Vec<Prediction>, PredictError> {
    let model = session.inference().model();
    let table = PredictionInput::from_rows(header, rows, &model.spec.form.table, hints)?;
    let mut answers = Vec::new();
    session.answer_table(&table, |_, found| {
        answers.extend((0..found.notes.len()).map(|row| found.prediction(model, row)));
        Ok::<_, PredictError>(())
    })?;
    Ok(answers)
}
