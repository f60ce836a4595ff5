//! The timers and limits of the decisions, each with its unit.
//!
//! Rule: nothing here changes what a cell computes; peers with different settings can be in one
//! run.

/// Activation batches in one [`Announce`](crate::Message::Announce).
pub const MAX_BATCHES_PER_MESSAGE: usize = 64;

/// Fetches in flight at once, over all peers.
pub const MAX_FETCHES: usize = 16;

/// Bytes in flight beyond which no further checkpoint is fetched: both ends hold them in memory.
pub const MAX_FETCH_BYTES: u64 = 16 << 20;

/// Training steps handed to the trainer and not yet answered.
pub const MAX_TRAIN_IN_FLIGHT: usize = 2;

/// Peers remembered at once, the silent ones included.
pub const MAX_MEMBERS: usize = 1024;

/// Checkpoints remembered per shard.
pub const MAX_CHECKPOINTS_PER_SHARD: usize = 8;

/// The share of audits with which another machine recomputes every result.
pub const AUDIT_ALL: u64 = u64::MAX;

/// Timers (milliseconds) and windows (steps) of one peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Heartbeat interval among few peers, ms. See [`Config::heartbeat_interval_ms`].
    pub heartbeat_ms: u64,
    /// A peer that was silent for this long is considered dead, ms. Among more than eight, that counts from when it is missed.
    pub silent_ms: u64,
    /// After a lost connection, a peer has this long to be heard through gossip, ms.
    pub disconnected_ms: u64,
    /// After its start a peer only listens for this long, ms: it may not be the first.
    pub listen_ms: u64,
    /// An unanswered request for batches is repeated after this long, ms.
    pub retry_ms: u64,
    /// An unclaimed score passes to the next peer after this long, ms.
    pub score_ms: u64,
    /// A leaving or finished peer waits at most this long for the others, ms.
    pub linger_ms: u64,
    /// An owner may be this many steps ahead of a reader.
    pub window: u64,
    /// Peers besides its maker that hold each checkpoint.
    pub replicas: usize,
    /// Bytes of activation batches kept for recovery. Unread batches are always kept, but at the limit
    /// no more are made.
    pub batch_bytes: u64,
    /// Bytes of held checkpoints beyond which no replicas are taken.
    pub copy_bytes: u64,
    /// Whether checkpoints outlive the process. For display only.
    pub on_disk: bool,
    /// A shard is moved only when the slowest peer's share shrinks by more than this, percent.
    pub margin_percent: u64,
    /// After a move for balance alone, the next one waits this long, ms.
    pub settle_ms: u64,
    /// Stop by itself when the run is complete everywhere.
    pub exit_when_done: bool,
    /// The percentage of chapters that are recomputed, besides each machine's first and last result. The highest
    /// of all workers holds.
    pub audit_percent: u64,
    /// The secret seed for drawing side work to audit.
    pub audit_seed: u64,
}

/// Beyond this many peers heartbeats slow down, because in a small room all hear each one.
const FEW: u64 = 4;

impl Config {
    /// The heartbeat interval among `others` other peers, ms. It stays well below the timeouts for
    /// peers and connections.
    #[must_use]
    pub fn heartbeat_interval_ms(&self, others: usize) -> u64 {
        let shared = self.heartbeat_ms.saturating_mul(others as u64 + 1) / FEW;
        shared.clamp(self.heartbeat_ms, self.longest_working_interval_ms())
    }

    /// The heartbeat interval among many peers, and of a peer inside a branch that has no news, ms.
    pub(crate) fn longest_working_interval_ms(&self) -> u64 {
        (3 * self.heartbeat_ms / 2).min(3 * self.silent_ms / 10).max(self.heartbeat_ms)
    }

    /// The silence after which a peer that should be heard at every beat is called, ms.
    pub(crate) fn late_ms(&self) -> u64 {
        self.silent_ms / 5 * 3
    }

    /// The wait for the answer to another peer's call, ms.
    pub(crate) fn answer_ms(&self) -> u64 {
        self.disconnected_ms / 10 * 3
    }

    /// The interval of a finished or paused peer that has no news, ms. Two fit into the timeout for peers, and one
    /// into that for connections.
    pub(crate) fn quiet_interval_ms(&self, others: usize) -> u64 {
        let longest =
            (self.silent_ms / 5 * 2).min(self.disconnected_ms).min(2 * self.heartbeat_ms) / 10 * 9;
        longest.max(self.heartbeat_interval_ms(others))
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            heartbeat_ms: 500,
            silent_ms: 2_500,
            disconnected_ms: 1_000,
            listen_ms: 1_300,
            retry_ms: 500,
            score_ms: 30_000,
            linger_ms: 15_000,
            window: 32,
            replicas: 2,
            batch_bytes: 512 << 20,
            copy_bytes: 4 << 30,
            on_disk: false,
            margin_percent: 10,
            settle_ms: 5_000,
            exit_when_done: false,
            audit_percent: 0,
            audit_seed: 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_peers_say_less_often_how_they_are_but_often_enough() {
        let default = Config::default();
        assert_eq!(
            [0, 3, 4, 5, 999].map(|peers| default.heartbeat_interval_ms(peers)),
            [500, 500, 625, 750, 750]
        );
        for (silent_ms, longest) in [(1_000, 500), (2_000, 600), (60_000, 750)] {
            let config = Config { silent_ms, ..default.clone() };
            assert_eq!([3, 999].map(|peers| config.heartbeat_interval_ms(peers)), [500, longest]);
        }
    }
}
