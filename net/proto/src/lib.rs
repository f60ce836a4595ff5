//! The decisions of `ffp2p`, as a state machine without IO.
//!
//! A run is a grid of cells, shard x chapter. Each cell's result is fixed; peers only decide *where* it
//! is computed. Each peer runs one [`State`], which takes an [`Input`] and the time, and returns the
//! [`Output`]s to carry out. There is no leader: peers decide from each other's [`Message`]s.
//!
//! The package has no sockets, clocks, threads, entropy, files or floats, and knows nothing of training.

mod config;
mod event;
#[cfg(any(test, fuzzing, feature = "sim"))]
mod fake;
mod flow;
mod id;
mod jobs;
mod known;
#[doc(hidden)]
mod lifecycle;
mod message;
mod outbox;
mod placement;
mod plan;
mod recent;
mod replication;
mod seal;
mod side_work;
#[cfg(feature = "sim")]
pub mod sim;
mod snapshot;
mod state;
mod task;
#[cfg(test)]
mod testing;
mod timers;
#[doc(hidden)]
pub mod transfer;
mod turn;

pub use config::{
    AUDIT_ALL, Config, MAX_BATCHES_PER_MESSAGE, MAX_CHECKPOINTS_PER_SHARD, MAX_FETCH_BYTES,
    MAX_FETCHES, MAX_MEMBERS, MAX_TRAIN_IN_FLIGHT,
};
pub use event::{Input, Merge, Notice, Output, Parts, Recomputed};
#[cfg(any(test, fuzzing))]
pub use fake::fuzz;
pub use id::{BlobRef, Hash, MachineKey, NodeId, ShardId, Term, Time};
#[doc(hidden)]
pub use jobs::whole_chapters::WholeChapter;
#[doc(hidden)]
pub use known::checkpoints::fit_files::MAX_FIT_BYTES;
#[doc(hidden)]
pub use lifecycle::{delivery, phases, queue, requests, seats, selection, sweep};
pub use message::{
    Audits, Batch, BatchRun, Change, Checkpoint, FitFiles, Heartbeat, Kept, Lease, MAX_LIST,
    MAX_SCORE_DETAILS, Message, Piece, Role, Score, ScorePart, SideWork, Span,
};
pub use placement::pace::{Idle, Pace};
#[doc(hidden)]
pub use placement::pieces::{Claim as PieceClaim, PieceChecks, PieceLeases};
pub use plan::{LayerPlan, MAX_SHARDS, Placement, RunPlan, SCORE_PARTS};
pub use replication::speed_tests::speed_test_len;
pub use seal::Seal;
pub use seal::ledger::Page;
pub use seal::receipt::{
    Claim, Comparison, Depth, Outcome, OwnWork, Receipt, Scope, Signer, Unkeyed,
};
pub use seal::solo::SoloLedger;
pub use seal::tally::{Account, Cause, Discard, Tally};
#[doc(hidden)]
pub use side_work::quick_fit::{FitCommand, FitNews};
pub use snapshot::{PeerView, ShardView, Snapshot};
pub use state::State;
pub use task::Task;
