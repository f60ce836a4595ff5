//! The backbone's file: reading it, and finding it in the cache.

use std::{fmt::Display, fs::File, io::Read as _, path::Path, sync::Arc};

use bytes::Bytes;
use ffp2p_proto::Hash;
use parking_lot::Mutex;
use safetensors::{Dtype, SafeTensors};

use super::{
    error::FeaturesError,
    hub_file::{HUB, HubFile, blob_of, weights_with_hash},
};
use crate::{
    cache::models,
    data::{BackboneId, PHOTO_SIDE},
    ff::{FrozenNetwork, Pretrained, ResNet, Tensor},
    spec::{Features, further_network, pretrained_of, published_weights, weights_for},
    text::{megabytes, shown, shown_path},
};

/// Characters shown of a tensor's name.
const MAX_SHOWN: usize = 100;

/// A pretrained network that turns photos into features.
#[derive(Debug)]
pub struct Backbone {
    id: BackboneId,
    frozen: FrozenNetwork,
    /// The same weights, for [`Backbone::network`].
    resnet: Option<ResNet>,
}

/// The backbone that was used last. Loading one takes longer than a photo.
static LATEST: Mutex<Option<Arc<Backbone>>> = Mutex::new(None);

impl Backbone {
    /// Reads weights in timm's or torchvision's layout, and caches the file for models that need it.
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
        let backbone = Self::parse(pretrained, &bytes).map_err(wrong)?;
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
        let latest = LATEST.lock().clone();
        if let Some(latest) = latest.filter(|latest| latest.id == id.weights()) {
            return Ok(latest);
        }
        let file = weights_file(id)?;
        let wrong = |reason| FeaturesError::File { path: id.hash().into(), reason };
        if id.architecture().is_some_and(|name| further_network(name).is_none()) {
            return Err(wrong(
                "this version does not know its network; install a newer one".into(),
            ));
        }
        Self::parse(pretrained_of(id), &file).map_err(wrong)
    }

    fn parse(pretrained: &'static Pretrained, bytes: &[u8]) -> Result<Arc<Self>, String> {
        let tensors = tensors_in(pretrained, bytes)?;
        let frozen = FrozenNetwork::new(pretrained, pretrained.channels, &tensors)
            .map_err(|error| not_weights_for(pretrained, &error))?;
        let id = weights_for(pretrained, BackboneId::of(bytes));
        let backbone = Arc::new(Self { id, resnet: ResNet::of(&frozen), frozen });
        *LATEST.lock() = Some(Arc::clone(&backbone));
        Ok(backbone)
    }

    /// The id of its file.
    #[must_use]
    pub fn id(&self) -> &BackboneId {
        &self.id
    }

    /// Its layers.
    ///
    /// # Panics
    /// If it is no ResNet-18. This version knows no other network.
    #[must_use]
    pub fn network(&self) -> &ResNet {
        self.resnet.as_ref().expect("the backbone is a ResNet-18")
    }

    pub(crate) fn frozen(&self) -> &FrozenNetwork {
        &self.frozen
    }

    /// The features of decoded photos, as `id` defines them.
    pub(crate) fn features(&self, id: &BackboneId, photos: &[&[u8]]) -> Vec<u8> {
        let Some(side) = id.side() else {
            let features = |photo: &&[u8]| self.frozen.last_stage_features(photo, PHOTO_SIDE);
            return photos.iter().flat_map(features).collect();
        };
        // Small photos share their products, as far as their maps fit the processor's cache.
        let together = photos.chunks((PHOTO_SIDE * PHOTO_SIDE / (side * side)).max(1));
        together.flat_map(|photos| self.frozen.features(photos, side).concat()).collect()
    }
}

/// The floating-point tensors of a file. Batch normalisation also stores an integer, which nothing needs.
pub(crate) fn tensors_in(pretrained: &Pretrained, bytes: &[u8]) -> Result<Vec<Tensor>, String> {
    let file =
        SafeTensors::deserialize(bytes).map_err(|error| not_weights_for(pretrained, &error))?;
    let tensors = file.iter().filter(|(_, view)| view.dtype() == Dtype::F32).map(|(name, view)| {
        let data = view.data().as_chunks().0.iter().copied().map(f32::from_le_bytes).collect();
        Tensor { name: name.to_owned(), shape: view.shape().to_vec(), data }
    });
    Ok(tensors.collect())
}

/// Whether the weights of version 0.2.0 may stand in for the default ones, if only they are in the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fallback {
    Allowed,
    Refused,
}

/// The weights that `--features` names. A hash names a file in the cache.
pub(crate) fn resolve(
    features: &Features,
    fallback: Fallback,
) -> Result<Option<BackboneId>, FeaturesError> {
    let path = match features {
        Features::None => return Ok(None),
        Features::Resnet18 => return Ok(Some(default_weights(fallback))),
        Features::File(path) => path,
    };
    if let Some(pretrained) = path.to_str().and_then(further_network) {
        return Ok(published_weights(pretrained).next());
    }
    let hash = path.to_str().filter(|name| Hash::from_hex(name).is_some());
    if let Some(id) = hash.and_then(weights_with_hash) {
        return Ok(Some(id));
    }
    let cached = hash.and_then(|hash| models::model_path(hash).ok()).filter(|path| path.exists());
    Ok(Some(Backbone::import(cached.as_ref().unwrap_or(path))?.id.clone()))
}

pub(crate) fn default_weights(fallback: Fallback) -> BackboneId {
    let best = BackboneId::torchvision();
    let earlier = BackboneId::resnet18();
    let falls_back = fallback == Fallback::Allowed
        && cached_file(&best).is_none()
        && cached_file(&earlier).is_some();
    if falls_back { earlier } else { best }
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
    format!("{}.safetensors", pretrained_of(id).name)
}

/// The backbone's file, if the cache has it.
pub(crate) fn cached_file(id: &BackboneId) -> Option<Bytes> {
    let copied = || models::read_verified(&models::model_path(&copied_name(id)).ok()?, blob_of(id));
    models::kept_model(blob_of(id)).or_else(copied)
}

/// As [`cached_file`], with advice if it is missing.
pub(crate) fn weights_file(id: &BackboneId) -> Result<Bytes, FeaturesError> {
    cached_file(id).ok_or_else(|| missing(&id.weights()))
}

fn missing(id: &BackboneId) -> FeaturesError {
    let (what, name) = match HubFile::of(id) {
        Some(file) => (file.address(HUB, file.revision), copied_name(id)),
        None => {
            ("the file that --features named for the training".to_owned(), id.hash().to_owned())
        }
    };
    let place = models::model_path(&name).map_or(name, |path| shown_path(&path));
    let advice = format!("copy {what} ({}) to {place}", megabytes(id.size()));
    FeaturesError::Missing { id: id.clone(), advice }
}
