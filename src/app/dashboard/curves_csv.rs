//! Losses and accuracies as CSV. Each row is one point, so all runs have the same columns.

use serde_json::Value;

pub(super) const HEAD: &str = "seconds,curve,at,value\n";

/// The rows of an event in the log: the loss of a shard in a chapter, or the scores after an epoch.
pub(super) fn rows(line: &str) -> String {
    let Ok(event) = serde_json::from_str::<Value>(line) else { return String::new() };
    let seconds = event["at"].as_u64().unwrap_or(0) as f64 / 1e3;
    let row = |curve: &str, at: &Value, value: &Value| format!("{seconds},{curve},{at},{value}\n");
    match event["event"].as_str() {
        Some("chapter") => {
            row(&format!("loss of shard {}", event["shard"]), &event["chapter"], &event["loss"])
        }
        Some("eval") => [
            ("softmax_accuracy", "accuracy"),
            ("goodness_accuracy", "accuracy by goodness"),
            ("last_layer_accuracy", "accuracy of the last layer"),
        ]
        .iter()
        .filter(|(name, _)| event[name].is_number())
        .map(|(name, curve)| row(curve, &event["epoch"], &event[name]))
        .collect(),
        Some("metrics") => {
            let figures = event["metrics"].as_object().into_iter().flatten();
            figures.map(|(name, value)| row(name, &event["epoch"], value)).collect()
        }
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_point_is_a_row() {
        let loss = r#"{"at":1500,"event":"chapter","shard":2,"chapter":7,"loss":0.25,"peer":"ab"}"#;
        assert_eq!(rows(loss), "1.5,loss of shard 2,7,0.25\n");
        let score = r#"{"at":2000,"event":"eval","epoch":3,"samples":10,"softmax_accuracy":0.9,"goodness_accuracy":0.8}"#;
        assert_eq!(rows(score), "2,accuracy,3,0.9\n2,accuracy by goodness,3,0.8\n");
        assert_eq!(rows(r#"{"at":1,"event":"note","message":"eval"}"#) + &rows("?"), "");
    }
}
