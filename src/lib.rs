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
//! - [`node::Lan`] finds, joins, starts and exports runs on the network, and [`train::train`] trains alone.
//! - [`config::Given`] names a data set and settings, as the command's flags do. [`spec::SpecBuilder`] has the
//!   settings, and [`data::Data`] the samples.
//! - [`events::Event`] is what happens meanwhile, and [`model::Model`] the result.
//!
//! # The other modules
//!
//! - [`ff`] is the mathematics.
//! - [`net`] and [`proto`] have the types of the network and of the decisions, such as secrets and hashes.
//! - [`features`] turns photos into the outputs of a pretrained network.
//! - [`sharing`] gives data sets to peers and fetches them.
//! - [`store`] has the runs that are kept on disk.
//! - [`project`] keeps the photos or the table that a user collects, with their model.
//! - [`sim`] simulates a run in virtual time, [`mod@bench`] times a step of it.
//! - [`schedule`], [`sequential`], [`checkpoint`] and [`diverged`] are the building blocks of training.
//! - [`view`] shows events, [`cli`] and [`commands`] are the command line.
//!
//! Without the default feature `cli`, the library trains alone and uses models. The feature `net` adds nodes,
//! `config` and `project`.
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

#[cfg(feature = "net")]
mod advice;
#[cfg(feature = "cli")]
mod awake;
pub mod bench;
mod cache;
pub mod checkpoint;
#[cfg(feature = "cli")]
pub mod cli;
#[cfg(feature = "cli")]
pub mod commands;
#[cfg(feature = "net")]
pub mod config;
#[cfg(feature = "cli")]
pub mod dashboard;
mod deprecated;
#[cfg(feature = "net")]
mod description;
pub mod diverged;
pub mod events;
pub mod features;
mod folders;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
#[cfg(feature = "cli")]
mod invite;
pub mod model;
#[cfg(feature = "net")]
mod naming;
#[cfg(feature = "net")]
pub mod node;
#[cfg(feature = "cli")]
mod own_program;
#[cfg(feature = "net")]
mod pilot;
pub mod pool;
#[cfg(feature = "net")]
pub mod project;
pub mod schedule;
pub mod sequential;
#[cfg(feature = "net")]
pub mod sharing;
pub mod sim;
pub mod spec;
pub mod store;
mod traces;
pub mod train;
#[cfg(feature = "cli")]
pub mod view;

pub use blake3;
pub use bytes;
#[expect(deprecated, reason = "the old names stay public")]
pub use deprecated::export;
pub use ffp2p_data as data;
use ffp2p_data::text;
pub use ffp2p_ff as ff;
#[cfg(feature = "net")]
pub use ffp2p_net as net;
pub use ffp2p_proto as proto;
pub use ndarray;
#[cfg(feature = "net")]
pub use tokio;
