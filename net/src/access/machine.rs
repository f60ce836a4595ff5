//! A machine's persistent identity.
//!
//! An endpoint has a fresh key at every start, so an old connection is never mistaken for a new process.
//! The machine's key signs the endpoint's key.

use std::fmt;
use std::fs;
use std::io;
use std::path::Path;
use std::str::FromStr;

use ffp2p_files::atomic_file::{create_private, folder_of};
use ffp2p_files::create_private_folder;
use ffp2p_proto::{Hash, MachineKey, NodeId, Signer};
use libp2p::PeerId;
use libp2p::identity::ed25519;

/// Bytes of a machine's public key.
const ID: usize = 32;

/// Bytes of a signature.
pub(crate) const SIGNATURE: usize = 64;

/// Domain separator, and the first bytes of a certificate.
pub(crate) const DOMAIN: &[u8; 8] = b"ffp2p-m1";
const RESULT_DOMAIN: &[u8] = b"ffp2p-s1";
const RECEIPT_DOMAIN: &[u8] = b"ffp2p-c1";

/// Bytes of a certificate.
pub(crate) const CERTIFICATE: usize = DOMAIN.len() + ID + SIGNATURE;

/// A machine's public key, written as 64 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct MachineId(pub(crate) [u8; ID]);

/// The key of a machine.
#[derive(Clone)]
pub struct Machine(ed25519::Keypair);

impl Machine {
    /// Generates a new identity.
    #[must_use]
    pub fn new() -> Self {
        Self(ed25519::Keypair::generate())
    }

    /// Loads the identity from a file. A missing file is created, readable only by the user.
    ///
    /// # Errors
    /// If the file cannot be read or created, holds no key, or is readable by others.
    pub fn open(path: &Path) -> io::Result<Self> {
        match read(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            read => return read,
        }

        create_private_folder(folder_of(path))?;
        match create_private(path, &Self::new().0.to_bytes()) {
            // Another node of this machine may have been faster.
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
            _ => read(path),
        }
    }

    /// The machine's public id.
    #[must_use]
    pub fn id(&self) -> MachineId {
        MachineId(self.0.public().to_bytes())
    }

    /// Each kind of `statement` must begin with a domain of its own.
    pub(crate) fn sign(&self, statement: &[u8]) -> Vec<u8> {
        self.0.sign(statement)
    }

    /// Signs the result of a run in a sweep.
    #[doc(hidden)]
    pub fn sign_result(&self, result: &[u8]) -> Vec<u8> {
        self.sign(&[RESULT_DOMAIN, result].concat())
    }

    /// Signs a certificate that `node` runs on this machine.
    pub(crate) fn certify(&self, node: &PeerId) -> [u8; CERTIFICATE] {
        self.certify_bytes(&node.to_bytes())
    }

    fn certify_bytes(&self, subject: &[u8]) -> [u8; CERTIFICATE] {
        let signature = self.sign(&statement(subject));
        let mut certificate = [0; CERTIFICATE];
        certificate.copy_from_slice(&[&DOMAIN[..], &self.id().0, &signature].concat());
        certificate
    }

    /// A proof that `node` runs on this machine, for [`MachineId::of_node`].
    #[must_use]
    pub fn certificate(&self, node: NodeId) -> Vec<u8> {
        self.certify_bytes(&node.0).to_vec()
    }
}

impl MachineId {
    #[doc(hidden)]
    pub fn key(self) -> MachineKey {
        self.0
    }

    pub(crate) fn has_signed(self, statement: &[u8], signature: &[u8]) -> bool {
        ed25519::PublicKey::try_from_bytes(&self.0)
            .is_ok_and(|key| key.verify(statement, signature))
    }

    /// Whether this machine has made the signature with [`Machine::sign_result`].
    #[doc(hidden)]
    pub fn has_signed_result(self, result: &[u8], signature: &[u8]) -> bool {
        self.has_signed(&[RESULT_DOMAIN, result].concat(), signature)
    }

    /// The machine that made this [`Machine::certificate`]; `None` unless it was made for `node`.
    #[must_use]
    pub fn of_node(node: NodeId, certificate: &[u8]) -> Option<Self> {
        signer(certificate, &node.0)
    }
}

/// Signs the receipts of a seal as a machine. Without one, it only verifies them.
#[derive(Debug, Default)]
pub struct ReceiptKey(pub Option<Machine>);

impl Signer for ReceiptKey {
    fn machine(&self) -> Option<MachineKey> {
        self.0.as_ref().map(|machine| machine.id().0)
    }

    fn sign(&self, statement: Hash) -> Vec<u8> {
        let Some(machine) = &self.0 else { return Vec::new() };
        machine.sign(&[RECEIPT_DOMAIN, &statement.0].concat()).to_vec()
    }

    fn verify(&self, machine: MachineKey, statement: Hash, signature: &[u8]) -> bool {
        MachineId(machine).has_signed(&[RECEIPT_DOMAIN, &statement.0].concat(), signature)
    }
}

impl Default for Machine {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Machine({})", self.id())
    }
}

impl fmt::Display for MachineId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for MachineId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MachineId({self})")
    }
}

/// The text is not a machine id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a machine is named by 64 digits, 0 to 9 and a to f; `ffp2p doctor` prints them")]
pub struct MachineIdError;

impl FromStr for MachineId {
    type Err = MachineIdError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let hash = Hash::from_hex(text).ok_or(MachineIdError)?;
        Ok(Self(hash.0))
    }
}

/// The machine that signed the certificate for `node`; `None` if it is invalid.
pub(crate) fn verify_certificate(
    certificate: &[u8; CERTIFICATE],
    node: &PeerId,
) -> Option<MachineId> {
    signer(certificate, &node.to_bytes())
}

fn signer(certificate: &[u8], subject: &[u8]) -> Option<MachineId> {
    let (id, signature) = certificate.strip_prefix(DOMAIN)?.split_first_chunk::<ID>()?;
    let machine = MachineId(*id);
    machine.has_signed(&statement(subject), signature).then_some(machine)
}

/// The signed message.
fn statement(subject: &[u8]) -> Vec<u8> {
    [DOMAIN, subject].concat()
}

fn read(path: &Path) -> io::Result<Machine> {
    let meta = fs::symlink_metadata(path)?;
    if !meta.is_file() {
        return Err(invalid("it is no file; remove it, and a new identity is made"));
    }
    #[cfg(unix)]
    if std::os::unix::fs::MetadataExt::mode(&meta) & 0o077 != 0 {
        return Err(invalid(
            "others can read this machine's identity; if nobody has, `chmod 600` it, else remove it",
        ));
    }

    // A key has 64 bytes; one more reveals an oversized file.
    let mut bytes = Vec::new();
    io::Read::read_to_end(&mut io::Read::take(fs::File::open(path)?, 65), &mut bytes)?;
    match ed25519::Keypair::try_from_bytes(&mut bytes) {
        Ok(key) => Ok(Machine(key)),
        Err(_) => Err(invalid("it holds no identity; remove it, and a new one is made")),
    }
}

fn invalid(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

#[cfg(test)]
mod tests {
    use libp2p::identity::Keypair;

    use super::*;

    #[test]
    fn a_certificate_is_valid_only_unchanged_and_for_its_node() {
        let machine = Machine::new();
        let [node, other] = [(); 2].map(|()| Keypair::generate_ed25519().public().to_peer_id());
        let certificate = machine.certify(&node);
        assert_eq!(verify_certificate(&certificate, &node), Some(machine.id()));
        assert_eq!(verify_certificate(&certificate, &other), None);
        for at in 0..CERTIFICATE {
            let mut changed = certificate;
            changed[at] ^= 1;
            assert_eq!(verify_certificate(&changed, &node), None, "byte {at}");
        }
    }

    #[test]
    fn an_identity_persists() {
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("ffp2p/identity");
        let first = Machine::open(&path).unwrap();
        assert_eq!(Machine::open(&path).unwrap().id(), first.id());
        assert_eq!(first.id().to_string().parse(), Ok(first.id()));
        assert_eq!("abc".parse::<MachineId>(), Err(MachineIdError));
        fs::write(&path, "no key").unwrap();
        assert!(Machine::open(&path).unwrap_err().to_string().contains("remove it"));
    }

    #[cfg(unix)]
    #[test]
    fn an_identity_that_others_can_read_is_refused() {
        use std::os::unix::fs::PermissionsExt as _;
        let temp = tempfile::tempdir().unwrap();
        let path = temp.path().join("identity");
        Machine::open(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        assert!(Machine::open(&path).unwrap_err().to_string().contains("chmod 600"));
        let link = temp.path().join("link");
        std::os::unix::fs::symlink(&path, &link).unwrap();
        assert!(Machine::open(&link).is_err());
    }
}
