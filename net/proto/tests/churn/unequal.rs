//! Slow machines and weak links help, or at least do little harm.

use ffp2p_proto::Message;
use ffp2p_proto::sim::{Costs, Fault, Scenario, Sent, Tap, When, World};

use crate::room::{LORA, PAPER, Recipe, SMALL, Seat, TUNING, forecast, random_room, wired};
use crate::support::seeds::{Cost, bound, chosen};

#[test]
fn a_helper_on_a_weak_link_costs_nothing() {
    const TEST: &str = "a_helper_on_a_weak_link_costs_nothing";
    let mut costs = Vec::new();
    for seed in chosen(TEST, 3) {
        for recipe in [TUNING, PAPER, SMALL] {
            let speed_up = recipe
                .speed_up(&forecast(recipe.world(seed, &wired(&[10.0; 2])).with_link(1, 375)));
            costs.push(Cost { seed, value: 1.0 / speed_up, is_within: speed_up >= 0.95 });
        }
    }
    bound(TEST, "time over that of one machine", costs);
}

#[test]
fn unequal_machines_share_the_work_even_on_one_medium() {
    let mut room = wired(&[10.0, 7.5, 5.0, 2.5]);
    for seat in &mut room {
        seat.mbit = 50;
    }
    for (recipe, least) in [(TUNING, 1.95), (PAPER, 2.1)] {
        // Single seeds differ by 7 %.
        let runs = [1, 2, 3].map(|seed| forecast(recipe.world(seed, &room).with_shared_medium()));
        let mean = runs.iter().map(|run| recipe.speed_up(run)).sum::<f64>() / runs.len() as f64;
        assert!(mean >= least, "{recipe:?}: {mean}");
        assert!(runs.iter().all(|run| 100 * run.trained <= 105 * run.steps), "backups are rare");
    }
}

#[test]
fn further_machines_do_not_crowd_a_full_medium() {
    // A chapter's changes take a tenth of its training, as in the paper's experiment on 100 Mbit/s.
    let speed_up = |count| {
        let room = vec![Seat { speed: 10.0, mbit: 40 }; count];
        let first_three = |mut scenario: Scenario| {
            scenario.schedule.truncate(3);
            scenario
        };
        let world = PAPER.world_with(1, &room, first_three).with_shared_medium();
        PAPER.speed_up(&forecast(world.with_waiting(&Vec::from_iter(3..count), 10)))
    };
    let [few, many] = [3, 12].map(speed_up);
    assert!(few >= 2.5 && many >= 0.95 * few, "{few} with 3 machines, {many} with 12");
}

#[test]
fn a_straggler_costs_little_more_than_its_leaving_even_if_it_lies_about_its_speed() {
    let room = wired(&[10.0; 4]);
    for recipe in [TUNING, PAPER, SMALL] {
        let left = forecast(
            recipe.world_with(1, &room, |scenario| scenario.then(When::Done(400), Fault::Leave(1))),
        );
        for (admits, most) in [(true, 105), (false, 135)] {
            let slowed = forecast(recipe.world(1, &room).with_slowdown(1, 400, 10, admits));
            let percent = 100 * slowed.took_us / left.took_us;
            assert!(percent <= most, "{recipe:?}, admits {admits}: {percent} % of the time");
        }
    }
}

#[test]
fn a_busy_link_is_not_taken_for_a_weak_one() {
    let room = [(10.0, 20), (8.0, 20), (5.0, 10)].map(|(speed, mbit)| Seat { speed, mbit });
    let speed_up = SMALL.speed_up(&forecast(SMALL.world(5, &room)));
    assert!(speed_up >= 1.25, "{speed_up}");
}

#[test]
fn a_fast_machine_on_a_weak_link_is_found_out_before_it_gets_a_task() {
    let mut room = wired(&[7.0, 6.0, 5.0]);
    room.push(Seat { speed: 10.0, mbit: 2 });
    for recipe in [TUNING, PAPER, SMALL] {
        let [without, with] = [&room[..3], &room].map(|room| forecast(recipe.world(1, room)));
        let percent = 100 * with.took_us / without.took_us;
        assert!(percent <= 105, "{recipe:?}: {percent} % of the time");
    }
}

/// The first of four machines has a weak link, and trains a tenth of the run before the others come.
fn begun_behind_a_weak_link(recipe: Recipe) -> World {
    let mut room = wired(&[10.0; 4]);
    room[0].mbit = 5;
    let start = |machine| {
        let when = if machine == 0 { When::At(0) } else { When::Done(100) };
        (when, Fault::Start { machine, disk: false })
    };
    let late = |scenario| Scenario { schedule: (0..4).map(start).collect(), ..scenario };
    recipe.world_with(1, &room, late)
}

#[test]
fn a_machine_on_a_weak_link_hands_its_run_over_to_a_faster_team() {
    for recipe in [TUNING, PAPER, SMALL] {
        let speed_up = recipe.speed_up(&forecast(begun_behind_a_weak_link(recipe)));
        assert!(speed_up >= 1.5, "{recipe:?}: {speed_up}");
    }
}

#[test]
fn a_liar_cannot_hold_a_run_behind_a_weak_link() {
    for recipe in [TUNING, PAPER, SMALL] {
        for liar in 1..4 {
            let world = begun_behind_a_weak_link(recipe).with_slowdown(liar, 102, 1000, false);
            let speed_up = recipe.speed_up(&forecast(world));
            assert!(speed_up >= 1.0, "{recipe:?}, liar {liar}: {speed_up}");
        }
    }
}

#[test]
fn a_crash_or_a_cut_during_the_speed_tests_costs_only_that_machine() {
    let room = [Seat { speed: 10.0, mbit: 20 }; 4];
    let without = forecast(TUNING.world(1, &room[..3]));
    for ms in [20, 60, 150, 400] {
        for fault in [Fault::Crash(3), Fault::Cut(vec![3], vec![0, 1, 2])] {
            let struck = |scenario: Scenario| scenario.then(When::After(ms), fault.clone());
            let percent =
                100 * forecast(TUNING.world_with(1, &room, struck)).took_us / without.took_us;
            assert!(percent <= 105, "{fault:?} after {ms} ms: {percent} % of the time");
        }
    }
}

/// With `--nocapture` it also prints how often the last machine slowed a room down.
#[test]
#[ignore = "long: run by .ci/run"]
fn random_rooms_are_faster_than_their_fastest_machine() {
    let mut gains = Vec::new();
    let mut hurt = 0;
    for seed in chosen("random_rooms_are_faster_than_their_fastest_machine", 9) {
        let recipe = [TUNING, PAPER, SMALL][seed as usize % 3];
        let room = random_room(seed);
        let [without_last, all] = [&room[..room.len() - 1], &room]
            .map(|room| recipe.speed_up(&forecast(recipe.world(seed, room))));
        assert!(without_last <= 1.2 * all, "seed {seed}: from {without_last} to {all}");
        hurt += usize::from(without_last > 1.05 * all);
        gains.push(10.0 * all / room.iter().map(|seat| seat.speed).fold(0.0, f64::max));
    }
    gains.sort_by(f64::total_cmp);
    let median = gains[gains.len() / 2];
    println!(
        "lowest {:.2}, median {median:.2}; the last machine cost over 5 % in {hurt} rooms",
        gains[0]
    );
    assert!(gains[0] >= 0.95 && median > 1.3, "{gains:?}");
}

#[test]
fn replicas_that_never_arrive_leave_no_growing_backlog() {
    let tap = Tap::default();
    let tapped = |scenario| Scenario { tap: Some(Tap::clone(&tap)), ..scenario };
    forecast(SMALL.world_with(1, &wired(&[10.0, 1.0]), tapped).with_link(1, 1));
    let held = |sent: &Sent| {
        let Sent::Message(message) = sent else { return None };
        let Message::Heartbeat(beat) = &**message else { return None };
        Some(beat.held.len())
    };
    let most = tap.borrow().iter().filter_map(held).max().unwrap();
    assert!(most <= 40, "{most} of the run's 200 checkpoints were held at once");
}

#[test]
fn unequal_machines_share_the_last_score_without_doing_it_twice() {
    // A minute at speed 10.
    const SCORE_COST: u64 = 6_000_000_000;
    const TEST: &str = "unequal_machines_share_the_last_score_without_doing_it_twice";
    let seeds = chosen(TEST, 2);
    let mut costs = Vec::new();
    for speeds in [&[10.0, 7.5, 5.0, 2.5][..], &[10.0, 10.0, 10.0, 1.0], &[10.0; 6]] {
        for &seed in &seeds {
            let [without, with] = [0, SCORE_COST].map(|evaluate| {
                let scored = |scenario: Scenario| Scenario {
                    costs: scenario.costs.map(|costs| Costs { evaluate, ..costs }),
                    ..scenario
                };
                forecast(TUNING.world_with(seed, &wired(speeds), scored)).took_us as f64 / 1e6
            });
            let ratio = (with - without) / (600.0 / speeds.iter().sum::<f64>());
            costs.push(Cost { seed, value: ratio, is_within: (0.9..1.3).contains(&ratio) });
        }
    }
    bound(TEST, "time of the score over the ideal one", costs);
}

/// The default audits, and a score halfway that takes as long as six branches of [`LORA`].
fn with_side_work(mut scenario: Scenario) -> Scenario {
    scenario.config.audit_percent = 5;
    scenario.plan.epoch_steps /= 2;
    scenario.costs = scenario.costs.map(|costs| Costs { evaluate: 2_600_000_000, ..costs });
    scenario
}

#[test]
#[ignore = "long: run by .ci/run"]
fn no_merge_of_sixteen_machines_waits_for_side_work() {
    let run = forecast(LORA.world_with(1, &wired(&[10.0; 16]), with_side_work));
    // If scores and audits take turns with branches, it is below 9.
    assert!(LORA.speed_up(&run) > 9.2, "{}", LORA.speed_up(&run));
}

#[test]
fn owners_of_several_branches_and_of_side_work_are_not_taken_for_late() {
    const TEST: &str = "owners_of_several_branches_and_of_side_work_are_not_taken_for_late";
    let mut costs = Vec::new();
    for seed in chosen(TEST, 2) {
        let run = forecast(LORA.world_with(seed, &wired(&[10.0, 7.5, 5.0, 2.5]), with_side_work));
        let repeated = run.trained as f64 / run.steps as f64 - 1.0;
        costs.push(Cost {
            seed,
            value: repeated,
            is_within: repeated < 0.05 && LORA.speed_up(&run) > 1.95,
        });
    }
    bound(TEST, "share of the steps that were repeated", costs);
}
