//! `ffp2p export`: writes a model file from a peer, a store or another model file.

use std::{path::Path, time::SystemTime};

use crate::{
    app::{
        awake::stay_awake_while_busy,
        cli::ExportArgs,
        commands::shared::{
            access::unlocking,
            backbone::require_backbone,
            checks::{check_ending, check_out, check_writable, load_model},
            error::CommandError,
        },
        view,
    },
    events::{Event, EventSink, notes::note},
    model::{FileKind, Model, Which, check_transformers_folder},
    node::{
        description::aim,
        joining::{
            export_choice::{Place, Query, Sources},
            model_fetching::{IfUnfinished, from_lan},
            network::runtime::runtime,
        },
    },
    store::{
        KeptRun,
        kept::{
            assembly::{assemble, run_in_store, unfinished_message},
            choice::check_run,
            listing::{kept_as_text, kept_runs, latest_kept},
        },
    },
    text::shown_path,
};
use ffp2p_files::output_file;

const ELSEWHERE: &str =
    "`ffp2p runs` lists the runs, --run ID takes one, and --store DIR reads another folder";

pub(crate) fn run(args: ExportArgs) -> Result<(), CommandError> {
    check_args(&args)?;
    let mut sink = view::for_stdout(args.json);
    let mut network = None;
    let model = match (&args.model, &args.store) {
        (Some(file), _) => load_model(file)?,
        (None, Some(dir)) => from_store(dir, &args, &mut *sink)?,
        (None, None) => from_anywhere(&args, network.insert(args.network.visitor()?), &mut *sink)?,
    };
    check_which(args.which, &model)?;
    let format = args.format.unwrap_or_else(|| FileKind::of(&args.out));
    let unfit = |error| CommandError::Usage(format!("--out {}: {error}", shown_path(&args.out)));
    // A model that is too large for another format ends with code 1 when it is written, as in version 0.2.0.
    if [FileKind::Timm, FileKind::Transformers].contains(&format) {
        format.check(&model.spec).map_err(unfit)?;
    }
    if format.is_complete() {
        require_backbone(&model.spec, network.as_ref())?;
    }
    if format == FileKind::Transformers && !args.json {
        note(&mut *sink, "preparing a head for transformers, which can take minutes");
    }
    if let Some(caveat) = model.write_ordered(&args.out, format, &[])? {
        view::remark(&caveat);
    }
    args.trained_by.iter().try_for_each(|path| model.save_trained_by(path))?;
    let lacks_backbone =
        format == FileKind::Safetensors && model.spec.pretrained_weights().is_some();
    let file = args.out.display().to_string();
    let model = model.hash().to_string();
    sink.on_event(&Event::Saved { file, model: model.clone() });
    if !args.json {
        note(&mut *sink, format!("model {model}"));
        if lacks_backbone {
            view::remark(
                "the file does not contain its pretrained network, which the first `predict` on a machine gets from a peer or the internet; an .onnx or .html file contains it",
            );
        }
    }
    Ok(())
}

fn check_which(which: Which, model: &Model) -> Result<(), CommandError> {
    let form = &model.spec.form;
    let text = match which {
        Which::Quick if form.backbone().is_none() => {
            "--which quick: no quick model of this run is here; leave --which out, or export on a machine that took part"
        }
        Which::Tuned if !form.conventions.is_fine_tuning() => {
            "--which tuned: no tuned model of this run is here; train with --tune --compare false, or export on a machine that took part"
        }
        Which::Best | Which::Quick | Which::Tuned => return Ok(()),
    };
    Err(CommandError::Usage(text.to_owned()))
}

/// `None` if `--out` names a folder.
fn out_file(args: &ExportArgs) -> Option<&Path> {
    (args.format != Some(FileKind::Transformers)).then_some(&args.out)
}

fn check_args(args: &ExportArgs) -> Result<(), CommandError> {
    if args.format.is_none() {
        check_ending(&args.out)?;
    }
    match out_file(args) {
        Some(file) => check_writable("--out", file)?,
        None => check_transformers_folder(&args.out).map_err(|error| {
            CommandError::Usage(format!("--out {}: {error}", shown_path(&args.out)))
        })?,
    }
    args.trained_by.iter().try_for_each(|path| check_writable("--trained-by", path))?;
    if args.trained_by.as_deref().is_some_and(|path| output_file::is_same(path, &args.out)) {
        let text = "--trained-by: this is the file of --out; name another";
        return Err(CommandError::Usage(text.to_owned()));
    }
    Ok(args.run.as_deref().map_or(Ok(()), check_run)?)
}

fn from_store(
    dir: &Path,
    args: &ExportArgs,
    sink: &mut dyn EventSink,
) -> Result<Model, CommandError> {
    let (spec, stores) = run_in_store(dir, args.run.as_deref())?;
    check_out(out_file(args), &spec)?;
    let model = assemble(&spec, &stores, args.now, args.which)?;
    // Scripts read a single object here.
    if !args.json {
        note(sink, format!("run {} as kept in {}", spec.run_id().short(), shown_path(dir)));
    }
    Ok(model)
}

/// Whether the flags name a network, so that this machine's own runs are not meant.
fn names_network(args: &ExportArgs) -> bool {
    !args.network.peer.is_empty() || args.network.swarm != ffp2p_net::Config::default().swarm
}

/// The model of the run that is meant, or why no peer has such a run.
async fn from_network(
    args: &ExportArgs,
    network: &mut ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<Result<Model, String>, CommandError> {
    let asked = args.run.as_deref();
    let query = Query { asked, waits: args.wait, takes_kept: !names_network(args) };
    let if_unfinished = match (args.now, args.wait) {
        (true, _) => IfUnfinished::TakeLatest,
        (false, true) => IfUnfinished::Wait,
        (false, false) => IfUnfinished::Fail,
    };
    let search = async |network: &mut ffp2p_net::Config| {
        let sources = Sources::open(network, query).await?;
        match sources.choose(network, sink).await {
            Ok(chosen) => Ok((sources, chosen)),
            Err(error) => {
                sources.close().await;
                Err(error)
            }
        }
    };
    let (sources, mut chosen) = match unlocking(network, search).await {
        Err(CommandError::NothingYet(reason)) => return Ok(Err(reason)),
        found => found?,
    };
    let fetched = loop {
        match &mut chosen.place {
            Place::Kept(run) => match objection(run, args, false) {
                Some(why) => {
                    break Err(CommandError::NothingYet(format!(
                        "no machine of the newest run answers, and {why}; {ELSEWHERE}"
                    )));
                }
                None => break from_kept(run, args, sink).map(|model| (model, None)),
            },
            Place::Archived(entry) => {
                break Ok((entry.fetch(sources.visit(), sink).await?, Some(entry.summary.clone())));
            }
            Place::Live(run) => {
                check_out(out_file(args), run.spec()?)?;
                aim(network, run.id);
                let id = run.run_id();
                let may_give_way = args.wait && asked.is_none() && run.is_demonstration();
                chosen = tokio::select! {
                    model = from_lan(run, network.clone(), if_unfinished, args.which, sink) => {
                        break model.map(|model| (model, Some(run.summary.clone()))).map_err(Into::into);
                    }
                    finished = sources.until_finished_elsewhere(id) => finished,
                    () = sources.until_real_run(), if may_give_way => sources.choose(network, sink).await?,
                };
            }
        }
    };
    sources.close().await;
    let (model, summary) = fetched?;
    if let Some(facts) = summary.map(|summary| summary.in_words(&model.spec)) {
        note(sink, format!("exporting run {}: {facts}", chosen.in_words()));
    }
    Ok(Ok(model))
}

/// Tries the network, then the kept runs.
fn from_anywhere(
    args: &ExportArgs,
    network: &mut ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<Model, CommandError> {
    stay_awake_while_busy();
    let runtime = runtime()?;
    let began = SystemTime::now();
    let search_error = match runtime.block_on(from_network(args, network, sink))? {
        Ok(model) => return Ok(model),
        Err(reason) => reason,
    };
    let kept = kept_runs();
    let nothing =
        |why: String| CommandError::NothingYet(format!("{search_error}\n{why}; {ELSEWHERE}"));
    let run = latest_kept(kept, args.run.as_deref())?.ok_or_else(|| {
        nothing(match args.run.as_deref() {
            Some(asked) => {
                format!("no run that is kept here is called {asked}, or begins with that")
            }
            None => "no complete run is kept here".to_owned(),
        })
    })?;
    let means_live = names_network(args) || args.wait && run.changed < began;
    if let Some(why) = objection(&run, args, means_live) {
        return Err(nothing(why));
    }
    from_kept(&run, args, sink)
}

fn from_kept(
    run: &KeptRun,
    args: &ExportArgs,
    sink: &mut dyn EventSink,
) -> Result<Model, CommandError> {
    let which = if args.run.is_some() {
        "the kept run"
    } else {
        "the latest kept run (--run takes another)"
    };
    note(sink, format!("exporting {which}: {}", kept_as_text(run)));
    check_out(out_file(args), &run.spec)?;
    Ok(assemble(&run.spec, &run.stores, args.now, args.which)?)
}

/// The reason not to export this kept run, if any.
fn objection(run: &KeptRun, args: &ExportArgs, means_live: bool) -> Option<String> {
    let id = run.id().short();
    let takes_quick = run.spec.baseline().is_some()
        && (args.which == Which::Quick || args.now && args.which == Which::Best);
    let has_model = takes_quick
        || run.is_complete()
        || args.now && (run.in_use || run.steps.iter().all(|step| *step > 0));
    if run.in_use && !takes_quick && !args.now {
        Some(format!(
            "a process is training run {id}: --now takes its model as it is; for a node, --wait needs its --rendezvous or --peer"
        ))
    } else if means_live && args.run.is_none() {
        Some(format!(
            "--wait, --peer and --swarm mean a run on the network; --run {id} takes the latest kept one"
        ))
    } else if has_model {
        None
    } else {
        Some(format!(
            "run {id} is not complete here: {}",
            unfinished_message(&run.steps, run.spec.network.steps)
        ))
    }
}
