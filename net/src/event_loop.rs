//! The task that owns the swarm.
//!
//! Rule: no `select!` arm blocks. File access, name resolution, hashing and blob reads run as
//! background work, whose result is another event.

use std::time::Duration;

use futures::StreamExt as _;
use libp2p::swarm::SwarmEvent;
use tokio::time::{Instant, sleep_until};

use crate::connection::listening::EarlyEvents;
use crate::dispatch::Duties;
use crate::handle::Commands;
use crate::io::behaviour::BehaviourEvent;
use crate::io::ticker::Ticker;

/// Maximum commands per batch.
const MAX_COMMANDS: usize = 64;

/// Shutdown timeout for flushing messages.
const FLUSH: Duration = Duration::from_millis(700);

/// Shutdown timeout for closing connections, and again for background work.
const CLOSE: Duration = Duration::from_millis(300);

/// Handles the startup events and returns the loop, which runs until it is stopped or all handles
/// are dropped.
pub(crate) fn run(
    mut duties: Duties,
    mut commands: Commands,
    early: EarlyEvents,
) -> impl Future<Output = ()> + Send {
    duties.on_listening();
    early.into_iter().for_each(|event| duties.on_swarm(event));
    async move {
        work(&mut duties, &mut commands).await;
        finish(duties).await;
    }
}

async fn work(duties: &mut Duties, commands: &mut Commands) {
    let mut batch = Vec::new();
    let mut ticker = Ticker::new(Instant::now());
    let mut tick = std::pin::pin!(sleep_until(ticker.due()));
    loop {
        if tick.deadline() != ticker.due() {
            tick.as_mut().reset(ticker.due());
        }
        let open = duties.io.outbox.has_room();
        tokio::select! {
            event = duties.io.swarm.select_next_some(), if open => {
                if !is_routine(&event) {
                    ticker.note_change(Instant::now());
                }
                duties.on_swarm(event);
            }
            1.. = commands.queue.recv_many(&mut batch, MAX_COMMANDS), if open => {
                duties.on_commands(&mut batch);
            }
            _ = commands.stop.recv() => break,
            () = commands.shared.some_lost(), if open => {
                duties.on_lost_fetches(commands.shared.take_lost());
            }
            () = duties.io.outbox.deliver(), if !duties.io.outbox.is_empty() => {}
            Some(done) = duties.io.work.join_next() => duties.on_done(done),
            Some(entries) = duties.discovery.neighbours() => duties.on_neighbours(entries),
            () = &mut tick => {
                let now = Instant::now();
                duties.on_tick(ticker.tick(now), now);
            }
        }
    }
    // Drain the commands queued before the stop request.
    while let Ok(command) = commands.queue.try_recv() {
        batch.push(command);
    }
    duties.on_commands(&mut batch);
}

/// Whether an event is only traffic on a connection.
fn is_routine(event: &SwarmEvent<BehaviourEvent>) -> bool {
    use BehaviourEvent::{Gossip, Ping, Requests};
    matches!(event, SwarmEvent::Behaviour(Gossip(_) | Ping(_) | Requests(_)))
}

/// Flushes messages, closes connections, removes the rendezvous file and joins background work.
async fn finish(mut duties: Duties) {
    duties.save_addresses();
    duties.outbound.flush(&mut duties.io, duties.connections.peers());
    let deadline = Instant::now() + FLUSH;
    while duties.outbound.has_messages_in_flight()
        && let Ok(event) =
            tokio::time::timeout_at(deadline, duties.io.swarm.select_next_some()).await
    {
        duties.on_swarm(event);
    }
    duties.io.disconnect_all();
    let deadline = Instant::now() + CLOSE;
    while duties.io.swarm.connected_peers().next().is_some()
        && tokio::time::timeout_at(deadline, duties.io.swarm.select_next_some()).await.is_ok()
    {}
    duties.discovery.stop().await;
    let deadline = Instant::now() + CLOSE;
    while let Ok(Some(done)) = tokio::time::timeout_at(deadline, duties.io.work.join_next()).await {
        duties.on_done(done);
    }
    if !duties.io.work.is_empty() {
        tracing::info!(left = duties.io.work.len(), "work outside the event loop did not end");
    }
}
