//! Buffers events for the application.
//!
//! Rule: the event loop never blocks on the application. If that falls behind, messages are dropped
//! first. When the buffer is full, the loop stops reading from the network.

use std::collections::VecDeque;

use tokio::sync::mpsc;

use crate::event::Event;

pub(crate) const EVENT_QUEUE: usize = 1024;

/// Backlog at which messages are dropped.
const DROP_THRESHOLD: usize = 1024;

/// Backlog at which the network is no longer read.
const MAX_BACKLOG: usize = 4096;

#[derive(Debug)]
pub(crate) struct Outbox {
    sender: mpsc::Sender<Event>,
    waiting: VecDeque<Event>,
    dropped: u64,
}

impl Outbox {
    pub(crate) fn new(sender: mpsc::Sender<Event>) -> Self {
        Self { sender, waiting: VecDeque::new(), dropped: 0 }
    }

    pub(crate) fn push(&mut self, event: Event) {
        if self.waiting.is_empty() {
            match self.sender.try_send(event) {
                Ok(()) | Err(mpsc::error::TrySendError::Closed(_)) => {}
                Err(mpsc::error::TrySendError::Full(event)) => self.waiting.push_back(event),
            }
        } else if self.waiting.len() >= DROP_THRESHOLD && matches!(event, Event::Received { .. }) {
            self.dropped += 1;
            if self.dropped.is_power_of_two() {
                tracing::warn!(dropped = self.dropped, "messages are dropped: nobody reads them");
            }
        } else {
            self.waiting.push_back(event);
        }
    }

    pub(crate) fn has_room(&self) -> bool {
        self.waiting.len() < MAX_BACKLOG
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Delivers one buffered event. Cancel-safe.
    pub(crate) async fn deliver(&mut self) {
        match self.sender.reserve().await {
            Ok(permit) => {
                if let Some(event) = self.waiting.pop_front() {
                    permit.send(event);
                }
            }
            Err(_) => self.waiting.clear(),
        }
    }
}

#[cfg(test)]
mod tests {
    use ffp2p_proto::{Message, NodeId};

    use super::*;

    fn received() -> Event {
        Event::Received { from: NodeId([0; 32]), message: Message::Goodbye }
    }

    #[tokio::test]
    async fn a_slow_reader_loses_only_messages() {
        let (sender, mut events) = mpsc::channel(1);
        let mut outbox = Outbox::new(sender);
        for _ in 0..=DROP_THRESHOLD {
            outbox.push(received());
        }
        outbox.push(received());
        outbox.push(Event::Connected(NodeId([1; 32])));
        assert!(outbox.has_room());
        let mut seen = vec![events.recv().await.unwrap()];
        while !outbox.is_empty() {
            outbox.deliver().await;
            seen.push(events.recv().await.unwrap());
        }
        assert_eq!(seen.len(), DROP_THRESHOLD + 2);
        assert_eq!(seen.last(), Some(&Event::Connected(NodeId([1; 32]))));
    }

    #[tokio::test]
    async fn a_closed_receiver_does_not_block() {
        let (sender, events) = mpsc::channel(1);
        let mut outbox = Outbox::new(sender);
        outbox.push(received());
        outbox.push(received());
        drop(events);
        outbox.deliver().await;
        assert!(outbox.is_empty());
    }
}
