//! `ffp2p sweep`: trains every combination of some settings, with the machines that join, and compares the runs.

use super::shared::{
    access::{on_leaving_room, show_code},
    best_model,
    checks::thread_count,
    dry_run::check_for_node,
    error::CommandError,
    event_sinks::event_sinks,
    named_files::NamedFiles,
    page::serve_while_watched,
    signals::Signals,
    start_checks::{CheckedNode, check_alone, check_nodes},
};
use crate::{
    app::{
        awake::stay_awake_while_busy,
        cli::{NodeArgs, SweepArgs},
        view::{layout::field, line},
    },
    data::{Source, counted},
    env::Env,
    events::{
        Event, Note, Topic, notes::note, report_parts::PlannedSettings, reports::Report,
        settings_in_words,
    },
    job::{Job, Sweep, Venue, fit_grid},
    node::{Network, joining::network::Online},
    system::private_seed,
    text::duration,
    train::{config::vary::read_sweep, prepare::dry_run::dry_run},
};

/// The width of the labels of a dry run, in a pipe.
const WIDTH: usize = 10;

pub(super) fn run(mut args: SweepArgs) -> Result<(), CommandError> {
    args.node.spec.data = args.node.spec.data.or(args.set);
    let env = Env::process();
    let node = &args.node;
    let signals = if node.output.dry_run { None } else { Some(Signals::listen_as_node()?) };
    if let Some(signals) = &signals
        && args.stop_on_eof
    {
        signals.stop_on_eof();
    }
    let threads = thread_count(node.threads, 1)?;
    let (config, axes) = read_sweep(node.spec.clone(), &args.vary)
        .map_err(|error| CommandError::Usage(error.to_string()))?;
    if axes.is_empty() {
        let text = "name what is to vary, as in --vary lr=0.001,0.003; `ffp2p compare` shows an earlier sweep";
        return Err(CommandError::Usage(text.to_owned()));
    }
    let job = Job {
        shares_photos: args.share_photos,
        shares_texts: args.share_texts,
        ..node.job(config).threads(threads)
    };
    let checked = if args.alone {
        check_alone(&job, &node.output)?;
        None
    } else {
        Some(check_nodes(&job, node, node.store.as_slice())?)
    };
    let sweep = Sweep { job, axes, metric: args.metric };
    let jobs = sweep.jobs()?;
    NamedFiles::of_training(jobs.iter().map(|(job, _)| job), &node.spec, &node.output).check()?;
    let Some(signals) = signals else {
        let (runs, notes) = check_runs(&sweep)?;
        print_dry_run(runs, &notes, node.output.json);
        return Ok(());
    };
    // Other data need no features and no trials, so preparing their runs is the check.
    let has_work = |job: &Job| {
        matches!(job.config.source(), Ok(Source::Folder { .. } | Source::Csv { .. }))
            || job.config.settings.features.is_some()
            || job.config.init.is_some()
    };
    if jobs.iter().any(|(job, _)| has_work(job)) {
        check_runs(&sweep)?;
    }

    let site = node.output.site(false)?;
    let room = checked.map(|checked| go_online(node, checked)).transpose()?;
    stay_awake_while_busy();

    let mut sink = event_sinks(node.output.view(), &node.output, site.clone(), false)?;
    let network = room
        .as_ref()
        .map(|(network, protocol, online)| (network, protocol.clone(), online.handle()));
    let venue = Venue { network, nice: node.nice, stop_flag: &|| signals.flag() };
    let mut show = |comparison: &_| site.iter().for_each(|site| site.show_comparison(comparison));
    let ended = sweep.run(env, &venue, &mut *sink, &mut show);
    let ended = ended.map_err(|error| {
        if error.is_cancelled() { CommandError::Interrupted } else { error.into() }
    })?;
    show(&ended.comparison);
    best_model::deliver(&sweep.job, ended, &mut *sink)?;

    let Some(site) = site else { return Ok(()) };
    let advice = "`ffp2p compare --dashboard` shows it again";
    let message = format!("the page closes with this command; {advice}");
    note(&mut *sink, Note::new(message).headline(Topic::Page, advice.to_owned()));
    // The view ends its output when it is dropped.
    drop(sink);
    if !node.output.json {
        serve_while_watched(&site, &signals, true, "with the comparison");
    }
    Ok(())
}

fn go_online(
    node: &NodeArgs,
    CheckedNode { network, protocol, .. }: CheckedNode,
) -> Result<(Network, ffp2p_proto::Config, Online), CommandError> {
    let mut network = node.network.settle(network)?;
    show_code(&network.room, node.output.json)?;
    on_leaving_room(&network.room, || ());
    network.name = node.node_name.clone().unwrap_or(network.name);
    let online = Online::start(Env::process(), &network)?;
    Ok((network, ffp2p_proto::Config { audit_seed: private_seed(), ..protocol }, online))
}

/// Takes each run through a dry run. Also returns notes on the combinations that had to change.
fn check_runs(sweep: &Sweep) -> Result<(Vec<PlannedSettings>, Vec<String>), CommandError> {
    let env = Env::process().remembering_data();
    let mut checked = Vec::new();
    let notes = fit_grid(sweep.jobs()?, &mut |job, settings| {
        let config = job.config.clone().with_target_in_data()?;
        let (report, spec) = dry_run(&env, config, None, &mut |_: &Event| ())?;
        checked.push((job.clone(), settings.clone(), report, spec));
        Ok(())
    })?;

    let mut runs = Vec::new();
    for (job, settings, report, spec) in checked {
        spec.map_or(Ok(()), |spec| check_for_node(&job, &spec))?;
        if report.test == 0 {
            return Err(CommandError::Usage(crate::job::NO_TEST_SAMPLES.to_owned()));
        }
        if let Some(metric) = sweep.metric {
            metric.check_for(report.task).map_err(CommandError::Usage)?;
        }
        runs.push(PlannedSettings { settings, seconds: report.seconds });
    }
    Ok((runs, notes))
}

fn print_dry_run(runs: Vec<PlannedSettings>, notes: &[String], json: bool) {
    let seconds: Option<f64> = runs.iter().map(|run| run.seconds).sum();
    if json {
        return line(&Report::SweepDryRun { runs, seconds }.to_json());
    }

    let about = |seconds: Option<f64>| match seconds {
        Some(seconds) => format!("about {}", duration(seconds.max(1.0))),
        None => "unknown until the network is here".to_owned(),
    };
    for (at, PlannedSettings { settings, seconds }) in runs.iter().enumerate() {
        let text = format!("{}: {}", settings_in_words(settings), about(*seconds));
        field(if at == 0 { "runs" } else { "" }, WIDTH, &text);
    }
    for text in notes {
        field("note", WIDTH, text);
    }
    field(
        "time",
        WIDTH,
        &format!("{} for {} on this machine alone", about(seconds), counted(runs.len(), "run")),
    );
    field("next", WIDTH, "nothing was started; leave --dry-run out to train");
}
