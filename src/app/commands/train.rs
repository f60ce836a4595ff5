//! `ffp2p train`: trains a whole run in one process, without a network.

use super::shared::{
    backbone::supply,
    checks::{check_ending, check_out, suited_to_out, thread_count},
    dry_run,
    error::CommandError,
    event_sinks::event_sinks,
    run_notes::RunNotes,
    signals::Signals,
};
use crate::{
    app::{awake::Awake, cli::TrainArgs},
    events::EventSink as _,
    model::Which,
    node::joining::backbone::prepare_job,
    store::{
        StoreUser,
        kept::{
            catalogue::{Catalogue, Scope},
            opening::{OpenStore, open_store},
        },
    },
    train::{
        TrainOptions,
        advice::recipe::{report_duration, report_recipe},
        config::{
            repeated::{entry_for, notes_on_earlier_run},
            upgrades::record_start,
        },
        train_and_store,
    },
};

pub(super) fn run(args: TrainArgs) -> Result<(), CommandError> {
    let threads = thread_count(args.threads, 1)?;
    let store = args.store.as_deref();
    let budget = args.time.budget(threads, store, true);
    if args.output.dry_run {
        return dry_run::run(args.spec, &args.output, budget);
    }
    let signals = Signals::listen()?;
    args.output.out.as_deref().map_or(Ok(()), check_ending)?;
    let given = suited_to_out(args.spec.read()?, args.output.out.as_deref());
    let mut sink = event_sinks(
        args.output.view(),
        &args.output,
        args.output.site(false)?,
        args.store.is_none(),
    )?;
    let _awake = Awake::new("training");
    given.run_name().iter().for_each(|name| sink.on_run_name(name));
    let catalogue = Catalogue::of_user();
    let scope = Scope::new(args.store.as_deref(), None);
    let ticket = args.store.is_none().then(|| catalogue.begin(given.run_name(), scope.clone()));
    sink.expect_within(args.time.limit);
    let (given, run) = prepare_job(given, budget, store, None, supply(None), &mut *sink)?;
    check_out(args.output.out.as_deref(), &run.spec)?;
    report_recipe(&mut *sink, &given, &run);
    report_duration(&mut *sink, &run, threads);
    let entry = entry_for(&given, &run, scope);
    let earlier_run = notes_on_earlier_run(&catalogue, &entry);
    let OpenStore { disk, durability } =
        open_store(store, &run.spec, StoreUser::Train, &mut *sink)?;
    let entry = disk.as_ref().map(|_| catalogue.record(entry, ticket));
    record_start(disk.as_ref(), &given, &run);
    let mut sink = RunNotes::new(sink, &args.output);
    sink.earlier_run(earlier_run);
    sink.explain_score(&run);
    sink.judge_photos(&given, &run, threads);
    if args.output.has_page() {
        sink.replay(&args.output, &run.spec, store.is_none() && disk.is_some());
    }
    let out = args.output.out;
    let stop = signals.flag();
    let options = TrainOptions { threads, out, disk, durability, stop };
    let (_, failure) = train_and_store(&run, options, Which::Best, &mut sink)?;
    entry.iter().for_each(|entry| catalogue.amend(entry, |entry| entry.percent = 100));
    failure.map_or(Ok(()), |error| Err(error.into()))
}
