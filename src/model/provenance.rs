//! The record of each chapter's trainer, which `export --trained-by` writes.

use std::{collections::BTreeMap, path::Path};

use ffp2p_proto::{Hash, NodeId, ShardId, Span};
use serde::{Deserialize, Serialize};

use super::error::ModelError;
use crate::{cache::files::read_at_most, spec::Spec};

/// The largest record that is read, in bytes.
const MAX_BYTES: u64 = 64 << 20;

/// One line of the record.
#[derive(Deserialize, Serialize)]
struct Trained {
    shard: u16,
    first_chapter: u64,
    last_chapter: u64,
    peer: String,
}

/// The chapters that each peer trained, summed over a layer's shards, the most first.
pub(crate) type Trainers = Vec<(NodeId, u64)>;

/// The text of a record.
pub(crate) fn trained_by(spans: &[Span]) -> String {
    let trained: Vec<Trained> = spans
        .iter()
        .map(|span| Trained {
            shard: span.shard.0,
            first_chapter: span.first,
            last_chapter: span.last,
            peer: span.by.to_hex(),
        })
        .collect();
    serde_json::to_string(&trained).unwrap_or_else(|_| "[]".to_owned())
}

/// Reads the trainers of each layer, the lowest layer first.
///
/// # Errors
/// If the file is not the record of this model.
pub(crate) fn trainers(path: &Path, spec: &Spec) -> Result<Vec<Trainers>, ModelError> {
    let wrong = |reason: String| ModelError::TrainedBy { path: path.display().to_string(), reason };
    let text = read_at_most(path, MAX_BYTES + 1)
        .map_err(|source| ModelError::Io { path: path.display().to_string(), source })?;
    if text.len() as u64 > MAX_BYTES {
        return Err(wrong(format!("it has more than {MAX_BYTES} bytes")));
    }
    let lines: Vec<Trained> =
        serde_json::from_slice(&text).map_err(|error| wrong(error.to_string()))?;

    let plan = spec.run_plan();
    let chapters = plan.chapters().saturating_mul(plan.recorded_parts());
    let mut layers = vec![BTreeMap::<NodeId, u64>::new(); spec.network.depth()];
    for Trained { shard, first_chapter: first, last_chapter: last, peer } in lines {
        let shard = ShardId(shard);
        let is_known =
            plan.model_shards().any(|known| known == shard) && first <= last && last < chapters;
        let by = Hash::from_hex(&peer).map(|key| NodeId(key.0));
        let (true, Some(layer), Some(by)) = (is_known, layers.get_mut(plan.layer(shard)), by)
        else {
            return Err(wrong(format!(
                "no peer trained chapters {first} to {last} of shard {shard} of this model; it is of another one"
            )));
        };
        let count = layer.entry(by).or_default();
        *count = count.saturating_add(last - first + 1);
    }

    let sorted = layers.into_iter().map(|layer| {
        let mut all: Trainers = layer.into_iter().collect();
        all.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        all
    });
    Ok(sorted.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::Data;

    #[test]
    fn chapters_are_counted_by_layer_and_peer() {
        let data = Data::open("digits:200+50").unwrap();
        let spec = Spec::builder().layers([784, 30, 20]).epochs(4).build(&data).unwrap();
        let last = spec.run_plan().chapters() - 1;
        assert!(last > 0);
        let a = NodeId([1; 32]);
        let b = NodeId([2; 32]);
        let span = |shard, first, last, by| Span { shard: ShardId(shard), first, last, by };
        let file = tempfile::NamedTempFile::new().unwrap();
        let save = |spans: &[Span]| std::fs::write(file.path(), trained_by(spans)).unwrap();
        save(&[span(0, 0, 0, a), span(0, 1, last, b), span(1, 0, 0, a)]);
        let found = trainers(file.path(), &spec).unwrap();
        let shares = if last > 1 { vec![(b, last), (a, 1)] } else { vec![(a, 1), (b, 1)] };
        assert_eq!(found, [shares, vec![(a, 1)]]);
        for other in [span(2, 0, 0, a), span(0, 0, last + 1, a), span(0, 1, 0, a)] {
            save(&[other]);
            let error = trainers(file.path(), &spec).unwrap_err();
            assert!(error.to_string().contains("of another one"), "{error}");
        }
        std::fs::write(file.path(), "{").unwrap();
        assert!(matches!(trainers(file.path(), &spec), Err(ModelError::TrainedBy { .. })));
    }
}
