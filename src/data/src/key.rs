//! Helps to spell values for the keys of cached features and decoded photos, which may take hours to compute.
//!
//! Rule: a `key` method gives the same text in every version, or cached files are no longer found. So it spells out
//! the names of fields and variants, and uses `Debug` only for numbers, texts and collections of them.

pub(crate) fn option_key(key: Option<impl AsRef<str>>) -> String {
    match key {
        Some(key) => format!("Some({})", key.as_ref()),
        None => "None".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use crate::{BackboneId, Frame, Tones, Turn};

    fn unusual_tones() -> Tones {
        let window = serde_json::from_str(r#"{"low": -0.1, "high": 4096}"#).unwrap();
        Tones { bits: Some(12), window, ground: Some(128), fast_decode: true }
    }

    #[test]
    fn images_keep_their_keys() {
        assert_eq!(
            Frame::TIMM.key(),
            "Frame { side: 224, resized: 235, turn: First, is_squeezed: false }"
        );
        assert_eq!(
            Frame::whole(64).turned(Turn::Last).squeezed(true).key(),
            "Frame { side: 64, resized: 64, turn: Last, is_squeezed: true }"
        );
        assert_eq!(
            unusual_tones().key(),
            "Tones { bits: Some(12), window: Some(Window { low: -0.1, high: 4096.0 }), ground: Some(128), \
             fast_decode: true }"
        );
    }

    #[test]
    fn a_backbone_keeps_its_key() {
        let second =
            BackboneId::of_hash("cd", 2).with_encoder(serde_json::json!({"a": [1, "b", null]}));
        let first = BackboneId::of_hash("ab", 1)
            .with_side(64)
            .squeezed(true)
            .with_architecture(Some("vit"));
        assert_eq!(
            first.beside(second).key(),
            "BackboneId { file: \"ab\", size: 1, side: Some(64), squeezed: true, jpeg: false, \
             architecture: Some(\"vit\"), beside: Some(\
             BackboneId { file: \"cd\", size: 2, side: None, squeezed: false, jpeg: false, architecture: None, \
             beside: None, encoder: Some(Object {\"a\": Array [Number(1), String(\"b\"), Null]}) }), \
             encoder: None }"
        );
    }
}
