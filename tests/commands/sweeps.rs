//! `ffp2p sweep` on one machine, and `ffp2p compare`.

use serde_json::Value;

use crate::support::{Outcome, events, machines::Machines, said};

const SMALL: [&str; 3] = ["--data=digits:400+200", "--layers=784,16", "--epochs=2"];

fn sweep(machines: &Machines, words: &[&str]) -> Outcome {
    let own = ["sweep", "--json", "--threads=1", "--listen=127.0.0.1:0"];
    said(machines.command(0, &[&own, words].concat()))
}

pub(crate) fn named(out: &str, name: &str) -> Vec<Value> {
    events(out).into_iter().filter(|event| event["event"] == name).collect()
}

fn comparison(Outcome { code, out, err }: &Outcome) -> Value {
    assert_eq!(*code, 0, "{err}");
    named(out, "comparison").pop().unwrap()
}

/// Asserts that each run has the id and the model that `train` gives for its settings, on machine `number`.
pub(crate) fn assert_are_runs_of_train(
    machines: &Machines,
    number: usize,
    common: &[&str],
    comparison: &Value,
) {
    for run in comparison["runs"].as_array().unwrap() {
        let settings = run["settings"].as_object().unwrap().iter();
        let flags = Vec::from_iter(
            settings.map(|(flag, value)| format!("--{flag}={}", value.as_str().unwrap())),
        );
        let flags = Vec::from_iter(flags.iter().map(String::as_str));
        let out = machines.local(number, &[&["train", "--json"], common, &flags].concat());
        assert_eq!(named(&out, "ready")[0]["run"], run["run"], "{flags:?}");
        assert_eq!(named(&out, "done")[0]["model"], run["model"], "{flags:?}");
    }
}

#[test]
fn a_sweep_gives_the_runs_of_train_and_computes_only_what_is_new() {
    let machines = Machines::on_this_host();
    let vary = |values: &str| {
        sweep(&machines, &[&SMALL[..], &["--vary=negatives=random,adaptive", values]].concat())
    };
    let first = comparison(&vary("--vary=seed=1..2"));
    assert_are_runs_of_train(&machines, 1, &SMALL, &first);
    assert_eq!(first["groups"].as_array().unwrap().len(), 2);
    assert_eq!((&first["validation_samples"], &first["test_samples"]), (&100.into(), &100.into()));

    // `train` finds the sweep's runs, and a sweep finds those of `train`.
    let train = |seed| {
        machines.local(0, &[&["train", "--json", "--negatives=random", seed], &SMALL[..]].concat())
    };
    assert!(train("--seed=1").contains("nothing is left to train"));
    train("--seed=3");
    let kept = || {
        let mut kept = named(&machines.local(0, &["runs", "--kept", "--json"]), "kept");
        kept.sort_by_key(|run| run["run"].to_string());
        kept
    };
    assert_eq!(kept().len(), 5);

    let second = comparison(&vary("--vary=seed=1..3"));
    assert_are_runs_of_train(&machines, 1, &SMALL, &second);
    let runs = second["runs"].as_array().unwrap();
    assert!(first["runs"].as_array().unwrap().iter().all(|run| runs.contains(run)));
    // Only a run that the sweep trains itself has a curve.
    let has_curve = |at: usize| !runs[at]["curve"].as_array().unwrap().is_empty();
    assert_eq!((has_curve(2), has_curve(5), kept().len()), (false, true, 6));

    let best = runs.iter().find(|run| run["run"] == second["best"]).unwrap();
    assert_eq!(machines.export(0, &[]).wait("saved")["model"], best["model"]);
    assert_eq!(
        comparison(&said(machines.command(0, &["compare", "--json"])))["groups"],
        second["groups"]
    );
}

#[test]
fn a_diverged_run_is_a_row_and_the_table_is_there_as_text_and_as_csv() {
    let machines = Machines::on_this_host();
    let found = comparison(&sweep(
        &machines,
        &[&SMALL[..], &["--vary=lr=1e9,0.01", "--name=rates"]].concat(),
    ));
    let [diverged, done] = [0, 1].map(|at| &found["runs"][at]);
    assert!(
        diverged["state"] == "diverged"
            && diverged["reason"].as_str().unwrap().contains("lower --lr")
    );
    assert_eq!(found["best"], done["run"]);
    let listed = said(machines.command(0, &["runs", "--kept"])).out;
    assert!(listed.contains(&found["sweep"].as_str().unwrap()[..8]), "{listed}");

    let text = said(machines.command(0, &["compare", "rates"])).out;
    assert!(
        text.contains("on 100 test samples; 100 others chose it")
            && text.contains("diverged at step"),
        "{text}"
    );
    let csv = said(machines.command(0, &["compare", "--csv"])).out;
    let lines = Vec::from_iter(csv.lines());
    assert!(
        lines.len() == 3 && lines[0].starts_with("run,lr,state,metric,validation,test,"),
        "{csv}"
    );
    assert!(
        lines[1].starts_with(&format!("{},0.01,done,accuracy,", done["run"].as_str().unwrap())),
        "{csv}"
    );
}

#[test]
fn a_longer_sweep_needs_the_secret_that_its_runs_had() {
    let machines = Machines::on_this_host();
    let file = machines.folder("files").join("secret");
    std::fs::write(&file, "correct horse").unwrap();
    let secret = &*format!("--secret={}", file.display());
    comparison(&sweep(&machines, &[&SMALL[..], &["--vary=seed=1..2", secret]].concat()));

    let mut in_own_room =
        machines.command(0, &[&["sweep", "--vary=seed=1..3"], &SMALL[..]].concat());
    in_own_room.env_remove("FFP2P_SECRET");
    let Outcome { code, err, .. } = said(in_own_room);
    assert!(code != 0 && err.contains("--secret"), "{err}");
    comparison(&sweep(&machines, &[&SMALL[..], &["--vary=seed=1..3", secret]].concat()));
}

#[test]
fn wrong_sweeps_are_refused_before_any_work() {
    let machines = Machines::on_this_host();
    for (words, why) in [
        (&["--vary=batch-size=10,0"][..], "with batch-size=0: --batch-size 0"),
        (&["--vary=threshold=1,2", "--loss=symba"], "only --loss hinton has one"),
        (&["--vary=seed=1,2", "--metric=r2"], "the task is classification; choose accuracy"),
        (&["--vary=seed=1..16", "--vary=shift=0..16"], "more than 256 runs"),
        (&["--vary=speed=1,2"], "no such setting"),
        (&["--vary=negatives=random,other"], "possible values"),
        (&["--vary=epochs=1,2"], "--epochs is given too"),
        (&["--vary=seed=1,2", "--test-share=0"], "needs test samples"),
        (&["--vary=seed=1,2", "--placement=federated"], "each machine has other data"),
        (&["--vary=seed=1,2", "--time=1m"], "--time chooses"),
        (&[], "name what is to vary"),
    ] {
        let Outcome { code, out, err } = sweep(&machines, &[&SMALL, words].concat());
        assert!(
            code == 2 && err.contains(why) && named(&out, "sweep-run").is_empty(),
            "{words:?}: {err}"
        );
    }

    let dry = sweep(&machines, &[&SMALL[..], &["--vary=seed=1..3", "--dry-run"]].concat());
    let listed = &named(&dry.out, "sweep-dry-run")[0];
    assert!(
        listed["runs"][2]["settings"]["seed"] == "3" && listed["seconds"].as_f64() > Some(0.0),
        "{listed}"
    );
    assert!(named(&machines.local(0, &["runs", "--kept", "--json"]), "kept").is_empty());
}

#[test]
fn a_spec_file_varies_a_table_and_kept_runs_compare_in_the_same_way() {
    let machines = Machines::on_this_host();
    let [table, spec] = ["rents.csv", "sweep.toml"].map(|name| machines.folder("files").join(name));
    let rows = (0..400)
        .map(|row| (row * 37 % 101, row % 7))
        .map(|(area, floor)| format!("{area},{floor},{}.5\n", 3 * area + floor));
    std::fs::write(&table, format!("area,floor,rent\n{}", String::from_iter(rows))).unwrap();
    std::fs::write(&spec, "epochs = 3\n[vary]\nbatch-size = [8, 32]\nseed = [1, 2]\n").unwrap();

    let [data, spec] = [("data", table), ("spec", spec)]
        .map(|(flag, path)| format!("--{flag}={}", path.display()));
    let swept = comparison(&sweep(&machines, &[&data, "--target=rent", &spec]));
    assert_eq!((&swept["metric"], &swept["name"]), (&"r2".into(), &"rents-sweep".into()));
    assert_are_runs_of_train(&machines, 1, &[&data, "--target=rent", "--epochs=3"], &swept);

    let kept = comparison(&said(machines.command(1, &["compare", "--json", "rents"])));
    for field in ["varied", "best", "groups"] {
        assert_eq!(kept[field], swept[field], "{field}");
    }
    assert_eq!(kept["runs"][0]["curve"], swept["runs"][0]["curve"]);
}

#[test]
fn a_sweep_gives_the_warnings_of_each_run_and_ranks_rare_classes() {
    let machines = Machines::on_this_host();
    let table = machines.folder("files").join("fruit.csv");
    let rows = (0..1600).map(|row| {
        let (shelf, label) = if row % 20 == 0 { ("B", "rotten") } else { ("A", "sound") };
        format!("{}.5,{}.5,{shelf},{label}\n", row * 37 % 101, row * 11 % 97)
    });
    std::fs::write(&table, format!("height,width,shelf,label\n{}", String::from_iter(rows)))
        .unwrap();
    let data = format!("--data={}", table.display());
    let outcome = sweep(&machines, &[&data, "--epochs=4", "--vary=ignore=shelf;width"]);
    let found = comparison(&outcome);
    assert_eq!((&found["metric"], &found["best"]), (&"auc".into(), &found["runs"][1]["run"]));

    let notes = Value::from(named(&outcome.out, "note")).to_string();
    let later = said(machines.command(0, &["compare"])).out;
    for text in [
        "with ignore=width, as in the best run: `shelf`",
        "with ignore=shelf: the model is no better than a constant answer",
    ] {
        assert!(notes.contains(text) && later.contains(text), "{text}: {notes}\n{later}");
    }

    let other = comparison(&said(machines.command(0, &["compare", "--json", "--metric=log_loss"])));
    assert_eq!(other["runs"][0]["test"], found["runs"][0]["test_scores"]["log_loss"]);
    assert!(other["groups"][0]["validation"].as_f64() < other["groups"][1]["validation"].as_f64());
}

#[test]
fn several_sweeps_are_one_table_and_equal_models_are_named() {
    let machines = Machines::on_this_host();
    let run = |words: &[&str]| {
        let small = ["--data=digits:400+200", "--layers=784,8,8,8", "--epochs=2"];
        comparison(&sweep(&machines, &[&small, words].concat()))
    };
    let first = run(&["--name=usual", "--vary=negatives=random,adaptive"]);
    assert_eq!(first["groups"][1]["same_model_as"], first["best"]);
    assert!(first["runs"][1]["warnings"].to_string().contains("adaptive negatives have no effect"));
    let second = run(&["--name=losses", "--vary=loss=hinton,symba", "--vary=threshold=1,2"]);
    assert_eq!(second["runs"][2]["settings"], serde_json::json!({ "loss": "symba" }));

    // The default run is in both.
    let both = comparison(&said(machines.command(0, &["compare", "--json", "usual", "losses"])));
    let runs = both["runs"].as_array().unwrap();
    let losses = Vec::from_iter(runs.iter().map(|run| &run["settings"]["loss"]));
    assert_eq!(losses, ["hinton", "hinton", "hinton", "symba"]);
    assert_eq!(both["varied"], serde_json::json!(["loss", "negatives", "threshold"]));
}

#[test]
#[ignore = "long: run by .ci/run"]
fn a_full_sweep_keeps_only_the_models_that_fit() {
    let machines = Machines::on_this_host();
    let flags = [
        "--data=digits:100+40",
        "--layers=784,64",
        "--epochs=1",
        "--vary=seed=1..256",
        "--copy-space=1",
    ];
    let found = comparison(&sweep(&machines, &flags));
    assert_eq!(found["groups"][0]["scored"], 256);

    let kept = named(&machines.local(0, &["runs", "--kept", "--json"]), "kept");
    assert!((1..=5).contains(&kept.len()), "{}", kept.len());
    assert!(kept.iter().any(|run| run["run"] == found["best"]));
}
