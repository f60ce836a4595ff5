//! The network shell of `ffp2p`: bytes and peers over libp2p.
//!
//! [`spawn`] starts a node and gives back a [`Handle`], with which messages are sent and blobs
//! fetched, and a queue of [`Event`]s. One task owns the swarm; nothing in the handle waits for the
//! network except where it says so.
//!
//! Rule: only transport. Who trains what, whom to believe and when a silent peer is gone is
//! decided in `ffp2p-proto`; here everything is authenticated, bounded and verified, and then
//! passed to the owner.
//!
//! The map:
//!
//! - `config`, `handle`, `event`, `error` and `survey` are what callers see.
//! - `discovery` finds peers, and reports what was tried.
//! - `diagnosis` finds out why nodes do not meet.
//! - `door` is the handshake: the secret, and which machines may come.
//! - `connection` listens, dials, and knows who is connected.
//! - `paths` keeps each connection on the fastest link.
//! - `exchange` sends and answers requests, and fetches blobs.
//! - `wire` makes bytes of it all and reads them.
//! - `io` is libp2p and the queue to the owner.
//! - `dispatch` gives each event to the duty that it concerns; `event_loop` is the task.

mod address;
pub mod atomic_file;
mod config;
mod connection;
mod diagnosis;
mod discovery;
mod dispatch;
mod door;
mod error;
mod event;
mod event_loop;
mod exchange;
mod handle;
mod io;
mod paths;
mod private_folder;
mod start;
mod survey;
mod wire;

pub use address::parse_listen;
pub use config::{Config, Listen, RunInfo};
pub use connection::ports::DEFAULT_PORT;
pub use connection::unreached::{UnreachablePeer, Via};
pub use diagnosis::examination::{Diagnosis, examine};
pub use diagnosis::facts::{Interface, Neighbour};
pub use diagnosis::findings::Finding;
pub use discovery::multicast::Echo;
pub use discovery::report::{MdnsReport, Met, Report};
pub use door::allowed::{Allowed, AllowedError};
pub use door::kept_out::Rejection;
pub use door::machine::{Machine, MachineId, MachineIdError};
pub use door::refusal::Refusal;
pub use door::secret::{Secret, SecretError};
pub use error::{FetchError, StartError, SurveyError};
pub use event::Event;
pub use exchange::blob_fetching::MAX_BLOB;
pub use exchange::blob_serving::{BlobSource, NoBlobs, cut};
pub use handle::Handle;
pub use io::counters::{Link, Traffic};
pub use paths::interfaces::lan_address;
pub use private_folder::{
    check_own_folder, claim_private_folder, create_private_folder, open_private_file,
};
pub use start::spawn;
pub use survey::{Found, Survey, survey};
pub use wire::about::{About, AboutData, Described, Progress};
#[cfg(any(test, fuzzing))]
pub use wire::fuzz;
pub use wire::greeting::{MAX_NODE_NAME, is_node_name, to_node_name};
pub use wire::limits::{MAX_CHUNK, MAX_SPEC};
