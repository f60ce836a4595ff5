//! How `--time` divides a tuning among the machines of a room.
//!
//! Rule: branches can cost accuracy, so only the long tuning gets more than its usual ones, if it would be too slow otherwise.

use ffp2p_proto::{AUDIT_ALL, LayerPlan, RunPlan};

use super::recipes::Candidate;
use crate::{
    data::Data,
    spec::{MAX_DEFAULT_BRANCHES, Spec, affordable_branches},
    train::sim::useful_machines,
};

/// Doubled branches each need this many times the least steps. With just those, 16 lose 4 points against 8.
const STEP_MARGIN: u64 = 3;
/// A short first chapter is chosen if the checks of first results would take this share of the run.
const MAX_CHECKING_SHARE: f64 = 0.05;
/// It must be this many times shorter than the others, or it saves too little.
const MIN_SHORTENING: u64 = 4;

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

    /// Adds a short first chapter where that pays. Forecasts do not count on its gain.
    pub(super) fn shorten_first_chapter(
        &mut self,
        machines: usize,
        audit_percent: u64,
        images: &Data,
    ) {
        let spec = self.tuning.as_ref().and_then(|tuning| tuning.spec(images));
        let pays = |spec: &Spec| {
            let plan = spec.run_plan();
            (1..AUDIT_ALL).contains(&audit_percent)
                && plan.is_by_chapter()
                && plan.first_chapter_steps.is_none()
                && plan.chapter_steps >= MIN_SHORTENING * u64::from(plan.branches)
                && checking_share(&plan, machines) >= MAX_CHECKING_SHARE
        };
        if let Some(branches) = spec.filter(pays).map(|spec| spec.network.branches) {
            // The default number depends on the first chapter.
            self.choice.branches = Some(branches);
            self.choice.first_chapter_steps = Some(branches.into());
        }
    }
}

/// Each machine recomputes the first layer of a whole chapter to check the others.
fn checking_share(plan: &RunPlan, machines: usize) -> f64 {
    let cost = |layer: &LayerPlan| layer.step_cost * u64::from(layer.shards);
    let first = plan.layers.first().map_or(0, cost);
    let all: u64 = plan.layers.iter().map(cost).sum();
    let others = machines.min(useful_machines(plan)).saturating_sub(1);
    first as f64 / all as f64 * others as f64 / plan.chapters() as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        ff::Optimizer,
        spec::SpecBuilder,
        train::{
            config::RunConfig,
            pipeline::budget::recipes::{DefaultNetwork, Recipe},
        },
    };

    fn candidate(settings: SpecBuilder, images: &Data) -> Candidate {
        let given = RunConfig { settings, ..RunConfig::default() };
        let mut recipes = Recipe::allowed(&given, true);
        recipes.find_map(|recipe| recipe.candidate(&given, images, DefaultNetwork::Pair)).unwrap()
    }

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

    #[test]
    fn a_full_room_gets_a_short_first_chapter_that_the_run_accepts() {
        let images = Data::open("digits:4000+20").unwrap();
        let first_steps = |settings: SpecBuilder, machines, audit_percent| {
            let mut candidate = candidate(settings, &images);
            candidate.shorten_first_chapter(machines, audit_percent, &images);
            let mut tuning = candidate.tuning.unwrap();
            let given = RunConfig { settings: tuning.settings.clone(), ..RunConfig::default() };
            tuning.settings = tuning.settings.or(candidate.choice.beyond(&given).settings);
            tuning.spec(&images).unwrap().run_plan().first_chapter_steps
        };
        assert_eq!(first_steps(Spec::builder().epochs(3), 16, 5), Some(8));
        assert_eq!(first_steps(Spec::builder().branches(16).epochs(3), 16, 5), Some(16));
        assert_eq!(first_steps(Spec::builder().first_chapter_steps(20), 16, 5), Some(20));
        assert_eq!(first_steps(Spec::builder().chapter_steps(16), 40, 5), None);
        assert_eq!(first_steps(Spec::builder(), 1, 5), None);
        assert_eq!(first_steps(Spec::builder(), 16, 0), None);
    }
}
