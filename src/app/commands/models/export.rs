//! `ffp2p export`: writes a model file from a peer, a store or another model file.

use std::path::Path;

use crate::{
    app::{
        awake::stay_awake_while_busy,
        cli::ExportArgs,
        commands::shared::{
            access::unlocking,
            backbone::{require_backbone, require_backbone_of_file},
            checks::{check_ending, check_writable, load_model, save_report},
            error::CommandError,
            named_files::{NamedFiles, Reads},
        },
        view::{
            self,
            layout::{self, StatusLine},
        },
    },
    env::Env,
    events::{Event, EventSink, Note, Topic, notes::note, progress::JobProgress},
    job::check_out,
    model::{FileKind, Model, TRANSFORMERS_FILES, Which, check_transformers_folder, trained_by},
    node::{
        joining::{model_fetching::IfUnfinished, network::Online},
        lifecycle::{
            export_query::Query,
            exporting::{Exported, export},
        },
    },
    store::kept::{
        assembly::{assemble, run_in_store},
        choice::check_run,
    },
    store::outputs::{copy_model, write_model_as},
    text::shown_path,
};

pub(crate) fn run(args: ExportArgs) -> Result<(), CommandError> {
    let env = Env::process();
    check_args(&args)?;
    let mut sink =
        Box::new(JobProgress::new(view::for_command(args.json, args.verbose)).after_a_second());
    let mut network = None;
    let mut online = None;
    let exported: Exported = match (&args.model, &args.store) {
        (Some(file), _) => from_file(file, args.which)?.into(),
        (None, Some(dir)) => from_store(dir, &args, &mut *sink)?.into(),
        (None, None) => {
            let network = network.insert(args.network.visitor()?);
            let online = online.insert(Online::start(env, network)?);
            online.block_on(from_anywhere(&args, network, &mut *sink))?
        }
    };

    let model = &exported.model;
    check_which(args.which, model)?;
    let format = args.format.unwrap_or_else(|| FileKind::of(&args.out));
    // A model that is too large for another format ends with code 1 when it is written.
    if [FileKind::Timm, FileKind::Transformers].contains(&format) {
        format.check(&model.spec).map_err(|error| {
            CommandError::Usage(format!("--out {}: {error}", shown_path(&args.out)))
        })?;
    }
    if format.is_complete() {
        match args.model {
            Some(_) => require_backbone_of_file(model)?,
            None => require_backbone(model, network.as_ref())?,
        }
    }

    if format == FileKind::Transformers && !args.json {
        note(
            &mut *sink,
            Note::about(Topic::Task, "preparing a head for transformers, which can take minutes"),
        );
    }
    if let Some(file) = args.model.as_ref().filter(|_| args.verbatim) {
        copy_model(env, model, file, &args.out)?;
    } else if let Some(caveat) = write_model_as(env, model, &args.out, format)? {
        view::remark(&caveat);
    }
    if let Some(path) = &args.trained_by {
        save_report(path, Ok(trained_by(&model.provenance).into()))?;
    }
    if let Some((online, network)) = online.as_ref().zip(network.as_ref()) {
        online.block_on(exported.send_receipt(env, network));
    }
    report_saved(&args, model, format, sink);
    Ok(())
}

fn report_saved(args: &ExportArgs, model: &Model, format: FileKind, mut sink: Box<dyn EventSink>) {
    let lacks_backbone =
        format == FileKind::Safetensors && model.spec.pretrained_weights().is_some();
    let complete = if model.spec.form.reads_text() { ".onnx" } else { ".onnx or .html" };
    let file = args.out.display().to_string();
    if layout::is_wanted(args.json, args.verbose) {
        // This prints its lines, and removes its bar.
        drop(sink);
        if lacks_backbone {
            StatusLine::note(format!(
                "it needs its pretrained network; an {complete} file has that"
            ))
            .print();
        }
        for line in view::saved_lines(&file, format) {
            line.print();
        }
        return;
    }

    let model = model.hash().to_string();
    sink.on_event(&Event::Saved { file, model: model.clone() });
    if !args.json {
        note(&mut *sink, format!("model {model}"));
        if lacks_backbone {
            view::remark(&format!(
                "the file does not contain its pretrained network, which the first `predict` on a machine gets from a peer or the internet; an {complete} file contains it"
            ));
        }
    }
}

fn check_which(which: Which, model: &Model) -> Result<(), CommandError> {
    let form = &model.spec.form;
    let text = match which {
        Which::Quick if form.backbone().is_none() => {
            "--which quick: no quick model of this run is here; leave --which out, or export on a machine that took part"
        }
        Which::Tuned if !form.is_fine_tuning() => {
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
    let in_folder = TRANSFORMERS_FILES.iter().filter(|_| out_file(args).is_none());
    NamedFiles::default()
        .reads("the model that is converted", &args.model, Reads::All)
        .reads("the store", &args.store, Reads::Data)
        .reads_secret(&args.network)
        .writes("--out", out_file(args))
        .writes("--out", in_folder.map(|name| args.out.join(name)))
        .writes("--trained-by", &args.trained_by)
        .check()?;

    if args.format.is_none() {
        check_ending(&args.out)?;
    }
    match out_file(args) {
        Some(file) => check_writable("--out", file)?,
        None => check_transformers_folder(&args.out).map_err(|error| {
            CommandError::Usage(format!("--out {}: {error}", shown_path(&args.out)))
        })?,
    }
    if let Some(path) = &args.trained_by {
        check_writable("--trained-by", path)?;
    }
    Ok(args.run.as_deref().map_or(Ok(()), check_run)?)
}

fn from_file(file: &Path, which: Which) -> Result<Model, CommandError> {
    let model = load_model(file)?;
    if which == Which::Tuned && model.lacks_tuned_calibration() {
        view::remark(&format!(
            "this file has only the interval or threshold of both models together, so `verify` will not accept the tuned one; `ffp2p export --run {} --which tuned` gives it its own",
            model.spec.run_id().short()
        ));
    }
    Ok(model.into_member(which))
}

fn from_store(
    dir: &Path,
    args: &ExportArgs,
    sink: &mut dyn EventSink,
) -> Result<Model, CommandError> {
    let (spec, stores) = run_in_store(dir, args.run.as_deref())?;
    check_out(out_file(args), &spec, args.which)?;
    let (model, sealing) = assemble(Env::process(), &spec, &stores, args.now, args.which)?;
    // Scripts read a single object here.
    if !args.json {
        note(
            sink,
            Note::about(
                Topic::Exporting,
                format!("run {} as kept in {}", spec.run_id().short(), shown_path(dir)),
            ),
        );
        sealing.tell(sink);
    }
    Ok(model)
}

/// Whether the flags name a network, so that this machine's own runs are not meant.
fn names_network(args: &ExportArgs) -> bool {
    !args.network.peer.is_empty() || args.network.swarm != ffp2p_net::Config::default().swarm
}

async fn from_anywhere(
    args: &ExportArgs,
    network: &mut ffp2p_net::Config,
    sink: &mut dyn EventSink,
) -> Result<Exported, CommandError> {
    stay_awake_while_busy();
    let if_unfinished = match (args.now, args.wait) {
        (true, _) => IfUnfinished::TakeLatest,
        (false, true) => IfUnfinished::Wait,
        (false, false) => IfUnfinished::Fail,
    };
    let query = Query {
        asked: args.run.as_deref(),
        if_unfinished,
        which: args.which,
        takes_stored: !names_network(args) || args.run.is_some(),
        awaits_start: args.wait,
        check: &|spec| check_out(out_file(args), spec, args.which),
    };
    unlocking(network, async |network| export(Env::process(), network, query, sink).await).await
}
