//! One grouping for the test split and all folds: equal inputs, subjects and times.

use std::collections::{BTreeMap, BTreeSet};

use super::targets::{read, read_files, says, table, with_task, x};
use crate::{
    Data, GroupBy, Hints, Reading, Remark, SplitPlan, SplitRule, Task,
    split::division::seen::position_of,
};

/// A seeded number below `end`.
fn drawn(key: [usize; 3], end: usize) -> usize {
    (position_of(format!("{key:?}").as_bytes()) % end as u64) as usize
}

/// The whole part of each sample's number, in the training and in the test split.
fn wholes(data: &Data) -> [Vec<usize>; 2] {
    [data.train_split(), data.test_split()]
        .map(|split| split.values(0..split.count()).iter().map(|value| *value as usize).collect())
}

#[track_caller]
fn assert_whole_groups(data: &Data, group_of: impl Fn(usize) -> usize) {
    let [train, test] =
        wholes(data).map(|things| Vec::from_iter(things.into_iter().map(&group_of)));
    assert!(!test.is_empty() && test.iter().all(|group| !train.contains(group)));
    for count in [4, 5, 8] {
        for fold in data.folds(count) {
            let held_out = BTreeSet::from_iter(fold.held_out.iter().map(|at| train[*at as usize]));
            assert!(fold.learnt.iter().all(|at| !held_out.contains(&train[*at as usize])));
        }
    }
}

/// Things that are measured one to four times. The whole part of the target names the thing, and four things share a patient.
fn measurements(seed: usize, things: usize) -> String {
    let extra = ["id", "serial_text", "remark", "patient"][seed % 4];
    let mut lines = BTreeMap::new();
    for thing in 0..things {
        for copy in 0..=drawn([seed, thing, 0], 4) {
            let [a, b, c] = [1, 2, 3].map(|column| drawn([seed, thing, column], 5000));
            let place = drawn([seed, thing, 10 + copy], 1 << 30);
            let cell = match extra {
                "id" => place.to_string(),
                "patient" => format!("P{}", thing / 4),
                _ => format!("k{place:x}z"),
            };
            lines.insert(place, format!("{cell},{a}.5,{b}.5,{c}.5,{thing}.{}\n", 1 + copy));
        }
    }
    format!("{extra},a,b,c,price\n{}", String::from_iter(lines.into_values()))
}

#[test]
fn no_group_lies_on_two_sides() {
    for seed in 0..24 {
        let text = measurements(seed, 120);
        let ignored = Vec::from_iter((seed % 4 == 2).then(|| "remark".to_owned()));
        let hints = Hints { is_detailed: seed % 3 > 0, ignored, ..with_task(Task::Regression) };
        let data = read(&text, &hints).unwrap();
        assert_whole_groups(&data, |thing| if seed % 4 == 3 { thing / 4 } else { thing });

        // A model knows only its inputs, and has to find its set again.
        let reading = Reading { table: data.table().to_vec(), ..Reading::default() };
        let again =
            read_files(&[("a.csv", &text)], &reading, &with_task(Task::Regression)).unwrap();
        assert_eq!(again.id(), data.id(), "{seed}");
    }
}

#[test]
fn many_repeats_of_few_points_stay_together() {
    for second in [|_| 0, |thing| drawn([0, thing, 0], 5000)] {
        let text = table("id,a,b,price", |at| {
            format!("{at},{},{},{}.{}", x(at % 20), second(at % 20), at % 20, 1 + at / 20)
        });
        assert_whole_groups(&read(&text, &with_task(Task::Regression)).unwrap(), |thing| thing);
    }
}

#[test]
fn inputs_that_are_equal_by_chance_are_no_repeats() {
    let text = table("id,colour,size,price", |at| {
        format!(
            "{at},{},{},{}.5",
            ["red", "blue"][at % 2],
            ["s", "m", "l"][at % 3],
            drawn([0, at, 0], 90)
        )
    });
    let data = read(&text, &with_task(Task::Regression)).unwrap();
    assert!(BTreeSet::from_iter(data.groups()).len() > 100);
}

#[test]
fn no_fold_holds_out_what_an_initial_model_has_learnt() {
    for seed in 0..8 {
        let hints = Hints { is_detailed: true, ..with_task(Task::Regression) };
        let first = read(&measurements(seed, 60), &hints).unwrap();
        let seen = first.conventions().details().split.as_ref().map(|record| record.seen());
        let hints = Hints {
            split: SplitPlan::new(SplitRule::Stable, seen),
            has_inherited_inputs: true,
            ..hints
        };
        let reading = Reading { table: first.table().to_vec(), ..Reading::default() };
        let data = read_files(&[("a.csv", &measurements(seed, 120))], &reading, &hints).unwrap();
        let data = data.with_learnt_samples_kept().unwrap();

        let [learnt, _] = wholes(&first);
        let [train, test] = wholes(&data);
        let held_out = Vec::from_iter(
            data.folds(5).chain(data.ungrouped_folds(5)).flat_map(|fold| fold.held_out),
        );
        assert_eq!(held_out.len(), 2 * data.foldable_count());
        assert!(data.foldable_count() > 80, "{seed}: {}", data.foldable_count());
        assert!(
            held_out
                .iter()
                .map(|at| &train[*at as usize])
                .chain(&test)
                .all(|thing| !learnt.contains(thing))
        );
    }
}

fn in_time(column: &str) -> Hints {
    let mut hints = with_task(Task::Regression);
    hints.declared.time_column = Some(column.to_owned());
    hints
}

#[test]
fn rows_in_time_are_tested_and_validated_on_later_ones() {
    let stamps: [fn(usize) -> String; 6] = [
        |step| format!("{}Q{}", 1990 + step / 4, 1 + step % 4),
        |step| format!("{}", 1_700_000_000 + 60 * step),
        |step| format!("2024-{:02}-{:02}", 1 + step / 28, 1 + step % 28),
        |step| format!("{}/{}/2024", 1 + step % 28, 1 + step / 28),
        |step| format!("2024-05-17T08:{:02}:{:02}.5+02:00", step / 60, step % 60),
        |step| format!("{} May 2024 {}:10 pm", 1 + step / 4, 1 + step % 4),
    ];
    for stamp in stamps {
        // Two rows share each time, and the file is in no order.
        let text = table("when,x,level", |at| {
            format!("{},{},{}.5", stamp(at * 77 % 100), x(at), at * 77 % 100)
        });
        let data = read(&text, &in_time("when")).unwrap();
        let [train, test] = wholes(&data);
        assert_eq!((test.len(), test.iter().min()), (20, Some(&90)), "{}", stamp(7));
        assert!(data.is_held_out());

        assert_eq!(data.folds(5).count(), 5);
        for fold in data.folds(5) {
            let last = fold.learnt.iter().map(|at| train[*at as usize]).max();
            assert!(
                fold.learnt.len() >= 90
                    && fold.held_out.iter().all(|at| Some(train[*at as usize]) > last)
            );
        }
    }
}

#[test]
fn times_that_give_no_order_are_refused() {
    let rows = |when: fn(usize) -> String| {
        table("when,shop,x,level", |at| format!("{},{},{},{at}.5", when(at), at % 5, x(at)))
    };
    says(
        &rows(|at| if at == 9 { "soon".to_owned() } else { at.to_string() }),
        &in_time("when"),
        "refused .. line 11 .. `soon`",
    );
    says(&rows(|_| "2024-05-17".to_owned()), &in_time("when"), "refused .. none can be tested on");
    let weeks = rows(|at| (at / 5).to_string());
    says(&weeks, &in_time("level"), "refused .. it is the target");
    says(&weeks, &in_time("day"), "refused .. no column `day`");
    says(
        &weeks,
        &Hints { group_by: Some(GroupBy::Column("shop".to_owned())), ..in_time("when") },
        "refused .. --group-by",
    );
}

/// What is said of the neighbours that have changed the split.
fn neighbours(text: &str, hints: &Hints) -> Option<String> {
    let data = read(text, hints).unwrap();
    data.remarks().iter().map(Remark::to_string).find(|remark| remark.starts_with("neighbours in"))
}

#[test]
fn neighbours_that_predict_the_target_stay_on_one_side() {
    let hints = &with_task(Task::Regression);
    for seed in 0..8 {
        let walk = |day: usize| {
            (0..=day).map(|step| drawn([seed, step, 0], 21)).sum::<usize>() + 2000 - 10 * day
        };
        let noise = |day: usize| drawn([seed, day, 1], 500);
        let dated = |level: &dyn Fn(usize) -> usize| {
            table("date,x,level", |at| {
                let day = at * 77 % 200;
                format!(
                    "2024-{:02}-{:02},{},{}.5",
                    1 + day / 28,
                    1 + day % 28,
                    x(noise(at + 200)),
                    level(day)
                )
            })
        };
        assert!(neighbours(&dated(&walk), hints).unwrap().contains("`date`"));
        assert_eq!(neighbours(&dated(&walk), &in_time("date")), None);
        assert_eq!(neighbours(&dated(&noise), hints), None);

        let panel = |level: &dyn Fn(usize) -> usize| {
            table("date,shop,level", |at| {
                format!(
                    "2024-{:02}-{:02},{},{}.5",
                    1 + at / 112,
                    1 + at / 4 % 28,
                    ["n", "e", "s", "w"][at % 4],
                    900 * (at % 4) + level(at)
                )
            })
        };
        assert!(neighbours(&panel(&|at| at / 4 * (at % 4 + 1)), hints).unwrap().contains("`date`"));
        assert_eq!(neighbours(&panel(&noise), hints), None);

        let plain = |level: &dyn Fn(usize) -> String| {
            table("x,level", |at| format!("{}.{at},{}", noise(at), level(at)))
        };
        assert!(
            neighbours(&plain(&|at| walk(at).to_string()), hints).unwrap().contains("the file")
        );
        assert_eq!(
            neighbours(&plain(&|at| (at * at).to_string()), hints),
            None,
            "sorted by the target"
        );
        let kinds = ["walk", "sit", "run"];
        assert!(
            neighbours(&plain(&|at| kinds[at / 10 % 3].to_owned()), &Hints::default()).is_some()
        );
        assert_eq!(
            neighbours(&plain(&|at| kinds[at / 70].to_owned()), &Hints::default()),
            None,
            "sorted by class"
        );
    }
}
