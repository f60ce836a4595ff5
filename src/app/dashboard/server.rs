//! The dashboard's HTTP server: the page, the event stream and the metrics.
//!
//! Rule: it is read-only. All but its static files need the token, also on loopback, where other accounts can connect.

use std::{
    convert::identity,
    io,
    net::{IpAddr, SocketAddr, TcpListener},
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{
    Router,
    body::{Body, Bytes},
    extract::{ConnectInfo, DefaultBodyLimit, Path, Request, State},
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, header},
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Response},
    routing::{get, post, put},
};
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, watch},
    time::timeout,
};

use super::{
    assets,
    event_history::History,
    http::Server,
    prometheus::Metrics,
    result::RunResult,
    tabs::{Report, Tabs},
};

const MAX_VIEWERS: usize = 64;
const MAX_PICTURE_BYTES: usize = 16 << 20;
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// The content security policy: same origin only.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; \
                      img-src 'self' data: blob:; connect-src 'self'; base-uri 'none'; form-action 'none'; \
                      frame-ancestors 'none'";

const NO_TOKEN: &str = "open the whole address that ffp2p printed, with its token\n";

/// A header with the token. A script of another site cannot send it without our consent.
pub(crate) const TOKEN_HEADER: HeaderName = HeaderName::from_static("x-ffp2p-token");

#[derive(Debug)]
pub(super) struct ServerState {
    pub(super) history: History,
    pub(super) metrics: Mutex<Metrics>,
    /// The hash of the access token; `None` while nothing is served.
    token: Option<blake3::Hash>,
    pub(super) result: Arc<RunResult>,
    /// The comparison that the page shows in place of a run, as JSON.
    pub(super) comparison: Mutex<Option<String>>,
    viewers: Arc<Semaphore>,
    pub(super) tabs: Mutex<Tabs>,
}

impl ServerState {
    pub(super) fn new(token: Option<blake3::Hash>) -> Self {
        let viewers = Arc::new(Semaphore::new(MAX_VIEWERS));
        Self {
            history: History::new(),
            metrics: Mutex::default(),
            token,
            result: Arc::default(),
            comparison: Mutex::default(),
            viewers,
            tabs: Mutex::default(),
        }
    }

    pub(super) fn is_watched(&self) -> bool {
        self.viewers.available_permits() < MAX_VIEWERS || self.tabs.lock().any(Instant::now())
    }
}

pub(super) fn start(listener: TcpListener, state: Arc<ServerState>) -> io::Result<Server> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    Server::start(runtime, listener, identity, routes(state))
}

fn routes(state: Arc<ServerState>) -> Router {
    let result = |state: State<Arc<ServerState>>| Arc::clone(&state.result);
    let predict = post(move |state, headers, picture| result(state).predict(headers, picture));
    Router::new()
        .route("/", get(index))
        .route("/comparison.json", get(comparison))
        .route("/{name}", get(assets::serve_asset))
        .route("/events", get(events))
        .route("/tabs/{tab}", put(report_tab).delete(report_tab).post(report_tab))
        .route("/end", get(await_end))
        .route("/log.jsonl", get(log))
        .route("/curves.csv", get(curves))
        .route("/metrics", get(metrics))
        .route("/model.json", get(move |state| result(state).describe()))
        .route("/model.safetensors", get(move |state| result(state).download()))
        .route("/predict", predict.layer(DefaultBodyLimit::max(MAX_PICTURE_BYTES)))
        .layer(from_fn_with_state(Arc::clone(&state), guard))
        .with_state(state)
}

async fn index(State(state): State<Arc<ServerState>>, headers: HeaderMap) -> assets::Asset {
    let accepted = headers.get(header::ACCEPT).and_then(|kinds| kinds.to_str().ok());
    if accepted.is_some_and(|kinds| kinds.contains("text/html")) {
        state.tabs.lock().expect(Instant::now());
    }
    if state.comparison.lock().is_some() { assets::COMPARISON } else { assets::INDEX }
}

/// It is null while the page shows a run.
async fn comparison(State(state): State<Arc<ServerState>>) -> Response {
    state.tabs.lock().note_poll(state.history.is_closed(), Instant::now());
    typed("application/json", state.comparison.lock().clone().unwrap_or_else(|| "null".to_owned()))
}

async fn report_tab(State(state): State<Arc<ServerState>>, Path(tab): Path<u32>, method: Method) {
    let report = match method {
        Method::PUT => Report::Open,
        Method::DELETE => Report::Leaving,
        _ => Report::Finished,
    };
    state.tabs.lock().report(tab, report, Instant::now());
}

/// A request that waits for the end of the job. It is dropped when its tab is closed.
struct Waiting<'a>(&'a Mutex<Tabs>, IpAddr);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.lock().end_waiting(self.1);
    }
}

/// Answers `true` once nothing changes any more, or `false` at once if too many wait.
async fn await_end(
    State(state): State<Arc<ServerState>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
) -> Response {
    if state.tabs.lock().begin_waiting(peer.ip()) {
        let _waiting = Waiting(&state.tabs, peer.ip());
        let mut updates = state.history.updates();
        while updates.changed().await.is_ok() {}
    }
    typed("application/json", state.history.is_closed().to_string())
}

/// Checks access and adds the security headers.
async fn guard(State(state): State<Arc<ServerState>>, request: Request, next: Next) -> Response {
    // Not every request has a path.
    let name = request.uri().path().strip_prefix('/').filter(|name| !name.is_empty());
    let is_asset = name.is_some_and(|name| assets::named(name).is_some());
    let given = token_of(&request).map(|given| blake3::hash(given.as_bytes()));
    // Static files reveal nothing about the run.
    if !is_asset && (given.is_none() || given != state.token) {
        return (StatusCode::FORBIDDEN, NO_TOKEN).into_response();
    }
    add_security_headers(next.run(request).await)
}

pub(crate) fn add_security_headers(mut response: Response) -> Response {
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        (header::CACHE_CONTROL, "no-store, no-transform"),
        // Proxies would otherwise collect events and pass them on late.
        (HeaderName::from_static("x-accel-buffering"), "no"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// A parameter in an address, not decoded.
pub(crate) fn query_value<'a>(uri: &'a Uri, name: &str) -> Option<&'a str> {
    uri.query()?.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

/// Reads the token from the query or a header.
fn token_of(request: &Request) -> Option<&str> {
    let field = |name| request.headers().get(name)?.to_str().ok();
    query_value(request.uri(), "token")
        .or_else(|| field(TOKEN_HEADER))
        .or_else(|| field(header::AUTHORIZATION)?.strip_prefix("Bearer "))
}

fn typed(kind: &'static str, body: impl Into<Body>) -> Response {
    let headers: [(HeaderName, &str); 1] = [(header::CONTENT_TYPE, kind)];
    (headers, body.into()).into_response()
}

/// Streams past and future events. A reconnecting browser resumes after its last event.
async fn events(State(state): State<Arc<ServerState>>, uri: Uri, headers: HeaderMap) -> Response {
    let Ok(permit) = Arc::clone(&state.viewers).try_acquire_owned() else {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    };

    let last = headers.get("last-event-id").and_then(|id| id.to_str().ok()?.parse().ok());
    // A script cannot set that header on a new stream.
    let last = last.or_else(|| query_value(&uri, "after")?.parse().ok());
    let updates = state.history.updates();
    // A number from the future belongs to an earlier run at this address.
    let after = last.filter(|last| *last <= *updates.borrow()).unwrap_or(0);

    let viewer = Viewer { state, updates, after, _permit: permit };
    typed("text/event-stream", Body::from_stream(stream::unfold(viewer, Viewer::next)))
}

struct Viewer {
    state: Arc<ServerState>,
    updates: watch::Receiver<u64>,
    /// The number of the last event sent.
    after: u64,
    _permit: OwnedSemaphorePermit,
}

impl Viewer {
    /// The next chunk; `None` after the last event.
    async fn next(mut self) -> Option<(Result<Bytes, !>, Self)> {
        loop {
            self.updates.mark_unchanged();
            let lines = self.state.history.after(self.after);
            if self.state.history.is_of_earlier_run(self.after) {
                self.after = 0;
                return Some((Ok(Bytes::from_static(b"event: restart\ndata: {}\n\n")), self));
            }
            if let Some(last) = lines.last() {
                self.after = last.number;
                let text: String = lines
                    .iter()
                    .map(|line| format!("id: {}\ndata: {}\n\n", line.number, line.text))
                    .collect();
                return Some((Ok(Bytes::from(text)), self));
            }
            match timeout(KEEP_ALIVE, self.updates.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return None,
                Err(_) => return Some((Ok(Bytes::from_static(b": here\n\n")), self)),
            }
        }
    }
}

async fn log(State(state): State<Arc<ServerState>>) -> Response {
    typed("application/jsonl", history_body(state, "", |line| format!("{line}\n")))
}

async fn curves(State(state): State<Arc<ServerState>>) -> Response {
    typed("text/csv", history_body(state, CSV_HEAD, csv_rows))
}

/// Streams `head`, then each past event through `render`.
fn history_body(state: Arc<ServerState>, head: &'static str, render: fn(&str) -> String) -> Body {
    let events = stream::unfold((state, 0), move |(state, after)| async move {
        let lines = state.history.after(after);
        let after = lines.last()?.number;
        let text: String = lines.iter().map(|line| render(&line.text)).collect();
        Some((Ok::<_, !>(Bytes::from(text)), (state, after)))
    });
    let head = stream::iter([Ok(Bytes::from_static(head.as_bytes()))]);
    Body::from_stream(head.chain(events))
}

async fn metrics(State(state): State<Arc<ServerState>>) -> Response {
    let text = state.metrics.lock().text();
    typed("text/plain; version=0.0.4; charset=utf-8", text)
}

/// The header of losses and accuracies as CSV. Each row is one point, so all runs have the same columns.
pub(super) const CSV_HEAD: &str = "seconds,curve,at,value\n";

/// The fields of a layer in the event `goodness`, and the names of their curves.
const GOODNESS_CURVES: [(&str, &str); 3] = [
    ("positive", "positive goodness"),
    ("negative", "negative goodness"),
    ("dead_share", "dead share"),
];

/// The rows of an event in the log: the loss of a shard in a chapter, or the scores and the goodness after an epoch.
pub(super) fn csv_rows(line: &str) -> String {
    let Ok(event) = serde_json::from_str::<Value>(line) else { return String::new() };
    let seconds = event["at"].as_u64().unwrap_or(0) as f64 / 1e3;
    let row = |curve: &str, at: &Value, value: &Value| format!("{seconds},{curve},{at},{value}\n");
    match event["event"].as_str() {
        Some("chapter") => {
            row(&format!("loss of shard {}", event["shard"]), &event["chapter"], &event["loss"])
        }
        Some("eval") => [
            ("softmax_accuracy", "accuracy"),
            ("goodness_accuracy", "accuracy by goodness"),
            ("last_layer_accuracy", "accuracy of the last layer"),
        ]
        .iter()
        .filter(|(name, _)| event[name].is_number())
        .map(|(name, curve)| row(curve, &event["epoch"], &event[name]))
        .collect(),
        Some("goodness") => {
            let mut rows = String::new();
            for (at, layer) in event["layers"].as_array().into_iter().flatten().enumerate() {
                for (name, curve) in GOODNESS_CURVES {
                    if layer[name].is_number() {
                        rows +=
                            &row(&format!("{curve} of layer {at}"), &event["epoch"], &layer[name]);
                    }
                }
            }
            if event["threshold"].is_number() {
                rows += &row("threshold", &event["epoch"], &event["threshold"]);
            }
            rows
        }
        Some("metrics") => {
            let figures = event["metrics"].as_object().into_iter().flatten();
            figures.map(|(name, value)| row(name, &event["epoch"], value)).collect()
        }
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_point_is_a_row() {
        let loss = r#"{"at":1500,"event":"chapter","shard":2,"chapter":7,"loss":0.25,"peer":"ab"}"#;
        assert_eq!(csv_rows(loss), "1.5,loss of shard 2,7,0.25\n");
        let score = r#"{"at":2000,"event":"eval","epoch":3,"samples":10,"softmax_accuracy":0.9,"goodness_accuracy":0.8}"#;
        assert_eq!(csv_rows(score), "2,accuracy,3,0.9\n2,accuracy by goodness,3,0.8\n");
        let goodness = r#"{"at":0,"event":"goodness","epoch":1,"threshold":1.0,"layers":[{"positive":2.5,"negative":null,"dead_share":0.25}]}"#;
        let rows = "0,positive goodness of layer 0,1,2.5\n0,dead share of layer 0,1,0.25\n0,threshold,1,1.0\n";
        assert_eq!(csv_rows(goodness), rows);
        assert_eq!(csv_rows(r#"{"at":1,"event":"note","message":"eval"}"#) + &csv_rows("?"), "");
    }
}
