//! The commands on a trained model: `predict`, `inspect`, `eval` and `export`.

use std::{fs, path::Path};

use serde_json::Value;

use crate::support::{Outcome, events, grey_png, run};

/// An image of which the left or the right half is bright, with some noise.
fn image(path: &Path, side: u32, is_left: bool, number: u32) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    let pixel = |at: u32| {
        let is_bright = (at % side < side / 2) == is_left;
        (at * 7 + number * 13) as u8 % 40 + if is_bright { 180 } else { 0 }
    };
    let pixels: Vec<u8> = (0..side * side).map(pixel).collect();
    fs::write(path, grey_png(side, &pixels)).unwrap();
}

/// A folder of two classes, and a model that tells them apart.
fn trained() -> (tempfile::TempDir, String, String) {
    let folder = tempfile::tempdir().unwrap();
    let photos = folder.path().join("photos");
    for number in 0..40 {
        image(&photos.join(format!("left/{number}.png")), 8, true, number);
        image(&photos.join(format!("right/{number}.png")), 8, false, number);
    }
    let [photos, model] =
        [photos, folder.path().join("m.safetensors")].map(|path| path.to_str().unwrap().to_owned());
    let data = format!("--data=folder:{photos}");
    let out = format!("--out={model}");
    let flags = ["--layers=64,32", "--batch-size=8", "--epochs=20", "--objective=softmax"];
    let flags = [&["train", "--store=none", "--recipe=digits", &data, &out], &flags[..]].concat();
    let Outcome { code, err, .. } = run(&flags);
    assert_eq!(code, 0, "{err}");
    (folder, photos, model)
}

#[test]
fn a_model_is_asked_judged_and_given_away() {
    let (folder, photos, model) = trained();
    let file = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    image(Path::new(&file("large.png")), 100, false, 3);

    let Outcome { code, out, err } =
        run(&["predict", &model, &file("large.png"), &photos, "--json"]);
    assert_eq!(code, 0, "{err}");
    let said = events(&out);
    assert_eq!(said.len(), 1 + 80);
    assert_eq!(said[0]["label"], "right");
    let right = said[1..].iter().filter(|prediction| {
        let file = prediction["file"].as_str().unwrap();
        let label = prediction["label"].as_str().unwrap();
        file.contains(&format!("/{label}/")) && prediction["probability"].as_f64().unwrap() > 0.5
    });
    assert!(right.count() > 76, "{out}");
    let out = run(&["predict", &model, &file("large.png"), "--top=2"]).out;
    assert!(out.contains("large.png: right ") && out.contains(", left "), "{out}");

    let Outcome { code, out, err } =
        run(&["predict", &model, &file("none.png"), &file("large.png")]);
    assert!(code == 2 && out.contains("right") && err.contains("none.png"), "{out}{err}");
    let Outcome { code, err, .. } = run(&["predict", &file("large.png"), &photos]);
    assert!(code == 2 && err.contains("not a model"), "{err}");

    let Outcome { code, out, .. } = run(&["inspect", &model, "--json"]);
    let found = &events(&out)[0];
    assert_eq!((code, found["classes"].as_array().unwrap().len()), (0, 2));
    assert_eq!(found["settings"]["layers"], "64,32");

    let data = format!("--data=folder:{photos}");
    let counts = file("counts.csv");
    let files = [format!("--confusion={counts}"), format!("--worst={}", file("worst.svg"))];
    let Outcome { code, out, err } = run(&["eval", &model, &data, &files[0], &files[1], "--json"]);
    assert_eq!(code, 0, "{err}");
    let eval = &events(&out)[0];
    let rows = eval["confusion"].as_array().unwrap().iter().flat_map(|row| row.as_array().unwrap());
    assert_eq!(
        rows.map(|count| count.as_u64().unwrap()).sum::<u64>(),
        eval["samples"].as_u64().unwrap()
    );
    assert!(fs::read_to_string(counts).unwrap().starts_with("\u{feff}class,left,right\nleft,"));
    assert!(fs::read_to_string(file("worst.svg")).unwrap().ends_with("</svg>\n"));
    let Outcome { code, err, .. } = run(&["eval", &model, &data, "--confusion=counts.png"]);
    assert!(code == 2 && err.contains(".svg"), "{err}");

    for (name, begins) in [("m.onnx", &b"\x08\x08\x12\x05ffp2p"[..]), ("m.npz", b"PK\x03\x04")] {
        let out = format!("--out={}", file(name));
        assert_eq!(run(&["export", &model, &out]).code, 0);
        assert!(fs::read(file(name)).unwrap().starts_with(begins), "{name}");
        let Outcome { code, err, .. } = run(&["predict", &file(name), &photos]);
        assert!(code == 2 && err.contains("--out model.safetensors"), "{err}");
    }
    let copy = format!("--out={}", file("copy"));
    assert_eq!(run(&["export", &model, &copy, "--format=safetensors"]).code, 0);
    assert_eq!(fs::read(file("copy")).unwrap(), fs::read(&model).unwrap());
    let Outcome { code, err, .. } = run(&["export", &model, &copy, "--format=timm"]);
    assert!(code == 2 && err.contains("--tune"), "{err}");
}

/// The upright stroke of a one, in this ink on this paper.
fn one(path: &Path, paper: u8, ink: u8) {
    let is_ink = |at: u32| (12..16).contains(&(at % 28)) && (4..24).contains(&(at / 28));
    let pixels: Vec<u8> = (0..28 * 28).map(|at| if is_ink(at) { ink } else { paper }).collect();
    fs::write(path, grey_png(28, &pixels)).unwrap();
}

/// A model that has seen a few digits.
fn of_digits(model: &str) {
    let out = format!("--out={model}");
    let flags = ["train", "--data=digits:400+50", "--layers=784,32", "--epochs=1", "--store=none"];
    let Outcome { code, err, .. } = run(&[&flags[..], &[&out]].concat());
    assert_eq!(code, 0, "{err}");
}

#[test]
fn a_digit_on_paper_is_one_on_black() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let model = file("m.safetensors");
    let black = file("black.png");
    let paper = file("paper.png");
    of_digits(&model);
    one(Path::new(&black), 0, 255);
    one(Path::new(&paper), 200, 30);
    let Outcome { out: expected, err, .. } = run(&["predict", &model, &black, "--top=10"]);
    assert_eq!(err, "");
    let Outcome { code, out: said, err } = run(&["predict", &model, &paper, &paper, "--top=10"]);
    assert_eq!((code, said), (0, expected.replace("black.png", "paper.png").repeat(2)));
    assert_eq!(err.matches("dark on light").count(), 1, "{err}");
}

#[test]
fn a_record_tells_who_trained_a_model() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let model = file("m.safetensors");
    of_digits(&model);
    let record = |chapter: u8| {
        let peer = "ab".repeat(32);
        format!(r#"[{{"shard":0,"first_chapter":0,"last_chapter":{chapter},"peer":"{peer}"}}]"#)
    };
    let trained_by = format!("--trained-by={}", file("who.json"));
    fs::write(file("who.json"), record(0)).unwrap();
    let Outcome { code, out, .. } = run(&["inspect", &model, &trained_by]);
    assert!(code == 0 && out.contains("layer 0   trained by abababab 100 %"), "{out}");
    let out = run(&["inspect", &model, &trained_by, "--json"]).out;
    assert_eq!(events(&out)[0]["trained_by"][0][0]["chapters"], 1);
    fs::write(file("who.json"), record(200)).unwrap();
    let Outcome { code, err, .. } = run(&["inspect", &model, &trained_by]);
    assert!(code == 2 && err.contains("of another one"), "{err}");
}

/// The layers are reused, and a head learns the new classes.
#[test]
fn a_model_is_the_beginning_of_another_one() {
    let (folder, _, model) = trained();
    let photos = folder.path().join("others");
    for number in 0..20 {
        image(&photos.join(format!("cats/{number}.png")), 16, number % 2 == 0, number);
        image(&photos.join(format!("dogs/{number}.png")), 16, true, 100 + number);
        image(&photos.join(format!("owls/{number}.png")), 16, false, 200 + number);
    }
    let data = format!("--data=folder:{}", photos.display());
    let init = format!("--init={model}");
    let out = folder.path().join("second");
    let write = format!("--out={}", out.display());
    let train = ["train", "--batch-size=8", "--epochs=1", "--store=none", &data, &init, &write];
    let Outcome { code, err, .. } = run(&train);
    assert_eq!(code, 0, "{err}");
    let said = run(&["inspect", out.to_str().unwrap(), "--json"]).out;
    let found = &events(&said)[0];
    assert_eq!(
        (found["classes"][0].as_str(), found["layers"].as_str()),
        (Some("cats"), Some("64,32"))
    );
    let Outcome { code, err, .. } = run(&[&train[..], &["--layers=64,99"]].concat());
    assert!(code == 2 && err.contains("64,32") && err.contains("64,99"), "{err}");
}

#[test]
fn every_command_has_a_page_and_shells_complete_it() {
    let folder = tempfile::tempdir().unwrap();
    assert_eq!(run(&["man", folder.path().to_str().unwrap()]).code, 0);
    let help = run(&["help"]).out;
    let groups = help.lines().take_while(|line| *line != "Options:");
    let commands = groups.filter(|line| line.starts_with("  "));
    let names: Vec<&str> = commands.map(|line| line.split_whitespace().next().unwrap()).collect();
    assert!(names.len() > 20, "{help}");
    for shell in ["bash", "zsh", "fish", "powershell", "elvish"] {
        let Outcome { code, out: script, .. } = run(&["completions", shell]);
        assert!(code == 0 && names.iter().all(|name| script.contains(name)), "{shell}");
    }
    for name in names.into_iter().filter(|name| *name != "help") {
        assert!(folder.path().join(format!("ffp2p-{name}.1")).is_file(), "{name}");
    }
}

#[test]
fn the_library_learns_pixels_and_answers_as_the_command_does() {
    use ffp2p::{
        data::Data,
        model::PredictError,
        spec::Spec,
        train::{TrainOptions, train},
    };
    // The upper or the lower half is bright.
    let image = |label: u8| (0..64).map(move |at: u8| if at / 32 == label { 200 } else { at });
    let labels: Vec<u8> = (0..200).map(|at| at % 2).collect();
    let pixels: Vec<u8> = labels.iter().flat_map(|label| image(*label)).collect();
    let data = Data::from_images([1, 8, 8], (&pixels, &labels), (&pixels, &labels)).unwrap();
    let run = Spec::builder().layers([64, 32]).batch_size(20).epochs(10).check(data).unwrap();
    let model = train(&run, TrainOptions::default(), &mut |_: &_| ()).unwrap();
    assert_eq!([0, 64].map(|at| model.predict(&pixels[at..at + 64]).unwrap().label), [0, 1]);
    assert!(matches!(model.predict(&pixels), Err(PredictError::Length { wanted: 64, .. })));
    assert!(matches!(model.predict_row(&[0.0; 64]), Err(PredictError::NeedsImage)));
    assert!(matches!(model.predict_file("Cargo.toml"), Err(PredictError::Image(..))));
    let file = tempfile::NamedTempFile::new().unwrap();
    let photo = "tests/data/colour.jpg";
    model.save(file.path()).unwrap();
    let said =
        crate::support::run(&["predict", "--json", file.path().to_str().unwrap(), photo]).out;
    let said: Value = serde_json::from_str(&said).unwrap();
    let found = model.predict_file(photo).unwrap();
    assert_eq!(said["label"], found.class, "{said}");
    assert!(
        (said["probability"].as_f64().unwrap() as f32 - found.probabilities[found.label]).abs()
            < 1e-3
    );
}

#[test]
fn an_ending_of_another_format_is_refused_before_any_work() {
    let home = tempfile::tempdir().unwrap();
    for command in [&["train"][..], &["join"], &["up"], &["export", "none.safetensors"]] {
        let output = std::process::Command::new(env!("CARGO_BIN_EXE_ffp2p"))
            .args(command)
            .args(["--out", "m.TFLite"])
            .current_dir(home.path())
            .env("HOME", home.path())
            .output()
            .unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && said.contains("write .tflite files"), "{said}");
    }
}
