//! The answers of one model, by the hash of each sample. With them `predict` resumes.
//!
//! Rule: a helper's answer counts only for a job that audits no more than the one that received it.

use std::{
    io,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use ffp2p_files::open_private_file;
use ffp2p_proto::Hash;

use super::{
    files::{ANSWER_JOURNAL, HELPER_JOURNAL, scratch_folder},
    journal_folder::JournalFolder,
};
use crate::{
    data::{FileHash, Journal},
    env::Env,
    ff::{Fidelity, Rounding},
};

const PREFIX: &str = "answers-";

/// A larger journal starts again empty. Its bytes take disk space, and its keys take memory.
const MAX_BYTES: u64 = 4 << 30;
const MAX_ANSWERS: usize = 8_000_000;

/// The share of audits that an answer of this machine is worth.
pub(crate) const VERIFIED_PERCENT: u64 = 100;

pub(crate) struct AnswerJournal {
    /// `None` if it ends with the process.
    folder: Option<JournalFolder>,
    own: Journal,
    of_helpers: Journal,
    audit_percent: u64,
    is_durable: AtomicBool,
}

fn key_of(sample: &FileHash) -> u128 {
    u128::from_le_bytes(sample.first_chunk().copied().unwrap_or_default())
}

fn fidelity_key(fidelity: Fidelity) -> &'static str {
    match fidelity {
        Fidelity::Fast => "Fast",
        Fidelity::Precise => "Precise",
    }
}

impl AnswerJournal {
    /// `model` is the hash of its whole file.
    pub(crate) fn open(
        env: &Env,
        model: Hash,
        fidelity: Fidelity,
        audit_percent: u64,
    ) -> io::Result<Self> {
        // Another version may correct an answer.
        let version = env!("CARGO_PKG_VERSION");
        let key = format!("{version} {model} {} {}", fidelity_key(fidelity), Rounding::measured());
        let folder = JournalFolder::new(env, PREFIX, key.as_bytes())?;
        folder.claim(env)?;
        let files = ANSWER_JOURNAL.into_iter().chain(HELPER_JOURNAL);
        let bytes: u64 =
            files.flat_map(|name| folder.file(name).metadata()).map(|file| file.len()).sum();

        let this = Self {
            own: folder.journal(ANSWER_JOURNAL)?,
            of_helpers: folder.journal(HELPER_JOURNAL)?,
            folder: Some(folder),
            is_durable: true.into(),
            audit_percent: audit_percent.min(VERIFIED_PERCENT),
        };
        if bytes > MAX_BYTES || this.own.count() + this.of_helpers.count() > MAX_ANSWERS {
            this.clear(&this.own, ANSWER_JOURNAL)?;
            this.forget_helpers()?;
        }
        Ok(this)
    }

    pub(crate) fn temporary(env: &Env) -> Self {
        let folder = scratch_folder(env);
        Self {
            folder: None,
            is_durable: false.into(),
            own: Journal::temporary(&folder),
            of_helpers: Journal::temporary(&folder),
            audit_percent: 0,
        }
    }

    pub(crate) fn get(&self, sample: &FileHash) -> Option<Vec<u8>> {
        let key = key_of(sample);
        let (audit_percent, answer) = self.own.read(key).or_else(|| self.of_helpers.read(key))?;
        (audit_percent >= self.audit_percent).then_some(answer)
    }

    /// An answer that cannot be kept is computed again when it is needed.
    pub(crate) fn add_own(&self, sample: &FileHash, answer: &[u8]) {
        drop(self.add(&self.own, sample, VERIFIED_PERCENT, answer));
    }

    pub(crate) fn add_of_helper(&self, sample: &FileHash, answer: &[u8]) -> io::Result<()> {
        self.add(&self.of_helpers, sample, self.audit_percent, answer)
    }

    fn add(
        &self,
        to: &Journal,
        sample: &FileHash,
        audit_percent: u64,
        answer: &[u8],
    ) -> io::Result<()> {
        let is_on_disk = to.write(key_of(sample), audit_percent, answer);
        self.is_durable.fetch_and(matches!(is_on_disk, Ok(true)), Relaxed);
        is_on_disk.map(drop)
    }

    /// Whether all answers so far will outlast the process.
    pub(crate) fn is_durable(&self) -> bool {
        self.is_durable.load(Relaxed)
    }

    pub(crate) fn forget_helpers(&self) -> io::Result<()> {
        self.clear(&self.of_helpers, HELPER_JOURNAL)
    }

    /// Emptying its files works on a full disk, and also holds for other processes.
    fn clear(&self, journal: &Journal, files: [&str; 2]) -> io::Result<()> {
        journal.forget_keys();
        let Some(folder) = &self.folder else { return Ok(()) };
        for name in files {
            open_private_file(&folder.file(name))?.set_len(0)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(unix)]
    #[test]
    fn a_journal_of_too_many_bytes_starts_again() {
        let cache = tempfile::tempdir().unwrap();
        let env = Env::for_job(None, Some(cache.path()), &Default::default());
        let open = || AnswerJournal::open(&env, Hash([1; 32]), Fidelity::Precise, 0).unwrap();
        let journal = open();
        journal.add_own(&[2; 32], b"answer");
        assert_eq!(open().get(&[2; 32]).unwrap(), b"answer");

        // The file is sparse.
        let records = open_private_file(&journal.folder.unwrap().file(ANSWER_JOURNAL[1])).unwrap();
        records.set_len(MAX_BYTES).unwrap();
        assert_eq!((open().get(&[2; 32]), records.metadata().unwrap().len()), (None, 0));
    }

    #[test]
    fn fidelities_keep_their_keys() {
        assert_eq!([Fidelity::Fast, Fidelity::Precise].map(fidelity_key), ["Fast", "Precise"]);
    }
}
