//! The handshake: Noise, then an exchange of machine certificates.
//!
//! The room's key is the Noise prologue, so the handshake fails without it. Only a decryption
//! error proves that the keys differ.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt as _};
use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use libp2p::core::UpgradeInfo;
use libp2p::core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade};
use libp2p::identity::Keypair;
use libp2p::{PeerId, noise};
use parking_lot::Mutex;

use super::machine::{CERTIFICATE, DOMAIN, Machine, MachineId, verify_certificate};
use super::refusal::Rejection;
use crate::io::transport::Coalesced;
use crate::room::Room;

/// Each side confirms the other's certificate with this byte. Other versions expect it, and can then be named.
const ACCEPT: u8 = 1;

/// The error kinds of a connection that the peer closed.
const CLOSED_BY_PEER: [io::ErrorKind; 3] =
    [io::ErrorKind::UnexpectedEof, io::ErrorKind::ConnectionReset, io::ErrorKind::BrokenPipe];

fn is_wrong_key(error: &io::Error) -> bool {
    error.get_ref().and_then(|cause| cause.downcast_ref()) == Some(&snow::Error::Decrypt)
}

/// The connection upgrade that authenticates and admits both sides.
#[derive(Clone)]
pub(crate) struct Handshake {
    noise: noise::Config,
    room: Room,
    certificate: [u8; CERTIFICATE],
    certified: Certified,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    #[error(transparent)]
    Noise(#[from] noise::Error),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("kept out")]
    Rejection(#[from] Rejection),
}

impl Handshake {
    pub(crate) fn new(
        key: &Keypair,
        machine: &Machine,
        room: Room,
        certified: Certified,
    ) -> Result<Self, noise::Error> {
        Ok(Self {
            noise: noise::Config::new(key)?,
            room,
            certificate: machine.certify(&key.public().to_peer_id()),
            certified,
        })
    }

    /// Noise under the room's present key, and the revision of that key.
    fn noise(&self) -> io::Result<(noise::Config, u64)> {
        let (key, revision) = self.room.key().ok_or(io::ErrorKind::ConnectionAborted)?;
        Ok((self.noise.clone().with_prologue(key.0.to_vec()), revision))
    }

    /// Exchanges certificates, and confirms them.
    async fn introduce<S>(
        &self,
        peer: PeerId,
        revision: u64,
        mut stream: S,
    ) -> Result<(PeerId, S), HandshakeError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        stream.write_all(&self.certificate).await?;
        stream.flush().await?;

        let mut theirs = [0; CERTIFICATE];
        let (domain, rest) = theirs.split_at_mut(DOMAIN.len());
        stream.read_exact(domain).await?;
        // Older versions start protocol negotiation here.
        if domain != DOMAIN {
            return Err(Rejection::OtherVersion.into());
        }
        stream.read_exact(rest).await?;
        let machine = verify_certificate(&theirs, &peer)
            .ok_or(io::Error::from(io::ErrorKind::InvalidData))?;

        stream.write_all(&[ACCEPT]).await?;
        stream.flush().await?;

        let mut answer = [0];
        stream.read_exact(&mut answer).await?;
        if answer != [ACCEPT] {
            return Err(Rejection::OtherVersion.into());
        }
        self.certified.note(peer, Proof { machine, revision });
        Ok((peer, stream))
    }
}

/// Interprets a Noise failure. If the keys differ, the dialer gets a decryption error. The listener only sees the
/// connection close, as it would with a busy peer.
fn classify(error: noise::Error, listens: bool) -> HandshakeError {
    let noise::Error::Io(cause) = &error else { return error.into() };
    if !listens && is_wrong_key(cause) {
        Rejection::OtherRoom.into()
    } else if listens && CLOSED_BY_PEER.contains(&cause.kind()) {
        Rejection::HungUp.into()
    } else {
        error.into()
    }
}

impl UpgradeInfo for Handshake {
    type Info = <noise::Config as UpgradeInfo>::Info;
    type InfoIter = <noise::Config as UpgradeInfo>::InfoIter;

    fn protocol_info(&self) -> Self::InfoIter {
        self.noise.protocol_info()
    }
}

impl<S> InboundConnectionUpgrade<S> for Handshake
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    type Output = (PeerId, Coalesced<noise::Output<S>>);
    type Error = HandshakeError;
    type Future = BoxFuture<'static, Result<Self::Output, Self::Error>>;

    fn upgrade_inbound(self, socket: S, info: Self::Info) -> Self::Future {
        async move {
            let (noise, revision) = self.noise()?;
            let encrypted = noise.upgrade_inbound(socket, info).await;
            let (peer, stream) = encrypted.map_err(|error| classify(error, true))?;
            self.introduce(peer, revision, Coalesced::new(stream)).await
        }
        .boxed()
    }
}

impl<S> OutboundConnectionUpgrade<S> for Handshake
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    type Output = (PeerId, Coalesced<noise::Output<S>>);
    type Error = HandshakeError;
    type Future = BoxFuture<'static, Result<Self::Output, Self::Error>>;

    fn upgrade_outbound(self, socket: S, info: Self::Info) -> Self::Future {
        async move {
            let (noise, revision) = self.noise()?;
            let encrypted = noise.upgrade_outbound(socket, info).await;
            let (peer, stream) = encrypted.map_err(|error| classify(error, false))?;
            self.introduce(peer, revision, Coalesced::new(stream)).await
        }
        .boxed()
    }
}

/// More peers than can be between their handshake and their connection event. A forgotten peer is disconnected.
const MAX_PEERS: usize = 256;

/// What a peer has proved in its handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Proof {
    pub(crate) machine: MachineId,
    /// The revision of the room's key that it has.
    pub(crate) revision: u64,
}

/// The proof of each peer, passed from the handshake to the event loop.
#[derive(Clone, Debug, Default)]
pub(crate) struct Certified(Arc<Mutex<VecDeque<(PeerId, Proof)>>>);

impl Certified {
    pub(super) fn note(&self, peer: PeerId, proof: Proof) {
        let mut latest = self.0.lock();
        latest.push_front((peer, proof));
        latest.truncate(MAX_PEERS);
    }

    pub(crate) fn proof_of(&self, peer: &PeerId) -> Option<Proof> {
        self.0.lock().iter().find(|(other, _)| other == peer).map(|(_, proof)| *proof)
    }

    pub(crate) fn machine_of(&self, peer: &PeerId) -> Option<MachineId> {
        self.proof_of(peer).map(|proof| proof.machine)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_busy_node_that_hangs_up_is_neither_of_another_room_nor_of_another_version() {
        let key = Keypair::generate_ed25519();
        let handshake =
            Handshake::new(&key, &Machine::new(), Room::default(), Certified::default()).unwrap();
        for kind in CLOSED_BY_PEER.into_iter().chain([io::ErrorKind::InvalidData]) {
            let error = classify(io::Error::from(kind).into(), false);
            assert!(matches!(error, HandshakeError::Noise(_)), "{error:?}");
        }
        let silent = futures::io::Cursor::new(Vec::new());
        assert!(matches!(
            handshake.introduce(PeerId::random(), 0, silent).await,
            Err(HandshakeError::Io(_))
        ));
    }

    #[test]
    fn the_latest_peers_are_known() {
        let certified = Certified::default();
        let machine = MachineId([1; 32]);
        let peers = [(); MAX_PEERS + 1].map(|()| PeerId::random());
        peers.iter().for_each(|peer| certified.note(*peer, Proof { machine, revision: 0 }));
        assert_eq!([0, 1].map(|at| certified.machine_of(&peers[at])), [None, Some(machine)]);
    }
}
