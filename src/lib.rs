//! `ffp2p` trains Forward-Forward networks (Hinton 2022) on whatever machines share a LAN, after
//! the Pipeline Forward-Forward of Aktemur et al. (2024), without a coordinator.
//!
//! A run is a grid of cells, shard x chapter. What a cell computes is fixed by the run's spec and by
//! nothing else, so the model of a run is the same bytes whether one peer trained it or eight, and
//! whether or not some of them left meanwhile. Peers only decide where cells are computed.
//!
//! Rule: only the command line reads flags, settings files and the environment to configure a run.
//!
//! # What a program needs
//!
//! - [`Job`] makes a model of files, alone or with other machines. [`Spec::builder`] has its settings, and a
//!   [`JobControl`] pauses or cancels it.
//! - [`Sweep`] trains a job with many settings, and compares the runs.
//! - [`Lan`] finds, joins and exports the runs on the network.
//! - [`Event`] is what happens meanwhile, and [`Model`] the result.
//! - For samples in memory, there are [`data::Data`] and [`train::train`].
//!
//! # The modules
//!
//! Each uses only those before it.
//!
//! - [`ff`] is the mathematics, and [`data`] reads samples. [`net`] and [`proto`] are the network and the decisions.
//! - [`system`] has the training threads.
//! - [`spec`] says what a run computes, and [`events`] what happens during it.
//! - [`cache`] keeps what can be made or fetched again.
//! - [`backbone`] turns photos into the outputs of a pretrained network.
//! - [`model`] evaluates, applies and exports the result.
//! - [`store`] has the runs that are kept on disk.
//! - [`mod@train`] trains alone, times a step and simulates a run.
//! - [`project`] keeps the photos or the table that a user collects, with their model.
//! - [`node`] trains with other machines.
//! - [`app`] is the command line and the pages.
//!
//! Without the default feature `cli`, the library trains alone and uses models. The feature `net` adds `Job`, nodes,
//! `train::config` and `project`.
//!
//! ```
//! use ffp2p::{data::Data, events::Event, spec::Spec, train::{TrainOptions, train}};
//!
//! let data = Data::open("digits:500+100")?;
//! let run = Spec::builder().layers([784, 50, 50]).epochs(2).check(data)?;
//! let mut show = |event: &Event| println!("{}", event.to_json());
//! let model = train(&run, TrainOptions::default(), &mut show)?;
//! println!("run {}, model {}", run.spec.run_id(), model.hash());
//! # Ok::<_, Box<dyn std::error::Error>>(())
//! ```

#![cfg_attr(
    not(feature = "cli"),
    allow(dead_code, unused, reason = "some helpers serve only the commands")
)]

#[cfg(feature = "cli")]
pub mod app;
pub mod backbone;
pub mod cache;
mod env;
pub mod events;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
#[cfg(feature = "net")]
mod job;
pub mod model;
#[cfg(feature = "net")]
pub mod node;
#[cfg(feature = "net")]
pub mod project;
pub mod spec;
pub mod store;
pub mod system;
pub mod train;

pub use blake3;
pub use bytes;
pub use events::Event;
pub use ffp2p_data as data;
use ffp2p_data::text;
pub use ffp2p_ff as ff;
#[cfg(feature = "net")]
pub use ffp2p_net as net;
pub use ffp2p_proto as proto;
#[cfg(feature = "net")]
pub use job::{Job, JobError, Sweep};
pub use model::Model;
pub use ndarray;
#[cfg(feature = "net")]
pub use node::Lan;
pub use spec::Spec;
pub use system::control::JobControl;
#[cfg(feature = "net")]
pub use tokio;
