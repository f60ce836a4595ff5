//! The settings of a tuning in which some machines keep their photos, and so train on them themselves.

use serde::{Deserialize, Serialize};

use super::examples::Examples;
use crate::{
    backbone::{Fallback, default_weights, pooled::is_features},
    env::Env,
    ff::Pretrained,
    project::{
        error::{ProjectError, refused},
        folder::Project,
    },
    spec::{ADAPTER_BATCH_SIZE, Placement, Spec, pretrained_of, tuning_effort},
    train::config::RunConfig,
};

/// A machine with fewer photos could not fill a batch after its test photos are held out.
const MIN_OWN_PHOTOS: usize = 24;
/// The steps that a machine of version 0.3.0 trains between two averagings.
const BRANCH_STEPS: u64 = 8;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Federation {
    /// The ids of the contributors that take part, besides the host.
    machines: Vec<String>,
    side: usize,
    batch_size: usize,
    epoch_steps: u64,
    /// A federated run's id does not depend on the photos. Without a seed that does, a machine would answer a
    /// training on other photos with the model that it has.
    seed: u64,
    /// False up to version 0.3.0, whose page chose the chapters itself.
    #[serde(default)]
    follows_recipe: bool,
}

impl Project {
    /// Whether any photo stayed on its machine.
    pub(crate) fn has_remote_photos(&self) -> bool {
        self.classes().iter().flat_map(|class| &class.photos).any(|photo| is_features(photo))
    }

    /// Plans a tuning with those of the contributors in `present` that have enough photos.
    pub(crate) fn federation(&self, present: &[String]) -> Result<Federation, ProjectError> {
        let classes = self.classes();
        let here = classes
            .iter()
            .flat_map(|class| &class.photos)
            .filter(|photo| !is_features(photo))
            .count();
        let counts = self
            .contributed()
            .into_iter()
            .map(|(id, by_class)| (id, by_class.values().sum::<usize>()));
        let (machines, counts): (Vec<_>, Vec<_>) =
            counts.filter(|(id, count)| present.contains(id) && *count >= MIN_OWN_PHOTOS).unzip();
        if here < MIN_OWN_PHOTOS {
            return refused(format!(
                "to tune, this machine needs {MIN_OWN_PHOTOS} photos of its own; add some"
            ));
        }
        if machines.is_empty() {
            return refused(format!(
                "tuning needs the machines that have the other photos, at least {MIN_OWN_PHOTOS} each; invite them, or take their photos out"
            ));
        }

        let batch_size = ADAPTER_BATCH_SIZE;
        let trained = (here + counts.iter().sum::<usize>()) * 9 / 10;
        let network = default_weights(Env::process(), Fallback::Refused).networks().last();
        let pretrained = network
            .and_then(|weights| pretrained_of(&weights).for_tuning())
            .unwrap_or(Pretrained::DEFAULT);
        let (side, _) = tuning_effort(
            &Spec::builder().placement(Placement::Federated),
            pretrained,
            self.photo_side()?,
            trained as u32,
        );

        let epoch_steps = (trained / batch_size).next_multiple_of(machines.len() + 1) as u64;
        let photos =
            blake3::hash(serde_json::json!([Examples::of(self), machines]).to_string().as_bytes());
        let seed = photos.as_bytes().first_chunk().copied().map_or(0, u32::from_le_bytes).into();
        Ok(Federation { machines, side, batch_size, epoch_steps, seed, follows_recipe: true })
    }
}

impl Federation {
    pub(crate) fn machines(&self) -> &[String] {
        &self.machines
    }

    /// Each machine trains one branch of every chapter.
    pub(super) fn apply(&self, config: &mut RunConfig) {
        config.reading.image_size = Some(self.side);
        config.settings.placement = Some(Placement::Federated);
        config.settings.branches = u16::try_from(self.machines.len() + 1).ok();
        config.settings.batch_size = Some(self.batch_size);
        config.settings.epoch_steps = Some(self.epoch_steps);
        let chapter_steps = BRANCH_STEPS * (self.machines.len() as u64 + 1);
        config.settings.chapter_steps =
            (!self.follows_recipe).then_some(chapter_steps.min(self.epoch_steps));
        config.settings.seed = Some(self.seed);
    }
}
