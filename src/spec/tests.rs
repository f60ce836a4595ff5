//! Which specs are the same run, and which are refused.

use super::*;
use crate::{
    data::Data,
    ff::{Delta, Encoding, LabelEmbedding, Negatives, Objective},
};

fn small() -> SpecBuilder {
    Spec::builder()
}

fn data() -> Data {
    Data::open("digits:400+50").unwrap()
}

fn spec(settings: &SpecBuilder) -> Spec {
    settings.build(&data()).unwrap()
}

/// The setting that is wrong, and the whole error.
fn wrong(settings: &SpecBuilder) -> (&'static str, String) {
    let error = settings.build(&data()).unwrap_err();
    (error.setting, error.to_string())
}

#[test]
fn equal_specs_are_the_same_run_and_others_are_not() {
    let one = spec(&small());
    assert_eq!(one.run_id(), spec(&small()).run_id());
    assert_ne!(one.run_id(), spec(&small().seed(2)).run_id());
    assert_eq!(Spec::from_canonical(&one.canonical()).unwrap(), one);
}

#[test]
fn an_encoding_is_named_in_the_canonical_bytes() {
    for (encoding, name) in [(Encoding::F32, "f32"), (Encoding::U8, "u8"), (Encoding::U4, "u4")] {
        let spec = spec(&small().wire(encoding));
        let bytes = spec.canonical();
        let text = String::from_utf8(bytes.clone()).unwrap();
        assert!(text.contains(&format!(r#""wire":"{name}","#)), "{text}");
        assert_eq!(Spec::from_canonical(&bytes).unwrap(), spec);
    }
}

#[test]
fn a_wrong_setting_is_named() {
    for (settings, setting) in [
        (small().epochs(0), "epochs"),
        (small().batch_size(0), "batch_size"),
        (small().batch_size(401), "batch_size"),
        (small().chapter_steps(5), "chapter_steps"),
        (small().first_chapter_steps(0), "first_chapter_steps"),
        (small().first_chapter_steps(3), "first_chapter_steps"),
        (small().branches(2).first_chapter_steps(1), "first_chapter_steps"),
        (small().extra_lag(1), "extra_lag"),
        (small().negatives(Negatives::Adaptive).extra_lag(33), "extra_lag"),
        (small().epoch_steps(9), "epoch_steps"),
        (small().shards(3), "shards"),
        (small().layers([784, 0]), "layers"),
        (small().layers([0]), "layers"),
        (small().layers([784, 64]).shards(64).negatives(Negatives::Adaptive), "layers"),
        (small().lr(f32::NAN), "lr"),
        (small().shift(28), "shift"),
        (small().shift(usize::MAX), "shift"),
        (small().dropout(0.95), "dropout"),
        (small().classes(9), "classes"),
        (small().objective(Objective::Goodness).classes(257), "classes"),
        (small().classes(10_001), "classes"),
    ] {
        assert_eq!(wrong(&settings).0, setting, "{settings:?}");
    }
    assert_eq!(wrong(&small().batch_size(401)).1.split(':').next(), Some("batch_size 401"));
}

#[test]
fn the_softmax_objective_refuses_goodness_settings() {
    let softmax = || small().objective(Objective::Softmax);
    let valid = spec(&softmax());
    assert_eq!((valid.network.negatives, valid.classifier), (Negatives::None, Classifier::Softmax));
    assert_eq!(Spec::from_canonical(&valid.canonical()).unwrap(), valid);
    for (settings, setting) in [
        (softmax().negatives(Negatives::Random), "negatives"),
        (softmax().classifier(Classifier::Goodness), "classifier"),
        (softmax().label_strength(1.0), "label_strength"),
        (softmax().label_embedding(LabelEmbedding::Append), "label_embedding"),
        (small().label_embedding(LabelEmbedding::None), "label_embedding"),
        (softmax().peer_normalization(0.1), "peer_normalization"),
        (small().negatives(Negatives::None), "negatives"),
    ] {
        let (found, text) = wrong(&settings);
        assert!(found == setting && text.contains("objective"), "{text}");
    }
    let untrusted = Spec { classifier: Classifier::Goodness, ..valid };
    assert!(Spec::from_canonical(&untrusted.canonical()).is_err());
}

#[test]
fn a_federated_run_depends_only_on_the_form_of_its_data() {
    let federated = || small().placement(Placement::Federated);
    let build = |name: &str| federated().build(&Data::open(name).unwrap()).unwrap();
    let one = build("digits:400+50:1");
    assert_eq!(one.run_id(), build("digits:900+20:2").run_id());
    assert_eq!((one.network.steps_per_epoch, one.activations), (600, ActivationKind::Refreshed));
    assert_eq!(Spec::from_canonical(&one.canonical()).unwrap(), one);
    for (settings, setting) in [
        (federated().activations(ActivationKind::Online).delta(Delta::F32), "activations"),
        (federated().negatives(Negatives::Adaptive), "negatives"),
        (federated().epoch_steps(0), "epoch_steps"),
        (federated().batch_size(401), "batch_size"),
    ] {
        assert_eq!(wrong(&settings).0, setting);
    }
    let open = Spec { data: spec(&small()).data, ..one.clone() };
    let online = Spec { activations: ActivationKind::Online, ..one };
    for untrusted in [open, online] {
        assert!(Spec::from_canonical(&untrusted.canonical()).is_err(), "{untrusted:?}");
    }
}

#[test]
fn private_data_can_be_trained_on_in_branches() {
    let federated = || small().placement(Placement::Federated);
    let softmax = spec(&federated().objective(Objective::Softmax));
    assert_eq!((softmax.run_plan().branches, softmax.activations), (4, ActivationKind::Online));
    assert!(softmax.run_plan().merged && softmax.run_plan().is_private());
    assert!(!spec(&federated()).run_plan().merged, "goodness loses too much by it");
    for settings in [federated().branches(2), federated().delta(Delta::U4)] {
        let one = spec(&settings);
        assert!(one.run_plan().merged && one.activations == ActivationKind::Refreshed);
        assert_eq!(Spec::from_canonical(&one.canonical()).unwrap(), one);
    }
}

#[test]
fn an_untrusted_spec_is_checked() {
    let mut spec = spec(&small());
    spec.chapter_steps = 0;
    assert!(Spec::from_canonical(&spec.canonical()).is_err());
    assert!(Spec::from_canonical(b"{}").is_err());
}

#[test]
fn first_chapter_and_lag_are_in_a_spec_only_if_they_change_the_run() {
    let adaptive = || small().negatives(Negatives::Adaptive);
    assert_eq!(spec(&adaptive().first_chapter_steps(4).extra_lag(0)), spec(&adaptive()));
    let mut uneven = spec(&adaptive().first_chapter_steps(1).extra_lag(2));
    assert_eq!(Spec::from_canonical(&uneven.canonical()).unwrap(), uneven);
    assert_eq!(spec(&SpecBuilder::of(&uneven)), uneven);
    assert_eq!((uneven.run_plan().extra_chapters(), uneven.run_plan().extra_lag), (2, 2));
    uneven.edit(|extensions| extensions.extra_lag = Some(u16::MAX));
    assert!(Spec::from_canonical(&uneven.canonical()).is_err());
}

#[test]
fn an_error_about_an_untrusted_spec_can_be_shown() {
    let strange = format!("{{\"\u{1b}[2J{}\": 1}}", "x".repeat(10_000));
    let text = Spec::from_canonical(strange.as_bytes()).unwrap_err().to_string();
    assert!(text.len() < 400 && !text.contains('\u{1b}'), "{text:?}");
    // The format is reported before any unknown field.
    let next = bounds::SPEC_FORMAT + 1;
    let newer = format!("{{\"format\":{next},\"new\":1}}");
    let text = Spec::from_canonical(newer.as_bytes()).unwrap_err().to_string();
    assert!(text.contains(&format!("format {next}")) && text.contains("same version"), "{text}");
}

#[test]
fn branches_need_a_placement_by_chapter_and_enough_steps() {
    let by_chapter = || small().placement(Placement::AllLayers).batch_size(50).chapter_steps(8);
    let four = by_chapter().objective(Objective::Softmax).branches(4).delta(Delta::U8);
    let one = spec(&four);
    assert_eq!((one.run_plan().branches, one.run_plan().merged), (4, true));
    assert_eq!(Spec::from_canonical(&one.canonical()).unwrap(), one);
    let merged = |settings: &SpecBuilder| spec(settings).run_plan().merged;
    assert!(!merged(&by_chapter().delta(Delta::F32)) && merged(&by_chapter()));
    for (settings, setting, says) in [
        (four.clone().placement(Placement::SingleLayer), "branches", "all-layers"),
        (four.clone().branches(9), "branches", "choose 1 to 8"),
        (four.clone().branches(0), "branches", "1 to 64"),
        (by_chapter().negatives(Negatives::Adaptive).branches(2), "branches", "mean"),
        (
            small()
                .placement(Placement::SingleLayer)
                .activations(ActivationKind::Refreshed)
                .delta(Delta::U8),
            "delta",
            "all-layers",
        ),
    ] {
        let (wrong, error) = wrong(&settings);
        assert!(wrong == setting && error.contains(says), "{error}");
    }
    // An untrusted spec is refused by the same rule.
    let placement = Placement::SingleLayer;
    let activations = ActivationKind::Refreshed;
    let rounded = Spec { placement, ..spec(&by_chapter()) };
    assert!(Spec::from_canonical(&rounded.canonical()).is_ok());
    assert!(Spec::from_canonical(&Spec { activations, ..rounded }.canonical()).is_err());
    assert!(Spec::from_canonical(&Spec { placement, ..one }.canonical()).is_err());
}

#[test]
fn a_named_setting_must_be_known_and_fit() {
    let data = Data::open("digits:200+10").unwrap();
    assert_eq!(Spec::builder().probe_init(true).build(&data).unwrap_err().setting, "probe_init");
    let mut spec = Spec::builder().build(&data).unwrap();
    spec.set_named_settings(&extensions::NamedSettings { probe_init: true, ..Default::default() });
    let text = String::from_utf8(spec.canonical()).unwrap();
    assert!(matches!(Spec::from_canonical(text.as_bytes()), Err(ForeignSpecError::Range)));
    for other in [r#""of_tomorrow":true"#, r#""probe_init":7"#, r#""probe_init":false"#] {
        let changed = text.replace(r#""probe_init":true"#, other);
        assert!(
            matches!(Spec::from_canonical(changed.as_bytes()), Err(ForeignSpecError::Unknown)),
            "{other}"
        );
    }
}
