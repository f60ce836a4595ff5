//! Runs with a short first chapter, and with tables that lag further.

use crate::support::seeds::drawn;
use crate::support::{all_return, any_fault, draws, each_uneven};

#[test]
fn short_chapters_and_old_tables_survive_any_fault() {
    each_uneven("short_chapters_and_old_tables_survive_any_fault", 120, |seed| {
        let rng = &mut draws(seed);
        let mut scenario = drawn(seed, rng.between(2, 6) as usize);
        let plan = &mut scenario.plan;
        plan.chapter_steps = plan.chapter_steps.max(4 * u64::from(plan.branches));
        plan.epoch_steps = plan.epoch_steps.max(plan.chapter_steps);
        for _ in 0..rng.between(1, 5) {
            scenario = any_fault(scenario, rng);
        }
        all_return(scenario, rng)
    });
}
