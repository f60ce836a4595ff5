//! The dashboard's routes for the model of a complete run: its file, and its answer for a picture.
//!
//! Rule: the model comes from this machine's stores, never from a path in a log.

use std::sync::Arc;

use axum::{
    body::Bytes,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse as _, Response},
};
use parking_lot::Mutex;
use serde_json::json;

use crate::{
    env::Env,
    events::Event,
    model::{AnswerForm, Model, Which},
    store::kept::{assembly::assemble, listing::kept_runs},
};

#[derive(Debug, Default)]
pub(super) struct RunResult {
    /// The latest run's id, and its model's hash once it is complete.
    named: Mutex<(String, Option<String>)>,
    /// The latest model, with its hash. The lock also makes requests take turns.
    loaded: Mutex<Option<(String, Model)>>,
}

impl RunResult {
    pub(super) fn add(&self, event: &Event) {
        if let Event::Ready { run, .. } = event {
            *self.named.lock() = (run.clone(), None);
        } else if let Event::Done { model, .. } = event {
            self.named.lock().1 = Some(model.clone());
        }
    }

    /// Answers with the run's model; `None` if it is not kept here.
    async fn with_model(
        self: Arc<Self>,
        answer: impl FnOnce(&Model) -> Response + Send + 'static,
    ) -> Option<Response> {
        let work = tokio::task::spawn_blocking(move || {
            let (id, hash) = self.named.lock().clone();
            let hash = hash?;
            let mut loaded = self.loaded.lock();
            if loaded.as_ref().is_none_or(|(own, _)| *own != hash) {
                let env = Env::process();
                let run = kept_runs(env).into_iter().find(|run| run.id().to_string() == id)?;
                let (model, _) = assemble(env, &run.spec, &run.stores, true, Which::Best).ok()?;
                *loaded = (model.hash().to_string() == hash).then_some((hash, model));
            }
            loaded.as_ref().map(|(_, model)| answer(model))
        });
        work.await.ok().flatten()
    }

    /// What the model reads, or `null`.
    pub(super) async fn describe(self: Arc<Self>) -> Response {
        let answer = self.with_model(|Model { spec, .. }| {
            let reads = match spec.form.frame() {
                None if spec.form.height == 1 => "rows",
                None if spec.background().in_words().is_some() => "drawings",
                _ => "photos",
            };
            json!({ "reads": reads }).to_string().into_response()
        });
        answer.await.unwrap_or_else(|| "null".into_response())
    }

    pub(super) async fn download(self: Arc<Self>) -> Response {
        let file = self.with_model(|model| {
            model.to_file().map_err(|_| StatusCode::INTERNAL_SERVER_ERROR).into_response()
        });
        file.await.ok_or(StatusCode::NOT_FOUND).into_response()
    }

    pub(super) async fn predict(self: Arc<Self>, headers: HeaderMap, picture: Bytes) -> Response {
        // Other websites cannot send this type without asking first.
        if headers.get(header::CONTENT_TYPE).is_none_or(|kind| kind != "application/octet-stream") {
            return (
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "send the picture as application/octet-stream",
            )
                .into_response();
        }

        let answer =
            self.with_model(move |model| match model.predict_encoded("this file", &picture) {
                Ok(found) if !model.spec.target().is_class() => {
                    let answer = AnswerForm::new(&model.spec, None).in_words((&found).into());
                    json!({ "answer": answer }).to_string().into_response()
                }
                Ok(found) => json!({ "class": found.class, "probability": found.confidence() })
                    .to_string()
                    .into_response(),
                Err(error) => (StatusCode::BAD_REQUEST, error.to_string()).into_response(),
            });
        answer.await.ok_or(StatusCode::NOT_FOUND).into_response()
    }
}
