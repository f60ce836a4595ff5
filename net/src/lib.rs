//! The network layer of `ffp2p`, built on libp2p.
//!
//! [`spawn`] starts a node. It returns a [`Handle`] for sending messages and fetching blobs, and a
//! queue of [`Event`]s. This package authenticates, bounds and verifies what it receives.
//! `ffp2p-proto` decides on placement, trust and liveness.
//!
//! - `config`, `handle`, `event`, `error` and `survey` are the public interface.
//! - An `endpoint` has the key and the connections, which its `nodes` share.
//! - `discovery` finds peers, and `diagnosis` explains why nodes cannot connect.
//! - `room` keeps the code, and `access` is the handshake that proves it.
//! - `connection` listens, dials and tracks connected peers.
//! - `paths` keeps each connection on the fastest link.
//! - `exchange` handles requests, broadcasts and blobs; `wire` encodes them.
//! - `io` wraps libp2p and the event queue.
//! - `event_loop` owns the swarm, and `dispatch` routes its events.

mod access;
mod address;
mod config;
mod connection;
mod diagnosis;
mod discovery;
mod dispatch;
mod endpoint;
mod error;
mod event;
mod event_loop;
mod exchange;
mod handle;
mod io;
mod nodes;
mod paths;
mod room;
mod survey;
mod wire;

pub use access::machine::{Machine, MachineId, MachineIdError, ReceiptKey};
pub use access::refusal::{Refusal, Rejection};
pub use address::parse_listen;
pub use config::{Config, Listen, RunInfo};
pub use connection::ports::DEFAULT_PORT;
pub use connection::unreachable::{UnreachablePeer, Via};
pub use diagnosis::{Diagnosis, Finding, Interface, Neighbour, examine};
pub use discovery::multicast::Echo;
pub use discovery::report::{MdnsReport, Met, Report};
pub use endpoint::spawn;
pub use error::{FetchError, StartError, SurveyError};
pub use event::Event;
pub use exchange::blob_fetching::MAX_BLOB;
pub use exchange::blob_serving::{BlobSource, NoBlobs, cut};
#[doc(hidden)]
pub use exchange::{
    blob_serving::ArchiveSource,
    piece_index::{PieceIndex, block_index_of, index_of},
    run_requests::RunRequests,
};
pub use ffp2p_files::{
    atomic_file, check_own_folder, claim_private_folder, create_private_folder, open_private_file,
};
pub use handle::Handle;
pub use io::counters::{Link, Traffic};
pub use paths::interfaces::{is_nearby, lan_address};
#[doc(hidden)]
pub use paths::wireless::is_wireless;
pub use room::{
    Exit, Room, RoomError, SECRET_VARIABLE,
    files::{ROOM_POINTER, is_room_file, runtime_folder},
};
pub use survey::{Found, Survey, survey};
pub use wire::about::{About, AboutData, Activity, Contribution, Described, Progress, Resources};
#[cfg(any(test, fuzzing))]
pub use wire::fuzz;
pub use wire::greeting::{MAX_NODE_NAME, is_node_name, to_node_name};
#[doc(hidden)]
pub use wire::heartbeats::MAX_BUNDLE;
pub use wire::limits::{MAX_BULLETIN, MAX_CHUNK, MAX_SPEC};
pub use wire::messages::{decode_details, encode_details};
#[doc(hidden)]
pub use {
    connection::peers::PeerInfo,
    endpoint::{Endpoint, Started},
};
