//! What the page shows of this machine, its network and a project, as JSON.

use std::{
    fs,
    io::{Read as _, Seek as _, SeekFrom},
};

use qrcodegen::{QrCode, QrCodeEcc};
use serde_json::{Value, json};

use super::{session::Session, training::run_name};
use crate::{
    commands::shared::{
        error::CommandError,
        network::{
            access::SECRET_VARIABLE,
            run_discovery::{Discovery, FoundRun, discover_runs},
            runtime::runtime,
        },
        storage::{run_summary::Summary, saved_runs::saved_runs},
    },
    data::{BackboneId, Column},
    features::{HUB_REPOSITORY, cached_file},
    project::Project,
    store::KeptRun,
    text::megabytes,
};

/// The projects, and the models in stored runs.
pub(super) fn overview(session: &Session) -> Value {
    let project = |project: Project| {
        let classes = project.classes();
        let photos: usize = classes.iter().map(|class| class.photos.len()).sum();
        json!({
            "name": project.name(), "classes": classes.len(), "photos": photos, "table": project.has_table(),
            "trained": project.model_path().exists(), "process": session.phase(project.name()),
        })
    };
    let model = |run: KeptRun| {
        let summary = Summary::of(&run);
        json!({ "run": run.id().short(), "name": summary.name, "about": summary.in_words(&run.spec) })
    };
    let models: Vec<_> = saved_runs().into_iter().filter(KeptRun::is_complete).map(model).collect();
    json!({ "projects": session.projects().list().into_iter().map(project).collect::<Vec<_>>(), "models": models })
}

/// The runs on this network. Listening takes a few seconds.
pub(super) fn runs(session: &Session) -> Result<Value, CommandError> {
    let network = session.network().visitor()?;
    // A thread of its own is outside the server's runtime.
    let found = std::thread::scope(|scope| {
        scope.spawn(|| runtime()?.block_on(discover_runs(&network))).join()
    });
    let Discovery { runs, locked, .. } =
        found.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
    let open = runs.iter().map(|run: &FoundRun| json!({ "about": run.in_words(), "join": format!("ffp2p join --run {}", run.id.short()) }));
    let locked = locked.iter().map(
        |at| json!({ "about": format!("a locked run at {at}"), "join": "ffp2p join --secret" }),
    );
    Ok(open.chain(locked).collect())
}

pub(super) fn project(session: &Session, project: &Project) -> Value {
    let model = project.model().ok().map(|model| {
        let column = |inputs: &[Column]| {
            json!({ "name": inputs[0].name, "categories": inputs.iter().filter_map(|it| it.text.as_ref()).collect::<Vec<_>>() })
        };
        json!({ "hash": model.hash().to_string(), "inputs": Column::grouped(&model.spec.form.table).map(column).collect::<Vec<_>>() })
    });
    let secret = project.secret();
    let unlock =
        secret.as_ref().map_or_else(String::new, |secret| format!("{SECRET_VARIABLE}={secret} "));
    let join = format!("{unlock}ffp2p join --run={}", run_name(project));
    json!({
        "name": project.name(), "folder": project.path().display().to_string(), "classes": project.classes(),
        "table": project.table(), "model": model, "process": session.phase(project.name()),
        "secret": secret, "qr": qr_code(&join), "join": join,
    })
}

/// The rows of a QR code, with `#` for a dark module.
fn qr_code(text: &str) -> Vec<String> {
    let Ok(code) = QrCode::encode_text(text, QrCodeEcc::Medium) else { return Vec::new() };
    let row = |y| (0..code.size()).map(|x| if code.get_module(x, y) { '#' } else { ' ' }).collect();
    (0..code.size()).map(row).collect()
}

/// The seconds that training will take, and the download that it needs first.
pub(super) fn estimate(project: &Project) -> Result<Value, CommandError> {
    let (seconds, id) = (project.estimate()?, BackboneId::resnet18());
    let is_missing = !project.has_table() && cached_file(&id).is_none();
    let download = is_missing.then(|| {
        format!("ResNet-18 ({HUB_REPOSITORY}, {}, Apache 2.0 licence)", megabytes(id.size()))
    });
    Ok(json!({ "seconds": seconds, "download": download }))
}

/// The complete lines of a project's log from byte `from` on, and the phase of its process before they were read.
pub(super) fn events(session: &Session, project: &Project, from: u64) -> Value {
    /// Bytes in one answer. Each line is much shorter.
    const MAX_BYTES: u64 = 4 << 20;
    let (process, mut bytes) = (session.phase(project.name()), Vec::new());
    // A project that was never trained here has no log.
    let _ = fs::File::open(project.log_path()).and_then(|mut file| {
        file.seek(SeekFrom::Start(from))?;
        file.take(MAX_BYTES).read_to_end(&mut bytes)
    });
    bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1));
    json!({ "process": process, "lines": String::from_utf8_lossy(&bytes), "next": from.saturating_add(bytes.len() as u64) })
}
