//! Puts photos into a folder for each class.
//!
//! Rule: no original is ever moved, changed or replaced, and a photo appears whole or not at all.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::{OsStr, OsString},
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use ffp2p_files::atomic_file;

use super::{Prediction, bulk::STANDARD_INPUT};
use crate::{
    data::{ORIGINS_FILE, Spreadsheet, UNSURE_FOLDER, missing_ending},
    model::trained_network::Model,
    system::file_names::{class_folder, file_name},
    text::folded,
};

/// How the name of a file begins while it is being written.
const UNFINISHED: &str = ".ffp2p-unfinished-";

/// A folder of sorted photos, which an interrupted sorting can go on filling.
///
/// ```no_run
/// # fn example(model: &ffp2p::model::Model) -> Result<(), Box<dyn std::error::Error>> {
/// let mut sorter = ffp2p::model::Sorter::open(model, "sorted".as_ref())?;
/// let file = std::fs::read("photo.jpg")?;
/// sorter.place("photo.jpg".as_ref(), &file, &model.predict_encoded("photo.jpg", &file)?)?;
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct Sorter {
    out: PathBuf,
    classes: Vec<String>,
    /// The folder of each label.
    folders: Vec<String>,
    min_confidence: f32,
    links: bool,
    /// The files that are there, by their names without case.
    placed: BTreeMap<String, Vec<PathBuf>>,
}

/// A folder for each class. No two are alike, even on a file system that ignores case.
fn distinct_folders(classes: &[String]) -> Vec<String> {
    let mut taken = BTreeSet::from([folded(Sorter::UNSURE), folded(ORIGINS_FILE)]);
    let folders = classes.iter().map(|class| {
        let mut folder = class_folder(class);
        while folder.is_empty() || !taken.insert(folded(&folder)) {
            folder.push('_');
        }
        folder
    });
    folders.collect()
}

/// A photo's own name, and the one that it gets if another photo has taken that.
fn names_for(source: &Path, file: &[u8]) -> [OsString; 2] {
    let real = source.file_name().unwrap_or_default();
    let mut own = match file_name(&real.to_string_lossy()) {
        valid if valid.is_empty() || source == STANDARD_INPUT => PathBuf::from("photo"),
        // Bytes that are no UTF-8 stay as they are.
        valid if valid == real.to_string_lossy() => real.into(),
        valid => valid.into(),
    };
    // Without an ending, no command would find the photo in its folder.
    if let Some(ending) = missing_ending(own.as_os_str().as_encoded_bytes(), file) {
        own.as_mut_os_string().push(format!(".{ending}"));
    }

    let mut other = own.file_stem().unwrap_or_default().to_owned();
    other.push(format!("-{}", &blake3::hash(file).to_hex()[..12]));
    other.extend(own.extension().into_iter().flat_map(|extension| [".".as_ref(), extension]));
    [own.into(), other]
}

fn key(name: &OsStr) -> String {
    folded(&name.to_string_lossy())
}

fn has_content(path: &Path, file: &[u8]) -> bool {
    path.metadata().is_ok_and(|found| found.len() == file.len() as u64)
        && fs::read(path).is_ok_and(|found| found == file)
}

impl Sorter {
    /// The folder for photos that the model is unsure of, or that are unlike those of its training.
    pub const UNSURE: &str = UNSURE_FOLDER;

    /// The default of [`Sorter::min_confidence`].
    pub const MIN_CONFIDENCE: f32 = 0.7;

    /// Creates the folder `out` if need be, and finds the photos that it has.
    ///
    /// # Errors
    /// If it cannot be created or read.
    pub fn open(model: &Model, out: &Path) -> io::Result<Self> {
        Self::for_classes(&model.spec.form.names(model.spec.network.classes), out)
    }

    fn for_classes(classes: &[String], out: &Path) -> io::Result<Self> {
        fs::create_dir_all(out)?;
        let mut sorter = Self {
            out: out.to_owned(),
            classes: classes.to_vec(),
            folders: distinct_folders(classes),
            min_confidence: Self::MIN_CONFIDENCE,
            links: false,
            placed: BTreeMap::new(),
        };
        for entry in fs::read_dir(out)?.flatten() {
            if entry.file_name().to_string_lossy().starts_with(UNFINISHED) {
                fs::remove_file(entry.path())?;
            }
            for file in fs::read_dir(entry.path()).into_iter().flatten().flatten() {
                sorter.record(file.path());
            }
        }
        Ok(sorter)
    }

    /// A photo whose class has a lower probability goes to [`Sorter::UNSURE`].
    #[must_use]
    pub fn min_confidence(self, min_confidence: f32) -> Self {
        Self { min_confidence, ..self }
    }

    /// Makes hard links, which take no room, wherever the file system allows that.
    #[must_use]
    pub fn links(self, links: bool) -> Self {
        Self { links, ..self }
    }

    fn record(&mut self, path: PathBuf) {
        let name = key(path.file_name().unwrap_or_default());
        self.placed.entry(name).or_default().push(path);
    }

    /// Whether this photo is in any of the folders already, be it that somebody has moved it to another.
    #[must_use]
    pub fn has(&self, source: &Path, file: &[u8]) -> bool {
        self.find(source, file).is_some()
    }

    /// The name of the folder that has this photo already.
    pub(crate) fn folder_of(&self, source: &Path, file: &[u8]) -> Option<String> {
        let folder = self.find(source, file)?.parent().and_then(Path::file_name);
        Some(folder.unwrap_or_default().to_string_lossy().into_owned())
    }

    fn find(&self, source: &Path, file: &[u8]) -> Option<&PathBuf> {
        let names = names_for(source, file);
        let mut alike = names.iter().filter_map(|name| self.placed.get(&key(name))).flatten();
        alike.find(|path| has_content(path, file))
    }

    /// The name of the folder in which a photo with this answer belongs.
    #[must_use]
    pub fn folder_for(&self, prediction: &Prediction) -> &str {
        let is_sure =
            prediction.confidence() >= self.min_confidence && !prediction.is_out_of_distribution;
        match self.folders.get(prediction.label) {
            Some(folder) if is_sure => folder,
            _ => Self::UNSURE,
        }
    }

    /// Puts the bytes of a photo into its folder, unless [`Sorter::has`] them. `source` gives the name, and need not exist.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn place(&mut self, source: &Path, file: &[u8], prediction: &Prediction) -> io::Result<()> {
        if self.has(source, file) {
            return Ok(());
        }
        let mut target = self.free_place(self.folder_for(prediction), source, file)?;
        if let Some(name) =
            target.file_name().filter(|name| name.to_str().is_none() && !self.accepts(name))
        {
            target = target.with_file_name(&*name.to_string_lossy());
        }
        // First, so that no photo is ever without its origin.
        self.note_origin(&target, source, prediction)?;
        // A link to a symbolic link could point nowhere.
        let original = source.canonicalize().ok().filter(|path| has_content(path, file));
        let is_linked = self.links
            && original.as_ref().is_some_and(|path| fs::hard_link(path, &target).is_ok());
        if !is_linked {
            self.copy(file, original.as_deref(), &target)?;
        }
        self.record(target);
        Ok(())
    }

    /// Moves a sorted photo to the class that a person has chosen.
    pub(crate) fn correct(&mut self, source: &Path, file: &[u8], class: &str) -> io::Result<()> {
        let found = self.find(source, file).cloned().ok_or(io::ErrorKind::NotFound)?;
        let label = self.classes.iter().position(|name| name == class).unwrap_or_else(|| {
            self.classes.push(class.to_owned());
            self.folders = distinct_folders(&self.classes);
            self.classes.len() - 1
        });
        if found.parent() == Some(&self.out.join(&self.folders[label])) {
            return Ok(());
        }
        let target = self.free_place(&self.folders[label], source, file)?;
        atomic_file::rename(&found, &target)?;
        for alike in self.placed.values_mut() {
            alike.retain(|path| *path != found);
        }
        self.record(target);
        Ok(())
    }

    /// Asks the disk too, because exFAT and some shares have no rename that refuses to replace.
    fn free_place(&self, folder: &str, source: &Path, file: &[u8]) -> io::Result<PathBuf> {
        let folder = self.out.join(folder);
        fs::create_dir_all(&folder)?;
        let name = names_for(source, file).into_iter().find(|name| {
            let mut alike = self.placed.get(&key(name)).into_iter().flatten();
            alike.all(|path| path.parent() != Some(&folder))
                && folder.join(name).symlink_metadata().is_err()
        });
        Ok(folder.join(name.ok_or(io::ErrorKind::AlreadyExists)?))
    }

    /// Many file systems take only names that are UTF-8.
    fn accepts(&self, name: &OsStr) -> bool {
        tempfile::Builder::new().prefix(UNFINISHED).suffix(name).tempfile_in(&self.out).is_ok()
    }

    fn note_origin(&self, target: &Path, source: &Path, prediction: &Prediction) -> io::Result<()> {
        let mut file =
            File::options().append(true).create(true).open(self.out.join(ORIGINS_FILE))?;
        let mut rows = Spreadsheet::continued(b',');
        if file.metadata()?.len() == 0 {
            rows = Spreadsheet::new(b',');
            rows.row(["file", "origin", "prediction", "confidence"]);
        }
        let origin = std::path::absolute(source).unwrap_or_else(|_| source.to_owned());
        let paths = [target.trim_prefix(&self.out), &origin];
        let paths = paths.map(|path| Spreadsheet::text(&path.to_string_lossy()).into_owned());
        rows.row(
            paths
                .into_iter()
                .chain(Spreadsheet::answer(&prediction.class, prediction.confidence())),
        );
        file.write_all(&rows.finish())
    }

    fn copy(&self, file: &[u8], original: Option<&Path>, target: &Path) -> io::Result<()> {
        let mut copy = tempfile::Builder::new()
            .prefix(UNFINISHED)
            .make_in(&self.out, |path| File::create_new(path))?;
        copy.write_all(file)?;
        if let Some(time) = original.and_then(|path| path.metadata().ok()?.modified().ok()) {
            // Some file systems refuse, and the photo matters more than its date.
            let _ = copy.as_file().set_modified(time);
        }
        atomic_file::rename(copy.into_temp_path(), target)
    }

    /// Each sorted photo: its path below the folder, with a `/`, and its file.
    pub(crate) fn files(&self) -> Vec<(String, PathBuf)> {
        let named = self.placed.values().flatten().filter_map(|path| {
            let folder = path.parent()?.file_name()?.to_string_lossy();
            Some((format!("{folder}/{}", path.file_name()?.to_string_lossy()), path.clone()))
        });
        named.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(label: usize, confidence: f32, is_out_of_distribution: bool) -> Prediction {
        let probabilities = vec![confidence; 2];
        Prediction {
            label,
            class: String::new(),
            probabilities,
            is_out_of_distribution,
            labels: Vec::new(),
            number: None,
            note: None,
        }
    }

    #[test]
    fn any_class_gets_a_folder_of_its_own_below_the_output() {
        let classes = ["Cat", "cat", "../up", "..", "", "_UNSURE", "nul"].map(str::to_owned);
        let expected = ["Cat", "cat_", "%2E.%2Fup", "%2E%2E", "_", "_UNSURE_", "%6Eul"];
        assert_eq!(distinct_folders(&classes), expected);
    }

    #[test]
    fn a_photo_without_an_ending_gets_that_of_its_format() {
        let names = ["rows.parquet/3", "-", "scan.2024", "a.jpg"]
            .map(|source| names_for(source.as_ref(), b"GIF89a"));
        assert_eq!(
            names.clone().map(|[own, _]| own),
            ["3.gif", "photo.gif", "scan.2024.gif", "a.jpg"]
        );
        assert!(names[0][1].to_string_lossy().ends_with(".gif"));
    }

    #[test]
    fn nothing_is_replaced_and_a_second_run_adds_only_what_is_missing() {
        let out = tempfile::tempdir().unwrap();
        let out = out.path();
        let open = || Sorter::for_classes(&["a".to_owned(), "b".to_owned()], out).unwrap();
        let mut sorter = open();
        for (path, file, prediction) in [
            ("one/1.jpg", "first", answer(0, 0.9, false)),
            ("two/1.JPG", "second", answer(0, 0.9, false)),
            ("2.jpg", "unsure", answer(1, 0.6, false)),
            ("3.jpg", "unfamiliar", answer(1, 0.9, true)),
        ] {
            sorter.place(path.as_ref(), file.as_bytes(), &prediction).unwrap();
        }
        assert_eq!(fs::read(out.join("a/1.jpg")).unwrap(), b"first");
        assert!(out.join("_unsure/3.jpg").exists() && sorter.files().len() == 4);

        fs::rename(out.join("_unsure/2.jpg"), out.join("a/2.jpg")).unwrap();
        let unfinished = out.join(format!("{UNFINISHED}x"));
        fs::write(&unfinished, "half").unwrap();
        let mut sorter = open();
        assert!(
            sorter.has("two/1.JPG".as_ref(), b"second") && !sorter.has("1.jpg".as_ref(), b"third")
        );
        sorter.place("2.jpg".as_ref(), b"unsure", &answer(1, 0.6, false)).unwrap();
        assert!(sorter.files().len() == 4 && !unfinished.exists());
        let origins = fs::read_to_string(out.join(ORIGINS_FILE)).unwrap();
        assert!(origins.lines().count() == 5 && origins.contains("two"), "{origins}");

        sorter.correct("3.jpg".as_ref(), b"unfamiliar", "new").unwrap();
        assert!(out.join("new/3.jpg").exists() && !out.join("_unsure/3.jpg").exists());
        assert_eq!(sorter.files().len(), 4);
    }
}
