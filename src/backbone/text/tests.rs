//! Tiny encoders with random weights, as `transformers` saved and ran them (`tests/python/text_encoders.py --fixtures`).

use std::{
    fs,
    path::{Path, PathBuf},
};

use serde_json::{Value, json};

use super::{are_english, is_unreadable, *};
use crate::{
    backbone::encoders::folder::ModelFolder,
    spec::{english_encoder, is_usable, multilingual_encoder},
};

#[derive(serde::Deserialize)]
struct Expected {
    text: String,
    ids: Vec<u32>,
    features: Vec<f32>,
}

fn fixture(family: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/encoders/tiny-{family}"))
}

#[test]
fn each_family_gives_the_ids_and_the_features_of_transformers() {
    for family in ["bert", "distilbert", "roberta", "xlm-roberta"] {
        let file = ModelFolder::open(&fixture(family)).unwrap().quantize().unwrap();
        let encoder = TextEncoder::from_file(&file.id(None), &file.bytes).unwrap();
        assert!(TextEncoder::from_file(&english_encoder(), &file.bytes).is_err());
        let all = fs::read(fixture(family).join("expected.json")).unwrap();
        for Expected { text, ids, features } in serde_json::from_slice::<Vec<_>>(&all).unwrap() {
            let tokenized = encoder.tokenize(&text).unwrap();
            assert_eq!(record::ids(&tokenized.record), ids, "{family}: {text}");
            assert_eq!(tokenized.is_cut, ids.len() == encoder.max_tokens());
            let found = encoder.network.features(&[ids], Fidelity::Fast);
            let cosine = found.iter().zip(features).map(|(a, b)| a * b).sum::<f32>() / 3.0;
            assert!(cosine > 0.999, "{family}: {cosine} for {text}");
        }
    }
}

#[test]
fn files_that_would_give_other_features_or_do_harm_are_refused() {
    let doubling = json!({"type": "Replace", "pattern": {"String": "a"}, "content": "aa"});
    for (file, key, value, words) in [
        ("config.json", "/position_embedding_type", json!("relative_key"), "relative_key"),
        ("config.json", "/num_hidden_layers", json!(3), "no use for"),
        ("config.json", "/num_attention_heads", json!(0), "heads"),
        ("config.json", "/vocab_size", json!(20), "more words"),
        (
            TOKENIZER,
            "/normalizer",
            json!({"type": "Sequence", "normalizers": vec![doubling; 40]}),
            "unusual",
        ),
        (TOKENIZER, "/model/dropout", json!(0.1), "random"),
        (TOKENIZER, "/post_processor", Value::Null, "each end"),
        (TOKENIZER, "/post_processor/special_tokens", json!({}), "damaged"),
    ] {
        let copy = tempfile::tempdir().unwrap();
        for entry in fs::read_dir(fixture("bert")).unwrap().flatten() {
            fs::copy(entry.path(), copy.path().join(entry.file_name())).unwrap();
        }
        let path = copy.path().join(file);
        let mut json: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        *key.split('/').skip(1).fold(&mut json, |json, name| &mut json[name]) = value;
        fs::write(path, json.to_string()).unwrap();
        let error = ModelFolder::open(copy.path()).err().unwrap().to_string();
        assert!(error.contains(words), "{key}: {error}");
    }
}

#[test]
fn a_text_encoder_is_no_network_for_photos() {
    for id in [english_encoder(), multilingual_encoder()] {
        assert!(text_description(&id).is_some() && !is_usable(&id));
        assert_eq!(text_description(&id.clone().beside(id)), None);
    }
    assert_eq!(text_description(&crate::spec::siglip()), None);
}

#[test]
fn a_piece_ends_at_its_first_broken_record() {
    let records = [&[][..], &[7, 8]].map(record::from_ids);
    let piece = [&records.concat()[..], &u32::MAX.to_le_bytes(), &[0; 9]].concat();
    assert_eq!(Vec::from_iter(record::split(&piece)), records);
}

#[test]
fn a_few_foreign_texts_do_not_change_the_encoder() {
    let english =
        "My parcel has not arrived yet, and I would like to know where it is at the moment.";
    let german =
        "Mein Paket ist noch nicht angekommen, und ich möchte wissen, wo es sich gerade befindet.";
    for (other, count, expected) in
        [(german, 5, true), (german, 40, false), ("我的订单还没有到", 40, false), ("", 100, true)]
    {
        let texts = (0..100).map(|at| if at < count { other } else { english }.to_owned());
        assert_eq!(are_english(texts), expected, "{count} of {other}");
    }
}

#[test]
fn short_foreign_texts_count_too() {
    let english = "Why was my card payment declined when I tried to pay at the shop this morning?";
    let spanish = "no se puede abrir el archivo|falta un nombre de usuario|la tarjeta no funciona|error al leer los datos|\
                   quiero cambiar mi clave";
    let german = "Datei nicht gefunden|Karte ist gesperrt|Fehler beim Lesen|Konto bitte schließen|Passwort geht nicht";
    let terse = "card stopped working|wrong exchange rate|ok see u later|transfer still pending|need another password";
    let nouns = "lemon tomato cream pasta grilled|cream spicy pasta soup vanilla|grilled rice salad pasta cake";
    for (others, tenths, expected) in [
        (spanish, 5, false),
        (german, 3, false),
        (german, 1, true),
        (terse, 5, true),
        (nouns, 5, true),
    ] {
        let mut short = others.split('|').cycle();
        let texts = (0..60)
            .map(|at| if at % 10 < tenths { short.next().unwrap() } else { english }.to_owned());
        assert_eq!(are_english(texts), expected, "{tenths} tenths of {others}");
    }
}

#[test]
fn the_english_encoder_reads_only_latin_letters() {
    for text in ["บัตร ATM ของฉันหาย", "我的订单还没有到", "где мой заказ", "ບັດຂອງຂ້ອຍ"]
    {
        assert!(is_unreadable(text, &english_encoder()), "{text}");
        assert!(!is_unreadable(text, &multilingual_encoder()), "{text}");
    }
    for text in ["été", "what does 猫 mean", "42 😀", ""] {
        assert!(!is_unreadable(text, &english_encoder()), "{text}");
    }
}
