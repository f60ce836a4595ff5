//! How `--time` divides a tuning among the machines of a room.
//!
//! Rule: branches can cost accuracy, so only the long tuning gets more than its usual ones, if it would be too slow otherwise.

use super::recipes::Candidate;
use crate::{
    data::Data,
    spec::{MAX_DEFAULT_BRANCHES, affordable_branches},
    train::sim::useful_machines,
};

/// Doubled branches each need this many times the least steps. With just those, 16 lose 4 points against 8.
const STEP_MARGIN: u64 = 3;

impl Candidate {
    /// `None` if that would keep no further machine busy, or if the run cannot afford it.
    pub(super) fn with_doubled_branches(mut self, machines: usize, images: &Data) -> Option<Self> {
        let tuning = self.tuning.as_mut().filter(|tuning| tuning.settings.branches.is_none())?;
        let usual = tuning.spec(images)?;
        let doubled = 2 * usual.network.branches;
        let affordable = affordable_branches(usual.network.steps, images.shape().classes);
        // Fewer branches are the default only where more would cost accuracy.
        let may_double = u64::from(usual.network.branches) == MAX_DEFAULT_BRANCHES
            && STEP_MARGIN * u64::from(doubled) <= affordable
            && machines > useful_machines(&usual.run_plan());
        tuning.settings.branches = Some(doubled);
        self.choice.branches = Some(doubled);
        (may_double && tuning.spec(images).is_some()).then_some(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        ff::Optimizer,
        spec::Spec,
        train::{
            config::RunConfig,
            prepare::budget::recipes::{DefaultNetwork, Recipe},
        },
    };

    #[test]
    fn branches_are_doubled_only_for_a_long_run_in_a_room_that_they_leave_idle() {
        let doubled = |settings, data, machines| {
            let images = Data::open(data).unwrap();
            let given = RunConfig { settings, ..RunConfig::default() };
            let recipe = Recipe::allowed(&given, true).find(|recipe| recipe.is_wide()).unwrap();
            let wide = recipe
                .candidate(&given, &images, DefaultNetwork::Pair)?
                .with_doubled_branches(machines, &images);
            wide.map(|wide| wide.choice.branches.unwrap())
        };
        assert_eq!(doubled(Spec::builder(), "digits:4000+20", 40), Some(16));
        assert_eq!(doubled(Spec::builder(), "digits:4000+20", 16), None);
        assert_eq!(doubled(Spec::builder(), "digits:600+20", 40), None);
        assert_eq!(doubled(Spec::builder().epochs(50), "digits:4000+20", 40), None);
        assert_eq!(doubled(Spec::builder().branches(8), "digits:4000+20", 40), None);
        assert_eq!(doubled(Spec::builder().optimizer(Optimizer::Adam), "digits:4000+20", 40), None);
    }
}
