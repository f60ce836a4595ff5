//! The process that trains a project privately, as `ffp2p train` would.
//!
//! Rule: it starts no node. It uses the network only to ask for the pretrained network, if that is missing.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::Duration,
};

use crate::{
    app::{
        awake::Awake,
        cli::NetworkArgs,
        commands::shared::{error::CommandError, job::command_job},
        view,
    },
    env::Env,
    events::progress::JobProgress,
    job::{Job, Mode},
    project::Project,
};

/// The time to finish a step and to save, after the page has gone.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) fn run(project: &Project, network: &NetworkArgs) -> Result<(), CommandError> {
    let Some(asked) = project.job() else {
        return Err(CommandError::Usage("the project has changed; train again".to_owned()));
    };
    let stop = Arc::new(AtomicBool::new(false));
    let has_begun = Arc::new(AtomicBool::new(false));
    exit_with_page(Arc::clone(&stop), Arc::clone(&has_begun));

    let job = Job {
        time: asked.time(),
        store: Some(asked.store()),
        ..command_job(asked.given()).with_out(Some(asked.out()))
    };
    let _awake = Awake::new("training");
    let mut sink = JobProgress::new(view::for_stdout(true)).with_review(true);
    sink.expect_within(job.time);
    let job = job.open(Env::process(), Mode::Project(&network.visitor()?), || (), &mut sink)?;
    has_begun.store(true, Ordering::Relaxed);
    Ok(job.train(stop, &mut sink).map(drop)?)
}

/// Sets `stop` when standard input closes, and ends the process soon after.
fn exit_with_page(stop: Arc<AtomicBool>, has_begun: Arc<AtomicBool>) {
    thread::spawn(move || {
        // An error also means that the page has gone.
        let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
        stop.store(true, Ordering::Relaxed);
        if has_begun.load(Ordering::Relaxed) {
            thread::sleep(LEAVE_TIMEOUT);
        }
        std::process::exit(CommandError::Interrupted.exit_code().into());
    });
}
