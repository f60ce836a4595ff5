//! The file of `predict --embeddings`.
//!
//! Rule: it is replaced only by a complete array. Until then, the rows go to a temporary file, and none stays in memory.

use std::{
    fs::File,
    io::{self, BufWriter, Seek as _, Write as _},
    path::PathBuf,
};

use ffp2p_files::{atomic_file::folder_of, output_file};

use crate::{
    app::{
        cli::PredictArgs,
        commands::shared::{
            checks::{check_new_file, check_writable},
            error::CommandError,
        },
        view,
    },
    model::npy_header,
    spec::Spec,
    text::shown_path,
};

pub(super) struct Embeddings {
    path: PathBuf,
    layer: usize,
    width: usize,
    rows: usize,
    has_answers: bool,
    /// The rows so far, or the first error.
    unfinished: io::Result<BufWriter<File>>,
}

impl Embeddings {
    /// Checks the flags; `None` without `--embeddings`.
    pub(super) fn begin(spec: &Spec, args: &PredictArgs) -> Result<Option<Self>, CommandError> {
        let Some(path) = &args.embeddings else { return Ok(None) };
        check_new_file("--embeddings", path, "npy", args.files.iter().chain([&args.model]))?;
        check_writable("--embeddings", path)?;

        let last = spec.network.top_shard().layer;
        let layer = args.layer.unwrap_or(last);
        if layer > last {
            return Err(CommandError::Usage(format!(
                "--layer {layer}: layers count from 0, and this model's last is {last}"
            )));
        }
        Ok(Some(Self {
            path: path.clone(),
            layer,
            width: spec.network.embedding_width(layer),
            rows: 0,
            has_answers: false,
            unfinished: tempfile::tempfile_in(folder_of(path)).map(BufWriter::new),
        }))
    }

    pub(super) fn layer(&self) -> usize {
        self.layer
    }

    /// A sample without an answer gets NaN, so that the rows stay in step with the answers.
    pub(super) fn add(&mut self, row: Option<&[f32]>) {
        let bytes = match row {
            Some(row) => row.iter().flat_map(|value| value.to_le_bytes()).collect(),
            None => f32::NAN.to_le_bytes().repeat(self.width),
        };
        self.rows += 1;
        self.has_answers |= row.is_some();
        if let Ok(file) = &mut self.unfinished
            && let Err(error) = file.write_all(&bytes)
        {
            self.unfinished = Err(error);
        }
    }

    /// Writes the array, unless no sample had an answer. A table without rows gets an array without rows.
    pub(super) fn finish(self, is_whole_table: bool) -> Result<(), CommandError> {
        let Self { path, layer, width, rows, has_answers, unfinished } = self;
        if !has_answers && !is_whole_table {
            return Ok(());
        }
        let name = shown_path(&path);
        output_file::replace_with(&path, |out| {
            let mut values = unfinished?.into_inner()?;
            values.rewind()?;
            out.write_all(&npy_header("<f4", &[rows, width]))?;
            io::copy(&mut values, out).map(drop)
        })
        .map_err(|error| CommandError::Failed(format!("{name}: {error}")))?;
        view::remark(&format!("the outputs of layer {layer} are in {name}, as {rows} x {width}"));
        Ok(())
    }
}
