//! One module for each command. A command turns flags into library calls, and results into output and an exit code.

mod bench;
mod compare;
mod data;
mod doctor;
mod example;
mod invite;
mod join;
mod machine;
mod manual;
mod models;
mod open;
mod predict;
mod projects;
mod replay;
mod room;
mod runs;
mod shared;
mod sim;
mod status;
mod stop;
mod sweep;
mod train;
mod up;

#[doc(hidden)]
pub use super::child_process::is_started_by_a_loader;
pub use open::is_started_by_a_person;
pub use shared::{access::misplaced_code, error::CommandError};

use crate::app::{
    awake::{Awake, stay_awake_while_busy},
    cli::Command,
    view::failed_write,
};

/// Runs a command.
///
/// # Errors
/// See [`CommandError`].
pub fn run(command: Command) -> Result<(), CommandError> {
    dispatch(command)?;
    failed_write().map_or(Ok(()), |text| Err(CommandError::Failed(text.to_owned())))
}

fn dispatch(command: Command) -> Result<(), CommandError> {
    // These commands install their own handlers, and first check which signals were ignored at start-up.
    if !matches!(
        command,
        Command::Join(_)
            | Command::Up(_)
            | Command::Train(_)
            | Command::Sweep(_)
            | Command::Verify(_)
            | Command::Open(_)
            | Command::Invite(_)
    ) {
        shared::signals::survive_pauses();
    }
    shared::kernel::choose()?;
    // These never wait for peers or for the user.
    let only_computes = matches!(
        command,
        Command::Predict(_) | Command::Eval(_) | Command::Verify(_) | Command::Bench(_)
    );
    let _awake = only_computes.then(|| Awake::new("running a model"));
    if matches!(command, Command::Open(_) | Command::Projects(_)) {
        stay_awake_while_busy();
    }
    match command {
        Command::Open(args) => open::run(args),
        Command::Projects(args) => projects::run(args),
        Command::Join(args) => join::run(args),
        Command::Up(args) => up::run(args),
        Command::Train(args) => train::run(args),
        Command::Sweep(args) => sweep::run(args),
        Command::Compare(args) => compare::run(args),
        Command::Export(args) => models::export::run(args),
        Command::Predict(args) => predict::run(args),
        Command::Inspect(args) => models::inspect::run(args),
        Command::Eval(args) => models::eval::run(args),
        Command::Verify(args) => models::verify::run(args),
        Command::Status(args) => status::run(args),
        Command::Stop(args) => stop::run(args),
        Command::Replay(args) => replay::run(args),
        Command::Doctor(args) => doctor::run(args),
        Command::Runs(args) => runs::run(args),
        Command::Room(args) => room::run(args),
        Command::Data(args) => data::run(args),
        Command::Example(args) => example::run(&args),
        Command::Invite(args) => invite::run(args),
        Command::Pause => machine::pause(true),
        Command::Resume => machine::pause(false),
        Command::Forget(args) => machine::forget(&args),
        Command::Bench(args) => bench::run(args),
        Command::Sim(args) => sim::run(args),
        Command::Completions(args) => manual::completions(args),
        Command::Man(args) => manual::pages(&args),
    }
}
