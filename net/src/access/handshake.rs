//! The handshake: Noise, then an exchange of machine certificates.
//!
//! The secret's key is the Noise prologue, so the handshake fails without it. Only a decryption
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

use super::allow_list::Allowed;
use super::machine::{CERTIFICATE, DOMAIN, Machine, MachineId, verify_certificate};
use super::refusal::Rejection;
use super::secret::Secret;
use crate::io::transport::Coalesced;

/// The verdicts on the peer's certificate.
const ACCEPT: u8 = 1;

const REJECT: u8 = 0;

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
    has_secret: bool,
    own: MachineId,
    certificate: [u8; CERTIFICATE],
    allowed: Option<Arc<Allowed>>,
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
        secret: Option<&Secret>,
        allowed: Option<Allowed>,
        certified: Certified,
    ) -> Result<Self, noise::Error> {
        let noise = noise::Config::new(key)?;
        Ok(Self {
            noise: noise.with_prologue(secret.map(Secret::prologue).unwrap_or_default()),
            has_secret: secret.is_some(),
            own: machine.id(),
            certificate: machine.certify(&key.public().to_peer_id()),
            allowed: allowed.map(Arc::new),
            certified,
        })
    }

    /// Interprets a Noise failure. If secrets differ, the dialer gets a decryption error. The
    /// listener only sees the connection close, as it would with a busy peer.
    fn classify(&self, error: noise::Error, listens: bool) -> HandshakeError {
        let kind = if let noise::Error::Io(error) = &error { Some(error.kind()) } else { None };
        let has_left = kind.is_some_and(|kind| CLOSED_BY_PEER.contains(&kind));
        let has_other_key =
            !listens && matches!(&error, noise::Error::Io(cause) if is_wrong_key(cause));
        match (has_other_key, self.has_secret) {
            (true, true) => Rejection::OtherSecret.into(),
            (true, false) => Rejection::Locked.into(),
            (false, true) if listens && has_left => Rejection::HungUp.into(),
            (false, _) => error.into(),
        }
    }

    /// Exchanges certificates, then verdicts.
    async fn introduce<S>(&self, peer: PeerId, mut stream: S) -> Result<(PeerId, S), HandshakeError>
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

        let is_allowed = self.allowed.as_ref().is_none_or(|allowed| allowed.has(&machine));
        stream.write_all(&[if is_allowed { ACCEPT } else { REJECT }]).await?;
        stream.flush().await?;

        let mut answer = [REJECT];
        stream.read_exact(&mut answer).await?;
        match (is_allowed, answer) {
            (false, _) => Err(Rejection::NotAllowed(machine).into()),
            (true, [ACCEPT]) => {
                self.certified.note(peer, machine);
                Ok((peer, stream))
            }
            (true, _) => Err(Rejection::NotAllowedThere(self.own).into()),
        }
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
            let encrypted = self.noise.clone().upgrade_inbound(socket, info).await;
            let (peer, stream) = encrypted.map_err(|error| self.classify(error, true))?;
            self.introduce(peer, Coalesced::new(stream)).await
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
            let encrypted = self.noise.clone().upgrade_outbound(socket, info).await;
            let (peer, stream) = encrypted.map_err(|error| self.classify(error, false))?;
            self.introduce(peer, Coalesced::new(stream)).await
        }
        .boxed()
    }
}

/// More peers than can be between their handshake and their connection event. A forgotten peer is disconnected.
const MAX_PEERS: usize = 256;

/// The machine that each peer has proved, passed from the handshake to the event loop.
#[derive(Clone, Debug, Default)]
pub(crate) struct Certified(Arc<Mutex<VecDeque<(PeerId, MachineId)>>>);

impl Certified {
    pub(super) fn note(&self, peer: PeerId, machine: MachineId) {
        let mut latest = self.0.lock();
        latest.push_front((peer, machine));
        latest.truncate(MAX_PEERS);
    }

    pub(crate) fn machine_of(&self, peer: &PeerId) -> Option<MachineId> {
        self.0.lock().iter().find(|(other, _)| other == peer).map(|(_, machine)| *machine)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_busy_node_that_hangs_up_is_neither_locked_nor_another_version() {
        let key = Keypair::generate_ed25519();
        let handshake =
            Handshake::new(&key, &Machine::new(), None, None, Certified::default()).unwrap();
        for kind in CLOSED_BY_PEER.into_iter().chain([io::ErrorKind::InvalidData]) {
            for listens in [false, true] {
                let error = handshake.classify(io::Error::from(kind).into(), listens);
                assert!(matches!(error, HandshakeError::Noise(_)), "{error:?}");
            }
        }
        let silent = futures::io::Cursor::new(Vec::new());
        assert!(matches!(
            handshake.introduce(PeerId::random(), silent).await,
            Err(HandshakeError::Io(_))
        ));
    }

    #[test]
    fn the_latest_peers_are_known() {
        let certified = Certified::default();
        let machine = MachineId([1; 32]);
        let peers = [(); MAX_PEERS + 1].map(|()| PeerId::random());
        peers.iter().for_each(|peer| certified.note(*peer, machine));
        assert_eq!([0, 1].map(|at| certified.machine_of(&peers[at])), [None, Some(machine)]);
    }
}
