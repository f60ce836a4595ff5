//! Hands a model to the helpers that compute its answers.
//!
//! Rule: a helper has it only in memory. Pretrained networks are cached, as for any job.

use std::{io, path::Path};

use bytes::Bytes;
use ffp2p_net::{BlobSource, Config, RunInfo};
use ffp2p_proto::{BlobRef, Hash};
use tokio::task::spawn_blocking;

use crate::{
    backbone::missing_networks,
    data::memory,
    env::Env,
    events::EventSink,
    model::{Model, bulk::Inference},
    node::sharing::{Patience, ServedWeights, fetch_to_memory, fetch_weights},
    text::megabytes,
};

/// A larger model is not shared.
const MAX_MODEL_BYTES: u64 = 1 << 30;
/// The file, its tensors and its network are in memory together.
const COPIES: u64 = 3;

fn check_size(bytes: u64) -> io::Result<()> {
    if bytes > MAX_MODEL_BYTES {
        return Err(io::Error::other(format!(
            "the model has more than {}",
            megabytes(MAX_MODEL_BYTES)
        )));
    }
    Ok(())
}

/// A model's file, and its pretrained networks.
#[derive(Debug)]
pub(crate) struct ServedModel {
    blob: BlobRef,
    file: Bytes,
    weights: ServedWeights,
}

impl ServedModel {
    pub(crate) fn new(env: &Env, model: &Model) -> io::Result<Self> {
        let file = Bytes::from(model.to_file()?);
        let blob = BlobRef { hash: Hash::of(&file), size: file.len() as u64 };
        check_size(blob.size)?;
        Ok(Self {
            blob,
            file,
            weights: ServedWeights::from_networks(env, model.pretrained_networks().into_iter()),
        })
    }

    pub(crate) fn blob(&self) -> BlobRef {
        self.blob
    }
}

impl BlobSource for ServedModel {
    fn get(&self, hash: &Hash) -> Option<Bytes> {
        if *hash == self.blob.hash { Some(self.file.clone()) } else { self.weights.get(hash) }
    }
}

/// Fetches and loads the model of the `job`'s owner. An error says why this machine cannot help.
pub(super) async fn load(
    env: &Env,
    job: &RunInfo,
    blob: BlobRef,
    is_fast: bool,
    network: &Config,
    sink: &mut dyn EventSink,
) -> Result<Inference, Box<dyn std::error::Error>> {
    check_size(blob.size)?;
    memory::require(COPIES * blob.size)?;
    let file = fetch_to_memory(env, job.clone(), blob, network, sink).await?;
    let model = spawn_blocking(move || Model::read(Path::new("the model"), &file)).await??;
    let missing =
        Vec::from_iter(model.pretrained_networks().iter().flat_map(|id| missing_networks(env, id)));
    fetch_weights(env, job, &missing, network, Patience::WhileOffered, sink).await;
    let env = env.clone();
    Ok(spawn_blocking(move || Inference::new(&env, model.into(), is_fast)).await??)
}
