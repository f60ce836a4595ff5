//! Many nodes in one thread and in virtual time, on a network that is no kinder than a real one.
//!
//! A [`Scenario`] is data: a plan, machines, weather, and a schedule of faults. [`World`] runs it
//! in two phases, the faults and then the healing, and checks after every event what must hold.
//! Training is replaced by hashes ([`FakeTraining`]), so that "the same model as the sequential run"
//! is checked for every checkpoint and every batch, not just for the last ones.
//!
//! Rule: everything follows from the scenario. Events are ordered by time and then by the order
//! in which they were planned; the same scenario gives the same trace, to the letter.
//!
//! The map:
//!
//! - `scenario` and `faults`: a run as data; `events`: what is yet to happen.
//! - `machine`: nodes and their trainers; `network`: everything between them; `mathematics`: what
//!   they compute.
//! - `stage`: what all parts share; `world` drives them.
//! - `checks`: the rules that must hold; `report`: the result.
//! - `forecast`: costs, for a run that is predicted and not checked.

mod checks;
mod events;
mod faults;
pub(crate) mod forecast;
mod machine;
mod mathematics;
mod network;
mod report;
mod rng;
mod scenario;
mod stage;
mod trace;
mod world;

pub use faults::{Fault, When};
pub use forecast::Costs;
pub use forecast::{Forecast, Part};
pub use mathematics::Mathematics;
pub use mathematics::fake_training::FakeTraining;
pub use mathematics::model_hash;
pub use mathematics::shapes::Shapes;
pub use network::cables::Weather;
pub use report::{Failure, Report, Trained};
pub use rng::Rng;
pub use scenario::{Machine, Scenario, Sent, Tap};
pub use world::World;
