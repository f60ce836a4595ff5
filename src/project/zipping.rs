//! A project's data as a zip of folders, which `--data` and other programs read.

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
};

use ffp2p_files::output_file;
use zip::{CompressionMethod, ZipWriter, write::SimpleFileOptions};

use super::{
    classes::SPLITS,
    error::{ProjectError, failed},
    folder::Project,
    names::listed,
};
use crate::{backbone::pooled::is_features, data::table_ending};

impl Project {
    /// Writes `train/CLASS/` and perhaps `test/CLASS/`, or the table. Photos that stayed on other machines are left out.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write_zip(&self, path: &Path) -> Result<(), ProjectError> {
        let mut files =
            vec![(format!("table.{}", table_ending(&self.table_path())), self.table_path())];
        files.retain(|(_, table)| table.exists());
        for class in self.class_folders() {
            for split in SPLITS {
                let folder = self.class_path(split, &class);
                for name in listed(&folder, false).iter().filter(|name| !is_features(name)) {
                    files.push((format!("{split}/{class}/{name}"), folder.join(name)));
                }
            }
        }
        write_zip(path, files).map_err(failed(path))
    }
}

/// Writes a zip of these files, each under its name. Photos are compressed already, so they are only stored.
pub(crate) fn write_zip(path: &Path, files: Vec<(String, PathBuf)>) -> io::Result<()> {
    output_file::replace_with(path, |file: &mut File| {
        let options = SimpleFileOptions::default().compression_method(CompressionMethod::Stored);
        let mut zip = ZipWriter::new(file);
        for (name, source) in files {
            zip.start_file(name, options)?;
            io::copy(&mut File::open(source)?, &mut zip)?;
        }
        Ok(zip.finish().map(drop)?)
    })
}
