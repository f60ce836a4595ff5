//! What a machine knows of a room, and how one code replaces another. Performs no I/O.
//!
//! As text, a record begins with the code, so that `--secret=FILE` can read it.

use std::collections::BTreeSet;

use ffp2p_proto::Hash;
use serde::{Deserialize, Serialize};

use super::code::Code;
use crate::access::machine::MachineId;

/// The latest codes that a record recognises as replaced.
pub(crate) const MAX_FORMER: usize = 64;

pub(crate) const MAX_REMOVED: usize = 256;

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) code: Code,
    /// The keys of the codes that were replaced, the oldest first.
    pub(super) former: Vec<Hash>,
    /// The machines that have a former code, and must not be told this one.
    pub(super) removed: BTreeSet<MachineId>,
}

/// A new code, on its way from member to member.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Renewal {
    pub(crate) code: String,
    pub(crate) former: Vec<Hash>,
    pub(crate) removed: Vec<[u8; 32]>,
}

impl Record {
    pub(super) fn new(code: Code) -> Self {
        Self { code, former: Vec::new(), removed: BTreeSet::new() }
    }

    /// Whether this is the key of the room's code, or of a former one.
    pub(super) fn knows(&self, key: Hash) -> bool {
        self.code.key() == key || self.former.contains(&key)
    }

    pub(super) fn renewed(&self, code: Code, removed: BTreeSet<MachineId>) -> Self {
        let mut former = self.former.clone();
        former.push(self.code.key());
        former.drain(..former.len().saturating_sub(MAX_FORMER));
        Self { code, former, removed }
    }

    /// Whether `code`, which has replaced the `former` ones, also replaces this record's. If two members renew a code
    /// at once, the greater key wins everywhere.
    pub(super) fn yields_to(&self, code: &Code, former: &[Hash]) -> bool {
        if self.knows(code.key()) {
            return false;
        }
        former.contains(&self.code.key()) || (self.is_rival(former) && code.key() > self.code.key())
    }

    /// Whether a code with these `former` ones has replaced the same code as this record's.
    pub(super) fn is_rival(&self, former: &[Hash]) -> bool {
        !former.is_empty() && former.last() == self.former.last()
    }

    pub(super) fn renewal(&self) -> Renewal {
        Renewal {
            code: self.code.text().to_owned(),
            former: self.former.clone(),
            removed: self.removed.iter().map(|machine| machine.0).collect(),
        }
    }

    pub(super) fn to_text(&self) -> String {
        let mut lines = vec![self.code.text().to_owned()];
        lines.extend(self.former.iter().map(|key| format!("former {key}")));
        lines.extend(self.removed.iter().map(|machine| format!("removed {machine}")));
        lines.join("\n") + "\n"
    }

    /// The code alone is a record too, so that an administrator can write the file.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let code = Code::new(lines.next()?).ok()?;
        let mut record = Self::new(code);
        for line in lines.filter(|line| !line.trim().is_empty()) {
            let (name, value) = line.split_once(' ')?;
            let value = Hash::from_hex(value)?;
            match name {
                "former" => record.former.push(value),
                "removed" => _ = record.removed.insert(MachineId(value.0)),
                _ => return None,
            }
        }
        let is_bounded = record.former.len() <= MAX_FORMER && record.removed.len() <= MAX_REMOVED;
        is_bounded.then_some(record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn renewed(record: &Record) -> Record {
        record.renewed(Code::generate().unwrap(), BTreeSet::from([MachineId([7; 32])]))
    }

    fn first() -> Record {
        Record::new(Code::generate().unwrap())
    }

    #[test]
    fn a_record_survives_as_text() {
        let record = renewed(&renewed(&first()));
        assert!(Record::parse(&record.to_text()) == Some(record.clone()));
        assert_eq!(Record::parse(record.code.text()).unwrap().code, record.code);
        for damaged in ["", "short", "long enough\nformer 12", "long enough\nwhat"] {
            assert!(Record::parse(damaged).is_none(), "{damaged}");
        }
    }

    #[test]
    fn all_members_settle_on_one_code_in_any_order() {
        let yields = |own: &Record, other: &Record| own.yields_to(&other.code, &other.former);
        let first = first();
        let (one, rival) = (renewed(&first), renewed(&first));
        let later = renewed(&one);

        assert!(yields(&first, &one) && yields(&first, &later) && yields(&one, &later));
        assert!(!yields(&one, &first) && !yields(&later, &one) && !yields(&one, &one));
        assert_ne!(yields(&one, &rival), yields(&rival, &one));
        assert!(!yields(&first, &renewed(&self::first())));
    }
}
