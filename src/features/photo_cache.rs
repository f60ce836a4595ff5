//! The features of every photo seen so far, by the photo's hash.
//!
//! They are appended as they are computed, so an interrupted command loses nothing.
//!
//! Rule: each record has a checksum. A damaged record, like any other cache error, only costs time.

use std::{
    fs::File,
    io::{self, BufReader, Read as _, Seek as _, SeekFrom, Write as _},
    path::Path,
};

use ffp2p_files::{claim_private_folder, open_private_file};

use crate::{
    data::{BackboneId, FileHash},
    ff::{ResNet, Rounding},
    folders,
};

/// Raise this when preprocessing or quantisation changes for all photos.
const VERSION: u32 = 1;
const HASH: usize = size_of::<FileHash>();
/// A record is the photo's hash, its features, and the hash of both.
const RECORD: usize = HASH + ResNet::FEATURES + HASH;
/// A larger file starts again empty: two million photos.
const MAX_BYTES: u64 = RECORD as u64 * 2_000_000;

/// The open cache of one backbone. Other processes wait for it, and then find the features there.
pub(super) struct PhotoCache(File);

impl PhotoCache {
    /// It lies among the data sets, so `ffp2p data` lists and removes it.
    pub(super) fn of_user(backbone: &BackboneId) -> io::Result<Self> {
        let key = blake3::hash(
            format!("{VERSION} {} {}", backbone.hash(), Rounding::measured()).as_bytes(),
        );
        let folder = folders::data_sets()?.join(format!("features-{}", &key.to_hex()[..16]));
        claim_private_folder(&folder)?;
        Self::open(&folder.join("content"))
    }

    fn open(path: &Path) -> io::Result<Self> {
        let file = open_private_file(path)?;
        file.lock()?;
        let length = file.metadata()?.len();
        file.set_len(if length > MAX_BYTES { 0 } else { length - length % RECORD as u64 })?;
        Ok(Self(file))
    }

    /// Visits the intact records.
    pub(super) fn read(&self, mut each: impl FnMut(&FileHash, &[u8])) {
        let (mut file, mut record) = (BufReader::new(&self.0), [0; RECORD]);
        if file.rewind().is_err() {
            return;
        }
        while file.read_exact(&mut record).is_ok() {
            let (body, checksum) = record.split_at(RECORD - HASH);
            if let Some((photo, features)) =
                body.split_first_chunk().filter(|_| blake3::hash(body) == *checksum)
            {
                each(photo, features);
            }
        }
    }

    pub(super) fn add(&mut self, photo: &FileHash, features: &[u8]) -> io::Result<()> {
        let mut record = [photo, features].concat();
        record.extend(*blake3::hash(&record).as_bytes());
        self.0.seek(SeekFrom::End(0))?;
        self.0.write_all(&record)
    }
}

/// Overwrites the records with these keys, for every backbone. Records never move, so this needs no lock.
#[cfg(feature = "cli")]
pub(super) fn erase(keys: &std::collections::BTreeSet<FileHash>) {
    let erase = |path: &Path| -> io::Result<()> {
        let mut file = File::options().write(true).open(path)?;
        let (mut records, mut record) = (BufReader::new(File::open(path)?), [0; RECORD]);
        for at in (0..MAX_BYTES).step_by(RECORD) {
            records.read_exact(&mut record)?;
            if record.first_chunk().is_some_and(|key: &FileHash| keys.contains(key)) {
                file.seek(SeekFrom::Start(at))?;
                file.write_all(&[0; RECORD])?;
            }
        }
        Ok(())
    };
    let sets = folders::data_sets().and_then(std::fs::read_dir).into_iter().flatten().flatten();
    for set in sets.filter(|it| it.file_name().as_encoded_bytes().starts_with(b"features-")) {
        // The end of the file is an error too.
        drop(erase(&set.path().join("content")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_and_cut_records_are_skipped() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("content");
        let add = |number: u8| {
            PhotoCache::open(&path)
                .unwrap()
                .add(&[number; HASH], &[number; ResNet::FEATURES])
                .unwrap();
        };
        (1..=3).for_each(add);
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[100] ^= 1;
        std::fs::write(&path, &bytes[..3 * RECORD - 1]).unwrap();
        add(4);
        let mut found = Vec::new();
        PhotoCache::open(&path)
            .unwrap()
            .read(|photo, features| found.push((photo[0], features[511])));
        assert_eq!(found, [(2, 2), (4, 4)]);
    }
}
