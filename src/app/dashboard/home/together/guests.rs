//! The server for guests. It has a port of its own, on which none of the host's routes exist.
//!
//! Rule: everything but static files needs the open invitation's token. A guest's key reaches only its own photos.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener},
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{
    Router,
    body::{Body, to_bytes},
    extract::{ConnectInfo, Path, Query, Request, State},
    http::{Method, StatusCode, header},
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse as _, Redirect, Response},
    routing::{get, post},
};
use ffp2p_net::Listen;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::timeout,
};

use super::{
    guest_limits::{BoundedListener, Device, Devices},
    open_invitation::{OpenInvitation, TAKEN_OUT, in_words},
};
use crate::{
    app::dashboard::{
        GUEST, add_security_headers, asset,
        home::{
            PageError,
            access::is_same,
            answers,
            error::{Refusal, as_json, blocking, failed, refused},
            session::Session,
        },
        http::Server,
    },
    node::joining::network::runtime,
    project::{Contributor, Kind, Project, ProjectError},
    system::naming::random_text,
};

/// The port for guests. Any free port serves if it is taken.
const PORT: u16 = 4480;
/// The largest upload. The guests' page reduces photos to far less.
const MAX_PHOTO_BYTES: usize = 4 << 20;
const MAX_NAME_BYTES: usize = 1024;
/// Bodies in memory at a time.
const MAX_UPLOADS: usize = 32;
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(60);
const KEY_LENGTH: usize = 26;

const ENDED: &str =
    "this invitation has ended, or the link is incomplete; ask the host for a new one";
const OUTSIDE: &str =
    "this device is outside the host's network; join the same Wi-Fi as the host\n";
const ONLY_PHOTOS: &str =
    "guests can only add and remove their own photos; open the link that the host shows\n";
const FORBIDDEN: (StatusCode, &str) = (StatusCode::FORBIDDEN, ONLY_PHOTOS);

#[derive(Debug)]
struct Guests {
    session: Arc<Session>,
    devices: Arc<Devices>,
    uploads: Semaphore,
    /// A small file can decode to a very large image, so one upload is decoded at a time.
    decoding: Mutex<()>,
    /// One photo is answered at a time. This lock is apart from `decoding`, so that no upload waits for a prediction.
    predicting: Mutex<()>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Parameters {
    key: String,
    class: String,
    photo: String,
}

type Shared = State<Arc<Guests>>;

/// Starts the server unless it runs, and returns its address. The server stays, so that an ended link gets an answer.
pub(super) fn serve(session: &Arc<Session>) -> Result<SocketAddr, PageError> {
    let mut running = session.guest_server();
    if let Some(server) = &*running {
        return Ok(server.address);
    }

    let ip = listen_ip(&session.host().visitor.listen);
    let listener = TcpListener::bind((ip, PORT))
        .or_else(|_| TcpListener::bind((ip, 0)))
        .map_err(cannot_serve)?;
    let devices = Arc::<Devices>::default();
    let guests = Guests {
        session: Arc::clone(session),
        devices: Arc::clone(&devices),
        uploads: Semaphore::new(MAX_UPLOADS),
        predicting: Mutex::default(),
        decoding: Mutex::default(),
    };
    let server = Server::start(
        runtime()?,
        listener,
        |listener| BoundedListener { listener, devices },
        routes(Arc::new(guests)),
    );
    Ok(running.insert(server.map_err(cannot_serve)?).address)
}

fn cannot_serve(error: std::io::Error) -> PageError {
    failed(format!("guests cannot be served ({error}); check the network, and try again"))
}

/// Of the addresses that `--listen` names, the one that phones are most likely to reach.
fn listen_ip(listen: &Listen) -> IpAddr {
    let named = match listen {
        Listen::Everywhere(_) => None,
        Listen::At(all) => {
            all.iter().map(SocketAddr::ip).min_by_key(|ip| (ip.is_loopback(), ip.is_ipv6()))
        }
    };
    named.unwrap_or(Ipv4Addr::UNSPECIFIED.into())
}

async fn file(Path(name): Path<String>) -> Response {
    asset(&name).ok_or(FORBIDDEN).into_response()
}

fn routes(guests: Arc<Guests>) -> Router {
    Router::new()
        .route("/files/{*name}", get(file))
        .route("/{token}", get(page))
        .route("/{token}/name", post(name))
        .route("/{token}/state", get(state))
        .route("/{token}/photo", post(add))
        .route("/{token}/predict", post(predict))
        .route("/{token}/thumbnail", get(thumbnail))
        .route("/{token}/remove", post(remove))
        .fallback(|| async { FORBIDDEN })
        .method_not_allowed_fallback(|| async { FORBIDDEN })
        .layer(from_fn_with_state(Arc::clone(&guests), guard))
        .with_state(guests)
}

async fn guard(
    State(guests): Shared,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    request: Request,
    next: Next,
) -> Response {
    let device = Device::at(peer.ip());
    add_security_headers(if device == Device::Outside {
        (StatusCode::FORBIDDEN, OUTSIDE).into_response()
    } else if guests.devices.allows_request(device, Instant::now()) {
        let _turn = match guests.devices.uploads(device) {
            Some(uploads) if request.method() == Method::POST => {
                Some(uploads.acquire_owned().await)
            }
            _ => None,
        };
        next.run(request).await
    } else {
        (StatusCode::TOO_MANY_REQUESTS, "that is too much at once; wait a moment\n").into_response()
    })
}

fn plainly<T>(result: Result<T, ProjectError>) -> Result<T, PageError> {
    result.or_else(|error| refused(in_words(&error)))
}

/// A guest's id shows nothing of its key.
fn id_of(key: &str) -> String {
    blake3::hash(format!("guest {key}").as_bytes()).to_hex()[..16].to_owned()
}

impl Guests {
    fn invitation(&self, token: &str) -> Result<Arc<OpenInvitation>, PageError> {
        let open =
            self.session.invitation().filter(|open| is_same(token.as_bytes(), &open.saved().token));
        open.ok_or_else(|| PageError::Gone(ENDED.to_owned()))
    }

    fn project(&self, token: &str) -> Result<Project, PageError> {
        self.invitation(token)?
            .project(self.session.projects())
            .map_err(|_| PageError::Gone(ENDED.to_owned()))
    }

    fn guest(&self, token: &str, key: &str) -> Result<(Project, Contributor), PageError> {
        let project = self.project(token)?;
        match project.contributor(&id_of(key)) {
            Some(guest) => Ok((project, guest)),
            None if key.is_empty() => refused("give your name first"),
            None => refused(TAKEN_OUT),
        }
    }

    async fn photo(&self, body: Body) -> Result<(SemaphorePermit<'_>, Vec<u8>), PageError> {
        let too_large =
            format!("this photo has more than {} MB; send a smaller one", MAX_PHOTO_BYTES >> 20);
        self.body(body, MAX_PHOTO_BYTES, &too_large).await
    }

    /// The body of a request, and the permit that counts it.
    async fn body(
        &self,
        body: Body,
        most: usize,
        too_long: &str,
    ) -> Result<(SemaphorePermit<'_>, Vec<u8>), PageError> {
        let read = async { (self.uploads.acquire().await, to_bytes(body, most).await) };
        match timeout(UPLOAD_TIMEOUT, read).await {
            Ok((permit, Ok(bytes))) => Ok((permit.map_err(failed)?, bytes.into())),
            Ok((_, Err(_))) => refused(too_long),
            Err(_) => {
                refused("that took too long to send; move nearer to the Wi-Fi, and try again")
            }
        }
    }
}

async fn page(State(guests): Shared, Path(token): Path<String>) -> Result<Response, Refusal> {
    if let Some(open) = guests.session.invitation().filter(|open| open.accepts_code(&token)) {
        return Ok(Redirect::to(&format!("/{}", open.saved().token)).into_response());
    }
    guests.invitation(&token)?;
    Ok(GUEST.into_response())
}

async fn name(
    State(guests): Shared,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    Path(token): Path<String>,
    body: Body,
) -> Result<Response, Refusal> {
    let invitation = guests.invitation(&token)?;
    let too_long = "that name is too long; give a shorter one";
    let (permit, name) = guests.body(body, MAX_NAME_BYTES, too_long).await?;
    drop(permit);
    let answer = blocking(move || {
        let name = String::from_utf8_lossy(&name);
        let key = random_text(KEY_LENGTH).map_err(failed)?;
        plainly(Project::check_name(&name))?;
        if !invitation.allows_name(peer.ip()) {
            return refused(
                "this network address has given enough names; go on under one of them, or ask for a new link",
            );
        }

        guests.session.change(|| {
            let enrolled = guests.project(&token)?.enrol(&id_of(&key), &name, Kind::Guest);
            plainly(invitation.note(enrolled))
        })?;
        Ok(json!({ "key": key }))
    });
    Ok(as_json(&answer.await?))
}

async fn state(
    State(guests): Shared,
    Path(token): Path<String>,
    Query(asked): Query<Parameters>,
) -> Result<Response, Refusal> {
    let answer = blocking(move || {
        let project = guests.project(&token)?;
        let classes = project
            .classes_without_photos()
            .into_iter()
            .map(|class| json!({ "id": class.id, "name": class.name }));
        let shows_model = guests.invitation(&token)?.shows_model();
        let own = project.contributor(&id_of(&asked.key));
        let own = own.map(|guest| standing(&project, &guest, shows_model));
        Ok(json!({
            "project": project.name(), "id": project.id(), "host": guests.session.host().visitor.name,
            "classes": classes.collect::<Vec<_>>(), "training": guests.session.is_training(&project), "own": own,
        }))
    });
    Ok(as_json(&answer.await?))
}

/// A guest's photos, and what has become of them.
fn standing(project: &Project, guest: &Contributor, shows_model: bool) -> Value {
    let photos = project.photos_of(guest);
    let model = project.trained_photos().map(|(hash, used)| {
        let used = photos.iter().filter(|photo| used.contains(&photo.name)).count();
        let results = shows_model.then(|| {
            let score = project.history().pop().filter(|score| score.model == hash);
            let guesses = project.guessed_classes(&hash);
            let missed = photos.iter().filter_map(|photo| {
                let seen = guesses.get(&photo.name).filter(|seen| **seen != photo.class)?;
                Some(json!({ "name": photo.name, "class": photo.class, "seen": seen }))
            });
            json!({ "score": score, "missed": missed.collect::<Vec<_>>() })
        });
        json!({ "hash": hash, "used": used, "results": results })
    });
    json!({ "name": guest.name(), "photos": photos, "model": model })
}

/// Answers for a guest's photo, which is not kept.
async fn predict(
    State(guests): Shared,
    Path(token): Path<String>,
    Query(asked): Query<Parameters>,
    body: Body,
) -> Result<Response, Refusal> {
    if !guests.invitation(&token)?.shows_model() {
        return Err(PageError::Usage("the host has switched trying off".to_owned()).into());
    }
    let shared = Arc::clone(&guests);
    let (_permit, file) = guests.photo(body).await?;
    let answer = blocking(move || {
        let (project, _) = shared.guest(&token, &asked.key)?;
        let _predicting = shared.predicting.lock();
        plainly(Project::check_photo(&file))?;
        // The reason may name the host's files.
        let Ok(model) = shared.session.model(&project) else {
            return refused("the model is not ready; try again after the next training");
        };
        answers::for_photo(&model, &file)
    });
    Ok(as_json(&answer.await?))
}

async fn add(
    State(guests): Shared,
    Path(token): Path<String>,
    Query(asked): Query<Parameters>,
    body: Body,
) -> Result<Response, Refusal> {
    let invitation = guests.invitation(&token)?;
    let shared = Arc::clone(&guests);
    let (_permit, file) = guests.photo(body).await?;
    let answer = blocking(move || {
        shared.guest(&token, &asked.key)?;
        let decoding = shared.decoding.lock();
        let photo = plainly(Project::check_photo(&file))?;
        drop(decoding);

        shared.session.change(|| {
            let (project, guest) = shared.guest(&token, &asked.key)?;
            let name = invitation.note(project.receive_photo(&guest, &asked.class, &photo));
            Ok(json!({ "name": plainly(name)? }))
        })
    });
    Ok(as_json(&answer.await?))
}

async fn thumbnail(
    State(guests): Shared,
    Path(token): Path<String>,
    Query(asked): Query<Parameters>,
) -> Result<Response, Refusal> {
    let png = blocking(move || {
        let (project, guest) = guests.guest(&token, &asked.key)?;
        plainly(project.thumbnail_for(&guest, &asked.photo))
    });
    Ok(([(header::CONTENT_TYPE, "image/png")], png.await?).into_response())
}

async fn remove(
    State(guests): Shared,
    Path(token): Path<String>,
    Query(asked): Query<Parameters>,
) -> Result<Response, Refusal> {
    let removed = blocking(move || {
        guests.guest(&token, &asked.key)?;
        guests.session.change(|| {
            let (project, guest) = guests.guest(&token, &asked.key)?;
            plainly(project.withdraw_photo(
                &guest,
                &asked.photo,
                guests.session.is_training(&project),
            ))
        })
    });
    removed.await?;
    Ok(as_json(&Value::Null))
}
