//! The default tuning, on a tiny network: eight branches without optimiser state, and a mean with the quick model.

use std::{fs, path::Path};

use ffp2p::ff::{Key, Purpose, Tensor, floats_from_bytes, model_hash};
use safetensors::{Dtype, SafeTensors, tensor::TensorView};
use serde_json::Value;

use super::adapters::{join, last, run};
use crate::{
    commands::tasks::write_listed_photos,
    support::{Outcome, events, grey_png},
};

/// The members see 48 and 32 pixels.
const TUNE: &str = "--json --data=folder:pets --features=tiny --tune --image-size=32";

pub(crate) fn copy_tiny_network(folder: &Path) {
    fs::create_dir_all(folder.join("tiny")).unwrap();
    let network = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/encoders/tiny-dinov2");
    for file in fs::read_dir(network).unwrap().flatten() {
        fs::copy(file.path(), folder.join("tiny").join(file.file_name())).unwrap();
    }
}

pub(crate) fn write_hard_photos(folder: &Path, set: &str, seed: u64) {
    write_hard_photos_of_side(folder, set, seed, 64);
}

/// Writes the network `tiny`, and photos whose classes overlap, so that no model gets them all right.
pub(super) fn write_hard_photos_of_side(folder: &Path, set: &str, seed: u64, side: u32) {
    write_toned_photos(folder, set, seed, side, 160);
}

/// So many hard photos that the quick model is fitted late.
pub(crate) fn write_late_fit_photos(folder: &Path, set: &str, side: u32) {
    write_toned_photos(folder, set, 1, side, 500);
}

fn write_toned_photos(folder: &Path, set: &str, seed: u64, side: u32, train: usize) {
    copy_tiny_network(folder);
    let mut stream = Key::new(seed, Purpose::Data).stream();
    for number in 0..train + 40 {
        let split = if number < train { "train" } else { "test" };
        let class = folder.join(set).join(split).join(["cat", "dog"][number % 2]);
        let tone = 50 * (number as u32 % 2) + stream.below(100);
        let pixels = Vec::from_iter((0..side * side).map(|_| (tone + stream.below(100)) as u8));
        fs::create_dir_all(&class).unwrap();
        fs::write(class.join(format!("{number}.png")), grey_png(side, &pixels)).unwrap();
    }
}

fn probabilities_of_cat(folder: &Path, model: &str) -> Vec<f64> {
    let of_cat = |answer: &Value| {
        let probability = answer["probability"].as_f64().unwrap();
        if answer["label"] == "cat" { probability } else { 1.0 - probability }
    };
    events(&run(folder, "first", &format!("predict --json {model} pets/test")).out)
        .iter()
        .map(of_cat)
        .collect()
}

#[test]
fn every_command_takes_the_mean_of_both_models() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_hard_photos(folder, "pets", 1);
    let report = |line: &str, event| last(&run(folder, "first", line), event);
    let trained = run(folder, "first", &format!("train {TUNE} --store=store --out=both"));
    let evaluated = report("eval --json both --data=folder:pets", "eval");
    assert_eq!(evaluated["softmax_accuracy"], last(&trained, "eval")["softmax_accuracy"]);
    assert_eq!(evaluated["model"], last(&trained, "done")["model"]);

    let [quick, tuned] = ["quick", "tuned"].map(|which| {
        let [of_store, of_file] = ["--store=store", "both"].map(|from| {
            report(&format!("export --json {from} --which={which} --out={which}"), "saved");
            fs::read(folder.join(which)).unwrap()
        });
        assert!(of_store == of_file, "{which}");
        let [from_member, from_both] = [which, "both"].map(|start| {
            let flags = format!("--init={start} --tune={}", which == "tuned");
            report(&format!("train --json --data=folder:pets --epochs=1 {flags}"), "done")["model"]
                .clone()
        });
        assert_eq!(from_member, from_both, "{which}");
        probabilities_of_cat(folder, which)
    });
    let share = report("inspect --json both", "inspect")["quick_percent"].as_f64().unwrap() / 100.0;
    let both = probabilities_of_cat(folder, "both");
    assert!(both.len() == 40 && quick != tuned);
    for ((both, quick), tuned) in both.iter().zip(quick).zip(tuned) {
        assert!((share * quick + (1.0 - share) * tuned - both).abs() < 1e-3);
    }
    let alone = run(folder, "first", "export both --format=transformers --out=folder");
    assert!(alone.code == 0 && alone.err.contains("without the quick one"), "{}", alone.err);
}

#[test]
fn verify_makes_both_members_and_their_weights_again() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_hard_photos(folder, "pets", 1);
    // It gets the network, but no quick model.
    last(&run(folder, "other", &format!("train {TUNE} --epochs=1 --compare=false")), "done");
    let verify = || run(folder, "other", "verify --json both --data=folder:pets");
    for is_late in [false, true] {
        if is_late {
            write_late_fit_photos(folder, "pets", 32);
        }
        let trained = run(folder, "first", &format!("train {TUNE} --epochs=3 --out=both"));
        assert_eq!(last(&verify(), "done")["model"], last(&trained, "done")["model"]);
    }
    change_weight(&folder.join("both"));
    let Outcome { code, err, .. } = verify();
    assert!(code == 1 && err.contains("quick.percent is the first tensor that differs"), "{err}");
}

const TUNE_LISTED: &str = "train --json --data=photos --features=tiny --tune --image-size=32";

#[test]
fn each_member_keeps_its_own_interval_or_threshold() {
    let folder = write_listed_photos();
    let folder = folder.path();
    let report = |line: &str, event| last(&run(folder, "first", line), event);
    for (target, task) in [("tone", "regression"), ("tags", "multilabel")] {
        // On so few photos, the result is sometimes one model alone.
        let store = (1..10).rev().map(|seed| (seed, format!("--store={task}-{seed}"))).find(
            |(seed, store)| {
                let flags =
                    format!("--target={target} --task={task} --seed={seed} {store} --out=both");
                report(&format!("{TUNE_LISTED} {flags}"), "done");
                report("inspect --json both", "inspect")["quick_percent"].is_number()
            },
        );
        let (_, store) = store.unwrap();
        for which in ["best", "quick", "tuned"] {
            let [of_store, of_file] = [&store, "both"].map(|from| {
                report(&format!("export --json {from} --which={which} --out={which}"), "saved");
                fs::read(folder.join(which)).unwrap()
            });
            assert!(of_store == of_file, "{task} {which}");
        }
        for model in ["tuned", "both"] {
            report(&format!("verify --json {model} --data=photos"), "done");
        }

        let file = fs::read(folder.join("both")).unwrap();
        let mut metadata = SafeTensors::read_metadata(&file).unwrap().1.metadata().clone().unwrap();
        let spec: Value = serde_json::from_str(&metadata["ffp2p.spec"]).unwrap();
        metadata.insert("ffp2p.tuned.target".to_owned(), target_in(&spec).unwrap().to_string());
        let tensors = SafeTensors::deserialize(&file).unwrap().tensors();
        fs::write(folder.join("changed"), safetensors::serialize(tensors, Some(metadata)).unwrap())
            .unwrap();
        assert!(run(folder, "first", "inspect changed").err.contains("calibration"), "{task}");
    }
}

/// The calibrated target, wherever a spec has it.
fn target_in(spec: &Value) -> Option<&Value> {
    let is_target = spec["number"].is_object() || spec["labels"].is_object();
    if is_target { Some(spec) } else { spec.as_object()?.values().find_map(target_in) }
}

#[test]
#[ignore = "long: run by .ci/run"]
fn the_score_of_many_photos_and_labels_is_that_of_the_answers() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    copy_tiny_network(folder);
    fs::create_dir(folder.join("photos")).unwrap();
    let mut stream = Key::new(1, Purpose::Data).stream();
    let mut list = "file,tags\n".to_owned();
    for number in 0..2000 {
        let tone = stream.below(150);
        let pixels = Vec::from_iter((0..32 * 32).map(|_| (tone + stream.below(60)) as u8));
        fs::write(folder.join(format!("photos/{number}.png")), grey_png(32, &pixels)).unwrap();
        // Each photo has more labels than a record of only the likeliest would keep.
        let tags = (0..1000).filter(|tag| (tag + tone + stream.below(30)) % 1000 < 800);
        list += &format!(
            "{number}.png,{}\n",
            Vec::from_iter(tags.map(|tag| format!("t{tag}"))).join("|")
        );
    }
    fs::write(folder.join("photos/labels.csv"), list).unwrap();

    let line = format!(
        "{TUNE_LISTED} --target=tags --task=multilabel --test-share=0.75 --epochs=2 --out=both"
    );
    let trained = last(&run(folder, "first", &line), "final-metrics");
    let evaluated =
        last(&run(folder, "first", "eval --json both --data=photos --test-share=0.75"), "eval");
    assert!(trained["test"]["metrics"]["micro_f1"].as_f64() > Some(0.97), "{trained}");
    assert_eq!(trained["test"]["metrics"], evaluated["metrics"]);
}

/// The file stays valid.
fn change_weight(path: &Path) {
    let file = fs::read(path).unwrap();
    let mut views = SafeTensors::deserialize(&file).unwrap().tensors();
    let weight = 1.0_f32.to_le_bytes();
    let (_, view) = views.iter_mut().find(|(name, _)| name == "quick.percent").unwrap();
    *view = TensorView::new(Dtype::F32, vec![1], &weight).unwrap();
    let tensors = views.iter().map(|(name, view)| Tensor {
        name: name.clone(),
        shape: view.shape().to_vec(),
        data: floats_from_bytes(view.data()),
    });
    let mut metadata = SafeTensors::read_metadata(&file).unwrap().1.metadata().clone().unwrap();
    metadata.insert("ffp2p.model".to_owned(), model_hash(&Vec::from_iter(tensors)).to_string());
    fs::write(path, safetensors::serialize(views, Some(metadata)).unwrap()).unwrap();
}

#[test]
#[ignore = "long: run by .ci/run"]
fn four_nodes_with_a_kill_give_the_ensemble_of_one() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_late_fit_photos(folder, "pets", 32);
    let flags = format!("{TUNE} --epochs=26 --store=none");
    let alone = last(&run(folder, "alone", &format!("train {flags} --out=model")), "done");
    let model = last(&run(folder, "alone", "inspect --json model"), "inspect");
    assert!(model["quick_percent"].is_number() && model["settings"]["branches"] == "8", "{model}");
    let [mut second, mut third, mut doomed] = ["second", "third", "doomed"]
        .map(|machine| join(folder, machine, "--json --wait --store=none"));
    let mut first = join(folder, "first", &flags);
    doomed.wait("training");
    doomed.signal("-KILL");
    for node in [&mut first, &mut second, &mut third] {
        assert_eq!(node.wait("done")["model"], alone["model"]);
    }
    last(&run(folder, "visitor", "export --json --no-mdns --out=fetched"), "saved");
    assert!(fs::read(folder.join("fetched")).unwrap() == fs::read(folder.join("model")).unwrap());
}
