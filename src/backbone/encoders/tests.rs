//! Tiny networks with random weights, as `transformers` saved and ran them (`tests/python/encoders.py --fixtures`).

use std::{
    fs,
    path::{Path, PathBuf},
};

use serde_json::{Value, json};

use super::folder::ModelFolder;
use crate::{
    backbone::weights::parse,
    ff::{Fidelity, Key, Pretrained, Purpose},
    spec::pretrained_of,
};

fn fixture(family: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/encoders/tiny-{family}"))
}

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

/// Why a changed copy of the DINOv2 is refused, if it is.
fn refusal(change: impl FnOnce(&Path)) -> Option<String> {
    let copy = tempfile::tempdir().unwrap();
    for file in fs::read_dir(fixture("dinov2")).unwrap().flatten() {
        fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
    }
    change(copy.path());
    ModelFolder::open(copy.path())
        .and_then(|folder| folder.quantize())
        .err()
        .map(|error| error.to_string())
}

fn with_weights(change: impl FnOnce(&mut Vec<u8>)) -> Option<String> {
    let mut bytes = fs::read(fixture("dinov2").join("model.safetensors")).unwrap();
    change(&mut bytes);
    refusal(|folder| fs::write(folder.join("model.safetensors"), bytes).unwrap())
}

#[test]
fn each_family_gives_the_features_of_transformers() {
    // Their weights are f32, f16 and bf16.
    for family in ["dinov2", "vit", "siglip"] {
        let file = ModelFolder::open(&fixture(family)).unwrap().quantize().unwrap();
        let network = parse(pretrained_of(&file.id(None)), &file.bytes).unwrap();
        let reference = read_json(&fixture(family).join("expected.json"));
        let side = reference["side"].as_u64().unwrap() as usize;
        let expected: Vec<u8> = serde_json::from_value(reference["features"].clone()).unwrap();
        let photo: Vec<u8> = (0..3 * side * side).map(|at| (at / 7) as u8).collect();
        for fidelity in [Fidelity::Fast, Fidelity::Precise] {
            let found = network.features_with(&[&photo], side, fidelity).concat();
            assert_eq!(found.len(), expected.len());
            assert!(
                found.iter().zip(&expected).all(|(a, b)| a.abs_diff(*b) <= 2),
                "{family}: {found:?}"
            );
        }
    }
}

#[test]
fn a_file_is_refused_under_another_description() {
    let file = ModelFolder::open(&fixture("vit")).unwrap().quantize().unwrap();
    let mut other = pretrained_of(&file.id(None)).encoder().unwrap();
    other.heads = 1;
    assert!(parse(Pretrained::from_encoder(other).unwrap(), &file.bytes).is_err());
}

#[test]
fn a_configuration_that_contradicts_its_tensors_is_refused() {
    for (key, value, tensor) in [
        ("num_hidden_layers", json!(5), "layer.5"),
        ("num_hidden_layers", json!(7), "layer.6"),
        ("hidden_size", json!(32), "projection"),
        ("image_size", json!(64), "position"),
        ("qkv_bias", json!(false), "key.bias"),
        ("model_type", json!("vit"), "layernorm_before"),
    ] {
        let mut config = read_json(&fixture("dinov2").join("config.json"));
        config[key] = value;
        let error =
            refusal(|folder| fs::write(folder.join("config.json"), config.to_string()).unwrap())
                .unwrap();
        assert!(error.contains("contradicts") && error.contains(tensor), "{error}");
    }
}

#[test]
fn missing_and_damaged_files_are_named() {
    for (from, to, words) in [
        ("model.safetensors", "pytorch_model.bin", "pickle"),
        ("model.safetensors", "model.safetensors.index.json", "shards"),
        ("preprocessor_config.json", "other", "no preprocessor_config.json"),
        ("model.safetensors", "config.json", "config.json is damaged"),
        ("expected.json", "model.safetensors", "Git LFS"),
    ] {
        let error =
            refusal(|folder| fs::rename(folder.join(from), folder.join(to)).unwrap()).unwrap();
        assert!(error.contains(words), "{error}");
    }
    assert!(with_weights(|bytes| bytes.truncate(50_000)).unwrap().contains("50000 bytes"));
    assert!(with_weights(|bytes| bytes[50_000..].fill(0xff)).unwrap().contains("finite"));
}

#[test]
fn a_header_with_a_changed_digit_is_refused() {
    for seed in 0..100 {
        let error = with_weights(|bytes| {
            let digits = Vec::from_iter((8..5000).filter(|at| bytes[*at].is_ascii_digit()));
            let drawn = Key::new(seed, Purpose::Data).stream().unit() * digits.len() as f32;
            bytes[digits[drawn as usize]] ^= 1;
        });
        assert!(error.is_some(), "seed {seed}");
    }
}
