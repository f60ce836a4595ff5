//! The files of `predict --embeddings` and `--outputs`.
//!
//! Rule: each is replaced only by a complete array. Until then, the rows go to a temporary file, and none stays in memory.

use std::{
    fs::File,
    io::{self, BufWriter, Seek as _, Write as _},
    path::{Path, PathBuf},
};

use ffp2p_files::atomic_file::folder_of;

use crate::{
    app::{
        cli::PredictArgs,
        commands::shared::{checks::check_file_of_type, error::CommandError},
        view,
    },
    env::Env,
    model::{AnswerForm, Outputs, npy_header},
    spec::Spec,
    store::outputs::{Content, write},
    text::shown_path,
};

struct ArrayFile {
    path: PathBuf,
    width: usize,
    /// The rows so far, or the first error.
    unfinished: io::Result<BufWriter<File>>,
}

impl ArrayFile {
    fn new(flag: &str, path: &Path, width: usize) -> Result<Self, CommandError> {
        check_file_of_type(flag, path, "npy")?;
        let unfinished = tempfile::tempfile_in(folder_of(path)).map(BufWriter::new);
        Ok(Self { path: path.to_owned(), width, unfinished })
    }

    fn add(&mut self, row: impl Iterator<Item = u8>) {
        if let Ok(file) = &mut self.unfinished
            && let Err(error) = file.write_all(&Vec::from_iter(row))
        {
            self.unfinished = Err(error);
        }
    }

    /// `element` is NumPy's name of the type, and `content` says what the rows are.
    fn finish(self, element: &str, rows: usize, content: &str) -> Result<(), CommandError> {
        let Self { path, width, unfinished } = self;
        let name = shown_path(&path);
        write(Env::process(), &path, Content::Report, |out| {
            let mut values = unfinished?.into_inner()?;
            values.rewind()?;
            out.write_all(&npy_header(element, &[rows, width]))?;
            io::copy(&mut values, out).map(drop)
        })
        .map_err(|error| CommandError::Failed(format!("{name}: {error}")))?;
        view::remark(&format!("{content} are in {name}, as {rows} x {width}"));
        Ok(())
    }
}

pub(super) struct Arrays {
    form: AnswerForm,
    /// The layer and its file.
    embeddings: Option<(usize, ArrayFile)>,
    outputs: Option<ArrayFile>,
    rows: usize,
    has_answers: bool,
}

impl Arrays {
    /// Checks the flags.
    pub(super) fn begin(spec: &Spec, args: &PredictArgs) -> Result<Self, CommandError> {
        let form = AnswerForm::new(spec, None);
        let outputs = args.outputs.as_deref();
        let outputs = outputs.map(|path| ArrayFile::new("--outputs", path, form.output_count()));
        let mut arrays = Self {
            outputs: outputs.transpose()?,
            form,
            embeddings: None,
            rows: 0,
            has_answers: false,
        };
        let Some(path) = &args.embeddings else { return Ok(arrays) };

        let last = spec.network.top_shard().layer;
        let layer = args.layer.unwrap_or(last);
        if layer > last {
            return Err(CommandError::Usage(format!(
                "--layer {layer}: layers count from 0, and this model's last is {last}"
            )));
        }
        let width = spec.network.embedding_width(layer);
        arrays.embeddings = Some((layer, ArrayFile::new("--embeddings", path, width)?));
        Ok(arrays)
    }

    pub(super) fn embedded_layer(&self) -> Option<usize> {
        self.embeddings.as_ref().map(|(layer, _)| *layer)
    }

    pub(super) fn add(&mut self, outputs: Outputs<'_>, embedding: &[f32]) {
        self.rows += 1;
        self.has_answers = true;
        if let Some(file) = &mut self.outputs {
            file.add(self.form.outputs(outputs).into_iter().flat_map(f64::to_le_bytes));
        }
        if let Some((_, file)) = &mut self.embeddings {
            file.add(embedding.iter().flat_map(|value| value.to_le_bytes()));
        }
    }

    /// A sample without an answer gets NaN, so that the rows stay in step with the answers.
    pub(super) fn add_unanswered(&mut self) {
        self.rows += 1;
        if let Some(file) = &mut self.outputs {
            file.add(f64::NAN.to_le_bytes().repeat(file.width).into_iter());
        }
        if let Some((_, file)) = &mut self.embeddings {
            file.add(f32::NAN.to_le_bytes().repeat(file.width).into_iter());
        }
    }

    /// Writes the arrays, unless no sample had an answer. A table without rows gets arrays without rows.
    pub(super) fn finish(self, is_whole_table: bool) -> Result<(), CommandError> {
        if !self.has_answers && !is_whole_table {
            return Ok(());
        }
        if let Some(file) = self.outputs {
            file.finish("<f8", self.rows, "the outputs")?;
        }
        if let Some((layer, file)) = self.embeddings {
            file.finish("<f4", self.rows, &format!("the outputs of layer {layer}"))?;
        }
        Ok(())
    }
}
