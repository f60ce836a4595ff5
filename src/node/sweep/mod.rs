//! A sweep: a named list of runs that the machines of a room share out. Start with `member.rs`.
//!
//! On the network a sweep is one id, so its requests cover all its runs. `proto::sweep` decides.
//!
//! Rule: a run of a sweep has the bytes that `train` gives, whoever has trained or resumed it.

mod caveats;
mod checks;
pub(crate) mod comparison;
mod copying;
mod exchange;
mod inputs;
pub(crate) mod looking;
mod member;
mod messages;
mod options;
mod outcome;
mod parcel;
mod plan;
mod reporter;
mod saved;
mod served;
mod shared;
mod shelf;
mod state;
mod stop;
mod team;
mod worker;

pub(crate) use inputs::Inputs as SweepInputs;
pub(crate) use member::Member;
pub(crate) use options::{MemberOptions, Purpose};
pub(crate) use outcome::{Curve, Outcome};
pub(crate) use plan::{
    Plan, PlannedRun, SetFacts, Settings, check_runs, is_sweep, is_team, read_header,
};
pub(crate) use reporter::Reporter;
pub(crate) use saved::Saved;
pub(crate) use shelf::Place;
