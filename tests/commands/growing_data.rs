//! Models that continue on changed data, and models without a test split.

use std::{fs, ops::Range};

use ffp2p::{
    Event, Spec,
    data::{Data, Hints, Reading, Source, SplitPlan},
    ff::Inline,
    model::Model,
    train::{TrainOptions, train},
};
use tempfile::TempDir;

use crate::{
    library::jobs::in_own_home,
    support::{Outcome, events, ffp2p, said},
};

pub(super) const TOO_HIGH: &str = "too high";

/// Files that several machines share. Each machine has a cache of its own.
pub(super) struct Files(pub(super) TempDir);

impl Files {
    pub(super) fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    pub(super) fn write(&self, name: &str, header: &str, rows: impl Iterator<Item = String>) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, format!("{header}\n{}\n", Vec::from_iter(rows).join("\n"))).unwrap();
    }

    pub(super) fn table(&self, name: &str, rows: Range<usize>) {
        self.write(name, "x,label", rows.map(|at| format!("{at}.5,{}", ["a", "b"][at % 2])));
    }

    pub(super) fn run(&self, machine: &str, line: &str) -> Outcome {
        let mut command = ffp2p(&Vec::from_iter(line.split(' ')));
        command.current_dir(&self.0).env("XDG_CACHE_HOME", self.0.path().join(machine));
        said(command)
    }

    /// The number of samples in the last score, if there is one, and all that the command said.
    pub(super) fn scored(&self, machine: &str, line: &str) -> (Option<u64>, String) {
        let Outcome { code, out, err } = self.run(machine, &format!("{line} --json"));
        assert_eq!(code, 0, "{line}\n{out}\n{err}");
        let last = events(&out).into_iter().rfind(|event| event["event"] == "eval");
        (last.map(|event| event["samples"].as_u64().unwrap()), out + &err)
    }

    /// Saves a model of `t.csv` as `old`, without a record of its split. Call it within `in_own_home`, whose cache records the samples.
    fn train_without_record(&self) {
        let source = Source::Csv { path: self.0.path().join("t.csv"), label: None };
        let hints = Hints { split: SplitPlan::UNRECORDED, ..Hints::default() };
        let data = source.read_with(&Reading::default(), &hints, &mut |_, _| {}).unwrap();
        let run = Spec::builder().epochs(1).check(data).unwrap();
        let model = train(&run, TrainOptions::default(), &mut |_: &Event| ()).unwrap();
        model.save(&self.0.path().join("old")).unwrap();
    }

    pub(super) fn train(&self, machine: &str, flags: &str) -> (Option<u64>, String) {
        self.scored(machine, &format!("train --epochs 1 {flags}"))
    }
}

#[test]
fn a_continued_model_avoids_the_training_rows_of_all_models_before_it() {
    let files = Files::new();
    files.table("t.csv", 0..300);
    let (unseen, _) = files.train("one", "--data t.csv --out first");
    let (tested, text) =
        files.train("two", "--data t.csv --init first --test-share 0.2 --seed 2 --out second");
    assert!(tested == unseen && !text.contains(TOO_HIGH), "{text}");
    assert_eq!(files.scored("two", "verify second --data t.csv --init first").0, unseen);
    assert_eq!(files.scored("two", "eval second --data t.csv").0, unseen);
    files.table("t.csv", 0..320);
    let (tested, text) = files.scored("two", "eval second --data t.csv");
    assert!(tested == unseen.map(|count| count + 20) && !text.contains(TOO_HIGH), "{text}");
    files.table("own/train.csv", 300..400);
    files.table("own/test.csv", 0..300);
    assert_eq!(files.train("two", "--data own --init second --out third").0, unseen);
    assert_eq!(files.scored("two", "eval third --data own").0, unseen);
}

#[test]
fn a_model_without_a_record_gets_a_true_score_or_a_warning() {
    in_own_home(|home| {
        let files = Files::new();
        files.table("t.csv", 0..300);
        files.train_without_record();
        let one = home.to_str().unwrap();
        let (tested, text) = files.train("two", "--data t.csv --init old");
        assert!(tested == Some(30) && !text.contains(TOO_HIGH), "{text}");
        files.table("t.csv", 0..304);
        let (tested, text) = files.train(one, "--data t.csv --init old --out clean");
        assert!(tested < Some(10) && !text.contains("no full record"), "{text}");
        assert_eq!(files.scored(one, "eval clean --data t.csv").0, tested);
        for line in [
            "train --epochs 1 --data t.csv --init old --out next",
            "train --epochs 1 --data t.csv --init next --out last",
            "eval last --data t.csv",
        ] {
            let (_, text) = files.scored("three", line);
            assert!(text.contains("may be too high"), "{line}: {text}");
        }
    });
}

#[test]
fn continuing_names_what_the_inputs_cannot_express() {
    let files = Files::new();
    let old = |at: usize| format!("{},{}.5,{}", ["north", "south"][at % 2], at % 50, at % 2);
    files.write("t.csv", "depot,weight,label", (0..100).map(old));
    files.train("one", "--data t.csv --out first");
    let (_, text) = files.train("one", "--data t.csv --init first");
    assert!(!text.contains("ignores"), "{text}");
    let new = |at: usize| format!("harbour,{at}.5,{},{}", at % 2, at % 7);
    files.write("t.csv", "depot,weight,label,floor", (200..300).map(new));
    let (_, text) = files.train("one", "--data t.csv --init first");
    for named in ["categories of `depot` (harbour)", "values of `weight`", "columns (floor)"] {
        assert!(text.contains(named), "{named}: {text}");
    }
}

#[test]
fn without_a_test_share_everything_is_trained_on_and_nothing_is_scored() {
    let files = Files::new();
    files.table("t.csv", 0..100);
    files.table("own/train.csv", 0..70);
    files.table("own/test.csv", 70..100);
    files.table("new.csv", 90..120);
    for data in ["own", "t.csv"] {
        let (tested, text) = files.train("one", &format!("--data {data} --test-share 0 --out all"));
        assert!(tested.is_none() && text.contains("100 rows to train on, none to test"), "{text}");
        assert_eq!(files.scored("two", &format!("verify all --data {data}")).0, None);
        let Outcome { code, err, .. } = files.run("two", &format!("eval all --data {data}"));
        assert!(code == 2 && err.contains("name new samples"), "{err}");
        assert_eq!(files.scored("one", "eval all --data new.csv").0, Some(20));
    }
    assert!(files.run("two", "inspect all").out.contains("--test-share 0"));
    let up =
        "up -n 2 --no-mdns --rendezvous meet --epochs 1 --data t.csv --test-share 0 --out shared";
    let (tested, text) = files.scored("one", up);
    assert!(tested.is_none() && !text.contains("confusion"), "{text}");
    let [alone, shared] =
        ["all", "shared"].map(|name| fs::read(files.0.path().join(name)).unwrap());
    assert!(alone == shared);
}

#[test]
fn a_program_scores_an_old_model_on_the_split_that_it_was_trained_with() {
    in_own_home(|_| {
        let files = Files::new();
        files.table("t.csv", 0..300);
        files.train_without_record();
        let model = Model::load(&files.0.path().join("old")).unwrap();
        let data = Data::open(files.0.path().join("t.csv").to_str().unwrap()).unwrap();
        assert_ne!(data.shape().test, 30);
        assert_eq!(model.original_split(&data).unwrap().id(), model.spec.data);
        assert_eq!(model.evaluate(&data, &Inline).unwrap().samples, 30);
    });
}
