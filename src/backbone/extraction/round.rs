//! What a team computes for each input: a network's features, or a model's answer.

use ffp2p_proto::BlobRef;
use serde::{Deserialize, Serialize};

use super::extractor::PieceFormat;
use crate::{data::BackboneId, spec::feature_bytes};

/// How an owner and its helpers name the work. Untagged, because released versions send a bare backbone.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub(crate) enum Task {
    Features(BackboneId),
    Answers { model: BlobRef, is_fast: bool },
}

impl Task {
    pub(crate) fn backbone(&self) -> Option<&BackboneId> {
        match self {
            Self::Features(backbone) => Some(backbone),
            Self::Answers { .. } => None,
        }
    }

    pub(crate) fn results_noun(&self) -> &'static str {
        match self {
            Self::Features(_) => "features",
            Self::Answers { .. } => "answers",
        }
    }
}

/// A task with its sizes, which each machine works out for itself.
#[derive(Clone, Debug)]
pub(crate) struct Round {
    pub(crate) task: Task,
    pub(crate) format: PieceFormat,
    /// The bytes of the result for one input.
    pub(crate) row_len: usize,
}

impl Round {
    pub(crate) fn for_features(id: &BackboneId) -> Self {
        Self {
            task: Task::Features(id.clone()),
            format: PieceFormat::new(id),
            row_len: feature_bytes(id),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn features_are_named_as_released_versions_do() {
        let backbone = BackboneId::torchvision().with_stages(64).beside(crate::spec::siglip());
        let released = serde_json::to_string(&backbone).unwrap();
        let task = Task::Features(backbone);
        assert_eq!(serde_json::to_string(&task).unwrap(), released);
        assert_eq!(serde_json::from_str::<Task>(&released).unwrap(), task);
    }
}
