//! What `--time` would choose with helpers, for a dry run, which meets none.

use super::{Budget, Obtain, Plan, cost::Costs};
use crate::{
    backbone::HelperSpeed,
    text::duration,
    train::{config::SpecArgsError, prepare::preparation::Pipeline},
};

/// The machines of an office, a classroom and a floor.
const ROOMS: [usize; 3] = [4, 16, 40];
/// Gigabit Ethernet.
const BYTES_PER_SECOND: f64 = 1e8;

impl Pipeline<'_> {
    /// Tells the choice for rooms of machines like this one. Returns that of the smallest which ends in time.
    pub(super) fn preview_rooms(
        &self,
        mut costs: Costs<'_>,
        budget: Budget,
        obtain: &Obtain<'_>,
    ) -> Result<Plan, SpecArgsError> {
        let mut smallest = self.strongest_recipe(&costs, budget, obtain);
        let helper = HelperSpeed {
            seconds_per_photo: costs.seconds_per_photo,
            bytes_per_second: BYTES_PER_SECOND,
            disk_bytes: None,
            memory_bytes: None,
        };
        for machines in ROOMS {
            costs.helpers = vec![helper; machines - 1];
            let Ok(plan) = self.strongest_recipe(&costs, budget, obtain) else { continue };
            self.tell(format!(
                "with {machines} such machines on a wired network, --time would choose {}, which takes about {}",
                plan.choice.describe(self.config),
                duration(plan.seconds)
            ));
            if smallest.is_err() {
                smallest = Ok(plan);
            }
        }
        smallest
    }
}
