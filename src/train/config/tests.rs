//! Flags and spec files: round trips, defaults and errors.

use clap::{Args as _, FromArgMatches as _};

use super::*;
use crate::{
    data::Data,
    ff::Encoding,
    spec::{Problem, Spec, settings},
};

/// The arguments that these flags give.
pub(super) fn parse(flags: &[(&str, &str)]) -> SpecFlags {
    let words = flags.iter().map(|(flag, value)| format!("--{flag}={value}"));
    let words = ["test".to_owned()].into_iter().chain(words);
    let matches = SpecFlags::augment_args(clap::Command::new("test")).get_matches_from(words);
    SpecFlags::from_arg_matches(&matches).unwrap()
}

fn spec(flags: &[(&str, &str)]) -> Spec {
    let data = [("data", "digits:2000+50")];
    parse(&[&data[..], flags].concat()).check().unwrap().spec
}

/// The flags that have to be typed for a spec.
fn typed(spec: &Spec) -> Vec<(String, String)> {
    let given = settings(spec, Some(10)).into_iter().filter(|setting| !setting.is_default);
    given.map(|setting| (setting.flag, setting.value)).collect()
}

#[test]
fn settings_that_follow_from_others_are_defaults() {
    assert_eq!(typed(&spec(&[])), []);
    for objective in ["goodness", "softmax"] {
        for optimizer in ["sgd", "adam"] {
            for placement in ["single-layer", "all-layers", "sequential", "federated"] {
                let all =
                    [("objective", objective), ("optimizer", optimizer), ("placement", placement)];
                let defaults = ["goodness", "sgd", "all-layers"];
                let given = all.iter().zip(defaults).filter(|(given, default)| given.1 != *default);
                let mut given: Vec<(String, String)> =
                    given.map(|(pair, _)| (pair.0.to_owned(), pair.1.to_owned())).collect();
                given.sort();
                assert_eq!(typed(&spec(&all)), given);
            }
        }
    }
}

#[test]
fn flags_come_back_as_they_were_typed() {
    let all = [
        ("activations", "refreshed"),
        ("alternate-flip", "true"),
        ("batch-size", "50"),
        ("chapter-steps", "7"),
        ("classes", "12"),
        ("classifier", "goodness"),
        ("contrast-normalization", "true"),
        ("cutout", "4"),
        ("dropout", "0.25"),
        ("epochs", "500"),
        ("flip", "true"),
        ("head-lr", "0.0003"),
        ("head-weight-decay", "0.5"),
        ("label-embedding", "append"),
        ("label-strength", "2"),
        ("layers", "784,60,60"),
        ("lr", "0.1"),
        ("negative-temperature", "3"),
        ("negatives", "adaptive"),
        ("optimizer", "adam"),
        ("peer-normalization", "0.1"),
        ("placement", "single-layer"),
        ("reflect", "true"),
        ("schedule", "linear"),
        ("seed", "18446744073709551615"),
        ("shards", "2"),
        ("shift", "2"),
        ("warmup", "0.25"),
        ("weight-decay", "0.25"),
        ("wire", "u4"),
    ];
    let found = typed(&spec(&all));
    let found: Vec<_> = found.iter().map(|(name, value)| (&name[..], &value[..])).collect();
    assert_eq!(found, all);
    let flags = parse(&all).to_flags();
    assert_eq!(flags, all.map(|(flag, value)| [format!("--{flag}"), value.to_owned()]).concat());
}

#[test]
fn flags_that_need_others_come_back() {
    for other in [
        [("objective", "softmax"), ("placement", "federated"), ("epoch-steps", "30")],
        [("objective", "softmax"), ("delta", "f32"), ("branches", "2")],
        [("objective", "softmax"), ("norm", "batch"), ("layers", "784,60")],
        [("objective", "softmax"), ("norm", "batch"), ("head", "mlp")],
        [("layers", "1x28x28,8c3p2,60"), ("views", "2"), ("objective", "softmax")],
        [("layers", "1x28x28,8c3p2,60"), ("whiten", "true"), ("objective", "softmax")],
        [("objective", "softmax"), ("keep-brightness", "true"), ("lr", "0.5")],
        [("objective", "softmax"), ("label-smoothing", "0.1"), ("lr", "0.5")],
    ] {
        let found = typed(&spec(&other));
        assert!(other.iter().all(|&(name, value)| found.contains(&(name.into(), value.into()))));
    }
}

/// The default in the help of each flag is the builder's.
#[test]
fn help_shows_the_defaults() {
    let data = Data::open("digits").unwrap();
    let spec = Spec::builder().build(&data).unwrap();
    let found = settings(&spec, None);
    let command = SpecFlags::augment_args(clap::Command::new("test"));
    let mut compared = 0;
    for argument in command.get_arguments() {
        let help = argument.get_long_help().map(ToString::to_string).unwrap_or_default();
        let Some((_, default)) = help.split_once("[default: ") else { continue };
        let default = default.split([';', ']']).next().unwrap();
        let flag = argument.get_long().unwrap();
        // Defaults of several words describe a rule.
        if let Some(setting) =
            found.iter().find(|setting| setting.flag == flag && !default.contains(' '))
        {
            assert_eq!(default, setting.value, "--{flag}");
            compared += 1;
        }
    }
    assert!(compared >= 15, "{compared}");
    assert_eq!(spec.chapter_steps * spec.network.batch_size as u64, 20_000);
}

fn small() -> SpecFlags {
    SpecFlags { data: Some("digits:400+50".to_owned()), ..SpecFlags::default() }
}

#[test]
fn a_spec_file_may_leave_out_the_input() {
    for (written, typed) in [
        (r#"["auto", 784, 8]"#, "auto,784,8"),
        (r#"["8c3", 16]"#, "auto,8c3,16"),
        ("[784, 8]", "784,8"),
        ("32", "32"),
    ] {
        let flags = args::parse_toml(&format!("layers = {written}")).unwrap();
        assert_eq!(flags.given().by_flag()["layers"], typed);
    }
}

#[test]
fn a_wrong_value_names_the_flag_and_its_range() {
    let text = |args: SpecFlags| args.check().unwrap_err().to_string();
    let layers = text(SpecFlags { layers: "1x9x9,4c3".parse().ok(), ..small() });
    assert!(layers.contains("--layers 1x9x9,4c3") && layers.contains("1x28x28"), "{layers}");
    let batch = text(SpecFlags { batch_size: Some(401), ..small() });
    assert!(batch.contains("--batch-size 401") && batch.contains("400"), "{batch}");
    let error = SpecFlags { epochs: Some(0), ..small() }.check().unwrap_err();
    assert!(matches!(error, SpecArgsError::Spec(SpecError { problem: Problem::Epochs, .. })));
}

#[test]
fn choices_are_listed_in_the_help() {
    let mut command = SpecFlags::augment_args(clap::Command::new("test"));
    let help = command.render_long_help().to_string();
    for values in [
        "[possible values: f32, u8, u4",
        "images, digits, none, tables",
        "[possible values: single-layer, all-layers, federated",
    ] {
        assert!(help.contains(values), "{help}");
    }
    let wrong = SpecFlags::augment_args(clap::Command::new("test"));
    let error = wrong.try_get_matches_from(["test", "--wire=u7"]).unwrap_err().to_string();
    assert!(error.contains("'u7'") && error.contains("--wire"), "{error}");
}

#[test]
fn flags_override_the_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("run.toml");
    let text = "data = \"digits:400+50\"\nepochs = 3\nbatch-size = 50\nwire = \"u4\"\n";
    std::fs::write(&path, text).unwrap();
    let args = SpecFlags { spec: Some(path.clone()), epochs: Some(2), ..SpecFlags::default() };
    let spec = args.check().unwrap().spec;
    assert_eq!((spec.epochs, spec.network.batch_size), (2, 50));
    assert_eq!(spec.network.encoding, Encoding::U4);
    for (text, says) in [("epoch = 3\n", "epoch"), ("wire = \"u7\"\n", "u8")] {
        std::fs::write(&path, text).unwrap();
        let args = SpecFlags { spec: Some(path.clone()), ..SpecFlags::default() };
        let error = args.check().unwrap_err().to_string();
        assert!(error.contains(says) && error.contains("run.toml"), "{error}");
    }
}

#[test]
fn flags_are_as_short_as_a_user_would_type_them() {
    let args =
        SpecFlags { dropout: Some(0.3), layers: Some([784, 10].into()), ..SpecFlags::default() };
    assert_eq!(args.to_flags(), ["--dropout", "0.3", "--layers", "784,10"]);
}
