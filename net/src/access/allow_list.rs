//! The allow list. A malformed line is an error, because skipping a typo would lock a machine out.

use std::collections::BTreeSet;

use ffp2p_proto::requests::MachineKey;

use super::machine::MachineId;

const MAX_ALLOWED: usize = 10_000;

/// The machines that may connect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Allowed(BTreeSet<MachineId>);

/// An invalid allow list.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AllowedError {
    /// A line is not a machine id.
    #[error("line {line}: {error}")]
    Line {
        /// The line, from 1.
        line: usize,
        /// The problem.
        error: super::machine::MachineIdError,
    },
    /// The list is too long.
    #[error("it names more than {MAX_ALLOWED} machines")]
    TooMany,
}

impl Allowed {
    /// Parses one machine id per line; `#` starts a comment.
    ///
    /// # Errors
    /// The first line that names no machine.
    pub fn parse(text: &str) -> Result<Self, AllowedError> {
        let mut all = BTreeSet::new();
        for (line, text) in (1..).zip(text.lines()) {
            let name = text.split('#').next().unwrap_or_default().trim();
            if name.is_empty() {
                continue;
            }
            all.insert(name.parse().map_err(|error| AllowedError::Line { line, error })?);
            if all.len() > MAX_ALLOWED {
                return Err(AllowedError::TooMany);
            }
        }
        Ok(Self(all))
    }

    /// Adds a machine.
    #[doc(hidden)]
    pub fn insert(&mut self, machine: MachineId) {
        self.0.insert(machine);
    }

    pub(crate) fn keys(&self) -> BTreeSet<MachineKey> {
        self.0.iter().map(|machine| machine.0).collect()
    }

    pub(crate) fn has(&self, machine: &MachineId) -> bool {
        self.0.contains(machine)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::machine::Machine;

    #[test]
    fn a_list_has_one_machine_per_line() {
        let [attic, kitchen] = [(); 2].map(|()| Machine::new().id());
        let text = format!("# ours\n\n {attic}  # attic\r\n");
        let list = Allowed::parse(&text).unwrap();
        assert!(list.has(&attic) && !list.has(&kitchen));
        let error = Allowed::parse(&format!("{attic}\nkitchen\n")).unwrap_err();
        assert!(error.to_string().starts_with("line 2: a machine is named by 64 digits"));
    }
}
