//! The first events of a run.

use super::Event;
use crate::{data::kind_of, spec::Spec};

/// The first events of a run. Without a network, `peer`, `name` and `listen` are empty.
pub(crate) fn ready(spec: &Spec, peer: String, name: String, listen: Vec<String>) -> Vec<Event> {
    let shards = spec.network.shards();
    let mut events = vec![Event::Ready {
        peer,
        name,
        run: spec.run_id().to_string(),
        listen,
        shards: shards.iter().map(|shard| (shard.layer, shard.index)).collect(),
        steps: spec.network.steps,
        chapter_steps: spec.chapter_steps,
        data: format!("{}, {}", kind_of(&spec.data), spec.form),
        layers: spec.network.layers.to_string(),
        classes: spec.form.names(spec.network.classes),
    }];
    let plan = spec.run_plan();
    if plan.extra_chapters() > 0 {
        let ends = (1..=plan.extra_chapters()).map(|next| plan.chapter_start(next)).collect();
        events.push(Event::ShortChapters { ends });
    }
    events
}
