//! The backbone's file: reading it, and finding it in the cache.

use std::{fmt::Display, fs::File, io::Read as _, path::Path, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;
use safetensors::{Dtype, SafeTensors};

use super::{
    error::FeaturesError,
    hub_file::{HUB, HubFile, blob_of, compact_blob, weights_with_hash},
    loaded_networks,
};
use crate::{
    cache::models,
    data::{BackboneId, PHOTO_SIDE, rescaled},
    ff::{Fidelity, FrozenNetwork, Pretrained, ResNet, Tensor, Workers as _},
    spec::{is_usable, pretrained_of, weights_for},
    system::pool::Pool,
    text::{megabytes, shown, shown_path},
};

/// Characters shown of a tensor's name.
const MAX_SHOWN: usize = 100;

/// A pretrained network that turns photos into features, or two side by side.
#[derive(Debug)]
pub struct Backbone {
    id: BackboneId,
    networks: Vec<Arc<FrozenNetwork>>,
    /// The same weights, for [`Backbone::network`].
    resnet: Option<ResNet>,
}

/// The backbone that was used last. Copying its [`ResNet`] takes longer than a photo.
static LATEST: Mutex<Option<Arc<Backbone>>> = Mutex::new(None);

impl Backbone {
    /// Reads a ResNet-18 in timm's layout or a DINOv2 in that of `transformers`, and caches the file for models that need it.
    ///
    /// # Errors
    /// If it is not such a safetensors file, or cannot be cached.
    pub fn import(path: impl AsRef<Path>) -> Result<Arc<Self>, FeaturesError> {
        let path = path.as_ref();
        let wrong = |reason: String| FeaturesError::File { path: path.to_owned(), reason };
        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(BackboneId::MAX_BYTES).read_to_end(&mut bytes))
            .map_err(|error| {
                let names: Vec<&str> =
                    Pretrained::ALL.iter().map(|pretrained| pretrained.name).collect();
                wrong(format!(
                    "{error}; write {}, none, or the path of a safetensors file",
                    names.join(", ")
                ))
            })?;
        let pretrained = recognize(&bytes).map_err(wrong)?;
        let id = weights_for(pretrained, BackboneId::of(&bytes));
        let network =
            loaded_networks::find_or_load(&id, || parse(pretrained, &bytes).map_err(wrong))?;
        let backbone = Self::remembered(id, vec![network]);
        models::keep_model(blob_of(&backbone.id), &bytes).map_err(|error| {
            wrong(format!(
                "it cannot be cached ({error}); name a writable folder in XDG_CACHE_HOME"
            ))
        })?;
        Ok(backbone)
    }

    /// The backbone with this id, from the user's cache. Unused tensors are ignored, so that its models keep their answers.
    ///
    /// # Errors
    /// If it is not there.
    pub fn cached(id: &BackboneId) -> Result<Arc<Self>, FeaturesError> {
        let weights = id.weights();
        if let Some(latest) = LATEST.lock().clone().filter(|latest| latest.id == weights) {
            return Ok(latest);
        }
        let wrong = |reason| FeaturesError::File { path: id.hash().into(), reason };
        if !is_usable(&weights) {
            return Err(wrong(
                "this version does not know its network; install a newer one".into(),
            ));
        }
        let mut networks = Vec::new();
        for network in weights.networks() {
            // The advice has to name every file that is missing.
            let explain = |error| require_files(&weights).err().unwrap_or(error);
            networks.push(cached_network(&network).map_err(explain)?);
        }
        Ok(Self::remembered(weights, networks))
    }

    fn remembered(id: BackboneId, networks: Vec<Arc<FrozenNetwork>>) -> Arc<Self> {
        let resnet = networks.iter().find_map(|network| ResNet::of(network));
        let backbone = Arc::new(Self { id, networks, resnet });
        *LATEST.lock() = Some(Arc::clone(&backbone));
        backbone
    }

    /// The id of its file.
    #[must_use]
    pub fn id(&self) -> &BackboneId {
        &self.id
    }

    /// The layers of its ResNet-18.
    ///
    /// # Panics
    /// If it has none, as with `--features dinov2`.
    #[must_use]
    pub fn network(&self) -> &ResNet {
        self.resnet.as_ref().expect("the backbone has a ResNet-18")
    }

    pub(crate) fn frozen(&self) -> &[Arc<FrozenNetwork>] {
        &self.networks
    }

    /// As [`Backbone::features`], on all threads of a pool.
    pub(crate) fn features_on(&self, pool: &Pool, id: &BackboneId, photos: &[&[u8]]) -> Vec<u8> {
        // More parts than threads, so that fast cores do not wait for slow ones.
        let count = if pool.count() == 1 { 1 } else { 4 * pool.count() };
        let parts: Vec<_> = photos.chunks(photos.len().div_ceil(count).max(1)).collect();
        pool.map(&parts, |part| self.features(id, part)).concat()
    }

    /// The features of decoded photos, as `id` defines them.
    pub(crate) fn features(&self, id: &BackboneId, photos: &[&[u8]]) -> Vec<u8> {
        self.features_with(id, photos, Fidelity::Fast)
    }

    pub(crate) fn features_with(
        &self,
        id: &BackboneId,
        photos: &[&[u8]],
        fidelity: Fidelity,
    ) -> Vec<u8> {
        let mut rows = vec![Vec::new(); photos.len()];
        for (at, (network, frozen)) in id.networks().zip(&self.networks).enumerate() {
            let features = if at == 0 {
                features_of(frozen, &network, photos, fidelity)
            } else {
                let resized: Vec<_> = photos
                    .iter()
                    .map(|photo| rescaled(photo, id.frame(), network.frame()))
                    .collect();
                features_of(
                    frozen,
                    &network,
                    &resized.iter().map(Vec::as_slice).collect::<Vec<_>>(),
                    fidelity,
                )
            };
            rows.iter_mut().zip(features).for_each(|(row, features)| row.extend(features));
        }
        rows.concat()
    }
}

/// One network, from memory or else from the user's cache.
pub(super) fn cached_network(id: &BackboneId) -> Result<Arc<FrozenNetwork>, FeaturesError> {
    loaded_networks::find_or_load(id, || parse_cached(pretrained_of(id), id))
}

pub(super) fn parse_cached(
    pretrained: &'static Pretrained,
    id: &BackboneId,
) -> Result<FrozenNetwork, FeaturesError> {
    parse(pretrained, &weights_file(id)?)
        .map_err(|reason| FeaturesError::File { path: id.hash().into(), reason })
}

fn features_of(
    frozen: &FrozenNetwork,
    id: &BackboneId,
    photos: &[&[u8]],
    fidelity: Fidelity,
) -> Vec<Vec<u8>> {
    let side = id.frame().side();
    if id.is_last_stage_only() {
        return photos.iter().map(|photo| frozen.last_stage_features(photo, side)).collect();
    }
    // Small photos share their products, as far as their maps fit the processor's cache.
    let together = photos.chunks((PHOTO_SIDE * PHOTO_SIDE / (side * side)).max(1));
    together.flat_map(|photos| frozen.features_with(photos, side, fidelity)).collect()
}

pub(super) fn parse(
    pretrained: &'static Pretrained,
    bytes: &[u8],
) -> Result<FrozenNetwork, String> {
    let tensors = tensors_in(pretrained, bytes)?;
    FrozenNetwork::new(pretrained, pretrained.channels, &tensors)
        .map_err(|error| not_weights_for(pretrained, &error))
}

/// The floats and the signed bytes of a file. Batch normalisation also stores a long integer, which nothing needs.
pub(crate) fn tensors_in(pretrained: &Pretrained, bytes: &[u8]) -> Result<Vec<Tensor>, String> {
    let file =
        SafeTensors::deserialize(bytes).map_err(|error| not_weights_for(pretrained, &error))?;
    let tensors = file.iter().filter_map(|(name, view)| {
        let mut tensor =
            Tensor { name: name.to_owned(), shape: view.shape().to_vec(), data: Vec::new() };
        tensor.data = if view.dtype() == Dtype::I8 && tensor.holds_bytes() {
            view.data().iter().map(|byte| byte.cast_signed().into()).collect()
        } else {
            (view.dtype() == Dtype::F32).then(|| crate::ff::floats_from_bytes(view.data()))?
        };
        Some(tensor)
    });
    Ok(tensors.collect())
}

/// The network whose weights a file holds. The file must have no others: a deeper or richer variant has every tensor
/// of the network, and would silently give wrong features.
fn recognize(bytes: &[u8]) -> Result<&'static Pretrained, String> {
    let file = SafeTensors::deserialize(bytes)
        .map_err(|error| not_weights_for(Pretrained::DEFAULT, &error))?;
    let pretrained = Pretrained::recognize(|name| file.tensor(name).is_ok());
    let pretrained = pretrained.unwrap_or(Pretrained::DEFAULT);
    let floats = [Dtype::F16, Dtype::BF16, Dtype::F32, Dtype::F64, Dtype::F8_E4M3, Dtype::F8_E5M2];
    let names =
        file.iter().filter(|(_, view)| floats.contains(&view.dtype())).map(|(name, _)| name);
    let used = pretrained.tensor_names();
    let classifier = format!("{}.", pretrained.classifier);
    let is_expected = |name: &str| {
        used.iter().any(|used| used == name)
            || pretrained.unused.contains(&name)
            || name.starts_with(&classifier)
            || name.ends_with(".num_batches_tracked")
    };
    let unused: Vec<_> = names.filter(|name| !is_expected(name)).collect();
    let Some(first) = unused.iter().min() else { return Ok(pretrained) };
    let first: String = shown(first).chars().take(MAX_SHOWN).collect();
    let more =
        if unused.len() > 1 { format!(" and {} more", unused.len() - 1) } else { String::new() };
    let reason = format!("a {} has no use for its tensor {first}{more}", pretrained.title);
    Err(not_weights_for(pretrained, &reason))
}

fn not_weights_for(pretrained: &Pretrained, error: &dyn Display) -> String {
    let title = pretrained.title;
    let example = pretrained.weights.first().map_or(pretrained.name, |file| file.repository);
    format!("not a {title} as safetensors with 32-bit floats ({error}); name one like {example}")
}

/// The name under which users copy published weights into the cache by hand.
fn copied_name(id: &BackboneId) -> String {
    // Networks with the same weights share the file.
    let first = weights_with_hash(id.hash());
    format!("{}.safetensors", pretrained_of(first.as_ref().unwrap_or(id)).name)
}

/// The file of one network, if the cache has it.
pub(crate) fn cached_file(id: &BackboneId) -> Option<Bytes> {
    let copied = || models::read_verified(&models::model_path(&copied_name(id)).ok()?, blob_of(id));
    models::kept_model(blob_of(id)).or_else(copied)
}

/// That file, or else its compact form.
fn loadable_file(id: &BackboneId) -> Option<Bytes> {
    cached_file(id).or_else(|| models::kept_model(compact_blob(id)?))
}

fn is_loadable(id: &BackboneId) -> bool {
    let blobs = [Some(blob_of(id)), compact_blob(id)];
    blobs.into_iter().flatten().any(models::is_known_intact) || loadable_file(id).is_some()
}

/// As [`loadable_file`], with advice if it is missing.
pub(crate) fn weights_file(id: &BackboneId) -> Result<Bytes, FeaturesError> {
    loadable_file(id).ok_or_else(|| missing(&id.weights()))
}

/// Fails with advice if the cache lacks a network of this backbone.
pub(crate) fn require_files(id: &BackboneId) -> Result<(), FeaturesError> {
    if missing_networks(id).is_empty() { Ok(()) } else { Err(missing(&id.weights())) }
}

/// The networks of a backbone that the cache lacks.
pub(crate) fn missing_networks(id: &BackboneId) -> Vec<BackboneId> {
    let mut missing: Vec<_> =
        id.weights().networks().filter(|network| !is_loadable(network)).collect();
    // If two share their weights, the published file serves both.
    missing.sort_by_key(|network| compact_blob(network).is_some());
    missing.dedup_by_key(|network| blob_of(network));
    missing
}

fn shown_place(name: String) -> String {
    models::model_path(&name).map_or(name, |path| shown_path(&path))
}

/// The address on the hub and the place in the cache of each published file that is missing.
pub(crate) fn manual_downloads(id: &BackboneId) -> Vec<(String, String)> {
    let download = |id: &BackboneId| {
        HubFile::of(id).map(|file| (file.address(HUB, file.revision), shown_place(copied_name(id))))
    };
    missing_networks(id).iter().filter_map(download).collect()
}

fn missing(id: &BackboneId) -> FeaturesError {
    let copy = |id: &BackboneId| {
        let (what, place) = manual_downloads(id).pop().unwrap_or_else(|| {
            (
                "the file that --features named for the training".to_owned(),
                shown_place(id.hash().to_owned()),
            )
        });
        format!("{what} ({}) to {place}", megabytes(id.size()))
    };
    let copies: Vec<String> = missing_networks(id).iter().map(copy).collect();
    FeaturesError::Missing { id: id.clone(), advice: format!("copy {}", copies.join(" and ")) }
}
