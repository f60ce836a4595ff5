//! Fetches checkpoints from other members: as replicas, to resume a run, or for the user.
//!
//! Rule: a fetched model is scored again, so a false score does not outlast its first copy.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use ffp2p_net::Handle;
use ffp2p_proto::{
    BlobRef, Hash, NodeId,
    sweep::{DONE, Transfer},
};
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};

use super::{
    messages::{ANSWER_TIMEOUT, Question, TICK},
    parcel::{Parcel, Set},
    shared::Shared,
};
use crate::system::{activity::note_transfer, pool::Pool};

/// One request is open at a time, and it is small, so that a room's copies delay no bulletin for long.
const PART: u64 = 256 << 10;

/// A part that takes longer shows a slow or busy link.
const SLOW_PART: Duration = Duration::from_millis(20);

/// After a slow part, a replica rests this many times as long as that has taken.
const REST_FACTOR: u32 = 4;
const MAX_REST: Duration = Duration::from_secs(10);

/// A peer that is slower than this on average does not count as a holder.
const MIN_BYTES_PER_SECOND: u64 = 16 << 10;

/// The bytes of a blob, if the peer delivers them in time.
pub(super) async fn fetch_blob(
    net: &Handle,
    from: NodeId,
    blob: BlobRef,
    is_urgent: bool,
) -> Option<Bytes> {
    let mut patience = ANSWER_TIMEOUT + Duration::from_secs(blob.size / MIN_BYTES_PER_SECOND);
    let mut bytes = Vec::new();
    while (bytes.len() as u64) < blob.size {
        let offset = bytes.len() as u64;
        let part = net.fetch_part(from, blob.hash, offset, PART.min(blob.size - offset) as u32);
        let began = Instant::now();
        bytes.extend(timeout(ANSWER_TIMEOUT, part).await.ok()?.ok()?);
        note_transfer();

        let spent = began.elapsed();
        patience = patience.checked_sub(spent)?;
        if !is_urgent && spent > SLOW_PART {
            sleep((spent * REST_FACTOR).min(MAX_REST)).await;
        }
    }
    (Hash::of(&bytes) == blob.hash).then(|| bytes.into())
}

/// A peer's furthest set of a run. A model is fetched only if a claim names it, or if the run has none.
pub(super) async fn fetch_set(shared: &Shared, transfer: Transfer) -> Option<Set> {
    let Transfer { run, from, is_urgent } = transfer;
    let net = shared.net()?;
    let plan = shared.plan.run_plan(run);
    let mut parcel: Parcel =
        Question::Parcel(run).ask(net, from).await.filter(|it: &Parcel| it.fits(plan))?;
    let mut held = parcel.held(plan);
    held.sources.push(net.machines().remove(&from)?);
    if !shared.state().wants(run, &held) {
        return None;
    }

    if let Some(ledger) = &mut parcel.ledger {
        ledger.bytes = fetch_blob(net, from, ledger.blob, is_urgent).await?;
    }
    if parcel.lacks_seal(plan) {
        return None;
    }

    let mut blobs = Vec::new();
    for checkpoint in &parcel.checkpoints {
        blobs.push(fetch_blob(net, from, checkpoint.blob, is_urgent).await?);
    }
    let mut set = Set { parcel, blobs };
    set.parcel.add_source(held.sources.pop()?);
    Some(set)
}

/// Carries out the transfers that the sweep calls for, one at a time.
pub(super) async fn run(shared: Arc<Shared>) {
    loop {
        let Some(transfer) = shared.next_transfer() else {
            sleep(2 * TICK).await;
            continue;
        };

        let set = if transfer.from == shared.me {
            None
        } else {
            // A slow replica must not hold up the model that the user waits for.
            let overtaken = async {
                while transfer.is_urgent
                    || shared.next_transfer().is_none_or(|next| !next.is_urgent)
                {
                    sleep(2 * TICK).await;
                }
            };
            tokio::select! {
                set = fetch_set(&shared, transfer) => set,
                () = overtaken => continue,
            }
        };
        let of_task = Arc::clone(&shared);
        // A panic in the task has been logged.
        drop(spawn_blocking(move || accept(&of_task, transfer, set)).await);
    }
}

/// Scores and keeps a set that has been fetched. Without a peer, the set is the one on this machine's shelf.
pub(super) fn accept(shared: &Shared, transfer: Transfer, fetched: Option<Set>) {
    let run = transfer.run;
    let is_local = transfer.from == shared.me;
    let set = if is_local { shared.shelf.read(run) } else { fetched };
    let plan = shared.plan.run_plan(run);

    let is_kept = set.is_some_and(|set| {
        let held = set.parcel.held(plan);
        if held.permille == DONE {
            let threads = if transfer.is_urgent { shared.options.threads } else { 1 };
            let pool = Pool::with(threads, shared.options.nice);
            let Ok(outcome) = shared.score(run, &set, &pool) else { return false };
            shared.state().found_scores(run, held.digest, outcome.digest(shared.plan.metric()));
        }
        is_local || shared.keep_copy(run, &set)
    });
    if is_local && !is_kept {
        shared.state().sweep.set_held(run, None);
    }
    shared.state().sweep.end_transfer(transfer, !is_kept, shared.now());
}
