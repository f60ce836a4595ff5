//! On a contributor's machine: the note that its project's model is that of another machine's invitation.
//!
//! The photos here are only a part of what that model learnt from, so no figure can be made from them.

use std::fs;

use ffp2p_files::atomic_file;
use serde::{Deserialize, Serialize};

use crate::{
    model::Model,
    project::{
        error::{ProjectError, failed},
        folder::Project,
    },
};

const FILE: &str = "room.json";

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Room {
    /// The hash of the model.
    pub(crate) model: String,
    pub(crate) host: String,
    /// The host's scores in words, once they have arrived.
    pub(crate) scores: Option<String>,
}

impl Project {
    pub(crate) fn note_room(&self, room: &Room) -> Result<(), ProjectError> {
        let path = self.path().join(FILE);
        atomic_file::replace(&path, serde_json::json!(room).to_string().as_bytes())
            .map_err(failed(&path))
    }

    /// `None` if the model is this project's own.
    pub(crate) fn room_of(&self, model: &Model) -> Option<Room> {
        let room: Room = serde_json::from_slice(&fs::read(self.path().join(FILE)).ok()?).ok()?;
        (room.model == model.hash().to_string()).then_some(room)
    }
}
