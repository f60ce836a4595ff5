//! The backbone's file: reading it, and finding it in the cache.

use std::{
    fs::File,
    io::Read as _,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
};

use bytes::Bytes;
use ffp2p_proto::{BlobRef, Hash};
use safetensors::{Dtype, SafeTensors};

use super::error::FeaturesError;
use crate::{
    cache,
    data::{BackboneId, PHOTO_SIDE},
    ff::{ResNet, Tensor},
    spec::Features,
    text::{megabytes, shown_path},
};

/// The default backbone on the Hugging Face hub.
pub(crate) const HUB_REPOSITORY: &str = "timm/resnet18.a1_in1k";
pub(crate) const HUB_FILE: &str = "model.safetensors";
/// The name under which users copy it into the cache by hand.
const COPIED_NAME: &str = "resnet18.safetensors";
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
        let backbone = Self::parse(&bytes).map_err(wrong)?;
        cache::keep_model(blob_of(&backbone.id), &bytes).map_err(|error| {
            wrong(format!(
                "it cannot be cached ({error}); name a writable folder in XDG_CACHE_HOME"
            ))
        })?;
        Ok(backbone)
    }

    /// The backbone with this id, from the user's cache.
    ///
    /// # Errors
    /// If it is not there.
    pub fn cached(id: &BackboneId) -> Result<Arc<Self>, FeaturesError> {
        let latest = LATEST.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some(latest) = latest.filter(|it| it.id == *id) {
            return Ok(latest);
        }
        let file = cached_file(id).ok_or_else(|| missing(id))?;
        Self::parse(&file).map_err(|reason| FeaturesError::File { path: id.hash().into(), reason })
    }

    fn parse(bytes: &[u8]) -> Result<Arc<Self>, String> {
        let wrong = |error: String| {
            format!(
                "not a ResNet-18 as safetensors with 32-bit floats ({error}); name one like {HUB_REPOSITORY}"
            )
        };
        let file = SafeTensors::deserialize(bytes).map_err(|error| wrong(error.to_string()))?;
        // Batch normalisation also stores an integer, which inference does not need.
        let tensors =
            file.iter().filter(|(_, view)| view.dtype() == Dtype::F32).map(|(name, view)| {
                let data =
                    view.data().as_chunks().0.iter().copied().map(f32::from_le_bytes).collect();
                Tensor { name: name.to_owned(), shape: view.shape().to_vec(), data }
            });
        // A ResNet-34 has every tensor of a ResNet-18, and would silently lose its other blocks.
        if file.names().iter().any(|name| name.starts_with("layer1.2.")) {
            return Err(wrong("it has more blocks".to_owned()));
        }
        let network = ResNet::from_tensors(&tensors.collect::<Vec<_>>());
        let network = network.map_err(|error| wrong(error.to_string()))?;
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
}

/// The backbone that `--features` names. A hash names a file in the cache.
pub(crate) fn resolve(features: &Features) -> Result<Option<BackboneId>, FeaturesError> {
    let path = match features {
        Features::None => return Ok(None),
        Features::Resnet18 => return Ok(Some(BackboneId::resnet18())),
        Features::File(path) => path,
    };
    let hash = path.to_str().filter(|name| Hash::from_hex(name).is_some());
    let cached = hash.and_then(|hash| cache::model_path(hash).ok()).filter(|it| it.exists());
    Ok(Some(Backbone::import(cached.as_ref().unwrap_or(path))?.id.clone()))
}

pub(crate) fn blob_of(id: &BackboneId) -> BlobRef {
    BlobRef { hash: Hash::from_hex(id.hash()).unwrap_or(Hash([0; 32])), size: id.size() }
}

/// The backbone's file, if the cache has it.
pub(crate) fn cached_file(id: &BackboneId) -> Option<Bytes> {
    let copied = || cache::read_verified(&cache::model_path(COPIED_NAME).ok()?, blob_of(id));
    cache::kept_model(blob_of(id)).or_else(copied)
}

fn missing(id: &BackboneId) -> FeaturesError {
    let (what, name) = match id.is_resnet18() {
        true => (
            format!("https://huggingface.co/{HUB_REPOSITORY}/resolve/main/{HUB_FILE}"),
            COPIED_NAME,
        ),
        false => ("the file that --features named for the training".to_owned(), id.hash()),
    };
    let place = cache::model_path(name).map_or_else(|_| name.to_owned(), |it| shown_path(&it));
    let advice = format!("copy {what} ({}) to {place}", megabytes(id.size()));
    FeaturesError::Missing { id: id.clone(), advice }
}
