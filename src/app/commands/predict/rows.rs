//! Classifies the rows of tables, a block at a time.

use std::{
    io::{self, Write},
    path::Path,
};

use ffp2p_files::output_file;

use super::answers::Answers;
use crate::{
    app::{cli::PredictArgs, view},
    data::{DataError, Hints, PredictionInput},
    model::Model,
    system::pool::Pool,
    text::shown_path,
};

#[derive(Debug, thiserror::Error)]
enum TableError {
    #[error(transparent)]
    Read(#[from] DataError),
    #[error(transparent)]
    Write(#[from] io::Error),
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
            Err(TableError::Read(error)) => answers.fail(&shown_path(file), &error.to_string()),
        }
    }
    written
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
        let found = model.probabilities(block.samples(), pool);
        for (row, probabilities) in found.rows().into_iter().enumerate() {
            number += 1;
            answers.print(
                &format!("{name} row {number}"),
                probabilities,
                Some(block.line(row)),
                block.note(row),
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
