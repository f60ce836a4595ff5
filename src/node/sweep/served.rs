//! What a member serves: the plan, the inputs, checkpoints and records.

use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use ffp2p_net::{BlobSource, cut, index_of};
use ffp2p_proto::{BlobRef, Hash, NodeId};

use super::{messages::Question, shared::Shared};
use crate::{cache::models::kept_model, node::sharing::Serving, system::activity::note_transfer};

/// The blobs of a member.
#[derive(Default)]
pub(super) struct Served(OnceLock<Weak<Shared>>);

impl Served {
    /// The node has to exist before its member, whose id it gives.
    pub(super) fn serve(&self, shared: &Arc<Shared>) {
        self.0.get_or_init(|| Arc::downgrade(shared));
    }

    fn shared(&self) -> Option<Arc<Shared>> {
        self.0.get()?.upgrade()
    }

    fn ask_inputs<T>(&self, hash: &Hash, ask: impl FnOnce(&Serving) -> Option<T>) -> Option<T> {
        let inputs = self.shared()?.inputs()?;
        ask(inputs.serving(hash)?)
    }
}

impl BlobSource for Served {
    fn get(&self, hash: &Hash) -> Option<Bytes> {
        let Shared { env, plan, quick_file, .. } = &*self.shared()?;
        if *hash == plan.blob().hash {
            return Some(plan.file().clone());
        }
        let quick = plan.runs().iter().find_map(|run| run.quick.filter(|it| it.hash == *hash))?;
        // A peer asks for one file in many parts.
        let mut last = quick_file.lock();
        if last.as_ref().is_none_or(|(name, _)| name != hash) {
            *last = Some((*hash, kept_model(env, quick)?));
        }
        last.as_ref().map(|(_, file)| file.clone())
    }

    fn part(&self, hash: &Hash, offset: u64, len: u32) -> Option<Bytes> {
        let of_inputs = || self.ask_inputs(hash, |serving| serving.part(hash, offset, len));
        let of_file = || cut(&self.get(hash)?, offset, len);
        self.shared()?.shelf.part(hash, offset, len).or_else(of_file).or_else(of_inputs)
    }

    fn index(&self, file: BlobRef) -> Option<Bytes> {
        if let Some(question) = Question::of(file) {
            return answer(&*self.shared()?, question);
        }
        self.ask_inputs(&file.hash, |serving| serving.index(file)).or_else(|| {
            self.get(&file.hash)?;
            index_of(file.size, |offset, len| self.part(&file.hash, offset, len))
        })
    }

    fn image_width(&self, hash: &Hash) -> Option<usize> {
        self.ask_inputs(hash, |serving| serving.image_width(hash))
    }

    fn on_served(&self, _: &Hash, _: NodeId) {
        note_transfer();
    }
}

fn answer(shared: &Shared, question: Question) -> Option<Bytes> {
    let json = match question {
        Question::Record(id) => serde_json::to_vec(&shared.state().record(id)?),
        Question::Parcel(run) if shared.plan.numbers().contains(&run) => {
            serde_json::to_vec(&shared.shelf.lend(run)?)
        }
        Question::Parcel(_) => return None,
    };
    json.ok().map(Bytes::from)
}
