//! The largest speed-up that a schedule allows on a perfect network.
//!
//! Only data dependencies count: a shard's chapters are sequential, and each layer waits for the layer below.

use ffp2p_proto::{Placement, RunPlan, seats::SPARE_WORKERS};

use super::MAX_SIMULATED;

/// Once this fraction of the best speed-up is reached, more machines do not count as useful.
const SATURATION: f64 = 0.99;

/// The part of the ceiling that tunings reach (docs/reference/PERFORMANCE.md).
pub(crate) const EFFICIENCY: f64 = 0.75;

/// The largest speed-up of machines of these speeds over the first of them alone.
#[must_use]
pub fn ceiling(plan: &RunPlan, speeds: &[f64]) -> f64 {
    let shards: Vec<f64> = plan.shards().map(|shard| plan.cost(shard) as f64).collect();
    let Some(&first) = speeds.first() else { return 1.0 };
    let all: f64 = shards.iter().sum();
    let largest = shards.iter().copied().fold(0.0, f64::max);
    let fastest = speeds.iter().copied().fold(0.0, f64::max);
    let chapters = plan.chapters().max(1) as f64;
    let together = match plan.placement {
        Placement::Sequential => all / fastest,
        Placement::AllLayers | Placement::Federated => {
            // Chapters start when the first shard of the one before is done.
            let branches = f64::from(plan.branches);
            let lag = plan.feedback_lag().map_or(f64::INFINITY, |lag| lag as f64);
            let useful = (branches * all / largest).ceil().min(lag).min(speeds.len() as f64);
            let largest = largest / branches / fastest;
            let late = largest * ((useful / branches).ceil() - 1.0) / chapters;
            (all / speeds.iter().sum::<f64>()).max(largest).max(all / lag / fastest) + late
        }
        Placement::SingleLayer => {
            // Online activations are read at once, refreshed ones a chapter later.
            let above = plan.layers.len().min(speeds.len()).saturating_sub(1);
            let late = if plan.refreshed { above as f64 / chapters } else { 0.0 };
            slowest(shards, speeds) * (1.0 + late)
        }
    };
    all / first / together
}

/// An estimate for a good link, where a simulation would take too long.
pub(crate) fn likely_speed_up(plan: &RunPlan, speeds: &[f64]) -> f64 {
    // One fast machine does not shorten the wait for the other branches.
    let mean = speeds.iter().sum::<f64>() / speeds.len() as f64;
    let of_equals = ceiling(plan, &vec![1.0; speeds.len()]);
    (EFFICIENCY * of_equals * mean / speeds[0]).max(1.0)
}

/// The number of equal machines beyond which more cannot speed a run up, on any network.
pub(crate) fn useful_machines(plan: &RunPlan) -> usize {
    let with = |machines| ceiling(plan, &[1.0; MAX_SIMULATED][..machines]);
    let best = (1..=MAX_SIMULATED).map(with).fold(0.0, f64::max);
    (1..MAX_SIMULATED)
        .find(|machines| with(*machines) >= SATURATION * best)
        .unwrap_or(MAX_SIMULATED)
}

/// The machines that a run takes, at most.
pub(crate) fn seats(plan: &RunPlan) -> usize {
    useful_machines(plan) + usize::from(SPARE_WORKERS)
}

/// The step time of the busiest machine under greedy longest-first assignment.
fn slowest(mut shards: Vec<f64>, speeds: &[f64]) -> f64 {
    shards.sort_by(|a, b| b.total_cmp(a));
    let mut loads = vec![0.0; speeds.len()];
    for shard in shards {
        let after = |at: usize| (loads[at] + shard) / speeds[at];
        let best = (0..speeds.len()).min_by(|&a, &b| after(a).total_cmp(&after(b)));
        if let Some(at) = best {
            loads[at] += shard;
        }
    }
    loads.iter().zip(speeds).map(|(load, speed)| load / speed).fold(0.0, f64::max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ffp2p_proto::{Hash, LayerPlan};

    fn plan(placement: Placement, shards: u16) -> RunPlan {
        let layer = LayerPlan { shards, step_cost: 100 };
        RunPlan {
            run: Hash([0; 32]),
            layers: vec![layer; 4],
            steps: 1_000_000,
            epoch_steps: 100,
            chapter_steps: 100,
            branches: 1,
            merged: false,
            placement,
            feedback: false,
            refreshed: false,
            most_bytes: u64::MAX,
            first_chapter_steps: None,
            extra_lag: 0,
        }
    }

    #[test]
    fn machines_beyond_the_shards_gain_nothing() {
        for (placement, shards, most) in
            [(Placement::AllLayers, 1, 4.0), (Placement::SingleLayer, 2, 8.0)]
        {
            let plan = plan(placement, shards);
            for (nodes, gains) in [(1, 1.0), (2, 2.0), (4, 4.0), (64, most)] {
                let found = ceiling(&plan, &vec![5.0; nodes]);
                assert!((found / gains - 1.0).abs() < 0.01, "{placement:?} {nodes}: {found}");
            }
        }
        assert!((ceiling(&plan(Placement::Sequential, 1), &[1.0, 3.0]) - 3.0).abs() < 0.01);
    }

    #[test]
    fn branches_keep_more_machines_busy() {
        let plan = RunPlan { branches: 4, merged: true, ..plan(Placement::AllLayers, 1) };
        for (nodes, gains) in [(1, 1.0), (4, 4.0), (16, 16.0), (64, 16.0)] {
            let found = ceiling(&plan, &vec![5.0; nodes]);
            assert!((found / gains - 1.0).abs() < 0.01, "{nodes}: {found}");
        }
        let found = ceiling(&plan, &[1.0, 1.0, 0.5, 0.25]);
        assert!((found / 2.75 - 1.0).abs() < 0.01, "{found}");
    }

    #[test]
    fn slow_machines_get_fewer_shards() {
        let found = ceiling(&plan(Placement::SingleLayer, 2), &[2.0, 2.0, 1.0]);
        // Of eight shards the slow one takes two, for as long as the others could take four.
        assert!((found / 2.0 - 1.0).abs() < 0.01, "{found}");
    }

    #[test]
    fn useful_machines_follow_from_layers_shards_and_branches() {
        let useful = |placement, shards, branches| {
            useful_machines(&RunPlan { branches, ..plan(placement, shards) })
        };
        assert_eq!(
            [1, 4, 32].map(|branches| useful(Placement::AllLayers, 1, branches)),
            [4, 16, 64]
        );
        assert_eq!(useful(Placement::SingleLayer, 2, 1), 8);
        assert_eq!(useful(Placement::Sequential, 2, 1), 1);
        let one_chapter = RunPlan { steps: 100, ..plan(Placement::AllLayers, 1) };
        assert!(useful_machines(&one_chapter) < 4);
    }

    #[test]
    fn the_lag_of_adaptive_negatives_limits_the_machines() {
        let mut plan = RunPlan { feedback: true, ..plan(Placement::AllLayers, 2) };
        plan.layers.push(LayerPlan { shards: 1, step_cost: 1 });
        assert_eq!(useful_machines(&plan), 4);
        plan.extra_lag = 3;
        assert_eq!(useful_machines(&plan), 7);
    }
}
