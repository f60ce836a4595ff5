//! The addresses of the page's server. A failure is one line of text.
//!
//! Rule: every body has a limit, and work that blocks runs outside the server's thread.

use std::{
    fs::File,
    io::{self, Read as _},
    process::Stdio,
    sync::Arc,
};

use axum::{
    Router,
    body::{Body, Bytes},
    extract::{DefaultBodyLimit, Query, State},
    http::header,
    middleware::from_fn_with_state,
    response::{IntoResponse, Response},
    routing::{get, post},
};
use futures::{StreamExt as _, stream};
use serde::Deserialize;
use serde_json::Value;
use tempfile::TempDir;
use tokio::task::block_in_place;

use super::{
    PageError,
    access::{Access, guard},
    actions, answers,
    error::{Refusal, as_json, blocking, failed},
    session::Session,
    training::last_line,
};
use crate::{
    app::{
        child_process,
        dashboard::{HOME, assets::serve_asset},
    },
    data::MAX_FILE,
    env::Env,
    model::FileKind,
    project::Project,
    store::kept::listing::{find_kept, kept_runs},
};

const MAX_ACTION_BYTES: usize = 64 << 10;
/// Bytes of a download that are read at a time.
const PIECE: u64 = 1 << 20;
const DOWNLOADS: [&str; 5] = ["html", "npz", "onnx", "safetensors", "zip"];

/// The parameters in an address; each route reads some of them.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Parameters {
    project: String,
    id: Option<String>,
    photo: String,
    large: bool,
    all_rows: bool,
    cells: bool,
    upload: String,
    path: String,
    class_id: String,
    format: String,
    /// A stored run, instead of a project.
    run: Option<String>,
}

impl Parameters {
    fn project(&self, session: &Session) -> Result<Project, PageError> {
        session.project(&self.project, self.id.as_deref())
    }
}

type Shared = State<Arc<Session>>;

pub(crate) fn routes(session: Arc<Session>, access: Arc<Access>) -> Router {
    Router::new()
        .route("/", get(|| async { HOME }))
        .route("/{*name}", get(serve_asset))
        .route("/do", post(act).layer(DefaultBodyLimit::max(MAX_ACTION_BYTES)))
        .route("/upload", post(upload))
        .route("/predict", post(predict).layer(DefaultBodyLimit::max(MAX_FILE as usize)))
        .route("/correct", post(correct).layer(DefaultBodyLimit::max(MAX_FILE as usize)))
        .route("/explain", post(explain).layer(DefaultBodyLimit::max(MAX_FILE as usize)))
        .route("/thumbnail", get(thumbnail))
        .route("/download", get(download))
        .layer(from_fn_with_state(access, guard))
        .with_state(session)
}

async fn act(State(session): Shared, body: Bytes) -> Result<Response, Refusal> {
    let request = serde_json::from_slice(&body);
    let request = request
        .map_err(|_| PageError::Usage("the request is unknown; reload the page".to_owned()))?;
    Ok(as_json(&blocking(move || actions::answer(&session, request)).await?))
}

async fn upload(
    State(session): Shared,
    Query(asked): Query<Parameters>,
    body: Body,
) -> Result<Response, Refusal> {
    let upload = session.upload(&asked.upload)?;
    let mut file = block_in_place(|| upload.create(&asked.path))?;
    let mut pieces = body.into_data_stream();
    while let Some(piece) = pieces.next().await {
        block_in_place(|| upload.append(&mut file, &piece.map_err(failed)?))?;
    }
    Ok(as_json(&Value::Null))
}

async fn thumbnail(
    State(session): Shared,
    Query(asked): Query<Parameters>,
) -> Result<Response, Refusal> {
    let png = blocking(move || {
        let project = asked.project(&session)?;
        let photo = &asked.photo;
        Ok(if asked.large { project.large_thumbnail(photo) } else { project.thumbnail(photo) }?)
    })
    .await?;
    Ok(([(header::CONTENT_TYPE, "image/png")], png).into_response())
}

/// Moves the sorted photo in the body to another class.
async fn correct(
    State(session): Shared,
    Query(asked): Query<Parameters>,
    body: Bytes,
) -> Result<Response, Refusal> {
    let moved = blocking(move || {
        let class = asked.project(&session)?.class_with_id(&asked.class_id)?;
        session.upload(&asked.upload)?.correct(&asked.path, &body, &class)
    });
    moved.await?;
    Ok(as_json(&Value::Null))
}

/// Answers for the image or the table in the body: for a table's first row, unless `all_rows` is set.
/// With `cells`, the body is one row as JSON. With an upload, the image is also sorted.
async fn predict(
    State(session): Shared,
    Query(asked): Query<Parameters>,
    body: Bytes,
) -> Result<Response, Refusal> {
    let answer = blocking(move || {
        let model = session.model(&asked.project(&session)?)?;
        match (model.spec.form.table.is_empty(), asked.upload.as_str()) {
            (false, _) if asked.cells => answers::for_cells(&model, &body),
            (false, _) if asked.all_rows => answers::for_table(&session, &model, &body),
            (false, _) => answers::for_row(&session, &model, &body),
            (true, "") => answers::for_photo(&model, &body),
            (true, upload) => {
                answers::for_sorted_photo(&session, &model, upload, &asked.path, &body)
            }
        }
    });
    Ok(as_json(&answer.await?))
}

/// Explains the answer for the image in the body.
async fn explain(
    State(session): Shared,
    Query(asked): Query<Parameters>,
    body: Bytes,
) -> Result<Response, Refusal> {
    let answer = blocking(move || {
        let project = asked.project(&session)?;
        answers::reasons(&project, &*session.model(&project)?, &body)
    });
    Ok(as_json(&answer.await?))
}

async fn download(
    State(session): Shared,
    Query(asked): Query<Parameters>,
) -> Result<Response, Refusal> {
    let (file, folder) = blocking(move || export(&session, &asked)).await?;
    let length = file.metadata().map_err(failed)?.len();
    // The folder lives until the last piece is sent.
    let pieces = stream::try_unfold((file, folder), |(file, folder)| async {
        let mut piece = Vec::new();
        block_in_place(|| (&file).take(PIECE).read_to_end(&mut piece))?;
        Ok::<_, io::Error>((!piece.is_empty()).then_some((piece, (file, folder))))
    });

    // An exported page must never run with the rights of this one.
    let kind = [
        (header::CONTENT_TYPE, "application/octet-stream"),
        (header::CONTENT_DISPOSITION, "attachment"),
    ];
    Ok((kind, [(header::CONTENT_LENGTH, length)], Body::from_stream(pieces)).into_response())
}

/// Writes a download into a temporary folder, and opens it.
fn export(session: &Session, asked: &Parameters) -> Result<(File, TempDir), PageError> {
    let env = Env::process();
    if !DOWNLOADS.contains(&asked.format.as_str()) {
        return Err(PageError::Usage(format!("choose one of {}", DOWNLOADS.join(", "))));
    }
    let folder = tempfile::tempdir_in(session.scratch()).map_err(failed)?;
    // An exported page takes its title from the name of its file.
    let named = asked.project(session).ok();
    let stem = named.as_ref().map_or("model", Project::name);
    let path = folder.path().join(format!("{stem}.{}", asked.format));

    let owner = asked.run.as_ref().and_then(|run| {
        let mut projects = session.projects().list().into_iter();
        projects
            .find(|project| project.model().is_ok_and(|model| model.spec.run_id().short() == *run))
    });
    if let Some(project) = owner {
        session.model(&project)?.save(&path)?;
    } else if let Some(run) = &asked.run {
        let store = find_kept(&kept_runs(env), run)?.folder.clone();
        let mut command = child_process::command(&["export", "--store"]).map_err(failed)?;
        let output = command
            .arg(store)
            .arg("--out")
            .arg(&path)
            .stdin(Stdio::null())
            .output()
            .map_err(failed)?;
        if !output.status.success() {
            return Err(failed(last_line(&output.stderr)));
        }
    } else if asked.format == "zip" && !asked.upload.is_empty() {
        session.upload(&asked.upload)?.write_sorted(&path)?;
    } else if asked.format == "zip" {
        asked.project(session)?.write_zip(&path)?;
    } else {
        let project = asked.project(session)?;
        let order: Vec<_> = project.classes().into_iter().map(|class| class.name).collect();
        session.model(&project)?.write_ordered(env, &path, FileKind::of(&path), &order)?;
    }
    Ok((File::open(path).map_err(failed)?, folder))
}
