//! Measures how fast a machine computes features.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::{backbone::Backbone, data::BackboneId, ff::Workers as _, system::pool::Pool};

/// Long enough to include CPU throttling and the load of other programs.
const TIMED: Duration = Duration::from_millis(400);

/// What a helper says of itself.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) struct HelperSpeed {
    pub(crate) seconds_per_photo: f64,
    pub(crate) bytes_per_second: f64,
    /// What a run may take. Version 0.6 states neither.
    pub(crate) disk_bytes: Option<u64>,
    pub(crate) memory_bytes: Option<u64>,
}

impl HelperSpeed {
    pub(super) fn is_sound(&self) -> bool {
        [self.seconds_per_photo, self.bytes_per_second]
            .iter()
            .all(|value| value.is_normal() && *value > 0.0)
    }
}

impl Backbone {
    /// Seconds for the features of each of many photos, from one round on all threads.
    pub(crate) fn seconds_per_photo(&self, pool: &Pool, id: &BackboneId) -> f64 {
        self.time_features(pool, id, Duration::ZERO)
    }

    /// The same from more rounds, for `--time`.
    pub(crate) fn steady_seconds_per_photo(&self, pool: &Pool, id: &BackboneId) -> f64 {
        self.time_features(pool, id, TIMED)
    }

    fn time_features(&self, pool: &Pool, id: &BackboneId, at_least: Duration) -> f64 {
        let blank = vec![0; id.frame().values()];
        let photos = vec![&blank[..]; pool.count()];
        // The first round is slow, because it is the first to use its memory.
        drop(self.features_on(pool, id, &photos));
        let began = Instant::now();
        let mut done = 0;
        while done == 0 || began.elapsed() < at_least {
            drop(self.features_on(pool, id, &photos));
            done += photos.len();
        }
        began.elapsed().as_secs_f64() / done as f64
    }
}
