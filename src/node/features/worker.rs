//! Computes the pieces that a helper has fetched, one at a time.

use std::sync::Arc;

use ffp2p_net::Handle;
use ffp2p_proto::{BlobRef, Hash};
use tokio::{sync::watch, task::JoinSet};

use super::{OwnerState, pieces::Pieces, post};
use crate::{
    backbone::{Extractor, FeaturesError, Round},
    data::{BackboneId, counted},
    env::Env,
    events::{EventSink, NoteKind, notes::WaitReporter},
    model::bulk::Inference,
    spec::is_usable_extractor,
    system::{activity::Working, pool::Pool},
};

/// Gives the results of some inputs, one after the other.
type Compute = dyn Fn(&Pool, &[&[u8]]) -> Vec<u8> + Send + Sync;

/// A round whose networks are loaded.
#[derive(Clone)]
pub(super) struct Work {
    round: Round,
    compute: Arc<Compute>,
}

impl Work {
    pub(super) fn for_features(env: &Env, id: &BackboneId) -> Result<Self, FeaturesError> {
        let network = Extractor::cached(env, id)?;
        let id = id.clone();
        Ok(Self {
            round: Round::for_features(&id),
            compute: Arc::new(move |pool, inputs| network.features_on(pool, &id, inputs)),
        })
    }

    pub(super) fn for_answers(env: &Env, inference: Inference, model: BlobRef) -> Self {
        let env = env.clone();
        Self {
            round: inference.round(model),
            compute: Arc::new(move |pool, inputs| inference.answer(&env, pool, inputs)),
        }
    }
}

#[derive(Clone)]
pub(super) struct Worker {
    env: Env,
    work: Work,
    pool: Arc<Pool>,
    pieces: Arc<Pieces>,
}

impl Worker {
    pub(super) fn new(env: &Env, work: Work, pool: Arc<Pool>, pieces: Arc<Pieces>) -> Self {
        Self { env: env.clone(), work, pool, pieces }
    }

    /// Runs until the owner has ended or gone.
    pub(super) async fn run(
        mut self,
        net: &Handle,
        mut states: watch::Receiver<Option<OwnerState>>,
        sink: &mut dyn EventSink,
    ) {
        let noun = self.work.round.format.noun();
        let results = self.work.round.task.results_noun();
        let mut computing = JoinSet::new();
        let mut photos = 0;
        let mut has_begun = false;
        let mut notes = WaitReporter::default();
        let _working = Working::new();
        loop {
            let state = states.borrow_and_update().clone();
            // A result that is still being computed must not pass for one of the next round.
            if computing.is_empty()
                && let Some(id) = state.as_ref().and_then(OwnerState::backbone)
            {
                self.follow_round(id);
            }

            let round = &self.work.round;
            let leased = state
                .filter(|state| state.task.as_ref() == Some(&round.task))
                .map(|state| state.pieces(round.format))
                .unwrap_or_default();
            self.pieces.renew(&leased);
            post(net, &self.pieces.state(&round.task));
            if computing.is_empty()
                && let Some((piece, inputs)) = self.pieces.begin()
            {
                has_begun = true;
                let worker = self.clone();
                computing.spawn_blocking(move || worker.compute(piece, &inputs));
            }

            let task = if has_begun {
                format!("computing the {results} of some of its {noun}s")
            } else {
                format!("ready to compute {results}; waiting for its {noun}s")
            };
            notes.update(sink, Some(task));
            tokio::select! {
                changed = states.changed() => if changed.is_err() {
                    break;
                },
                Some(Ok(count)) = computing.join_next() => photos += count,
                () = self.pieces.next_arrival() => {}
            }
        }

        let message = format!("this machine computed the {results} of {}", counted(photos, noun));
        sink.on_note(NoteKind::Routine, &message);
    }

    fn follow_round(&mut self, id: &BackboneId) {
        let Some(own) = self.work.round.task.backbone() else { return };
        let is_loaded = |network| own.weights().networks().any(|loaded| loaded == network);
        if id != own
            && is_usable_extractor(id)
            && id.weights().networks().all(is_loaded)
            && let Ok(work) = Work::for_features(&self.env, id)
        {
            self.work = work;
            self.pieces.renew(&[]);
        }
    }

    fn compute(&self, piece: Hash, inputs: &[u8]) -> usize {
        let photos = self.work.round.format.split(inputs);
        let features = self.pool.inside(|| (self.work.compute)(&self.pool, &photos));
        self.pieces.finish(piece, features.into());
        photos.len()
    }
}
