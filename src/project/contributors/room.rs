//! On a contributor's machine: the note that its project's model is that of another machine's invitation.
//!
//! The photos here are only a part of what that model learnt from, so no figure can be made from them.

use std::{collections::BTreeMap, fs};

use ffp2p_files::atomic_file;
use serde::{Deserialize, Serialize};

use crate::{
    backbone::feature_upload::{FileTag, tag_of},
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
    #[serde(default)]
    pub(crate) missed: Vec<MissedPhoto>,
}

/// A photo of this machine that the host's cross-validation has misclassified.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct MissedPhoto {
    photo: String,
    /// The id of the class that it was in.
    within: String,
    /// The predicted label.
    label: usize,
}

impl Project {
    /// Finds the photos that the host knows only by their tags.
    pub(crate) fn find_missed(&self, missed: &[(FileTag, usize)]) -> Vec<MissedPhoto> {
        if missed.is_empty() {
            return Vec::new();
        }
        let labels: BTreeMap<FileTag, usize> = missed.iter().copied().collect();
        let mut found = Vec::new();
        for class in self.marks() {
            for (photo, hash) in self.hashed_photos_in(&class.folder) {
                if let Some(&label) = labels.get(&tag_of(&hash)) {
                    found.push(MissedPhoto { photo, within: class.id.clone(), label });
                }
            }
        }
        found
    }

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
