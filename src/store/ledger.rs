//! A run's ledger, as a file beside its checkpoints.
//!
//! Each line is a page that adds to those before it. The file is rewritten as one line once it has doubled, so a change
//! costs the same however long the run has been.

use std::{
    io::Write as _,
    path::{Path, PathBuf},
};

use ffp2p_files::{append_to_private_file, sync};
use ffp2p_proto::Page;

use super::{
    error::StoreError,
    files::{io, quarantine_unless, read_small, write_atomic},
};

const LEDGER: &str = "ledger.json";

/// The largest ledger or seal that is read, in bytes. That is enough for checks of 100,000 chapters.
pub(crate) const MAX_LEDGER_BYTES: u64 = 256 << 20;

/// The bytes that may be appended even to a short file.
const LEAST_ROOM: usize = 1 << 18;

/// Whether nodes have trained in this run's folder.
pub(super) fn has_ledger(run: &Path) -> bool {
    run.join(LEDGER).is_file()
}

/// The ledger in a run's folder. To go on without a damaged one would waive its open checks.
pub(crate) fn read_ledger(run: &Path) -> Result<Option<Page>, StoreError> {
    if !has_ledger(run) {
        return Ok(None);
    }
    let path = run.join(LEDGER);
    let bytes = read_small(&path, MAX_LEDGER_BYTES).unwrap_or_default();
    // A crash may have cut the last append short. No checkpoint rests on it, because the ledger is written first.
    let end = bytes.iter().rposition(|byte| *byte == b'\n').unwrap_or(bytes.len());

    let mut ledger = Page::default();
    for line in bytes[..end].split(|byte| *byte == b'\n') {
        ledger.append(serde_json::from_slice(line).map_err(|error| StoreError::Database {
            path: path.clone(),
            reason: format!("the record of the run's checks is damaged ({error})"),
        })?);
    }
    Ok(Some(ledger))
}

/// Writes a ledger page by page. The first page replaces the file.
pub(super) struct LedgerFile {
    path: PathBuf,
    whole: Page,
    /// The bytes that may be appended before the file is rewritten.
    room: usize,
}

impl LedgerFile {
    pub(super) fn new(run: &Path) -> Self {
        Self { path: run.join(LEDGER), whole: Page::default(), room: 0 }
    }

    /// The page is durable when this returns.
    pub(super) fn add(&mut self, page: Page) -> Result<(), StoreError> {
        let line = self.line(&page)?;
        self.whole.append(page);
        if line.len() <= self.room && self.path.is_file() {
            self.room -= line.len();
            let mut file = append_to_private_file(&self.path).map_err(io(&self.path))?;
            return file.write_all(&line).and_then(|()| sync::data(&file)).map_err(io(&self.path));
        }

        let line = self.line(&self.whole)?;
        self.room = line.len().max(LEAST_ROOM);
        quarantine_unless(&self.path, std::fs::Metadata::is_file)?;
        write_atomic(&self.path, &line)
    }

    fn line(&self, page: &Page) -> Result<Vec<u8>, StoreError> {
        let mut line = serde_json::to_vec(page).map_err(|error| io(&self.path)(error.into()))?;
        line.push(b'\n');
        Ok(line)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use ffp2p_proto::Tally;

    use super::*;

    fn page(step: u64) -> Page {
        Page { tally: Tally { covered: vec![step; 200], ..Tally::default() }, receipts: Vec::new() }
    }

    #[test]
    fn the_file_has_the_latest_page_and_stays_short() {
        let run = tempfile::tempdir().unwrap();
        let mut file = LedgerFile::new(run.path());
        for step in 10_000..10_300 {
            file.add(page(step)).unwrap();
        }
        assert_eq!(read_ledger(run.path()).unwrap(), Some(page(10_299)));
        let lines = fs::read_to_string(run.path().join(LEDGER)).unwrap().lines().count();
        assert!((2..150).contains(&lines), "{lines}");
    }

    #[test]
    fn an_append_that_was_cut_short_is_dropped_and_other_damage_is_an_error() {
        let run = tempfile::tempdir().unwrap();
        let path = run.path().join(LEDGER);
        let mut file = LedgerFile::new(run.path());
        file.add(page(1)).unwrap();
        file.add(page(2)).unwrap();
        let bytes = fs::read(&path).unwrap();

        fs::write(&path, &bytes[..bytes.len() - 9]).unwrap();
        assert_eq!(read_ledger(run.path()).unwrap(), Some(page(1)));
        LedgerFile::new(run.path()).add(page(3)).unwrap();
        assert_eq!(read_ledger(run.path()).unwrap(), Some(page(3)));
        for damaged in [&bytes[9..], &bytes[..9], &[]] {
            fs::write(&path, damaged).unwrap();
            read_ledger(run.path()).unwrap_err();
        }
    }
}
