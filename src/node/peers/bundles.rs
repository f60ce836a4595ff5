//! Bundles the news of a node that trains alone. With very short chapters, sending each would take a tenth of its time.
//!
//! Rule: broadcasts keep their order.

use std::time::Duration;

use ffp2p_net::{Handle, MAX_BUNDLE};
use ffp2p_proto::Message;
use tokio::time::Instant;

/// Far less than peers wait before they back a branch up.
const MAX_DELAY: Duration = Duration::from_millis(60);

const MAX_LEASES: usize = 4;

#[derive(Debug, Default)]
pub(crate) struct Bundles {
    is_enabled: bool,
    waiting: Vec<Message>,
    due: Option<Instant>,
}

/// Whether the message announces a few leases or one result. A full bundle of those fits into a broadcast.
fn is_routine(message: &Message) -> bool {
    matches!(message, Message::Merged { .. })
        || matches!(message, Message::Leases(list) if list.len() <= MAX_LEASES)
        || matches!(message, Message::Changes(list) if list.len() == 1)
        || matches!(message, Message::Checkpoints(list) if list.len() == 1)
}

impl Bundles {
    pub(crate) fn enable(&mut self, is_enabled: bool) {
        self.is_enabled = is_enabled;
    }

    pub(crate) fn broadcast(&mut self, net: &Handle, message: Message) {
        if !(self.is_enabled && is_routine(&message)) {
            self.flush(net);
            return net.broadcast(message);
        }
        self.waiting.push(message);
        self.due.get_or_insert_with(|| Instant::now() + MAX_DELAY);
        if self.waiting.len() == MAX_BUNDLE {
            self.flush(net);
        }
    }

    /// When [`Self::flush`] has to be called.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.due
    }

    pub(crate) fn flush(&mut self, net: &Handle) {
        if self.due.take().is_some() {
            net.broadcast_bundle(std::mem::take(&mut self.waiting));
        }
    }
}
