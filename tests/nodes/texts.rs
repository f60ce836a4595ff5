//! Tables with free text, from the file to the answer, on the tiny encoders of `tests/encoders`.

use std::{fs, path::Path};

use ffp2p::ff::{Key, Purpose};
use serde_json::Value;

use super::adapters::{join, last};
use crate::{
    commands::features::on,
    support::{Outcome, events, said, says},
};

const TRAIN: &str = "train --json --store=none --data=tickets.csv";

/// With the encoder in `bert`. Only the message tells the label.
pub(crate) fn tickets(rows: usize, words: usize) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let encoder = folder.path().join("bert");
    fs::create_dir(&encoder).unwrap();
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/encoders/tiny-bert");
    for file in fs::read_dir(fixture).unwrap().flatten() {
        fs::copy(file.path(), encoder.join(file.file_name())).unwrap();
    }
    let mut stream = Key::new(1, Purpose::Data).stream();
    let mut table = "id,months,message,label\n".to_owned();
    for row in 0..rows {
        let (label, letters) = [("early", b"abcdefgh"), ("late", b"mnoprstu")][row % 2];
        let mut word =
            || String::from_iter((0..4).map(|_| char::from(letters[stream.below(8) as usize])));
        let message = Vec::from_iter((0..words).map(|_| word())).join(" ");
        table += &format!("{row},{},\"Hello,\n{message}\",{label}\n", row % 7);
    }
    fs::write(folder.path().join("tickets.csv"), table).unwrap();
    folder
}

pub(crate) fn run(folder: &Path, line: &str) -> Outcome {
    said(on(folder, "home", &Vec::from_iter(line.split(' '))))
}

#[test]
fn a_model_learns_from_text_and_shows_it_as_text() {
    let folder = tickets(200, 6);
    let folder = folder.path();
    let trained = run(folder, &format!("{TRAIN} --features=bert --out=m.safetensors"));
    assert!(last(&trained, "eval")["softmax_accuracy"].as_f64() > Some(0.9));
    assert!(trained.out.contains("free text: message"), "{}", trained.out);
    assert_eq!(run(folder, "verify m.safetensors --data=tickets.csv").code, 0);
    let answer = run(folder, "predict m.safetensors --json --text=tumors,stumps,sports,trumps");
    assert_eq!(events(&answer.out)[0]["label"], "late", "{}", answer.err);

    let wrong = "=<b>tumors stumps sports trumps";
    let rows = format!(
        "months,message,label\n1,{wrong},early\n2,,early\n3,{},late\n4,😀 我的,late\n",
        "stump ".repeat(2 << 20)
    );
    fs::write(folder.join("new.csv"), rows).unwrap();
    let answers = events(&run(folder, "predict m.safetensors new.csv --json").out);
    assert!(answers.len() == 4 && answers[2]["note"].to_string().contains("cut"), "{answers:?}");
    assert!(answers[1]["note"].to_string().contains("`message` is empty"), "{answers:?}");
    for (file, shown) in
        [("w.csv", "'=<b>tumors"), ("w.svg", "=&lt;b&gt;tumors"), ("w.json", wrong)]
    {
        let judged = run(folder, &format!("eval m.safetensors --data=new.csv --worst={file}"));
        assert!(judged.err.contains("1 long text cut"), "{}", judged.err);
        assert!(fs::read_to_string(folder.join(file)).unwrap().contains(shown), "{file}");
    }
}

#[test]
fn without_its_encoder_a_table_trains_unless_a_flag_needs_the_text() {
    let folder = tickets(60, 6);
    let train = |flags: &str| run(folder.path(), &format!("{TRAIN} --epochs=1 {flags}"));
    let offline = train("--seed=1");
    let warning = says("warning: the model will not understand the free text in message");
    assert!(events(&offline.out).iter().any(warning), "{}", offline.out);
    assert!(offline.out.contains("HF_HUB_OFFLINE forbids"), "{}", offline.out);
    assert_eq!(train("--layers=1,8").code, 0);
    for (flags, words) in [
        ("--ignore=months", "not on this machine"),
        ("--tune", "larger encoder"),
        ("--text=label", "it is the label"),
        ("--features=bert --ignore=message", "name a column with --text"),
        ("--text=message --placement=federated", "--placement federated"),
    ] {
        let Outcome { code, err, .. } = train(flags);
        assert!(code != 0 && err.contains(words), "{flags}: {err}");
    }
}

#[test]
fn without_its_encoder_a_text_is_a_bag_of_words() {
    let folder = tickets(400, 12);
    let folder = folder.path();
    let table = fs::read_to_string(folder.join("tickets.csv")).unwrap();
    let table = table.replace("\",early", " soon!\",early").replace("\",late", " Overdue\",late");
    fs::write(folder.join("tickets.csv"), table).unwrap();
    let succeeded = |line: &str| {
        let outcome = run(folder, line);
        assert_eq!(outcome.code, 0, "{line}: {}", outcome.err);
        outcome
    };

    let trained = succeeded(&format!("{TRAIN} --epochs=10 --out=m.safetensors"));
    assert!(events(&trained.out).iter().any(says("message, and sees only the frequent words")));
    fs::write(folder.join("new.csv"), "message,months\nIt is OVERDUE.,1\nvery-soon,1\n").unwrap();
    let answers = events(&succeeded("predict m.safetensors new.csv --json").out);
    assert_eq!([&answers[0]["label"], &answers[1]["label"]], ["late", "early"]);
    assert!(answers.iter().all(|answer| answer["note"].is_null()), "{answers:?}");

    succeeded("verify m.safetensors --data=tickets.csv");
    let layers = last(&trained, "ready")["layers"].clone();
    let again = succeeded(&format!("{TRAIN} --epochs=10 --layers={}", layers.as_str().unwrap()));
    assert_eq!(last(&again, "done")["model"], last(&trained, "done")["model"]);
    assert!(again.out.contains("as words, to fit --layers"), "{}", again.out);
    succeeded(&format!("{TRAIN} --epochs=1 --init=m.safetensors --out=m.onnx"));
    assert!(succeeded("inspect m.safetensors").out.contains(" words)"));
    assert!(run(folder, "export m.safetensors --out=m.html").err.contains("no tokenizer"));
}

#[test]
fn a_text_without_frequent_words_still_decides_the_split() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let mut table = "months,message,label\n".to_owned();
    for row in 0..300_u32 {
        let stem =
            String::from_iter([row / 3 % 26, row / 78].map(|at| char::from(b'a' + at as u8)));
        let message = Vec::from_iter(('a'..='t').map(|end| format!("x{stem}{end}"))).join(" ");
        table +=
            &format!("{},{message}{},c{}\n", row % 7, "!".repeat(row as usize % 3), row / 3 % 2);
    }
    fs::write(folder.join("tickets.csv"), table).unwrap();
    last(&run(folder, &format!("{TRAIN} --epochs=1 --out=model")), "done");
    last(&run(folder, "verify --json model --data=tickets.csv"), "done");
}

#[test]
#[ignore = "long: run by .ci/run"]
fn helpers_encode_texts_and_a_kill_changes_nothing() {
    let folder = tickets(20_000, 25);
    let folder = folder.path();
    let spec = "--features=bert --ignore=months --epochs=1";
    let start = |machine: &str, flags: &str| {
        join(folder, machine, &format!("--json --store=none --node-name={machine} {flags}"))
    };
    let [mut helper, mut doomed] = ["helper", "doomed"].map(|machine| start(machine, "--wait"));
    let mut owner = start("owner", &format!("--data=tickets.csv --share-texts {spec}"));
    owner.wait_for("the warning", says("token ids, which reveal them"));
    doomed.wait_for("its work", says("features of some of its texts"));
    doomed.signal("-KILL");

    let shares = owner.wait_for("the tally", says("computed the features")).to_string();
    assert!(shares.contains("helper those of") && shares.contains("it checked"), "{shares}");
    let model = |event: Value| event["model"].clone();
    let alone = model(last(&run(folder, &format!("{TRAIN} {spec}")), "done"));
    assert_eq!(model(owner.wait("done")), alone);
    assert_eq!(model(helper.wait("done")), alone);
}
