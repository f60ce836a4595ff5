//! Which seeds a test runs, what they draw, and how bounds are checked.
//!
//! Half of the random scenarios use the default audits. Bounds are loose: a run without faults may repeat 5 % of its
//! work, for example.
//!
//! Rule: a scenario follows from its seed alone, so `SEED=n` replays fixed and fresh seeds alike.

use ffp2p_proto::Placement;
use ffp2p_proto::sim::{Rng, Scenario};

/// Without `FFP2P_LONG_TESTS=1`, a test runs one in this many of its seeds.
const SHORT_PART: u64 = 10;

/// Fresh seeds begin here. Lower ones keep their scenarios, which favour `single-layer`.
const FIRST_FRESH: u64 = 1 << 32;

/// Seeds that once failed a test. They run with its fixed ones.
const REGRESSIONS: &[(&str, &[u64])] = &[
    ("a_broken_link_stops_nothing_however_long_peers_listen", &[5_554_125_277]),
    ("bluffs_are_found_in_every_placement", &[5_128_124_703]),
    ("no_audit_accuses_an_honest_peer", &[5_277_237_109, 7_044_392_046]),
    ("one_pauses_for_ever", &[7_908_018_207]),
    ("pauses_and_other_faults", &[7_147_623_646, 8_195_954_675]),
    ("a_finished_branch_outlives_its_maker", &[910_003]),
    ("unequal_machines_share_the_last_score_without_doing_it_twice", &[910_004]),
    (
        "the_record_replays",
        &[
            183,
            320,
            584,
            663,
            695,
            763,
            779,
            4_621_236_225,
            6_858_253_968,
            6_858_254_741,
            6_858_255_050,
            8_576_069_808,
        ],
    ),
    ("anything_goes", &[6_341_747_940, 8_366_546_981, 8_449_386_092]),
    ("crashes", &[5_364_720_543]),
    (
        "a_forged_checkpoint_is_found_out",
        &[5_009_854_615, 5_009_854_689, 6_702_875_477, 6_702_875_493, 7_588_807_286],
    ),
    ("bluffs_are_found_in_every_placement", &[8_057_068_886, 8_057_068_888]),
    (
        "a_short_first_chapter_catches_peers_that_train_nothing",
        &[6_980_125_097, 6_980_125_293, 8_099_631_029],
    ),
    ("a_third_machine_decides_against_a_faulty_checker", &[5_594_436_599]),
    ("observers_get_the_model", &[7_094_427_642]),
    (
        "peers_that_train_nothing_spoil_nothing",
        &[4_641_052_914, 5_053_111_492, 5_053_111_567, 7_446_406_397],
    ),
];

#[expect(clippy::disallowed_methods, reason = "the environment names the seeds")]
pub(crate) fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok().filter(|text| !text.is_empty())?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} must be a number, not {text}")))
}

/// The seeds to run, of a test that has `all`.
pub(crate) fn chosen(test: &str, all: u64) -> Vec<u64> {
    if let Some(seed) = number("SEED") {
        return vec![seed];
    }
    let count = if number("FFP2P_LONG_TESTS") == Some(1) { all } else { all.div_ceil(SHORT_PART) };
    let count = number("SEEDS").unwrap_or(count);
    if let Some(fresh) = number("FRESH") {
        let first = FIRST_FRESH + Rng::new(fresh, test).below(FIRST_FRESH);
        println!("\nfresh seeds: {count} from {first} in {test}");
        return (first..first + count).collect();
    }
    let regressions = REGRESSIONS.iter().filter(|(name, _)| *name == test);
    (0..count).chain(regressions.flat_map(|(_, seeds)| seeds.iter().copied())).collect()
}

/// Whether a seed's run is like those that users start.
fn is_typical(seed: u64) -> bool {
    seed >= FIRST_FRESH && Rng::new(seed, "typical").hit(750)
}

/// A drawn scenario. A typical one has the default placement, and merges up to eight branches.
pub(crate) fn drawn(seed: u64, workers: usize) -> Scenario {
    let mut scenario = Scenario::drawn(seed, workers);
    if !is_typical(seed) {
        return scenario;
    }
    let rng = &mut Rng::new(seed, "branches");
    let plan = &mut scenario.plan;
    if !plan.is_by_chapter() {
        // As in every drawn run whose chapters each load all shards.
        scenario.unreadable /= 20;
    }
    if std::mem::take(&mut plan.feedback) {
        plan.layers.pop();
    }
    plan.placement = Placement::AllLayers;
    plan.merged = true;
    plan.refreshed = false;
    plan.branches = rng.between(1, 8) as u16;
    plan.chapter_steps = plan.chapter_steps.max(u64::from(plan.branches) * rng.between(1, 3));
    plan.epoch_steps = plan.epoch_steps.max(plan.chapter_steps);
    scenario
}

/// Gives a typical run at least the audits of the command line.
pub(crate) fn with_typical_audits(mut scenario: Scenario) -> Scenario {
    if is_typical(scenario.seed) {
        let own = scenario.machines.iter_mut().filter_map(|machine| machine.config.as_mut());
        for config in own.chain([&mut scenario.config]) {
            config.audit_percent = config.audit_percent.max(5);
        }
    }
    scenario
}

/// Fails with the seeds for which a test does not hold, a reason, and how to replay the first.
pub(crate) fn fail(test: &str, reason: &str, seeds: &[u64]) -> ! {
    panic!(
        "{reason}\n{} failed: {seeds:?}\nreplay: SEED={} cargo test -p ffp2p-proto --test churn {test} -- --include-ignored",
        seeds.len(),
        seeds[0],
    )
}

/// The time or the repeated work of one run.
pub(crate) struct Cost {
    pub(crate) seed: u64,
    pub(crate) value: f64,
    pub(crate) is_within: bool,
}

/// Checks a bound for fixed seeds. For fresh ones it only prints the misses, which `.ci/full` adds up:
/// most tests have too few runs for a percentage.
pub(crate) fn bound(test: &str, what: &str, mut costs: Vec<Cost>) {
    costs.sort_by(|a, b| a.is_within.cmp(&b.is_within).then(b.value.total_cmp(&a.value)));
    let Some(Cost { seed, value, .. }) = costs.first() else { return };
    let misses = Vec::from_iter(costs.iter().filter(|cost| !cost.is_within).map(|cost| cost.seed));
    let summary = format!(
        "missed by {} of {} runs in {test}: {what}, at worst {value:.2} with SEED={seed}",
        misses.len(),
        costs.len(),
    );
    if !misses.is_empty() && number("FRESH").is_none() {
        fail(test, &summary, &misses);
    }
    println!("\n{summary}");
}
