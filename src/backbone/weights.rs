//! The backbone's file: reading it, and finding it in the cache.

use std::{
    fmt::Display,
    fs::File,
    io::Read as _,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
};

use bytes::Bytes;
use ffp2p_proto::Hash;
use safetensors::{Dtype, SafeTensors};

use super::{
    error::FeaturesError,
    hub_file::{HUB, HUB_REPOSITORY, HubFile, blob_of, weights_with_hash},
};
use crate::{
    cache::models,
    data::{BackboneId, PHOTO_SIDE},
    ff::{ResNet, Tensor},
    spec::Features,
    text::{megabytes, shown, shown_path},
};

/// The name under which users copy it into the cache by hand.
const COPIED_NAME: &str = "resnet18.safetensors";
/// Characters shown of a tensor's name.
const MAX_SHOWN: usize = 100;
const _: () = assert!(PHOTO_SIDE == ResNet::INPUT.height);

/// A pretrained network that turns photos into features.
#[derive(Debug)]
pub struct Backbone {
    id: BackboneId,
    network: ResNet,
}

/// The backbone that was used last. Loading one takes longer than a photo.
static LATEST: Mutex<Option<Arc<Backbone>>> = Mutex::new(None);

impl Backbone {
    /// Reads a ResNet-18 in timm's or torchvision's layout, and caches the file for models that need it.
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
                wrong(format!("{error}; write resnet18, none, or the path of a safetensors file"))
            })?;
        check_all_used(&bytes).map_err(wrong)?;
        let backbone = Self::parse(&bytes).map_err(wrong)?;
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
        let latest = LATEST.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some(latest) = latest.filter(|it| it.id == id.weights()) {
            return Ok(latest);
        }
        let file = weights_file(id)?;
        Self::parse(&file).map_err(|reason| FeaturesError::File { path: id.hash().into(), reason })
    }

    fn parse(bytes: &[u8]) -> Result<Arc<Self>, String> {
        let network = ResNet::from_tensors(&tensors_in(bytes)?);
        let network = network.map_err(|error| not_a_resnet(&error))?;
        let backbone = Arc::new(Self { id: BackboneId::of(bytes), network });
        *LATEST.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::clone(&backbone));
        Ok(backbone)
    }

    /// The id of its file.
    #[must_use]
    pub fn id(&self) -> &BackboneId {
        &self.id
    }

    /// Its layers.
    #[must_use]
    pub fn network(&self) -> &ResNet {
        &self.network
    }

    /// The features of decoded photos, as `id` defines them.
    pub(crate) fn features(&self, id: &BackboneId, photos: &[&[u8]]) -> Vec<u8> {
        let Some(side) = id.side() else {
            return photos.iter().flat_map(|photo| self.network.features(photo)).collect();
        };
        // Small photos share their products, as far as their maps fit the processor's cache.
        let together = photos.chunks((PHOTO_SIDE * PHOTO_SIDE / (side * side)).max(1));
        together.flat_map(|photos| self.network.stage_features(photos, side).concat()).collect()
    }
}

/// The floating-point tensors of a file. Batch normalisation also stores an integer, which nothing needs.
pub(crate) fn tensors_in(bytes: &[u8]) -> Result<Vec<Tensor>, String> {
    let file = SafeTensors::deserialize(bytes).map_err(|error| not_a_resnet(&error))?;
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
    let hash = path.to_str().filter(|name| Hash::from_hex(name).is_some());
    if let Some(id) = hash.and_then(weights_with_hash) {
        return Ok(Some(id));
    }
    let cached = hash.and_then(|hash| models::model_path(hash).ok()).filter(|it| it.exists());
    Ok(Some(Backbone::import(cached.as_ref().unwrap_or(path))?.id.clone()))
}

pub(crate) fn default_weights(fallback: Fallback) -> BackboneId {
    let (best, earlier) = (BackboneId::torchvision(), BackboneId::resnet18());
    let falls_back = fallback == Fallback::Allowed
        && cached_file(&best).is_none()
        && cached_file(&earlier).is_some();
    if falls_back { earlier } else { best }
}

/// Whether a ResNet-18 without its classifier has a tensor of this name.
fn is_used(name: &str) -> bool {
    let Some((module, part)) = name.rsplit_once('.') else { return false };
    let is_in = |convolution: &str, norm: &str| {
        module == convolution && part == "weight"
            || module == norm && ["weight", "bias", "running_mean", "running_var"].contains(&part)
    };
    let is_in_block = |at: usize| {
        let named = |name: &str| format!("layer{}.{}.{name}", at / 2 + 1, at % 2);
        let pairs = [["conv1", "bn1"], ["conv2", "bn2"], ["downsample.0", "downsample.1"]];
        let has_shortcut = [2, 4, 6].contains(&at);
        pairs.iter().take(2 + usize::from(has_shortcut)).any(|[a, b]| is_in(&named(a), &named(b)))
    };
    is_in("conv1", "bn1") || (0..8).any(is_in_block)
}

/// A ResNet-34 or an SE-ResNet-18 has every tensor of a ResNet-18, and would silently give wrong features.
fn check_all_used(bytes: &[u8]) -> Result<(), String> {
    let file = SafeTensors::deserialize(bytes).map_err(|error| not_a_resnet(&error))?;
    let floats = [Dtype::F16, Dtype::BF16, Dtype::F32, Dtype::F64, Dtype::F8_E4M3, Dtype::F8_E5M2];
    let names =
        file.iter().filter(|(_, view)| floats.contains(&view.dtype())).map(|(name, _)| name);
    let is_spare = |name: &str| name.starts_with("fc.") || name.ends_with(".num_batches_tracked");
    let unused: Vec<_> = names.filter(|name| !is_spare(name) && !is_used(name)).collect();
    let Some(first) = unused.iter().min() else { return Ok(()) };
    let first: String = shown(first).chars().take(MAX_SHOWN).collect();
    let more =
        if unused.len() > 1 { format!(" and {} more", unused.len() - 1) } else { String::new() };
    Err(not_a_resnet(&format!("a ResNet-18 has no use for its tensor {first}{more}")))
}

fn not_a_resnet(error: &dyn Display) -> String {
    format!(
        "not a ResNet-18 as safetensors with 32-bit floats ({error}); name one like {HUB_REPOSITORY}"
    )
}

/// The backbone's file, if the cache has it.
pub(crate) fn cached_file(id: &BackboneId) -> Option<Bytes> {
    let copied = || models::read_verified(&models::model_path(COPIED_NAME).ok()?, blob_of(id));
    models::kept_model(blob_of(id)).or_else(copied)
}

/// As [`cached_file`], with advice if it is missing.
pub(crate) fn weights_file(id: &BackboneId) -> Result<Bytes, FeaturesError> {
    cached_file(id).ok_or_else(|| missing(&id.weights()))
}

fn missing(id: &BackboneId) -> FeaturesError {
    let (what, name) = match HubFile::of(id) {
        Some(file) => (file.address(HUB, file.revision), COPIED_NAME),
        None => ("the file that --features named for the training".to_owned(), id.hash()),
    };
    let place = models::model_path(name).map_or_else(|_| name.to_owned(), |it| shown_path(&it));
    let advice = format!("copy {what} ({}) to {place}", megabytes(id.size()));
    FeaturesError::Missing { id: id.clone(), advice }
}
