//! Keeps the random weights that a run starts from while its first chapter lasts.
//!
//! Drawing them takes as long as several steps, and a node needs them to train, to merge and to check that chapter.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;

#[cfg(feature = "net")]
use crate::ff::NetworkSpec;
use crate::ff::{Shard, ShardState};

/// The weights that are kept at most: 64 MiB. Further shards are drawn each time.
#[cfg(feature = "net")]
const MAX_WEIGHTS: usize = 16 << 20;

/// The shards to keep, each with its first state once that is drawn. Clones share them. By default none is kept.
#[derive(Clone, Debug, Default)]
pub(crate) struct RandomStarts(Arc<Mutex<BTreeMap<Shard, Option<ShardState>>>>);

impl RandomStarts {
    /// A shard's kept state, or else the result of `draw`.
    pub(crate) fn state(&self, shard: Shard, draw: impl Fn() -> ShardState + Copy) -> ShardState {
        let kept = self.0.lock().get_mut(&shard).map(|kept| kept.get_or_insert_with(draw).clone());
        kept.unwrap_or_else(draw)
    }
}

#[cfg(feature = "net")]
impl RandomStarts {
    /// Keeps the lowest shards that fit [`MAX_WEIGHTS`].
    pub(crate) fn of(network: &NetworkSpec) -> Self {
        let mut weights = 0;
        let fitting = network.shards().into_iter().take_while(|shard| {
            weights += network.weight_count(*shard);
            weights <= MAX_WEIGHTS
        });
        Self(Arc::new(Mutex::new(fitting.map(|shard| (shard, None)).collect())))
    }

    /// The lowest shard that is to be kept and was not drawn yet.
    pub(crate) fn missing(&self) -> Option<Shard> {
        self.0.lock().iter().find(|(_, state)| state.is_none()).map(|(shard, _)| *shard)
    }

    /// Frees all shards, and keeps none from now on.
    pub(crate) fn release(&self) {
        self.0.lock().clear();
    }
}

#[cfg(all(test, feature = "net"))]
mod tests {
    use super::*;
    use crate::ff::{Objective, Optimizer};

    fn network(layers: Vec<usize>) -> NetworkSpec {
        NetworkSpec::default_for(Objective::Softmax, Optimizer::Adam, layers, 3)
    }

    #[test]
    fn a_kept_shard_equals_a_drawn_one_also_after_the_release() {
        let network = network(vec![9, 5, 4]);
        let starts = RandomStarts::of(&network);
        for shard in network.shards() {
            assert_eq!(starts.missing(), Some(shard));
            let drawn = ShardState::init(&network, shard);
            assert_eq!(starts.clone().state(shard, || ShardState::init(&network, shard)), drawn);
            assert_eq!(starts.state(shard, || ShardState::init(&network, shard)), drawn);
        }
        assert_eq!(starts.missing(), None);
        starts.release();
        let shard = network.top_shard();
        assert_eq!(
            starts.state(shard, || ShardState::init(&network, shard)),
            ShardState::init(&network, shard)
        );
        assert!(starts.0.lock().is_empty());
    }

    #[test]
    fn only_the_shards_that_fit_are_kept() {
        let network = network(vec![3000; 4]);
        let starts = RandomStarts::of(&network);
        assert!(starts.0.lock().keys().eq(&network.shards()[..1]));
    }
}
