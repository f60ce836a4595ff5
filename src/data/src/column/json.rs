//! A table's inputs in a manifest and in a spec, for `#[serde(with)]`. The many of a text are one entry.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Column, MAX_FEATURES, MAX_NAME_BYTES, MAX_TEXT_COLUMNS, numbers_in};

#[derive(Serialize, Deserialize)]
#[serde(untagged, deny_unknown_fields)]
enum Entry {
    Input(Column),
    Text {
        name: String,
        deviation: f64,
        /// 16-bit integers in Base64.
        means: String,
    },
}

/// The most bytes that these inputs take, once their placeholders have become features of some encoder.
pub(crate) fn max_len(inputs: &[Column]) -> usize {
    let of_texts = Column::texts(inputs).count() * 3 * MAX_FEATURES;
    serde_json::to_vec(inputs).map_or(0, |json| json.len()) + of_texts
}

/// Writes a table's inputs.
pub fn serialize<S: Serializer>(inputs: &[Column], to: S) -> Result<S::Ok, S::Error> {
    let mut entries =
        Vec::from_iter(Column::before_texts(inputs).iter().cloned().map(Entry::Input));
    for column in Column::texts(inputs) {
        let means = column.iter().flat_map(|input| (input.mean as i16).to_le_bytes());
        entries.push(Entry::Text {
            name: column[0].name.clone(),
            deviation: column[0].deviation,
            means: STANDARD.encode(Vec::from_iter(means)),
        });
    }
    entries.serialize(to)
}

fn malformed<E: serde::de::Error>() -> E {
    E::custom("the inputs of a text column are malformed")
}

/// Reads untrusted inputs.
pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Column>, D::Error> {
    let mut inputs = Vec::new();
    let mut names = Vec::new();
    for entry in Vec::deserialize(from)? {
        match entry {
            Entry::Input(input) if names.is_empty() && !input.is_free_text() => inputs.push(input),
            Entry::Input(_) => return Err(malformed()),
            Entry::Text { name, deviation, means } => {
                let means = STANDARD.decode(means).map_err(|_| malformed())?;
                let is_sound = names.len() < MAX_TEXT_COLUMNS
                    && name.len() <= MAX_NAME_BYTES
                    && inputs.iter().all(|input| input.name != name)
                    && (1..=MAX_FEATURES).contains(&(means.len() / 2));
                if !is_sound {
                    return Err(malformed());
                }
                inputs.extend(
                    numbers_in(&means).map(|mean| Column::from_feature(&name, mean, deviation)),
                );
                names.push(name);
            }
        }
    }
    Ok(inputs)
}

#[cfg(test)]
mod tests {
    use serde_json::{json, value::Serializer};

    use super::*;

    #[test]
    fn inputs_come_back_and_those_without_text_are_plain_arrays() {
        let mut inputs = vec![Column::indicator("channel", "mail")];
        assert_eq!(serialize(&inputs, Serializer).unwrap(), json!(inputs));
        let reserved = max_len(&[inputs[0].clone(), Column::placeholder("body")]);
        let texts = (1..9).map(|row| (0..2 * MAX_FEATURES).map(|at| (at * row) as u8).collect());
        inputs.extend(Column::fit_to_features("body", MAX_FEATURES, texts));
        let written = serialize(&inputs, Serializer).unwrap();
        assert!(written.to_string().len() < reserved);
        assert_eq!(deserialize(written).unwrap(), inputs);
    }

    #[test]
    fn malformed_text_columns_are_refused() {
        let text =
            |name: &str, means: &str| json!({"name": name, "deviation": 1.0, "means": means});
        assert!(deserialize(json!([text("a", "AAA="), text("b", "AAA=")])).is_ok());
        for wrong in [
            json!([text("a", "")]),
            json!([text("a", &"A".repeat(9000))]),
            json!([text(&"a".repeat(2000), "AAA=")]),
            json!([text("a", "AAA="), text("a", "AAA=")]),
            json!([text("a", "AAA="), Column::indicator("b", "c")]),
            json!([Column::placeholder("a")]),
            json!(["a", "b", "c", "d", "e"].map(|name| text(name, "AAA="))),
        ] {
            assert!(deserialize(wrong).is_err());
        }
    }
}
