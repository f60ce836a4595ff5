//! `ffp2p predict`: answers images or table rows. An unreadable file or cell does not stop the rest.

mod answered_table;
mod answers;
mod arrays;
mod column_notes;
mod destination;
mod images;
mod photo_list;
mod photo_table;
mod progress;
mod rows;
mod sharing;
mod sorting;
mod why;

use std::{io, sync::Arc};

use super::shared::{
    backbone::require_backbone_of_file,
    checks::{check_writable, load_model, thread_count},
    error::CommandError,
    named_files::{NamedFiles, Reads},
};
use crate::{
    app::{cli::PredictArgs, view},
    data::{ORIGINS_FILE, is_container},
    env::{Cancelled, Env},
    ff::Fidelity,
    model::{
        Model,
        bulk::{Inference, Session},
    },
    spec::{Spec, name_of},
    system::{pool::Pool, writable::is_made_with},
    text::{shown_path, thousands},
};
use answers::Answers;
use arrays::Arrays;
use destination::Destination;
use photo_table::unfinished_path;
use progress::Progress;
use sharing::Sharing;
use sorting::Sorting;

const DISK_FULL: &str = "neither the cache nor --out can take more answers; free some disk space, and the same command resumes";

pub(super) fn run(args: PredictArgs) -> Result<(), CommandError> {
    let pool = Pool::new(thread_count(args.threads, 1)?);
    let model = Arc::new(load_model(&args.model)?);
    let is_table = !model.spec.form.table.is_empty();
    check_files(&model.spec, &args)?;
    check_task(&model.spec, &args)?;
    let mut arrays = Arrays::begin(&model.spec, &args)?;
    if args.is_shared() {
        sharing::check(&model, &args)?;
    }
    require_backbone_of_file(&model)?;

    let fidelity = fidelity(&model, &args);
    let progress = Progress::new(&model, &args);
    let mut answers = Answers::new(&model, &args, progress.counter());
    if !args.text.is_empty() {
        return rows::answer_texts(&model, &args.text, fidelity, &answers);
    }
    if let Some(picture) = &args.why {
        return why::explain(&model, &args, picture, &pool, &mut answers);
    }
    let mut sorting =
        args.sort.as_deref().map(|out| Sorting::begin(&model, &args, out)).transpose()?;
    if sorting.is_some() {
        // Its folder may be that of `--out`, or have taken its name.
        check_files(&model.spec, &args)?;
    }

    let env = Env::process();
    let inference = Inference::new(env, Arc::clone(&model), fidelity == Fidelity::Fast)?
        .with_embeddings(arrays.embedded_layer());
    let sharing = if args.is_shared() {
        Some(Sharing::start(&model, &args, progress.gauge())?)
    } else {
        None
    };
    let watch = |count| progress.update(count);
    let env = env.interruptible();
    let mut session = Session::new(&env, inference, pool, &watch);
    open_journal(&mut session, &args);
    if let Some(sharing) = &sharing {
        sharing.attach(&mut session);
    }
    progress.mention_pause();

    let outcome = env.check().and_then(|()| {
        if is_table {
            return Ok((rows::answer(&session, &args, &mut answers, &mut arrays)?, None));
        }
        Ok((None, images::answer(&session, &args, &mut answers, sorting.as_mut(), &mut arrays)?))
    });
    let computed = session.computed();
    progress.counter().clear();
    if let Some(sharing) = sharing {
        sharing.end();
    }
    // Only `Progress` cancels, when the disk is full.
    let (written, photo_table) =
        outcome.map_err(|Cancelled| CommandError::Failed(DISK_FULL.to_owned()))?;

    let has_sorted = sorting.map_or(Ok(false), Sorting::finish)?;
    answers.print_summary(computed);
    let written = match photo_table {
        Some(table) if answers.has_photos() => Some(table.finish()),
        _ => written,
    };
    // If `--out` failed, the remaining rows were not answered, so the arrays are incomplete.
    let is_cut_short = is_table && matches!(written, Some(Err(_)));
    if let Some((destination, written)) = Destination::of(&args).zip(written) {
        report_written(destination, written)?;
    }
    if !is_cut_short {
        arrays.finish(is_table && answers.failed() == 0)?;
    }
    check_all_read(answers.failed(), is_table || has_sorted || answers.has_photos())
}

fn fidelity(model: &Model, args: &PredictArgs) -> Fidelity {
    match (args.fast, args.precise) {
        (true, _) => Fidelity::Fast,
        (_, true) => Fidelity::Precise,
        _ => model.fidelity(),
    }
}

fn report_written(
    destination: Destination<'_>,
    written: io::Result<()>,
) -> Result<(), CommandError> {
    let name = destination.file().map(shown_path);
    match (written, name) {
        (Ok(()), Some(name)) => view::remark(&format!("the answers are in {name}")),
        (Ok(()), None) => {}
        // The reader has seen enough, as `head` does.
        (Err(error), None) if error.kind() == io::ErrorKind::BrokenPipe => {}
        (Err(error), name) => {
            let name = name.as_deref().unwrap_or("standard output");
            return Err(CommandError::Failed(format!("{name}: {error}")));
        }
    }
    Ok(())
}

fn check_all_read(failed: u64, has_input: bool) -> Result<(), CommandError> {
    Err(CommandError::Usage(match failed {
        0 if has_input => return Ok(()),
        0 => "there is no image in these folders".to_owned(),
        1 => "a file could not be read".to_owned(),
        more => format!("{} files could not be read", thousands(more)),
    }))
}

fn check_task(spec: &Spec, args: &PredictArgs) -> Result<(), CommandError> {
    let is_class = spec.target().is_class();
    let unfit = [
        ("--sort", args.sort.is_some() && !is_class),
        ("--why", args.why.is_some() && !is_class),
        ("--top", args.top.is_some() && spec.target().as_number().is_some()),
    ];
    let Some((flag, _)) = unfit.into_iter().find(|(_, is_unfit)| *is_unfit) else { return Ok(()) };
    let task = name_of(&spec.task());
    Err(CommandError::Usage(format!(
        "{flag} is for classes, and this model's task is {task}; leave it out (--out lists all answers)"
    )))
}

/// A single photo does not wait for a long journal to be read, and a journal has no embeddings.
fn open_journal(session: &mut Session<'_>, args: &PredictArgs) {
    let is_table = !session.inference().model().spec.form.table.is_empty();
    let is_one_photo = !is_table && matches!(&args.files[..], [path] if !is_container(path));
    if !is_one_photo
        && args.embeddings.is_none()
        && let Err(error) = session.open_journal(args.audit)
    {
        tracing::debug!(%error, "the answers are not kept");
    }
}

fn check_files(spec: &Spec, args: &PredictArgs) -> Result<(), CommandError> {
    let is_table = !spec.form.table.is_empty();
    let out = args.out.as_deref().filter(|out| *out != "-");
    NamedFiles::default()
        .reads("the model", [&args.model], Reads::All)
        .reads("the input", &args.files, if is_table { Reads::Data } else { Reads::Photos })
        .reads_set(args.data.as_deref())
        .reads_secret(&args.network)
        .writes("--sort", args.sort.iter().map(|sorted| sorted.join(ORIGINS_FILE)))
        .writes("--out", out)
        .writes("--out", out.filter(|_| !is_table).map(unfinished_path))
        .writes("--why", &args.why)
        .writes("--outputs", &args.outputs)
        .writes("--embeddings", &args.embeddings)
        .check()?;
    check_out(spec, args)
}

fn check_out(spec: &Spec, args: &PredictArgs) -> Result<(), CommandError> {
    let Some(out) = &args.out else { return Ok(()) };
    let takes_one = !spec.form.table.is_empty() && !spec.form.has_texts();
    let destination = Destination::of(args);
    let is_piped = destination == Some(Destination::StandardOutput);
    let reason = if destination.is_none() {
        "name a .csv or .parquet file, or - for standard output"
    } else if is_piped && (args.json || view::are_messages_events()) {
        "the JSON events need standard output; name a file"
    } else if takes_one && args.files.len() > 1 {
        "it holds one table; run the command once for each"
    } else if is_piped || is_made_with(out, args.sort.as_deref()) {
        return Ok(());
    } else {
        return check_writable("--out", out);
    };
    Err(CommandError::Usage(format!("--out {}: {reason}", shown_path(out))))
}
