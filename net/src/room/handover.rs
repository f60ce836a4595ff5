//! Keeps the connections in step with the room: members are handed a new code, and all others are cut off.
//!
//! Rule: a connection is trusted only under the code that it proved. After a change it is closed, or told the new code.

use std::collections::BTreeMap;

use libp2p::PeerId;

use super::Room;
use crate::connection::peers::Peers;
use crate::io::{Io, RoomWork, WorkResult};
use crate::wire::frames::direct::Frame;
use crate::wire::messages::{decode_renewal, encode_renewal};

/// New codes that are checked at a time. Each takes a thread for 20 ms, and every member repeats them.
const MAX_ADOPTING: usize = 4;

#[derive(Debug)]
pub(crate) struct Handover {
    room: Room,
    /// The revision of the code that each peer has proved or was told. The limit on connections bounds it.
    told: BTreeMap<PeerId, u64>,
    /// The latest revision that [`Handover::has_changed`] has reported.
    seen: u64,
    /// The codes that are being checked.
    adopting: Vec<String>,
    is_following: bool,
}

impl Handover {
    pub(crate) fn new(room: Room) -> Self {
        let seen = room.revision();
        Self { room, told: BTreeMap::new(), seen, adopting: Vec::new(), is_following: false }
    }

    pub(crate) fn room(&self) -> &Room {
        &self.room
    }

    pub(crate) fn connected(&mut self, peer: PeerId, revision: u64) {
        self.told.entry(peer).or_insert(revision);
    }

    pub(crate) fn gone(&mut self, peer: &PeerId) {
        self.told.remove(peer);
    }

    /// Whether the room's key has changed since the last call.
    pub(crate) fn has_changed(&mut self) -> bool {
        let revision = self.room.revision();
        std::mem::replace(&mut self.seen, revision) != revision
    }

    /// Tells the members that lack the present code. Returns the peers that are no members any more.
    pub(crate) fn settle(&mut self, io: &Io, peers: &Peers) -> Vec<PeerId> {
        let revision = self.room.revision();
        if self.told.values().all(|told| *told == revision) {
            return Vec::new();
        }

        // The code is read first, so that it is never newer than the list of removed machines.
        let renewal = self.room.renewal().and_then(|renewal| encode_renewal(&renewal).ok());
        let standing = self.room.standing();
        let mut outsiders = Vec::new();
        for (id, told) in self.told.iter_mut().filter(|(_, told)| **told < revision) {
            let Some(peer) = peers.get(id) else { continue };
            if *told < standing.entered_at || standing.removed.contains(&peer.machine()) {
                outsiders.push(*id);
            } else if peer.greeting().is_some()
                && let Some(renewal) = &renewal
                && io.send(id, Frame::NewCode(renewal.clone().into()))
            {
                *told = revision;
            }
        }
        outsiders
    }

    /// Handles a peer's [`Frame::NewCode`]. Returns whether it has the present code.
    pub(crate) fn on_new_code(&mut self, io: &mut Io, bytes: &[u8]) -> bool {
        let Ok(renewal) = decode_renewal(bytes) else { return false };
        let has_code = self.room.has_code(&renewal.code);
        let is_news = !has_code || !self.room.has_former_codes();
        if is_news && !self.adopting.contains(&renewal.code) && self.adopting.len() < MAX_ADOPTING {
            self.adopting.push(renewal.code.clone());
            let room = self.room.clone();
            io.work.spawn_blocking(move || {
                let code = renewal.code.clone();
                room.adopt(renewal);
                WorkResult::Room(RoomWork::Adopted(code))
            });
        }
        has_code
    }

    /// Tells a new member which codes the present one has replaced.
    pub(crate) fn welcome(&self, io: &Io, peer: &PeerId) {
        let is_current = || self.told.get(peer) == Some(&self.room.revision());
        // The code is read first, so that it is never newer than the one that the peer has proved.
        if let Some(renewal) = self.room.renewal().filter(|renewal| !renewal.former.is_empty())
            && is_current()
            && let Ok(bytes) = encode_renewal(&renewal)
        {
            io.send(peer, Frame::NewCode(bytes.into()));
        }
    }

    pub(crate) fn on_removal(&self, io: &mut Io) {
        let room = self.room.clone();
        io.work.spawn_blocking(move || {
            room.be_removed();
            WorkResult::Room(RoomWork::Saved)
        });
    }

    /// Looks at the room's file, off the event loop.
    pub(crate) fn follow_file(&mut self, io: &mut Io) {
        if !std::mem::replace(&mut self.is_following, true) {
            let room = self.room.clone();
            io.work.spawn_blocking(move || {
                room.follow_file();
                WorkResult::Room(RoomWork::Followed)
            });
        }
    }

    pub(crate) fn save_met(&self, io: &mut Io) {
        let room = self.room.clone();
        io.work.spawn_blocking(move || {
            room.save_met();
            WorkResult::Room(RoomWork::Saved)
        });
    }

    pub(crate) fn on_done(&mut self, work: RoomWork) {
        match work {
            RoomWork::Adopted(code) => self.adopting.retain(|other| *other != code),
            RoomWork::Followed => self.is_following = false,
            RoomWork::Saved => {}
        }
    }
}
