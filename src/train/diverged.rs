//! The error of a diverged run: where, when, and which flags to lower.

use crate::ff::{Fault, NetworkSpec, Objective, Shard};

/// A shard whose numbers went out of range. Every node would get the same result.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{location} diverged at step {step}: its {fault} {} not finite any more; {advice}", verb(*.fault))]
pub struct Diverged {
    location: String,
    /// Steps done when it was noticed.
    step: u64,
    fault: Fault,
    /// The settings to change.
    advice: String,
}

fn verb(fault: Fault) -> &'static str {
    match fault {
        Fault::Weights => "are",
        Fault::Head => "is",
    }
}

impl Diverged {
    /// `shard` has this fault after `step` steps.
    pub(crate) fn new(spec: &NetworkSpec, shard: Shard, step: u64, fault: Fault) -> Self {
        let location = match spec.shards_per_layer {
            1 => format!("layer {}", shard.layer),
            _ => format!("layer {}, shard {}", shard.layer, shard.index),
        };
        Self { location, step, fault, advice: advice(spec, fault) }
    }
}

/// A flag that may have made the run diverge.
struct Suspect {
    flag: &'static str,
    value: f32,
    times_default: f32,
}

/// The flags that may be the cause, the one furthest above its default first.
fn advice(spec: &NetworkSpec, fault: Fault) -> String {
    let objective = spec.objective;
    let optimizer = spec.optimizer;
    let default = NetworkSpec::default_for(objective, optimizer, spec.layers.clone(), spec.classes);
    type Flag = (&'static str, fn(&NetworkSpec) -> f32);
    let layers: [Flag; 3] = [
        ("--lr", |spec| spec.lr),
        ("--weight-decay", |spec| spec.weight_decay),
        ("--peer-normalization", |spec| spec.peer_normalization),
    ];
    let heads: [Flag; 2] = [
        ("--head-lr", |spec| spec.head_lr),
        ("--head-weight-decay", |spec| spec.head_weight_decay),
    ];
    let flags: Vec<Flag> = match (fault, objective) {
        (Fault::Head, _) => heads.into(),
        (Fault::Weights, Objective::Goodness) => layers.into(),
        // The layer's gradient passes through the head.
        (Fault::Weights, Objective::Softmax) => layers.into_iter().chain(heads).collect(),
    };
    let mut suspects = Vec::new();
    for (flag, value_in) in flags {
        let value = value_in(spec);
        if value > 0.0 {
            suspects.push(Suspect { flag, value, times_default: value / value_in(&default) });
        }
    }

    suspects.sort_by(|one, other| other.times_default.total_cmp(&one.times_default));
    let named: Vec<String> = suspects
        .into_iter()
        .map(|Suspect { flag, value, .. }| format!("{flag} ({})", short(value)))
        .collect();
    match named.split_last() {
        None => "its data may hold numbers out of range".to_owned(),
        Some((last, [])) => format!("lower {last}"),
        Some((last, others)) => format!("lower {} or {last}", others.join(", ")),
    }
}

/// A number with few digits.
fn short(value: f32) -> String {
    if value < 1e6 { value.to_string() } else { format!("{value:e}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ff::Optimizer;

    #[test]
    fn one_line_names_the_place_and_the_flags() {
        let default = NetworkSpec::hinton(vec![20, 8, 6], 4);
        let message = |spec: &NetworkSpec, fault| {
            Diverged::new(spec, Shard { layer: 1, index: 0 }, 7, fault).to_string()
        };
        assert_eq!(
            message(&NetworkSpec { head_weight_decay: 30.0, ..default.clone() }, Fault::Head),
            "layer 1 diverged at step 7: its head is not finite any more; lower \
             --head-weight-decay (30) or --head-lr (0.1)"
        );
        assert_eq!(
            message(
                &NetworkSpec { lr: 1e6, weight_decay: 0.0, shards_per_layer: 2, ..default },
                Fault::Weights
            ),
            "layer 1, shard 0 diverged at step 7: its weights are not finite any more; lower \
             --lr (1e6) or --peer-normalization (0.03)"
        );
        let softmax = NetworkSpec::default_for(Objective::Softmax, Optimizer::Sgd, vec![20, 8], 4);
        let message = message(&softmax, Fault::Weights);
        assert!(message.ends_with("lower --lr (1) or --head-lr (0.1)"), "{message}");
    }
}
