//! How well the model knows each contributor's photos, and how well it would without having seen any of them.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::project::{error::ProjectError, folder::Project, names::contributor_of};

const HOST: &str = "This machine";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Score {
    /// Empty for the host.
    id: String,
    name: String,
    /// Its photos that the review gets right, and all that were judged.
    right: usize,
    of: usize,
    /// How many of them a model gets right that saw none of its photos.
    unseen: Option<usize>,
}

impl Project {
    /// The host first. Empty unless the model was judged on a contributor's photo.
    pub(crate) fn scores(&self) -> Result<Vec<Score>, ProjectError> {
        let (guesses, unseen) = (self.review()?, self.unseen_review()?);
        let mut scores = BTreeMap::<&str, Score>::new();
        for (photo, guess) in &guesses {
            let score = scores.entry(contributor_of(photo).unwrap_or_default()).or_default();
            score.of += 1;
            score.right += usize::from(guess.label == guess.truth);
            if let Some(is_right) = unseen.get(photo) {
                *score.unseen.get_or_insert(0) += usize::from(*is_right);
            }
        }
        let others = self.contributors().into_iter().map(|it| (it.id, it.name));
        let all = [(String::new(), HOST.to_owned())].into_iter().chain(others);
        let named = |(id, name): (String, String)| {
            let score = scores.remove(id.as_str())?;
            Some(Score { id, name, ..score })
        };
        let all: Vec<_> = all.filter_map(named).collect();
        Ok(if all.iter().all(|it| it.id.is_empty()) { Vec::new() } else { all })
    }
}
