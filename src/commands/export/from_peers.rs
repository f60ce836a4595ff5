//! Fetches a model from the peers of a live run.

use std::time::Duration;

use ffp2p_net::BlobSource;
use ffp2p_proto::{Checkpoint, NodeId, Role, ShardId, Snapshot};

use super::from_store::unfinished_message;
use crate::{
    cli::ExportArgs,
    commands::shared::{
        checks::check_out, error::CommandError, network::observer::Observer,
        output::progress_notes::note,
    },
    events::EventSink,
    model::Model,
    spec::Spec,
    text::thousands,
};

/// How long peers get to announce their checkpoints.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(4);

/// How long `--now` listens before it chooses a step.
const LISTEN_TIME: Duration = Duration::from_secs(2);

/// Joins as an observer until every shard's last checkpoint is here.
pub(super) async fn from_lan(
    spec: &Spec,
    network: ffp2p_net::Config,
    args: &ExportArgs,
    sink: &mut dyn EventSink,
) -> Result<Model, CommandError> {
    check_out(Some(&args.out), spec)?;
    note(sink, format!("found run {}", spec.run_id().short()));
    let mut observer = Observer::join(spec, Role::Observer, network).await?;
    let complete = loop {
        if let Some(complete) = observer.step().await? {
            break complete;
        }
        let furthest = observer.snapshot().furthest;
        if args.now && !furthest.is_empty() && observer.elapsed() > LISTEN_TIME {
            return partial_model(observer, spec, furthest, sink).await;
        }
        let missing = missing(spec, &observer.snapshot()).filter(|_| !args.wait);
        if let Some(missing) = missing.filter(|_| observer.elapsed() > ANNOUNCE_TIMEOUT) {
            observer.leave().await;
            return Err(CommandError::NothingYet(missing));
        }
    };
    let provenance = observer.snapshot().provenance;
    let get = |shard: ShardId| observer.store().get(&complete.get(usize::from(shard.0))?.blob.hash);
    let model = Model::assemble(spec, spec.network.steps, provenance, get)?;
    observer.leave().await;
    Ok(model)
}

async fn partial_model(
    mut observer: Observer,
    spec: &Spec,
    furthest: Vec<(Checkpoint, Vec<NodeId>)>,
    sink: &mut dyn EventSink,
) -> Result<Model, CommandError> {
    let (step, steps) = (furthest.first().map_or(0, |(it, _)| it.step), spec.network.steps);
    note(sink, format!("this is the model after step {} of {}", thousands(step), thousands(steps)));
    let (provenance, mut found) =
        (observer.snapshot().provenance, observer.gather(furthest).await?);
    observer.leave().await;
    Ok(Model::assemble(spec, step, provenance, |shard| found.remove(&shard))?)
}

/// The error message, if the run is unfinished.
fn missing(spec: &Spec, snapshot: &Snapshot) -> Option<String> {
    let (steps, shards) = (spec.network.steps, &snapshot.shards);
    let is_open = shards.iter().any(|shard| shard.checkpoint.is_none_or(|(step, _)| step < steps));
    let done: Vec<u64> = shards.iter().map(|shard| shard.done).collect();
    is_open.then(|| format!("{}, and --wait waits for the end", unfinished_message(&done, steps)))
}
