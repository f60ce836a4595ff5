//! Seeded properties of the split, on tables and photos that change.

use std::{collections::BTreeSet, fs};

use crate::{
    Column, Data, Hints, Reading, Remark, Source, SplitPlan, SplitRecord, SplitRule,
    digits::Stream, png_file,
};

#[derive(Clone, Copy)]
struct Item {
    number: usize,
    label: usize,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Rows,
    /// With other separators, decimals, dates and order of columns, and a new id column.
    RespeltRows,
    Patients,
    Photos,
    Bursts,
}

struct Set {
    items: Vec<Item>,
    next: usize,
    random: Stream,
    /// Those of the model that is continued.
    inputs: Vec<Column>,
}

const CLASSES: usize = 3;

fn photo(number: usize) -> Vec<u8> {
    let mut random = Stream::new(number as u64, 1, 0);
    png_file([1, 8, 8], &[(); 64].map(|()| random.below(256) as u8)).unwrap()
}

impl Set {
    fn new(seed: usize, count: usize) -> Self {
        let random = Stream::new(seed as u64, 0, 0);
        let mut set = Self { items: Vec::new(), next: seed * 60_000, random, inputs: Vec::new() };
        (0..count).for_each(|_| set.add());
        set
    }

    fn add(&mut self) {
        self.items.push(Item { number: self.next, label: self.next / 2 % CLASSES });
        self.next += 1;
    }

    /// Adds, deletes or relabels `count` samples, and reverses their order.
    fn change(&mut self, count: usize) {
        for _ in 0..count {
            let at = self.random.below(self.items.len());
            match self.random.below(3) {
                0 => self.add(),
                1 => drop(self.items.swap_remove(at)),
                _ => self.items[at].label = (self.items[at].label + 1) % CLASSES,
            }
        }
        self.items.reverse();
    }

    fn table(&self, kind: Kind) -> String {
        let row = |(at, Item { number, label }): (usize, &Item)| {
            let day = 13 + number % 7;
            if kind == Kind::RespeltRows {
                format!("{at};c{label};{day}.3.2024;{number},50\r\n")
            } else if kind == Kind::Patients {
                format!("p{},{number}.5,{day},c{label}\n", number / 4)
            } else {
                format!("{number}.5,2024-03-{day},c{label}\n")
            }
        };
        let header = match kind {
            Kind::RespeltRows => "id;label;B;A\r\n",
            Kind::Patients => "patient,a,b,label\n",
            Kind::Rows | Kind::Photos | Kind::Bursts => "a,b,label\n",
        };
        [header.to_owned()].into_iter().chain(self.items.iter().enumerate().map(row)).collect()
    }

    /// The set, and the numbers of its test samples.
    fn read(&self, kind: Kind, share: f64, split: SplitPlan) -> (Data, BTreeSet<usize>) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("set");
        let reading =
            Reading { test_share: Some(share), table: self.inputs.clone(), ..Reading::default() };
        let hints = Hints { split, ..Hints::default() };
        let read = |source: Source| source.read_with(&reading, &hints, &mut |_, _| {}).unwrap();
        if ![Kind::Photos, Kind::Bursts].contains(&kind) {
            fs::write(&path, self.table(kind)).unwrap();
            let data = read(Source::Csv { path, label: None });
            let lines = (0..).map_while(|at| data.test_row(at));
            let tested = lines.map(|(_, line)| self.items[line - 2].number).collect();
            return (data, tested);
        }
        let mut files = Vec::new();
        for &Item { number, label } in &self.items {
            let class = path.join(format!("c{label}"));
            let name = match kind == Kind::Bursts {
                true => format!("{}_frame{}.png", number / 2, number % 2),
                false => format!("{number}.png"),
            };
            let bytes = photo(number);
            fs::create_dir_all(&class).and_then(|()| fs::write(class.join(name), &bytes)).unwrap();
            files.push((*blake3::hash(&bytes).as_bytes(), number));
        }
        let data = read(Source::Folder { path });
        files.retain(|(file, _)| data.files()[data.train_split().labels().len()..].contains(file));
        (data, files.into_iter().map(|(_, number)| number).collect())
    }

    fn tested(&self, kind: Kind) -> BTreeSet<usize> {
        self.read(kind, 0.1, SplitPlan::default()).1
    }
}

/// As it comes back from a spec.
fn record(data: &Data) -> SplitRecord {
    let json = serde_json::to_string(&data.conventions().details().split).unwrap();
    assert!(json.len() < 25_000, "{}", json.len());
    serde_json::from_str(&json).unwrap()
}

#[test]
fn changing_a_fiftieth_leaves_nine_tenths_of_the_test_split_in_place() {
    for (kind, seeds) in
        [(Kind::Rows, 30), (Kind::Patients, 30), (Kind::Photos, 4), (Kind::Bursts, 4)]
    {
        for seed in 0..seeds {
            let mut set = Set::new(seed, 800);
            let before = set.tested(kind);
            set.change(16);
            let after = set.tested(kind);
            let kept = before.intersection(&after).count();
            assert!((30..140).contains(&before.len()), "{kind:?} {seed}: {}", before.len());
            assert!(kept * 10 >= before.len() * 9, "{kind:?} {seed}: {kept} of {}", before.len());
        }
    }
}

#[test]
fn no_row_moves_when_its_table_is_rewritten() {
    for seed in 0..10 {
        let mut set = Set::new(seed, 900);
        let first_new = set.next;
        let mut before = set.tested(Kind::Rows);
        set.change(900);
        before.retain(|number| set.items.iter().any(|item| item.number == *number));
        let mut after = set.tested(Kind::RespeltRows);
        after.retain(|number| *number < first_new);
        assert_eq!(before, after, "{seed}");
    }
}

#[test]
fn small_classes_are_both_trained_and_tested() {
    for seed in 0..40 {
        for (size, share, most) in [(2, 0.5, 1), (6, 0.1, 2), (10, 0.1, 3), (4, 0.9, 3)] {
            let (data, _) =
                Set::new(seed, size * CLASSES).read(Kind::Rows, share, SplitPlan::default());
            for class in 0..CLASSES as u16 {
                let count =
                    data.test_split().labels().iter().filter(|label| **label == class).count();
                assert!((1..=most).contains(&count), "{seed}: {count} of {size}");
            }
        }
    }
}

#[test]
fn no_run_of_a_chain_is_tested_on_what_an_earlier_one_was_trained_on() {
    let tables = [Kind::Rows, Kind::RespeltRows];
    for (kinds, count) in [
        (tables, 40),
        (tables, 600),
        (tables, 4300),
        (tables, 9000),
        ([Kind::Patients; 2], 9000),
        ([Kind::Photos, Kind::Bursts], 120),
    ] {
        for seed in 0..2 {
            let mut set = Set::new(seed, count);
            let mut trained = BTreeSet::new();
            let mut seen = None;
            for round in 0..5 {
                let kind = kinds[round % 2];
                let share = [0.05, 0.1, 0.3][set.random.below(3)];
                let (data, tested) = set.read(kind, share, SplitPlan::new(SplitRule::Stable, seen));
                let record = record(&data);
                let case = format!("{kind:?} {count} {seed} {round}");
                assert!(tested.is_disjoint(&trained) && !record.may_leak(), "{case}");
                assert!(!tested.is_empty(), "{case}");
                assert_eq!(set.read(kind, share, record.plan()).0.id(), data.id(), "{case}");
                let numbers = set.items.iter().map(|item| item.number);
                trained.extend(numbers.filter(|number| !tested.contains(number)));
                seen = Some(record.seen());
                set.inputs = data.table().to_vec();
                set.change(count / 4);
            }
        }
    }
}

#[test]
fn after_training_on_everything_there_is_no_score_or_a_warning() {
    for (count, is_listed) in [(300, true), (6000, false)] {
        let set = Set::new(1, count);
        let (all, _) = set.read(Kind::Rows, 0.0, SplitPlan::default());
        assert_eq!((all.train_split().labels().len(), all.shape().test), (count, 0));
        let plan = SplitPlan::new(SplitRule::Stable, Some(record(&all).seen()));
        let (data, tested) = set.read(Kind::Rows, 0.1, plan);
        assert_eq!(tested.is_empty(), is_listed);
        assert_eq!(data.remarks().contains(&Remark::PossiblySeen), !is_listed);
    }
}
