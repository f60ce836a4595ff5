//! What `predict` and `eval` write, and how ambiguous labels and groups are read.

use std::{fs, path::Path};

use ffp2p::ff::{Key, Purpose};

use super::features::{backbone_and_photos, on, write_many_photos};
use crate::support::{Node, Outcome, events, said};

fn run(folder: &Path, line: &str) -> Outcome {
    said(on(folder, "desk", &Vec::from_iter(line.split(' '))))
}

fn output(folder: &Path, line: &str) -> String {
    let Outcome { code, out, err } = run(folder, line);
    assert_eq!(code, 0, "{line}: {err}");
    out + &err
}

fn lines_of(folder: &Path, file: &str) -> Vec<String> {
    fs::read_to_string(folder.join(file)).unwrap().lines().map(str::to_owned).collect()
}

#[test]
fn answers_outlive_a_kill_and_a_sorted_folder_can_be_trained_on() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_many_photos(folder, 70);
    output(folder, "train --data=pets --image-size=8 --epochs=5 --batch-size=4 --out=model");
    output(folder, "predict model pets --out=plain.csv --sort=sorted --min-confidence=0");
    assert_eq!(lines_of(folder, "plain.csv")[0], "\u{feff}file,prediction,confidence");
    assert!(!folder.join("plain.unfinished.csv").exists());

    output(folder, "data rm answers");
    let mut waiting = on(
        folder,
        "desk",
        &["predict", "model", "pets", "-", "--json", "--top=3", "--out=plain.csv"],
    );
    waiting.stdin(std::process::Stdio::piped());
    let mut waiting = Node::start(waiting);
    (0..50).for_each(|_| drop(waiting.wait_for("an answer", |_| true)));
    drop(waiting);
    let kept = lines_of(folder, "plain.unfinished.csv");
    assert!(kept.len() >= 50 && kept[0].ends_with(",prediction_2,confidence_2,unfamiliar"));
    assert_eq!(lines_of(folder, "plain.csv").len(), 71);
    let before = lines_of(folder, "plain.csv");
    let resumed = output(folder, "predict model pets --out=plain.csv");
    assert!(
        resumed.contains("70 answers: cat (35), dog (35)") && resumed.contains("from the journal"),
        "{resumed}"
    );
    assert_eq!(lines_of(folder, "plain.csv"), before);

    let odd = "\u{200e}odd.png";
    fs::copy(folder.join("pets/cat/0.png"), folder.join(odd)).unwrap();
    output(folder, &format!("predict model {odd} --sort=sorted --min-confidence=0 --link"));
    let sorted = folder.join("sorted/cat/_odd.png");
    assert!(sorted.exists());
    fs::create_dir_all(folder.join("sorted/_unsure")).unwrap();
    fs::rename(sorted, folder.join("sorted/_unsure").join(odd)).unwrap();
    let said = output(folder, "train --data=sorted --image-size=8 --epochs=1");
    assert!(said.contains("2 classes: cat, dog") && !said.contains("origins"), "{said}");
}

#[test]
#[ignore = "needs the published weights in FFP2P_WEIGHTS: run by .ci/run"]
fn noise_that_jpeg_removes_makes_no_training_photo_unfamiliar() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let mut stream = Key::new(1, Purpose::Data).stream();
    let mut write_photo = |name: &str, colour: [u32; 3], noise: u32| {
        let pixels = (0..3 * 96 * 96).map(|at| (colour[at % 3] + stream.below(noise)) as u8);
        fs::create_dir_all(folder.join(name).parent().unwrap()).unwrap();
        let mut encoder = png::Encoder::new(fs::File::create(folder.join(name)).unwrap(), 96, 96);
        encoder.set_color(png::ColorType::Rgb);
        encoder.write_header().unwrap().write_image_data(&Vec::from_iter(pixels)).unwrap();
    };
    for number in 0..24 {
        let colour = [116 + number % 2 * 20, 106 + number, 116];
        write_photo(&format!("walls/{}/{number}.png", number % 2), colour, 9);
    }
    write_photo("snow.png", [0; 3], 256);

    let weights = Path::new(&std::env::var("FFP2P_WEIGHTS").unwrap()).join("resnet18.tv_in1k");
    let models = folder.join("desk/ffp2p/models");
    fs::create_dir_all(&models).unwrap();
    fs::copy(weights, models.join("resnet18.safetensors")).unwrap();
    output(folder, "train walls --features=resnet18-i8 --jpeg-photos=true --epochs=1 --out=model");
    output(folder, "predict model walls/0/0.png walls/0/2.png snow.png --top=2 --out=answers.csv");
    let lines = lines_of(folder, "answers.csv");
    let marks = Vec::from_iter(lines[1..].iter().map(|line| line.rsplit(',').next().unwrap()));
    assert_eq!(marks, ["false", "false", "true"]);
}

#[test]
fn eval_names_unknown_classes_and_the_lines_of_mistakes() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let row = |at: usize| format!("{}.5,p1,{}\n", at % 2 * 100 + at, ["a", "b"][at % 2]);
    fs::write(
        folder.join("old.csv"),
        format!("x,patient,label\n{}", String::from_iter((0..60).map(row))),
    )
    .unwrap();
    fs::write(
        folder.join("new.csv"),
        "x,patient,label\n7.1,p2,a\n8.1,p2,b\n130.1,p2,b\n9.1,p2,c\n",
    )
    .unwrap();
    assert!(run(folder, "train --data=old.csv --group-by=patient").err.contains("too few groups"));
    output(folder, "train --data=old.csv --out=model");
    let report = events(&run(folder, "eval model --data=new.csv --json --worst=worst.csv").out)
        .pop()
        .unwrap();
    let figures =
        ["samples", "precision", "recall", "unknown_classes"].map(|name| report[name].to_string());
    assert_eq!(figures, ["3", "[0.5,1.0]", "[1.0,0.5]", r#"{"c":1}"#]);
    let mistake = &lines_of(folder, "worst.csv")[1];
    assert!(mistake.starts_with(",b,a,") && mistake.ends_with(",new.csv,3"), "{mistake}");
}

#[test]
fn a_list_in_any_encoding_labels_a_few_photos() {
    let folder = tempfile::tempdir().unwrap();
    write_many_photos(folder.path(), 40);
    let rows: String =
        (0..20).map(|at| format!("{}.png,{}\n", 2 * at, ["a", "b"][at % 2])).collect();
    let list: Vec<u8> =
        format!("\u{feff}file,label\n{rows}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(folder.path().join("pets/cat/labels.csv"), list).unwrap();
    assert!(
        output(folder.path(), "train --data=pets/cat --image-size=8 --epochs=1")
            .contains("images to train on")
    );
}

#[test]
fn the_stages_of_a_job_fill_one_bar() {
    let folder = backbone_and_photos();
    let all =
        events(&run(folder.path(), "train --json --data=pets --features=net.safetensors").out);
    let fractions: Vec<f64> = all.iter().filter_map(|event| event["fraction"].as_f64()).collect();
    assert!(fractions.is_sorted() && fractions.iter().all(|share| *share < 1.0), "{fractions:?}");
    assert_eq!(all.last().unwrap()["event"], "done");
}

#[test]
fn a_file_without_an_answer_keeps_its_row() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_many_photos(folder, 20);
    output(folder, "train --data=pets --image-size=8 --epochs=1 --batch-size=4 --out=model");
    fs::write(folder.join("pets/cat/1.png"), "no picture").unwrap();
    assert_eq!(run(folder, "predict model pets --out=all.csv").code, 2);
    let lines = lines_of(folder, "all.csv");
    assert_eq!(lines.len(), 22);
    assert!(
        lines[0].ends_with("confidence,error")
            && lines[1].ends_with(',')
            && lines[2].contains("1.png,,,"),
        "{lines:?}"
    );
}

#[test]
fn text_files_are_learnt_added_to_a_project_and_answered_in_one_table() {
    let folder = crate::nodes::texts::tickets(6, 6);
    let folder = folder.path();
    for (at, letter) in ('a'..='z').enumerate() {
        let class = folder.join("mails").join(["good", "bad"][at % 2]);
        fs::create_dir_all(&class).unwrap();
        fs::write(
            class.join(format!("{at}.md")),
            format!("{0} and {0}", letter.to_string().repeat(9)),
        )
        .unwrap();
    }
    output(folder, "train --data=mails --features=bert --epochs=1 --out=model");
    output(folder, "projects add post mails");
    assert_eq!(
        run(folder, "predict model mails/good/0.md gone.txt mails/bad --out=all.csv").code,
        2
    );
    let lines = lines_of(folder, "all.csv");
    assert!(lines.len() == 16 && lines[2].starts_with("gone.txt,,,,"), "{lines:?}");
}

#[test]
fn a_new_sorted_folder_takes_the_table_and_photos_without_a_name() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_many_photos(folder, 20);
    output(folder, "train --data=pets --image-size=8 --epochs=1 --batch-size=4 --out=model");
    fs::copy(folder.join("pets/dog/1.png"), folder.join("scan")).unwrap();
    let line = "predict model - scan --sort=new/sorted --out=new/sorted/a.csv";
    let mut piped = on(folder, "desk", &Vec::from_iter(line.split(' ')));
    piped.stdin(fs::File::open(folder.join("pets/cat/0.png")).unwrap());
    assert!(piped.output().unwrap().status.success());
    assert_eq!(lines_of(folder, "new/sorted/a.csv").len(), 3);
    let found = output(folder, "predict model new/sorted");
    assert!(found.contains("photo.png: ") && found.contains("scan.png: "), "{found}");

    for wrong in ["--sort=a --out=b/a.csv", "--sort=c.csv --out=c.csv"] {
        assert_eq!(run(folder, &format!("predict model pets {wrong}")).code, 2, "{wrong}");
    }
    assert!(!folder.join("a").exists());
}

#[test]
fn no_column_of_the_answers_repeats_a_name() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let row = |at: usize| format!("{}.5,{}\n", at % 2 * 100 + at, ["a", "b"][at % 2]);
    let rows = String::from_iter((0..60).map(row));
    fs::write(folder.join("old.csv"), format!("x,label\n{rows}")).unwrap();
    output(folder, "train --data=old.csv --epochs=1 --out=model");
    fs::write(folder.join("new.csv"), "x,prediction\n7.5,mine\n").unwrap();
    output(folder, "predict model new.csv --out=once.csv");
    output(folder, "predict model once.csv --out=twice.csv");
    let header = "\u{feff}x,prediction,prediction_prediction,confidence";
    assert_eq!(lines_of(folder, "once.csv")[0], header);
    assert_eq!(
        lines_of(folder, "twice.csv")[0],
        format!("{header},prediction_prediction_prediction,prediction_confidence")
    );
}

#[test]
fn a_resolution_for_a_resnet_is_refused_before_any_stage() {
    let folder = backbone_and_photos();
    for features in ["net.safetensors", "resnet18"] {
        let line = format!("train --json --data=pets --features={features} --resolution=128");
        let Outcome { code, out, err } = run(folder.path(), &line);
        assert!(
            code == 2 && err.contains("resolution") && !out.contains("\"stage\""),
            "{out}{err}"
        );
    }
}
