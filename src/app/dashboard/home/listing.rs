//! What the page shows of this machine, its network and a project, as JSON.

use std::{
    fs,
    io::{Read as _, Seek as _, SeekFrom},
};

use qrcodegen::{QrCode, QrCodeEcc};
use serde_json::{Value, json};

use super::{
    PageError,
    fetches::fetches,
    session::Session,
    together::{helper::Helper, inviting},
    training::run_name,
};
use crate::{
    backbone::{HubFile, NetworkChoice, missing_networks},
    data::{Column, listed_names},
    env::Env,
    model::outputs_in_words,
    project::{MAX_UNDO_STEPS, Project, Step, Trained, TrainingJob},
    spec::{Features, MANY_PHOTOS, siglip},
    store::{
        KeptRun,
        kept::{listing::kept_runs, summary::Summary},
    },
    system::pool::Pool,
    train::prepare::fine_tuning::advice::{GOOD_ENOUGH, offer},
};

const SIGLIP_DOWNLOAD: &str = "SigLIP (372 MB, Apache 2.0)";

/// A text that differs whenever the page must show these projects anew.
pub(super) fn pulse(session: &Session, projects: &[Project]) -> String {
    let states = projects.iter().map(|project| {
        let state = session.trainer().state(project);
        json!([project.stamp(), state, inviting::company(session, project)])
    });
    let helping = session.helper().as_ref().map(Helper::overview);
    let deleted: Vec<_> = session.projects().steps().iter().map(Step::id).collect();
    let all = json!([session.changes(), deleted, helping, states.collect::<Vec<_>>()]);
    blake3::hash(all.to_string().as_bytes()).to_string()
}

fn step(step: &Step) -> Value {
    json!({
        "id": step.id(), "words": step.in_words(), "days": step.days_left(), "project": step.deleted_project(),
        "is_move": step.is_move(),
    })
}

/// The projects, their models, and the models in other stored runs.
pub(super) fn overview(session: &Session) -> Value {
    let env = Env::process();
    let projects = session.projects().list();
    let runs = kept_runs(env);
    let pulse = pulse(session, &projects);
    let listed = projects.iter().map(|project| {
        let classes = project.classes();
        let state = session.trainer().state(project);
        let photos: usize = classes.iter().map(|class| class.photos.len()).sum();
        json!({
            "name": project.name(), "id": project.id(), "classes": classes.len(), "photos": photos, "table": project.has_table(),
            "trained": project.model_path().exists(), "process": state.process, "shared": state.shared,
            "invited": session.invitation_of(project).is_some(),
        })
    });

    let mut models = Vec::new();
    let mut owned = Vec::new();
    for project in &projects {
        owned.extend(project.own_runs(&runs).into_iter().map(KeptRun::id));
        let Ok(trained) = project.trained() else { continue };
        let changed = if trained.is_changed() { "; changed since training" } else { "" };
        let spec = &trained.model().spec;
        let about = outputs_in_words(spec.target(), &trained.names()) + changed;
        let run = spec.run_id();
        // A contributor's project has the model of a run that another machine started.
        owned.push(run);
        models.push(
            json!({ "run": run.short(), "name": project.name(), "project": project.id(), "about": about, "changed": trained.is_changed(), "task": spec.task() }),
        );
    }

    let helping = session.helper().as_ref().map(Helper::overview);
    for run in runs.iter().filter(|run| run.is_complete() && !owned.contains(&run.id())) {
        let summary = Summary::of(env, run);
        let facts = summary.facts(Some(&run.spec));
        models.push(json!({
            "run": run.id().short(), "name": summary.name, "about": summary.in_words(&run.spec),
            "classes": facts.classes.map(|names| listed_names(&names)), "accuracy": facts.accuracy,
            "task": run.spec.task(), "metrics": facts.metrics,
        }));
    }

    json!({
        "helping": helping, "pulse": pulse, "projects": listed.collect::<Vec<_>>(),
        "models": models,
        "deleted": session.projects().steps().iter().map(step).collect::<Vec<_>>(),
    })
}

/// A column of the table, from the inputs that it gives.
fn column(inputs: &[Column]) -> Value {
    let others = inputs.iter().filter(|input| !input.reads_text());
    let categories: Vec<_> = others.filter_map(|input| input.text.as_ref()).collect();
    json!({ "name": Column::source(inputs), "categories": categories, "is_text": inputs[0].reads_text() })
}

fn model(project: &Project, trained: &Trained) -> Value {
    let form = &trained.model().spec.form;
    json!({
        "hash": trained.model().hash().to_string(), "inputs": Column::by_source(&form.table).map(column).collect::<Vec<_>>(),
        "classes": trained.names(), "ids": trained.class_ids(), "changed": trained.is_changed(),
        "features": form.backbone().is_some(), "tuned": form.is_fine_tuning(), "ensemble": trained.model().is_ensemble(),
        "warning": project.review_warning(trained.model()), "room": project.room_of(trained.model()), "task": trained.model().spec.task(),
    })
}

pub(super) fn project(session: &Session, project: &Project) -> Value {
    // The pulse comes first, so that a change during the rest shows in the next one.
    let pulse = pulse(session, std::slice::from_ref(project));
    let trainer = session.trainer();
    let state = trainer.state(project);
    let is_shareable = trainer.is_shareable(project);
    let code = trainer.code(project);
    drop(trainer);

    let problem = project.read_secret().err().map(|error| error.to_string());
    let secret = project.read_secret().unwrap_or_default();
    let inherits_secret = secret.is_none() && session.host().has_secret;
    // Each shell sets a variable in its own way, so `join` asks for the secret.
    let unlock =
        if secret.is_some() || inherits_secret || state.invited { " --secret" } else { "" };
    let join = format!("ffp2p join --run={}{unlock}", run_name(project));

    let steps = project.steps();
    let job = project.job();
    let has_deletions = !steps.iter().all(Step::is_move);
    let undo = steps.first().map(
        |latest| json!({ "latest": step(latest), "count": steps.len(), "most": MAX_UNDO_STEPS, "has_deletions": has_deletions }),
    );
    let invitation = session.invitation_of(project).map(|open| {
        let key = open.public_key();
        json!({
            "qr": qr_code(&format!("{}#{key}", open.link())), "link": open.link(), "key": key, "short": open.short_address(), "line": open.line(), "code": open.code(),
            "problem": open.problem(), "shows_model": open.shows_model(),
        })
    });
    let joined = session.helper().as_ref().and_then(|helper| helper.joined(project));

    let trained = project.trained().ok();
    let loaded = trained.as_ref().map(Trained::model);
    let network = project.network_with(loaded).map(|chosen| {
        json!({ "chosen": chosen, "of_model": loaded.and_then(NetworkChoice::of_model), "is_changing": project.is_changing_network() })
    });

    json!({
        "invitation": invitation, "contributors": inviting::contributors(session, project), "joined": joined,
        "name": project.name(), "id": project.id(), "pulse": pulse, "folder": project.path().display().to_string(),
        "classes": project.classes(), "table": project.table(),
        "inputs": project.inputs(), "model": trained.map(|trained| model(project, &trained)),
        "process": state.process, "sharing": state, "shareable": is_shareable, "fetched": fetches(project),
        "code": code, "secret": secret, "inherits_secret": inherits_secret, "problem": problem, "qr": qr_code(&join), "join": join,
        "federated": job.as_ref().is_some_and(|job| job.federation().is_some()),
        "quick": job.as_ref().and_then(TrainingJob::quick_accuracy), "tunes": job.is_some_and(|job| job.given().settings.tune.is_some()),
        "history": project.history(), "undo": undo, "log": project.job_id(), "network": network,
    })
}

/// The rows of a QR code, with `#` for a dark module.
fn qr_code(text: &str) -> Vec<String> {
    let Ok(code) = QrCode::encode_text(text, QrCodeEcc::Medium) else { return Vec::new() };
    (0..code.size())
        .map(|y| (0..code.size()).map(|x| if code.get_module(x, y) { '#' } else { ' ' }).collect())
        .collect()
}

/// The seconds that training will take, and the download that it needs first.
pub(super) fn estimate(project: &Project) -> Result<Value, PageError> {
    let env = Env::process();
    let (encoder, text_seconds) = project.text_encoding().unzip();
    let seconds = project.estimate_with(text_seconds)?;

    let weights = project.next_weights();
    let missing =
        if project.needs_backbone() { missing_networks(env, &weights) } else { Vec::new() };
    let files: Vec<HubFile> = missing.iter().filter_map(HubFile::of).collect();
    let encoder = encoder.and_then(|id| missing_networks(env, &id).pop());
    let download = if weights == siglip() && !missing.is_empty() {
        Some(SIGLIP_DOWNLOAD.to_owned())
    } else if !files.is_empty() {
        Some(HubFile::describe(&files))
    } else {
        encoder.map(|id| Features::of(&id).to_string())
    };

    Ok(
        json!({ "seconds": seconds, "download": download, "tuning": tuning(project), "tuning_from": tuning_from(project) }),
    )
}

/// The photos that tuning needs, if it would be offered but for their number.
fn tuning_from(project: &Project) -> Option<u32> {
    let has_room = project.quick_accuracy().is_some_and(|accuracy| accuracy < GOOD_ENOUGH);
    (has_room && project.photo_count() < MANY_PHOTOS).then_some(Project::photos_for(MANY_PHOTOS))
}

/// The words beside the button that tunes; `None` hides it.
fn tuning(project: &Project) -> Option<String> {
    // These photos have been tuned on already.
    if project.job().is_some_and(|job| job.is_finished() && job.given().settings.tune.is_some()) {
        return None;
    }
    let accuracy = project.quick_accuracy()?;
    // The score of one network says little about the other.
    if project.is_changing_network() {
        return None;
    }

    let side = project.photo_side().ok()?;
    let threads = Pool::default_threads(1);
    let words = offer(
        Env::process(),
        &project.quick_backbone()?,
        accuracy,
        project.photo_count(),
        side,
        threads,
    )?;
    let federated = " Photos that stayed on other machines are trained on there, so those machines must be present (a federated run).";
    Some(format!("Tuning {words}.{}", if project.has_remote_photos() { federated } else { "" }))
}

/// The complete lines of a project's log from byte `from` on, and the phase of its process before they were read.
pub(super) fn events(session: &Session, project: &Project, from: u64) -> Value {
    /// Bytes in one answer. Each line is much shorter.
    const MAX_BYTES: u64 = 4 << 20;
    let process = session.trainer().state(project).process;
    let mut bytes = Vec::new();
    // A project that was never trained here has no log.
    let _ = fs::File::open(project.log_path()).and_then(|mut file| {
        file.seek(SeekFrom::Start(from))?;
        file.take(MAX_BYTES).read_to_end(&mut bytes)
    });
    bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1));
    json!({ "process": process, "log": project.job_id(), "lines": String::from_utf8_lossy(&bytes), "next": from.saturating_add(bytes.len() as u64) })
}
