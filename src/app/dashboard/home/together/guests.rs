//! The server for guests. It has a port of its own, on which none of the host's routes exist.
//!
//! Rule: everything but static files needs the open invitation's token. A guest's key reaches only its own photos.
//! The guests' page seals every request, and gets sealed answers. Only a script may do without.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener},
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{
    Router,
    body::{Body, Bytes, to_bytes},
    extract::{ConnectInfo, DefaultBodyLimit, Path, Query, Request, State},
    http::{HeaderValue, Method, StatusCode, header},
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
    sealing::{OVERHEAD, Part},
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
        query_value,
    },
    node::joining::network::runtime,
    project::{Contributor, Kind, Project, ProjectError},
    system::naming::random_text,
};

/// The port for guests. Any free port serves if it is taken.
const PORT: u16 = 4480;
/// The largest upload. The guests' page reduces photos to far less.
const MAX_PHOTO_BYTES: usize = 4 << 20;
/// The largest answer, which lists a guest's photos.
const MAX_ANSWER_BYTES: usize = 16 << 20;
/// Bodies in memory at a time.
const MAX_UPLOADS: usize = 32;
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(60);
const KEY_LENGTH: usize = 26;

const SEALED: &str = "application/x-ffp2p-sealed";

const DAMAGED: &str = "this link is damaged; scan the code again";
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
        .route("/{token}/name", post(name))
        .route("/{token}/state", get(state))
        .route("/{token}/photo", post(add))
        .route("/{token}/predict", post(predict))
        .route("/{token}/thumbnail", get(thumbnail))
        .route("/{token}/remove", post(remove))
        .route_layer(from_fn_with_state(Arc::clone(&guests), receive))
        .layer(DefaultBodyLimit::disable())
        .route("/files/{*name}", get(file))
        .route("/{token}", get(page))
        .route("/{token}/key", get(public_key))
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

/// Reads the body of a request within bounds. If the request is sealed, this opens it, and seals its answer.
async fn receive(
    State(guests): Shared,
    Path(token): Path<String>,
    request: Request,
    next: Next,
) -> Result<Response, Refusal> {
    let invitation = guests.invitation(&token)?;
    let (mut head, body) = request.into_parts();
    let (_permit, body) = if head.method == Method::POST {
        let (permit, body) = guests.body(body).await?;
        (Some(permit), body)
    } else {
        (None, Bytes::new())
    };
    let Some(envelope) = query_value(&head.uri, "sealed") else {
        return Ok(next.run(Request::from_parts(head, body.into())).await);
    };

    let damaged = || PageError::Usage(DAMAGED.to_owned());
    let (channel, query) = invitation.saved().key.accept(envelope).ok_or_else(damaged)?;
    head.uri = format!("{}?{query}", head.uri.path()).parse().map_err(|_| damaged())?;
    let body = if head.method == Method::POST {
        channel.open(Part::Body, &body).ok_or_else(damaged)?
    } else {
        Vec::new()
    };

    let (mut head, answer) = next.run(Request::from_parts(head, body.into())).await.into_parts();
    let answer = to_bytes(answer, MAX_ANSWER_BYTES).await.map_err(failed)?;
    head.headers.remove(header::CONTENT_LENGTH);
    head.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(SEALED));
    Ok(Response::from_parts(head, channel.seal(Part::Answer, &answer).map_err(failed)?.into()))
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

    /// The body of a request, and the permit that counts it.
    async fn body(&self, body: Body) -> Result<(SemaphorePermit<'_>, Bytes), PageError> {
        let most = MAX_PHOTO_BYTES + OVERHEAD;
        let read = async { (self.uploads.acquire().await, to_bytes(body, most).await) };
        match timeout(UPLOAD_TIMEOUT, read).await {
            Ok((permit, Ok(bytes))) => Ok((permit.map_err(failed)?, bytes)),
            Ok((_, Err(_))) => refused(format!(
                "this photo has more than {} MB; send a smaller one",
                MAX_PHOTO_BYTES >> 20
            )),
            Err(_) => {
                refused("that took too long to send; move nearer to the Wi-Fi, and try again")
            }
        }
    }
}

async fn page(State(guests): Shared, Path(token): Path<String>) -> Result<Response, Refusal> {
    if let Some(open) = guests.session.invitation().filter(|open| open.accepts_code(&token)) {
        let link = format!("/{}#{}", open.saved().token, open.public_key());
        return Ok(Redirect::to(&link).into_response());
    }
    guests.invitation(&token)?;
    Ok(GUEST.into_response())
}

/// For a link that has lost its fragment, as one does that is typed.
async fn public_key(State(guests): Shared, Path(token): Path<String>) -> Result<Response, Refusal> {
    Ok(as_json(&guests.invitation(&token)?.public_key().into()))
}

async fn name(
    State(guests): Shared,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    Path(token): Path<String>,
    Query(asked): Query<Parameters>,
    name: Bytes,
) -> Result<Response, Refusal> {
    let invitation = guests.invitation(&token)?;
    let answer = blocking(move || {
        let name = String::from_utf8_lossy(&name);
        plainly(Project::check_name(&name))?;
        // A page proposes its key, so that a request that it repeats makes no second guest.
        let is_proposed = asked.key.len() >= KEY_LENGTH;
        let key = if is_proposed { asked.key } else { random_text(KEY_LENGTH).map_err(failed)? };
        if guests.guest(&token, &key).is_ok() {
            return Ok(json!({ "key": key }));
        }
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
    file: Bytes,
) -> Result<Response, Refusal> {
    if !guests.invitation(&token)?.shows_model() {
        return Err(PageError::Usage("the host has switched trying off".to_owned()).into());
    }
    let answer = blocking(move || {
        let (project, _) = guests.guest(&token, &asked.key)?;
        let _predicting = guests.predicting.lock();
        plainly(Project::check_photo(&file))?;
        // The reason may name the host's files.
        let Ok(model) = guests.session.model(&project) else {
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
    file: Bytes,
) -> Result<Response, Refusal> {
    let invitation = guests.invitation(&token)?;
    let answer = blocking(move || {
        guests.guest(&token, &asked.key)?;
        let decoding = guests.decoding.lock();
        let photo = plainly(Project::check_photo(&file))?;
        drop(decoding);

        guests.session.change(|| {
            let (project, guest) = guests.guest(&token, &asked.key)?;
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
