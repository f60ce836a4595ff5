//! `predict --sort`: its checks and its summary.

use std::{collections::BTreeMap, io, path::Path};

use crate::{
    app::{cli::PredictArgs, commands::shared::error::CommandError, view::complain},
    data::{counted, listed_names},
    model::{Model, Prediction, Sorter},
    text::{shown_path, thousands},
};

/// A sorting under way.
pub(super) struct Sorting {
    sorter: Sorter,
    out: String,
    /// Whether photos that are there already need their answers all the same.
    answers_all: bool,
    by_folder: BTreeMap<String, u64>,
    /// The number of photos in each folder that an earlier command has sorted.
    earlier: BTreeMap<String, u64>,
    /// The first failure ends the sorting, because a full disk would refuse the rest too.
    failure: Option<io::Error>,
}

/// Whether `path`, which need not exist yet, lies within `folder`.
fn is_within(path: &Path, folder: &Path) -> bool {
    let path = std::path::absolute(path).unwrap_or_default();
    let existing = path.ancestors().find_map(|above| above.canonicalize().ok());
    existing.zip(folder.canonicalize().ok()).is_some_and(|(path, folder)| path.starts_with(folder))
}

fn with_counts(folders: &BTreeMap<String, u64>) -> Vec<String> {
    folders.iter().map(|(folder, count)| format!("{folder} ({})", thousands(*count))).collect()
}

impl Sorting {
    pub(super) fn begin(
        model: &Model,
        args: &PredictArgs,
        out: &Path,
    ) -> Result<Self, CommandError> {
        let refusal =
            |reason: &str| CommandError::Usage(format!("--sort {}: {reason}", shown_path(out)));
        if !model.spec.form.table.is_empty() {
            return Err(refusal("only photos are sorted; for a table, use --out"));
        }
        if args.files.iter().any(|photos| is_within(out, photos) || is_within(photos, out)) {
            return Err(refusal(
                "it overlaps with the photos that are sorted; name a new folder beside them",
            ));
        }
        let sorter = Sorter::open(model, out)
            .map_err(|error| refusal(&format!("{error}; name another folder")))?;
        Ok(Self {
            sorter: sorter.min_confidence(args.min_confidence).links(args.link),
            out: shown_path(out),
            answers_all: args.json || args.out.is_some(),
            by_folder: BTreeMap::new(),
            earlier: BTreeMap::new(),
            failure: None,
        })
    }

    /// Whether a photo needs no answer, because an earlier run has sorted it.
    pub(super) fn skips(&self, path: &Path, file: &[u8]) -> bool {
        !self.answers_all && self.sorter.has(path, file)
    }

    pub(super) fn count_if_sorted(&mut self, path: &Path, file: &[u8]) -> bool {
        let Some(folder) = self.sorter.folder_of(path, file) else { return false };
        *self.earlier.entry(folder).or_default() += 1;
        true
    }

    pub(super) fn place(&mut self, path: &Path, file: &[u8], prediction: &Prediction) {
        if self.failure.is_some() || self.count_if_sorted(path, file) {
            return;
        }
        self.failure = self.sorter.place(path, file, prediction).err();
        *self.by_folder.entry(self.sorter.folder_for(prediction).to_owned()).or_default() += 1;
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// Says what was done. Returns whether there was any photo.
    pub(super) fn finish(mut self) -> Result<bool, CommandError> {
        let out = &self.out;
        if let Some(error) = self.failure {
            let advice = "once that is fixed, the same command resumes from here";
            return Err(CommandError::Failed(format!("--sort {out}: {error}; {advice}")));
        }
        let sorted: u64 = self.by_folder.values().sum();
        let unsure = self.by_folder.remove(Sorter::UNSURE);
        let folders = with_counts(&self.by_folder);
        let mut parts = vec![format!("sorted {} into {out}", counted(sorted as usize, "photo"))];
        if !folders.is_empty() {
            parts[0] += &format!(": {}", listed_names(&folders));
        }
        parts.extend(unsure.map(|count| {
            format!("{} unsure or unfamiliar, in {}", thousands(count), Sorter::UNSURE)
        }));
        let earlier: u64 = self.earlier.values().sum();
        if earlier > 0 {
            let photos = counted(earlier as usize, "photo");
            let folders = listed_names(&with_counts(&self.earlier));
            parts.push(format!("left out {photos} that it had already: {folders}"));
        }
        complain(&parts.join("; "));
        Ok(sorted > 0 || earlier > 0)
    }
}
