//! The address book: addresses of earlier peers, saved for the next start.
//!
//! Peer ids change at every start, so only addresses are stored. Unparsable lines are ignored.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use ffp2p_files::{atomic_file, create_private_folder};
use libp2p::Multiaddr;

use crate::connection::static_addresses::MAX_REMEMBERED;

/// Bytes of one line, at most: an IPv6 address and a port take 56.
const MAX_LINE_BYTES: u64 = 256;

const MAX_FILE_BYTES: u64 = MAX_REMEMBERED as u64 * MAX_LINE_BYTES;

#[derive(Debug)]
pub(crate) struct AddressBook {
    path: PathBuf,
    addresses: Vec<Multiaddr>,
}

impl AddressBook {
    /// A missing file is an empty address book.
    pub(crate) fn load(path: PathBuf) -> io::Result<Self> {
        let file = match std::fs::File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(Self { path, addresses: Vec::new() });
            }
            Err(error) => return Err(error),
        };

        let mut bytes = Vec::new();
        file.take(MAX_FILE_BYTES).read_to_end(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes);
        let known = text
            .lines()
            .filter_map(|line| line.parse().ok())
            .filter_map(crate::address::without_id);
        let addresses = known.take(MAX_REMEMBERED).collect();
        Ok(Self { path, addresses })
    }

    /// The addresses, most recently seen first.
    pub(crate) fn addresses(&self) -> &[Multiaddr] {
        &self.addresses
    }

    /// Adds the current peers' addresses. Returns a blocking job that saves them, if anything changed.
    pub(crate) fn update(
        &mut self,
        now: Vec<Multiaddr>,
    ) -> Option<impl FnOnce() -> io::Result<()> + Send + use<>> {
        let all = merge(now, &self.addresses);
        if all == self.addresses {
            return None;
        }
        self.addresses = all;
        let path = self.path.clone();
        let bytes = to_text(&self.addresses);
        Some(move || save(&path, bytes.as_bytes()))
    }
}

fn save(path: &Path, bytes: &[u8]) -> io::Result<()> {
    if let Some(folder) = path.parent() {
        create_private_folder(folder)?;
    }
    atomic_file::replace_private(path, bytes)
}

fn to_text(addresses: &[Multiaddr]) -> String {
    addresses.iter().map(|address| format!("{address}\n")).collect()
}

/// `now` followed by `known`, deduplicated and truncated.
fn merge(now: Vec<Multiaddr>, known: &[Multiaddr]) -> Vec<Multiaddr> {
    let mut all: Vec<Multiaddr> = Vec::new();
    for address in
        now.into_iter().chain(known.iter().cloned()).filter_map(crate::address::without_id)
    {
        if all.len() < MAX_REMEMBERED && !all.contains(&address) {
            all.push(address);
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(port: usize) -> Multiaddr {
        format!("/ip4/10.0.0.1/tcp/{port}").parse().unwrap()
    }

    #[test]
    fn addresses_round_trip_and_are_saved_on_change() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("deep/peers");
        let mut remembered = AddressBook::load(path.clone()).unwrap();
        assert!(remembered.addresses().is_empty());
        remembered.update(vec![address(1), address(2)]).unwrap()().unwrap();
        assert!(remembered.update(vec![address(1)]).is_none());
        let mut again = AddressBook::load(path.clone()).unwrap();
        assert_eq!(again.addresses(), [address(1), address(2)]);
        again.update(vec![address(3)]).unwrap()().unwrap();
        let text = std::fs::read_to_string(path).unwrap();
        assert_eq!(
            text, "/ip4/10.0.0.1/tcp/3\n/ip4/10.0.0.1/tcp/1\n/ip4/10.0.0.1/tcp/2\n",
            "the bytes of the file are pinned"
        );
    }

    #[test]
    fn garbage_in_the_file_is_ignored() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("peers");
        std::fs::write(&path, b"\xff\xfe\nnonsense\n/ip4/10.0.0.1/tcp/5\n/unix/x\n").unwrap();
        assert_eq!(AddressBook::load(path).unwrap().addresses(), [address(5)]);
    }

    #[test]
    fn the_list_is_bounded_and_the_newest_come_first() {
        let known: Vec<_> = (1..=100).map(address).collect();
        let all = merge(vec![address(200), address(1)], &known);
        assert_eq!(all.len(), MAX_REMEMBERED);
        assert_eq!(all[..3], [address(200), address(1), address(2)]);
    }
}
