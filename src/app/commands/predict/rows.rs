//! Classifies the rows of tables, a block at a time.

use std::{
    io::{self, Write},
    path::Path,
};

use ffp2p_files::output_file;

use super::answers::Answers;
use crate::{
    app::{cli::PredictArgs, commands::shared::error::CommandError, view},
    backbone::FeaturesError,
    data::{Column, DataError, Hints, PredictionInput, listed_names},
    model::{Model, RowAnswers},
    system::pool::Pool,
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
}

/// Returns how writing `--out` went, if there was anything to write.
pub(super) fn answer(
    model: &Model,
    args: &PredictArgs,
    pool: &Pool,
    answers: &mut Answers,
) -> Option<io::Result<()>> {
    let hints = Hints { date_order: args.date_order, ..model.spec.hints() };
    let mut written = None;
    for file in &args.files {
        let classify =
            |out: Option<&mut dyn Write>| answer_table(model, file, &hints, pool, answers, out);
        let outcome = match &args.out {
            Some(path) => {
                output_file::replace_with(path, |out| classify(Some(out)).map_err(io::Error::other))
                    .map_err(|error| error.downcast().unwrap_or_else(TableError::Write))
            }
            None => classify(None),
        };
        match outcome {
            Ok(()) => written = Some(Ok(())),
            Err(TableError::Write(error)) => written = Some(Err(error)),
            Err(TableError::Read(error @ DataError::Absent { .. }))
                if model.spec.form.has_texts() =>
            {
                answers.fail(&shown_path(file), &format!("{error} (a sentence goes after --text)"))
            }
            Err(error) => answers.fail(&shown_path(file), &error.to_string()),
        }
    }
    written
}

/// One row, of which only the texts are given.
pub(super) fn answer_texts(
    model: &Model,
    texts: &[String],
    answers: &Answers,
) -> Result<(), CommandError> {
    let inputs = &model.spec.form.table;
    let texts = Vec::from_iter(texts.iter().map(String::as_str));
    let missing = vec![f64::NAN; Column::fields(inputs).count()];
    let (prediction, note) = model
        .answer_texts(&missing, &texts)
        .map_err(|error| CommandError::Usage(format!("--text: {error}")))?;
    let others = Column::by_source(Column::before_texts(inputs));
    let others = Vec::from_iter(others.map(|column| Column::source(column).to_owned()));
    if !others.is_empty() {
        view::remark(&format!(
            "the other columns count as missing ({}); a table can give them",
            listed_names(&others)
        ));
    }
    answers.print("text", (&prediction.probabilities).into(), None, note.as_deref());
    Ok(())
}

fn answer_table(
    model: &Model,
    file: &Path,
    hints: &Hints,
    pool: &Pool,
    answers: &Answers,
    mut out: Option<&mut dyn Write>,
) -> Result<(), TableError> {
    let name = shown_path(file);
    let table = PredictionInput::open(file, &model.spec.form.table, hints)?;
    table.remarks().iter().for_each(|remark| view::remark(&format!("{name}: {remark}")));
    if let Some(out) = &mut out {
        out.write_all(&table.answered_header(answers.top()))?;
    }
    let mut number = 0_u64;
    table.each_block(|block| {
        let RowAnswers { probabilities: found, notes } = model.answer_block(block, pool)?;
        for (row, probabilities) in found.rows().into_iter().enumerate() {
            number += 1;
            answers.print(
                &block
                    .document(row)
                    .map_or_else(|| format!("{name} row {number}"), |path| shown_path(&path)),
                probabilities,
                block.document(row).is_none().then(|| block.line(row)),
                notes[row].as_deref(),
            );
        }
        if let Some(out) = &mut out {
            out.write_all(
                &block.answered(found.rows().into_iter().map(|row| answers.ranked(row))),
            )?;
        }
        Ok(())
    })
}
