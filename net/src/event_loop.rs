//! The task that owns the swarm.
//!
//! Rule: no `select!` arm blocks. File access, name resolution, hashing and blob reads run as
//! background work, whose result is another event.

use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _};
use libp2p::swarm::SwarmEvent;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use crate::connection::listening::EarlyEvents;
use crate::discovery::News;
use crate::dispatch::{Arrival, Duties};
use crate::event::Event;
use crate::io::behaviour::BehaviourEvent;
use crate::io::ticker::Ticker;

/// The timeout of each step of the shutdown.
const CLOSE: Duration = Duration::from_millis(300);

/// Events that are handled before the nodes learn what they have changed.
const MAX_BATCH: usize = 64;

/// What an endpoint's handles ask of its loop.
pub(crate) enum Order {
    Add(Box<Arrival>),
    Close,
}

/// Runs until it is closed or all its handles are dropped. `events` are those for all nodes.
pub(crate) async fn run(
    mut duties: Duties,
    mut orders: mpsc::Receiver<Order>,
    events: mpsc::Receiver<Event>,
    early: EarlyEvents,
) {
    duties.on_listening();
    for event in early {
        duties.on_swarm(event);
    }
    work(&mut duties, &mut orders, events).await;
    // `orders` stays open meanwhile: a handle waits for it to close.
    finish(duties).await;
}

async fn work(
    duties: &mut Duties,
    orders: &mut mpsc::Receiver<Order>,
    mut events: mpsc::Receiver<Event>,
) {
    let mut ticker = Ticker::new(Instant::now());
    let mut tick = std::pin::pin!(sleep_until(ticker.due()));
    loop {
        if tick.deadline() != ticker.due() {
            tick.as_mut().reset(ticker.due());
        }
        let open = duties.nodes.has_room();
        tokio::select! {
            event = duties.io.swarm.select_next_some(), if open => {
                on_swarm(duties, &mut ticker, event);
            }
            (slot, wakeup) = duties.nodes.next_wakeup() => duties.on_wakeup(slot, wakeup),
            order = orders.recv() => {
                let Some(Order::Add(arrival)) = order else { return };
                ticker.note_change(Instant::now());
                duties.on_arrival(*arrival);
            }
            Some(event) = events.recv() => duties.nodes.emit(event),
            () = duties.io.outbox.deliver(), if !duties.io.outbox.is_empty() => {}
            Some(done) = duties.io.work.join_next() => duties.on_done(done),
            Some(news) = duties.discovery.news() => match news {
                News::Heard(found) => {
                    ticker.note_change(Instant::now());
                    duties.on_heard(found);
                }
                News::Neighbours(entries) => duties.on_neighbours(entries),
            },
            () = &mut tick => {
                let now = Instant::now();
                duties.on_tick(ticker.tick(now), now);
            }
        }
        duties.settle();
    }
}

/// Settling looks at every peer, so the events that wait behind a change share it.
fn on_swarm(duties: &mut Duties, ticker: &mut Ticker, first: SwarmEvent<BehaviourEvent>) {
    let mut next = Some(first);
    let mut handled = 0;
    while let Some(event) = next.take() {
        let is_traffic = is_routine(&event);
        if !is_traffic {
            ticker.note_change(Instant::now());
        }
        duties.on_swarm(event);
        handled += 1;
        // A closed connection is settled at once, or a new one could hide it.
        if is_traffic && duties.settled.is_none() && handled < MAX_BATCH {
            next = duties.io.swarm.select_next_some().now_or_never();
        }
    }
}

/// Whether an event is only traffic on a connection.
fn is_routine(event: &SwarmEvent<BehaviourEvent>) -> bool {
    use BehaviourEvent::{Direct, Gossip, Requests};
    matches!(event, SwarmEvent::Behaviour(Direct(_) | Gossip(_) | Requests(_)))
}

/// Passes on the last requests, closes connections, removes the rendezvous file and joins background work.
async fn finish(mut duties: Duties) {
    duties.settle();

    let deadline = Instant::now() + CLOSE;
    while duties.presence.is_sending()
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
