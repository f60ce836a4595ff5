//! The messages about runs that differ in flags, data or rounding.

use super::*;
use crate::{
    data::Data,
    ff::{Encoding, Map, Objective},
    spec::{Placement, SpecBuilder},
};

/// A run as its flags give it, with its node's description of its data.
fn run(settings: SpecBuilder) -> (Spec, AboutData) {
    run_on("digits:2000+200", settings)
}

/// A run of these settings on other data.
fn run_on(data: &str, settings: SpecBuilder) -> (Spec, AboutData) {
    let run = settings.check(Data::open(data).unwrap()).unwrap();
    let data = crate::node::description::about_data(&run);
    (run.spec, data)
}

/// The message of a node of `ours` about a node of `theirs`.
#[track_caller]
fn message(theirs: &(Spec, AboutData), ours: &(Spec, AboutData)) -> String {
    let [theirs, ours] = [theirs, ours].map(|(spec, data)| Side { spec, data: Some(data) });
    difference(theirs, ours)
}

fn base() -> SpecBuilder {
    Spec::builder()
}

#[test]
fn a_flag_is_named_without_its_consequences() {
    let long = run(base().epochs(500));
    let longer = run(base().epochs(501));
    assert_eq!(
        message(&long, &longer),
        "--epochs is 500 there, 501 here. To join that run, start again with --epochs 500"
    );
    let default = run(base());
    assert_eq!(
        message(&default, &long),
        "--epochs is 8 there, 500 here. To join that run, start again without --epochs"
    );
    // Steps of an epoch, of the run and of a chapter follow.
    let small = run(base().batch_size(50));
    assert_eq!(
        message(&small, &default),
        "--batch-size is 50 there, 100 here. To join that run, start again with --batch-size 50"
    );
    // Rates, negatives and the embedding follow.
    let softmax = run(base().objective(Objective::Softmax));
    assert_eq!(
        message(&softmax, &default),
        "--objective is softmax there, goodness here. To join that run, start again with \
         --objective softmax"
    );
    assert_eq!(
        message(&default, &softmax),
        "--objective is goodness there, softmax here. To join that run, start again without \
         --objective"
    );
}

#[test]
fn all_flags_that_differ_are_named() {
    let theirs = run(base().lr(0.1).layers([784, 50]));
    let ours = run(base().seed(2).wire(Encoding::F32));
    assert_eq!(
        message(&theirs, &ours),
        "--layers is 784,50 there, 784,500,500,500,500 here; --lr is 0.1 there, 0.01 here; --seed \
         is 1 there, 2 here; --wire is u8 there, f32 here. To join that run, start again with \
         --layers 784,50 --lr 0.1 and without --seed --wire"
    );
    // A value that is equal only because of another flag must also be typed.
    let theirs = run(base().lr(1.0));
    let ours = run(base().objective(Objective::Softmax));
    assert_eq!(
        message(&theirs, &ours),
        "--objective is goodness there, softmax here. To join that run, start again with --lr 1 \
         and without --objective"
    );
}

#[test]
fn other_data_are_described_by_their_size() {
    let ours = run(base());
    let more = run_on("digits:2001+200", base());
    assert_eq!(
        message(&more, &ours),
        "same flags, other data: 2,001 images there, 2,000 here. To join that run, start again \
         with --data digits:2001+200"
    );
    let tests = run_on("digits:2000+199", base());
    assert!(message(&tests, &ours).contains("199 test images there, 200 here"));
    let both = run_on("digits:1900+199", base());
    assert!(message(&both, &ours).contains("1,900 + 199 images there, 2,000 + 200 here"));
    let seeded = run_on("digits:2000+200:7", base());
    assert!(message(&seeded, &ours).contains("2,000 + 200 images on both sides, but not the same"));
    let default = run_on("digits", base());
    assert!(message(&default, &ours).ends_with("start again without --data"));
    // Chapters and steps also differ, as a consequence.
    let theirs = run_on("digits:1900+200", base().epochs(9));
    assert_eq!(
        message(&theirs, &ours),
        "--epochs is 9 there, 8 here; other data: 1,900 images there, 2,000 here. To join that \
         run, start again with --data digits:1900+200 --epochs 9"
    );
}

#[test]
fn another_kind_of_data_brings_its_own_width_and_classes() {
    let narrow = run(base().layers([784, 50]));
    let (mut spec, mut data) = narrow.clone();
    spec.data = format!("cifar10:{}", "0".repeat(64));
    spec.network.layers = spec.network.layers.with_input(Map::flat(3_072));
    spec.network.classes = 7;
    data = AboutData { form: "32 x 32 RGB".to_owned(), kind: "cifar10".to_owned(), ..data };
    data.classes = 7;
    assert_eq!(
        message(&(spec.clone(), data.clone()), &narrow),
        format!(
            "other data: cifar10, 2,000 + 200 images of 32 x 32 RGB, 7 classes there; \
             digits, 2,000 + 200 images of 28 x 28 grey, 10 classes here. To join that run, start \
             again with only --run {}, which also fetches its data",
            spec.run_id().short()
        )
    );
    // Without a description of the data, the id gives their kind.
    let silent = difference(
        Side { spec: &spec, data: None },
        Side { spec: &narrow.0, data: Some(&narrow.1) },
    );
    assert!(silent.contains("other data: cifar10 there, digits here"), "{silent}");
    // An unknown kind is not shown verbatim.
    spec.data = "\u{1b}[2J:7".to_owned();
    let shown = message(&(spec, data), &narrow);
    assert!(shown.chars().all(|c| !c.is_control()), "{shown:?}");
    assert!(shown.ends_with("and with the same data as there"), "{shown}");
}

#[test]
fn a_lie_about_data_hides_no_flag() {
    let ours = run(base());
    let theirs = run(base().classes(12));
    let lie = AboutData { classes: 12, ..theirs.1.clone() };
    assert!(message(&theirs, &ours).contains("--classes is 12 there, 10 here"));
    assert!(message(&(theirs.0, lie), &ours).contains("--classes is 12 there, 10 here"));
}

#[test]
fn federated_data_are_compared_by_form() {
    let federated = |settings: SpecBuilder| run(settings.placement(Placement::Federated));
    let ours = federated(base());
    let default = run(base());
    let theirs = federated(base().epoch_steps(30).classes(11));
    assert_eq!(
        message(&theirs, &ours),
        "--epoch-steps is 30 there, 600 here; other data: private, \
         images of 28 x 28 grey, 11 classes there; private, images of 28 x 28 grey, 10 classes \
         here. To join that run, start again with --classes 11 --epoch-steps 30 and with data of \
         that form"
    );
    assert_eq!(
        message(&default, &theirs),
        "--placement is all-layers there, federated here. To join that run, start again with \
         --data digits:2000+200 and without --epoch-steps --placement"
    );
    assert_eq!(
        message(&ours, &default),
        "--placement is federated there, all-layers here. To join that run, start again with \
         --placement federated"
    );
}

#[test]
fn other_class_names_are_shown() {
    let mut theirs = run(base());
    let ours = run(base());
    theirs.0.form.classes = ["cat", "dog\u{1b}[2J"].map(str::to_owned).to_vec();
    let text = message(&theirs, &ours);
    assert!(
        text.contains("same flags, other data: the classes cat, dog\\u{1b}[2J, 2, 3"),
        "{text}"
    );
}

#[test]
fn machines_that_round_differently_are_told_apart() {
    let here = run(base());
    let mut there = run(base().epochs(9));
    there.0.rounding = serde_json::from_str("7").unwrap();
    let id = there.0.run_id().short();
    let text = message(&there, &here);
    assert!(text.starts_with("--epochs is 9 there, 8 here; its processors round"), "{text}");
    assert!(text.ends_with(&format!("To join that run, start again with --run {id}")), "{text}");
}

#[test]
fn a_flag_that_only_one_side_has_is_not_taken_for_other_data() {
    assert_eq!(
        message(&run(base().first_chapter_steps(2)), &run(base())),
        "--first-chapter-steps 2 is given only there. To join that run, start again with --first-chapter-steps 2"
    );
}
