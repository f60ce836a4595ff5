//! Classifies the rows of tables, a block at a time.

use std::{
    io::{self, Write},
    path::PathBuf,
};

use ffp2p_files::output_file;

use super::{answers::Answers, embeddings::Embeddings};
use crate::{
    app::{cli::PredictArgs, commands::shared::error::CommandError, view},
    backbone::FeaturesError,
    data::{Column, DataError, Hints, PredictionInput, PredictionRecord, listed_names},
    env::{Cancelled, Env},
    model::{Model, RowAnswers, bulk::Session},
    text::shown_path,
};

#[derive(Debug, thiserror::Error)]
enum TableError {
    #[error(transparent)]
    Read(#[from] DataError),
    #[error(transparent)]
    Write(#[from] io::Error),
    #[error(transparent)]
    Encode(#[from] FeaturesError),
    #[error(transparent)]
    Cancelled(#[from] Cancelled),
}

/// Returns how writing `--out` went, if there was anything to write.
pub(super) fn answer(
    session: &Session<'_>,
    args: &PredictArgs,
    answers: &mut Answers,
    mut embeddings: Option<&mut Embeddings>,
) -> Result<Option<io::Result<()>>, Cancelled> {
    let model = session.inference().model();
    let hints = Hints { date_order: args.date_order, ..model.spec.hints() };
    let mut written = None;
    // Several text files make one table of answers.
    let at_a_time = if args.out.is_some() { usize::MAX } else { 1 };
    for files in args.files.chunks(at_a_time) {
        let file = &files[0];
        let mut classify = |out: Option<&mut dyn Write>| {
            let table = PredictionInput::open_all(
                files,
                args.out.as_deref(),
                &model.spec.form.table,
                &hints,
            )?;
            answer_table(session, files, &table, answers, out, embeddings.as_deref_mut())
        };
        let outcome = match &args.out {
            Some(path) => {
                output_file::replace_with(path, |out| classify(Some(out)).map_err(io::Error::other))
                    .map_err(|error| error.downcast().unwrap_or_else(TableError::Write))
            }
            None => classify(None),
        };
        match outcome {
            Ok(()) => written = Some(Ok(())),
            Err(TableError::Cancelled(cancelled)) => return Err(cancelled),
            Err(TableError::Write(error)) => written = Some(Err(error)),
            Err(TableError::Read(error @ DataError::Absent { .. }))
                if model.spec.form.has_texts() =>
            {
                answers.fail(&shown_path(file), &format!("{error} (a sentence goes after --text)"))
            }
            Err(error) => answers.fail(&shown_path(file), &error.to_string()),
        }
    }
    Ok(written)
}

/// Answers one row, of which only the texts are given.
pub(super) fn answer_texts(
    model: &Model,
    texts: &[String],
    answers: &Answers,
) -> Result<(), CommandError> {
    let inputs = &model.spec.form.table;
    let texts = Vec::from_iter(texts.iter().map(String::as_str));
    let missing = vec![f64::NAN; Column::fields(inputs).count()];
    let prediction = model
        .answer_texts(Env::process(), &missing, &texts)
        .map_err(|error| CommandError::Usage(format!("--text: {error}")))?;
    let others = Column::by_source(Column::before_texts(inputs));
    let others = Vec::from_iter(others.map(|column| Column::source(column).to_owned()));
    if !others.is_empty() {
        view::remark(&format!(
            "the other columns count as missing ({}); a table can give them",
            listed_names(&others)
        ));
    }
    answers.print("text", (&prediction.probabilities).into(), None, prediction.note.as_deref());
    Ok(())
}

fn answer_table(
    session: &Session<'_>,
    files: &[PathBuf],
    table: &PredictionInput<'_>,
    answers: &mut Answers,
    mut out: Option<&mut dyn Write>,
    mut embeddings: Option<&mut Embeddings>,
) -> Result<(), TableError> {
    let name = if let [file] = files { shown_path(file) } else { "the texts".to_owned() };
    for remark in table.remarks() {
        answers.remark(&format!("{name}: {remark}"));
    }
    for error in table.failures() {
        answers.fail(&name, &error.to_string());
    }

    let columns = answers.form().columns();
    if let Some(out) = &mut out {
        out.write_all(&table.answered_header(&columns))?;
    }

    let mut number = 0_u64;
    session.answer_table(
        table,
        |block, RowAnswers { probabilities: found, notes, embeddings: rows }| {
            for row in found.rows() {
                answers.count(row, false);
            }
            for PredictionRecord { line, document, sample, .. } in block.records() {
                number += 1;
                let line = document.is_none().then_some(line);
                let name = document
                    .map_or_else(|| format!("{name} row {number}"), |path| shown_path(&path));
                if let Some(embeddings) = &mut embeddings {
                    embeddings.add(sample.as_ref().ok().map(|row| &rows[*row][..]));
                }
                match (sample, line) {
                    (Ok(row), _) => {
                        answers.print(&name, found.row(row), line, notes[row].as_deref())
                    }
                    (Err(reason), Some(line)) => answers.print_unanswered(&name, line, &reason),
                    (Err(reason), None) => answers.fail(&name, &format!("{name}: {reason}")),
                }
            }
            if let Some(out) = &mut out {
                out.write_all(
                    &block.answered(
                        columns.len(),
                        found
                            .rows()
                            .into_iter()
                            .map(|row| answers.form().cells(row, table.has_decimal_commas())),
                    ),
                )?;
            }
            Ok(())
        },
    )
}
