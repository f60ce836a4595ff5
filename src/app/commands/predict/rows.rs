//! Classifies the rows of tables, a block at a time.

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
};

use super::{
    answered_table::{AnsweredTable, Out},
    answers::Answers,
    arrays::Arrays,
    column_notes::ColumnNotes,
    destination::Destination,
};
use crate::{
    app::{cli::PredictArgs, commands::shared::error::CommandError, view},
    backbone::FeaturesError,
    data::{Column, DataError, Hints, PredictionInput, PredictionRecord, listed_names},
    env::{Cancelled, Env},
    ff::Fidelity,
    model::{Model, bulk::Session},
    store::outputs::{self, Content},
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
    arrays: &mut Arrays,
) -> Result<Option<io::Result<()>>, Cancelled> {
    let model = session.inference().model();
    let hints = Hints { date_order: args.date_order, ..model.spec.hints() };
    let mut written = None;
    // Several text files make one table of answers.
    let at_a_time = if args.out.is_some() { usize::MAX } else { 1 };
    for files in args.files.chunks(at_a_time) {
        let file = &files[0];
        let mut classify = |out: Option<Out<'_>>| {
            let table = PredictionInput::open_all(
                files,
                args.out.as_deref(),
                &model.spec.form.table,
                &hints,
            )?;
            answer_table(session, files, &table, answers, out, arrays)
        };
        let outcome = match Destination::of(args) {
            Some(Destination::Csv(path)) => replace(path, |file| classify(Some(Out::Csv(file)))),
            Some(Destination::Parquet(path)) => {
                replace(path, |file| classify(Some(Out::Parquet(file))))
            }
            Some(Destination::StandardOutput) => classify(Some(Out::StandardOutput)),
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

fn replace(
    path: &Path,
    fill: impl FnOnce(&mut File) -> Result<(), TableError>,
) -> Result<(), TableError> {
    outputs::write(Env::process(), path, Content::Report, |file| {
        fill(file).map_err(io::Error::other)
    })
    .map_err(|error| error.downcast().unwrap_or_else(TableError::Write))
}

/// Answers one row, of which only the texts are given.
pub(super) fn answer_texts(
    model: &Model,
    texts: &[String],
    fidelity: Fidelity,
    answers: &Answers,
) -> Result<(), CommandError> {
    let inputs = &model.spec.form.table;
    let texts = Vec::from_iter(texts.iter().map(String::as_str));
    let missing = vec![f64::NAN; Column::fields(inputs).count()];
    let found = model
        .answer_texts(Env::process(), &missing, &texts, fidelity)
        .map_err(|error| CommandError::Usage(format!("--text: {error}")))?;
    let others = Column::by_source(Column::before_texts(inputs));
    let others = Vec::from_iter(others.map(|column| Column::source(column).to_owned()));
    if !others.is_empty() {
        view::remark(&format!(
            "the other columns count as missing ({}); a table can give them",
            listed_names(&others)
        ));
    }
    answers.print("text", found.outputs(0), None, found.notes[0].in_words().as_deref());
    Ok(())
}

fn answer_table(
    session: &Session<'_>,
    files: &[PathBuf],
    table: &PredictionInput<'_>,
    answers: &mut Answers,
    out: Option<Out<'_>>,
    arrays: &mut Arrays,
) -> Result<(), TableError> {
    let name = if let [file] = files { shown_path(file) } else { "the texts".to_owned() };
    for remark in table.remarks() {
        answers.remark(&format!("{name}: {remark}"));
    }
    for error in table.failures() {
        answers.fail(&name, &error.to_string());
    }

    let mut out = out.map(|out| out.begin::<TableError>(table, answers.form())).transpose()?;
    let mut notes = ColumnNotes::default();
    let mut number = 0_u64;
    session.answer_table(table, |block, found| {
        for PredictionRecord { line, document, sample, .. } in block.records() {
            number += 1;
            let line = document.is_none().then_some(line);
            let name =
                || document.as_deref().map_or_else(|| format!("{name} row {number}"), shown_path);
            let row = match sample {
                Ok(row) => row,
                Err(reason) => {
                    arrays.add_unanswered();
                    match line {
                        Some(line) => answers.print_unanswered(&name(), line, &reason),
                        None => answers.fail(&name(), &format!("{}: {reason}", name())),
                    }
                    continue;
                }
            };

            let outputs = found.outputs(row);
            answers.count(outputs.row, outputs.is_guess());
            arrays.add(outputs, found.embeddings.get(row).map_or(&[], Vec::as_slice));
            notes.add(&found.notes[row], || {
                line.map_or_else(name, |line| format!("{} (line {line})", name()))
            });
            answers.print_row(name, number, outputs, line);
        }
        if let Some(out) = &mut out {
            out.add(block, &found)?;
        }
        Ok::<_, TableError>(())
    })?;

    answers.print_notes(notes);
    Ok(out.map_or(Ok(()), AnsweredTable::finish)?)
}
