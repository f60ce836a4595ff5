//! One module for each command. A command turns flags into library calls, and results into output and an exit code.

mod bench;
mod checks;
mod data;
mod decisions;
mod doctor;
mod door;
mod entry;
mod error;
mod eval;
mod export;
mod federating;
mod found;
mod inspect;
mod join;
mod keeping;
mod kept;
mod manual;
pub(crate) mod naming;
mod network;
mod observer;
mod outlook;
mod predict;
mod remarks;
mod replay;
mod resuming;
mod runs;
mod runtime;
mod signals;
mod sim;
mod status;
mod summary;
mod train;
mod up;
mod verify;
mod watched;

pub use error::CommandError;

use crate::cli::Command;

/// Runs a command.
///
/// # Errors
/// See [`CommandError`].
pub fn run(command: Command) -> Result<(), CommandError> {
    match command {
        Command::Join(args) => join::run(args),
        Command::Up(args) => up::run(args),
        Command::Train(args) => train::run(args),
        Command::Export(args) => export::run(args),
        Command::Predict(args) => predict::run(args),
        Command::Inspect(args) => inspect::run(args),
        Command::Eval(args) => eval::run(args),
        Command::Verify(args) => verify::run(args),
        Command::Status(args) => status::run(args),
        Command::Replay(args) => replay::run(args),
        Command::Doctor(args) => doctor::run(args),
        Command::Runs(args) => runs::run(args),
        Command::Data(args) => data::run(args),
        Command::Bench(args) => bench::run(args),
        Command::Sim(args) => sim::run(args),
        Command::Completions(args) => manual::completions(args),
        Command::Man(args) => manual::pages(&args),
    }
}
