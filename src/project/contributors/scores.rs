//! How well the model knows each contributor's photos, and how well it would without having seen any of them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Kind;
use crate::{
    backbone::feature_upload::FileTag,
    data::counted,
    project::{error::ProjectError, folder::Project, names::contributor_of},
};

const HOST: &str = "This machine";
/// The misclassified photos that a bulletin lists, for all machines together.
const MAX_MISSED: usize = 1024;

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Score {
    /// Empty for the host.
    id: String,
    name: String,
    /// Its photos that the review gets right, and all that were judged.
    right: usize,
    of: usize,
    /// How many of its photos a model gets right that saw none of them.
    unseen: Option<usize>,
    /// For a machine: its misclassified photos with the predicted labels, the most confident first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    missed: Vec<(FileTag, usize)>,
}

/// What the machines of an invitation are told of its model.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct RoomScores {
    /// The photos that the host's review gets right, and all that it has judged.
    right: usize,
    of: usize,
    contributors: usize,
    /// The score of each machine.
    each: Vec<Score>,
}

impl RoomScores {
    pub(crate) fn missed_by(&self, id: &str) -> Vec<(FileTag, usize)> {
        let own = self.each.iter().find(|score| score.id == id);
        own.map(|score| score.missed.clone()).unwrap_or_default()
    }

    /// The scores as told to the contributor with this id.
    pub(crate) fn in_words(&self, id: &str) -> String {
        let Self { right, of, contributors, each } = self;
        let percent = 100.0 * *right as f64 / (*of).max(1) as f64;
        let photos = counted(*of, "photo");
        let contributors = counted(*contributors, "contributor");
        let mut words = format!(
            "{percent:.1} % right ({right} of {photos} of {contributors}, each tested by a model that had not seen it)"
        );
        if let Some(Score { right, of, unseen, .. }) = each.iter().find(|score| score.id == id) {
            words += &format!(". Of this machine's photos it gets {right} of {of} right");
            if let Some(unseen) = unseen {
                words += &format!(", and a model that saw none of them {unseen}");
            }
        }
        words
    }
}

impl Project {
    pub(crate) fn room_scores(&self) -> Result<RoomScores, ProjectError> {
        let guesses = self.review()?;
        let right = guesses.values().filter(|guess| guess.label == guess.truth).count();
        let mut each = self.scores()?;
        let contributors = each.len().max(1);
        each.retain(|score| {
            self.contributor(&score.id)
                .is_some_and(|contributor| contributor.kind() == Kind::Machine)
        });

        let mut wrong: Vec<_> =
            guesses.iter().filter(|(_, guess)| guess.label != guess.truth).collect();
        wrong.sort_by(|(_, a), (_, b)| b.probability.total_cmp(&a.probability));
        let limit = MAX_MISSED / each.len().max(1);
        for score in &mut each {
            let tags = self.tags_by_name(&score.id);
            let own =
                wrong.iter().filter_map(|(photo, guess)| Some((*tags.get(*photo)?, guess.label)));
            score.missed = own.take(limit).collect();
            score.name.clear();
        }
        Ok(RoomScores { right, of: guesses.len(), contributors, each })
    }

    /// Each contributor's score, the host's first. Empty unless the model was judged on a contributor's photo.
    pub(crate) fn scores(&self) -> Result<Vec<Score>, ProjectError> {
        let guesses = self.review()?;
        let unseen = self.unseen_review()?;
        let mut scores = BTreeMap::<&str, Score>::new();
        for (photo, guess) in &guesses {
            let score = scores.entry(contributor_of(photo).unwrap_or_default()).or_default();
            score.of += 1;
            score.right += usize::from(guess.label == guess.truth);
            if let Some(is_right) = unseen.get(photo) {
                *score.unseen.get_or_insert(0) += usize::from(*is_right);
            }
        }

        let others =
            self.contributors().into_iter().map(|contributor| (contributor.id, contributor.name));
        let mut all = Vec::new();
        for (id, name) in [(String::new(), HOST.to_owned())].into_iter().chain(others) {
            if let Some(score) = scores.remove(id.as_str()) {
                all.push(Score { id, name, ..score });
            }
        }
        Ok(if all.iter().all(|score| score.id.is_empty()) { Vec::new() } else { all })
    }
}
