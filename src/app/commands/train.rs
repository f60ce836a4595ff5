//! `ffp2p train`: trains a whole run in one process, without a network.

use super::shared::{
    checks::thread_count, dry_run, error::CommandError, event_sinks::event_sinks, job::command_job,
    named_files::NamedFiles, run_notes::RunNotes, signals::Signals, start_checks::check_alone,
};
use crate::{
    app::{awake::Awake, cli::TrainArgs},
    env::Env,
    job::{Job, Mode},
};

pub(super) fn run(mut args: TrainArgs) -> Result<(), CommandError> {
    args.spec.data = args.spec.data.or(args.set);
    let env = Env::process();
    let threads = thread_count(args.threads, 1)?;
    let job = Job {
        time: args.time.limit,
        store: args.store.clone(),
        ..command_job(args.spec.clone().read()?).threads(threads).with_out(args.output.out.clone())
    };
    NamedFiles::of_training([&job], &args.spec, &args.output).check()?;
    check_alone(&job, &args.output)?;
    if args.output.dry_run {
        let budget = job.budget(env, true);
        return dry_run::run(&job, &args.output, budget, |spec| Ok(job.check_spec(spec, false)?));
    }

    let signals = Signals::listen()?;
    if args.stop_on_eof {
        signals.stop_on_eof();
    }
    let mut sink = event_sinks(
        args.output.view(),
        &args.output,
        args.output.site(false)?,
        args.store.is_none(),
    )?;
    let _awake = Awake::new("training");
    sink.expect_within(job.time);
    let job = job.open(env, Mode::Alone, signals.stopper(), &mut *sink)?;
    let mut sink = RunNotes::new(sink, &args.output);
    sink.earlier_run(job.earlier_run.clone());
    sink.explain_score(&job.run);
    sink.judge_photos(&job.config, &job.run, threads);
    if args.output.has_page() {
        sink.replay(&args.output, &job.run.spec, args.store.is_none() && job.entry.is_some());
    }
    let (_, failure) = job.train(signals.flag(), &mut sink)?;
    failure.map_or(Ok(()), |error| Err(error.into()))
}
