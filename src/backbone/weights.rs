//! The backbone's file: reading it, finding it in the cache, and its compact form.

use std::{fmt::Display, path::Path, sync::Arc};

use bytes::Bytes;
use ffp2p_proto::BlobRef;
#[cfg(feature = "net")]
use ffp2p_proto::Hash;
use safetensors::{Dtype, SafeTensors, tensor::TensorView};

#[cfg(feature = "net")]
use super::encoders::quantized_file::TensorWriter;
use super::{
    encoders::{
        config::CONFIG,
        error::{ImportError, excerpt},
        folder::ModelFolder,
        quantized_file::{Description, description_in, id_of},
        tensor_index::WEIGHTS,
    },
    error::FeaturesError,
    hub_file::{HUB, HubFile, blob_of, compact_blob, weights_with_hash},
    loaded_networks,
};
use crate::{
    cache::{files::read_at_most, models},
    data::{BackboneId, PHOTO_SIDE, memory, rescaled},
    env::Env,
    ff::{Fidelity, FrozenNetwork, NumberFormat, Pretrained, ResNet, Tensor, Workers as _},
    spec::{Spec, is_usable, origin_of, pretrained_of, text_description, weights_for},
    system::pool::Pool,
    text::{megabytes, shown_path},
};

pub(super) const OTHER_NETWORK: &str =
    "the file is not the network that the run describes; start the run again";

const NAME_ITS_FOLDER: &str =
    "for another transformer, name its repository, or its folder with config.json";

/// A pretrained network that turns photos into features, or two side by side.
#[derive(Debug)]
pub struct Backbone {
    id: BackboneId,
    networks: Vec<Arc<FrozenNetwork>>,
    /// A copy of the ResNet-18 among the networks, for [`Backbone::network`].
    resnet: Option<ResNet>,
}

impl Backbone {
    /// Reads a folder of `transformers` with a DINOv2, ViT or SigLIP, or the file of a ResNet-18 or of the small DINOv2.
    /// It caches the weights for models that need them.
    ///
    /// # Errors
    /// If it is no such network, or cannot be cached.
    pub fn import(path: impl AsRef<Path>) -> Result<Arc<Self>, FeaturesError> {
        Self::cached(&import(Env::process(), path.as_ref())?)
    }

    /// The backbone with this id, from the user's cache. Unused tensors are ignored, so that its models keep their answers.
    ///
    /// # Errors
    /// If it is not there.
    pub fn cached(id: &BackboneId) -> Result<Arc<Self>, FeaturesError> {
        Self::cached_in(Env::process(), id)
    }

    pub(crate) fn cached_in(env: &Env, id: &BackboneId) -> Result<Arc<Self>, FeaturesError> {
        // Copying its `ResNet` takes longer than a photo.
        env.loaded().backbone.latest_or_load(id.weights(), || Self::load(env, id))
    }

    fn load(env: &Env, id: &BackboneId) -> Result<Self, FeaturesError> {
        let weights = id.weights();
        if text_description(id).is_some() {
            return Err(FeaturesError::NoTexts);
        }
        if !is_usable(&weights) {
            let reason = "this version does not know its network; install a newer one".into();
            return Err(FeaturesError::File { path: id.hash().into(), reason });
        }
        loaded_networks::check_memory(env, &weights)?;
        let mut networks = Vec::new();
        for network in weights.networks() {
            // The advice has to name every file that is missing.
            networks.push(
                cached_network(env, &network)
                    .map_err(|error| require_files(env, &weights).err().unwrap_or(error))?,
            );
        }
        let resnet = networks.iter().find_map(|network| ResNet::of(network));
        Ok(Self { id: weights, networks, resnet })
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

    /// The features of decoded photos, computed on all threads of a pool.
    pub(crate) fn features_on(&self, pool: &Pool, id: &BackboneId, photos: &[&[u8]]) -> Vec<u8> {
        in_parts(pool, photos, |part| self.features(id, part))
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
        for at in 0..self.networks.len() {
            let features = self.features_of_network(id, at, photos, fidelity);
            for (row, features) in rows.iter_mut().zip(features) {
                row.extend(features);
            }
        }
        rows.concat()
    }

    /// The part of each photo's features that comes from the network with this number.
    pub(super) fn features_of_network(
        &self,
        id: &BackboneId,
        at: usize,
        photos: &[&[u8]],
        fidelity: Fidelity,
    ) -> Vec<Vec<u8>> {
        let Some((network, frozen)) = id.networks().zip(&self.networks).nth(at) else {
            return Vec::new();
        };
        if at == 0 && network.frame() == id.frame() {
            return features_of(frozen, &network, photos, fidelity);
        }
        let resized: Vec<_> =
            photos.iter().map(|photo| rescaled(photo, id.frame(), network.frame())).collect();
        features_of(frozen, &network, &Vec::from_iter(resized.iter().map(Vec::as_slice)), fidelity)
    }
}

/// The features of all inputs, in more parts than threads, so that fast cores do not wait for slow ones.
pub(super) fn in_parts(
    pool: &Pool,
    inputs: &[&[u8]],
    features: impl Fn(&[&[u8]]) -> Vec<u8> + Sync,
) -> Vec<u8> {
    let count = if pool.count() == 1 { 1 } else { 4 * pool.count() };
    let parts: Vec<_> = inputs.chunks(inputs.len().div_ceil(count).max(1)).collect();
    pool.map(&parts, |part| features(part)).concat()
}

pub(super) fn import(env: &Env, path: &Path) -> Result<BackboneId, FeaturesError> {
    let of_folder =
        |folder: &Path| ModelFolder::import(env, folder).map_err(|error| error.to_string());
    let own_folder =
        path.parent().filter(|folder| path.ends_with(WEIGHTS) && folder.join(CONFIG).is_file());
    let imported = if path.is_dir() {
        of_folder(path)
    } else {
        import_file(env, path).or_else(|reason| own_folder.map_or(Err(reason), of_folder))
    };
    imported.map_err(|reason| FeaturesError::File { path: path.to_owned(), reason })
}

fn import_file(env: &Env, path: &Path) -> Result<BackboneId, String> {
    let too_large =
        || format!("it is larger than ResNet-18 and the small DINOv2; {NAME_ITS_FOLDER}");
    // A pipe has no length.
    let length = path.metadata().map_or(0, |file| file.len());
    if length > BackboneId::MAX_ENCODER_BYTES {
        return Err(too_large());
    }
    memory::require(3 * length).map_err(|error| error.to_string())?;

    let bytes = read_at_most(path, length.max(BackboneId::MAX_BYTES))
        .map_err(|error| unreadable(path, &error))?;

    let id = match description_in(&bytes) {
        Some(encoder) => id_of(&bytes, encoder, None),
        None if length > BackboneId::MAX_BYTES => return Err(too_large()),
        None => weights_for(recognize(&bytes)?, BackboneId::of(&bytes)),
    };
    if text_description(&id).is_none() {
        loaded_networks::find_or_load(env, &id, || parse(pretrained_of(&id), &bytes))?;
    }
    models::keep_model(env, blob_of(&id), &bytes)
        .map_err(|error| ImportError::Cache(error).to_string())?;
    Ok(id)
}

/// Why a backbone's file cannot be read, and what to write instead.
fn unreadable(path: &Path, error: &std::io::Error) -> String {
    let error = if error.kind() != std::io::ErrorKind::NotFound {
        error.to_string()
    } else if path.to_string_lossy().contains('+') {
        "at most two networks go side by side".to_owned()
    } else {
        "no network, file or folder has this name".to_owned()
    };
    let names = Vec::from_iter(Pretrained::ALL.iter().map(|pretrained| pretrained.name)).join(", ");
    let others = "none, a repository with its owner such as facebook/dinov2-base";
    format!("{error}; write {names}, {others}, or the path of a folder or a safetensors file")
}

/// One network, from memory or else from the user's cache.
pub(super) fn cached_network(
    env: &Env,
    id: &BackboneId,
) -> Result<Arc<FrozenNetwork>, FeaturesError> {
    loaded_networks::find_or_load(env, id, || parse_cached(env, pretrained_of(id), id))
}

pub(super) fn parse_cached(
    env: &Env,
    pretrained: Pretrained,
    id: &BackboneId,
) -> Result<FrozenNetwork, FeaturesError> {
    parse(pretrained, &weights_file(env, id)?)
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

pub(super) fn parse(pretrained: Pretrained, bytes: &[u8]) -> Result<FrozenNetwork, String> {
    // A peer may pair the hash of one network with the description of another.
    if description_in(bytes) != pretrained.described().map(Description::Image) {
        return Err(OTHER_NETWORK.to_owned());
    }
    let file =
        SafeTensors::deserialize(bytes).map_err(|error| not_weights_for(pretrained, &error))?;
    FrozenNetwork::from_source(pretrained, &pretrained.channels(), &mut |name: &str| {
        decode(name, &file.tensor(name).ok()?)
    })
    .map_err(|error| not_weights_for(pretrained, &error))
}

/// The floats and the signed bytes of a file. Batch normalisation also stores a long integer, which nothing needs.
pub(crate) fn tensors_in(pretrained: Pretrained, bytes: &[u8]) -> Result<Vec<Tensor>, String> {
    let file =
        SafeTensors::deserialize(bytes).map_err(|error| not_weights_for(pretrained, &error))?;
    Ok(file.iter().filter_map(|(name, view)| decode(name, &view)).collect())
}

pub(super) fn decode(name: &str, view: &TensorView<'_>) -> Option<Tensor> {
    let empty = Tensor { name: name.to_owned(), shape: view.shape().to_vec(), data: Vec::new() };
    let format = if view.dtype() == Dtype::I8 && empty.holds_bytes() {
        NumberFormat::I8
    } else {
        (view.dtype() == Dtype::F32).then_some(NumberFormat::F32)?
    };
    Some(Tensor { data: format.decode(view.data()), ..empty })
}

/// The network whose weights a file holds. The file must have no others: a deeper or richer variant has every tensor
/// of the network, and would silently give wrong features.
fn recognize(bytes: &[u8]) -> Result<Pretrained, String> {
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
    let first = excerpt(first);
    let more =
        if unused.len() > 1 { format!(" and {} more", unused.len() - 1) } else { String::new() };
    let reason = format!("a {} has no use for its tensor {first}{more}", pretrained.title);
    Err(not_weights_for(pretrained, &reason))
}

fn not_weights_for(pretrained: Pretrained, error: &dyn Display) -> String {
    let title = pretrained.title;
    let example = pretrained.weights.first().map_or(pretrained.name, |file| file.repository);
    format!(
        "not a {title} as safetensors with 32-bit floats ({error}); name one like {example}; {NAME_ITS_FOLDER}"
    )
}

/// The name under which users copy published weights into the cache by hand.
fn copied_name(id: &BackboneId) -> String {
    // Networks with the same weights share the file.
    let first = weights_with_hash(id.hash());
    format!("{}.safetensors", pretrained_of(first.as_ref().unwrap_or(id)).name)
}

/// The file of one network, if the cache has it.
pub(crate) fn cached_file(env: &Env, id: &BackboneId) -> Option<Bytes> {
    if let Some(file) = models::kept_model(env, blob_of(id)) {
        return Some(file);
    }
    models::read_verified(env, &models::model_path(env, &copied_name(id)).ok()?, blob_of(id))
}

/// The file of one network or else its compact form, if the cache has either.
fn loadable_file(env: &Env, id: &BackboneId) -> Option<Bytes> {
    cached_file(env, id).or_else(|| models::kept_model(env, compact_blob(id)?))
}

fn is_loadable(env: &Env, id: &BackboneId) -> bool {
    let blobs = [Some(blob_of(id)), compact_blob(id)];
    blobs.into_iter().flatten().any(|blob| models::is_known_intact(env, blob))
        || loadable_file(env, id).is_some()
}

/// The file of one network in either form, or advice if it is missing. A model also finds it in the cache of its job.
pub(crate) fn weights_file(env: &Env, id: &BackboneId) -> Result<Bytes, FeaturesError> {
    let by_hash = |blob: BlobRef| models::kept_by_job(env, &blob.hash.to_string(), blob);
    loadable_file(env, id)
        .or_else(|| by_hash(blob_of(id)))
        .or_else(|| models::kept_by_job(env, &copied_name(id), blob_of(id)))
        .or_else(|| by_hash(compact_blob(id)?))
        .ok_or_else(|| missing(env, &id.weights()))
}

/// Fails with advice if the cache lacks a network of this backbone.
pub(crate) fn require_files(env: &Env, id: &BackboneId) -> Result<(), FeaturesError> {
    if missing_networks(env, id).is_empty() { Ok(()) } else { Err(missing(env, &id.weights())) }
}

/// The networks of a backbone that the cache lacks.
pub(crate) fn missing_networks(env: &Env, id: &BackboneId) -> Vec<BackboneId> {
    let mut missing: Vec<_> =
        id.weights().networks().filter(|network| !is_loadable(env, network)).collect();
    // If two share their weights, the published file serves both.
    missing.sort_by_key(|network| compact_blob(network).is_some());
    missing.dedup_by_key(|network| blob_of(network));
    missing
}

fn shown_place(env: &Env, name: String) -> String {
    models::model_path(env, &name).map_or(name, |path| shown_path(&path))
}

/// The address on the hub and the place in the cache of each published file that is missing.
pub(crate) fn manual_downloads(env: &Env, id: &BackboneId) -> Vec<(String, String)> {
    let mut downloads = Vec::new();
    for id in missing_networks(env, id) {
        if let Some(file) = HubFile::of(&id) {
            downloads.push((file.address(HUB, file.revision), shown_place(env, copied_name(&id))));
        }
    }
    downloads
}

fn missing(env: &Env, id: &BackboneId) -> FeaturesError {
    let copies = Vec::from_iter(missing_networks(env, id).iter().map(|id| what_to_copy(env, id)));
    FeaturesError::Missing { id: id.clone(), advice: format!("copy {}", copies.join(" and ")) }
}

fn what_to_copy(env: &Env, id: &BackboneId) -> String {
    let size = megabytes(id.size());
    let place = shown_place(env, id.hash().to_owned());
    if id.encoder().is_some() {
        let origin = origin_of(id);
        let name = match (&origin, text_description(id)) {
            (Some(origin), _) => origin.repository(),
            (None, Some(text)) => text.family.title(),
            (None, None) => pretrained_of(id).title,
        };
        return format!("{place} ({name}, {size}) from a machine that has it");
    }

    match manual_downloads(env, id).pop() {
        Some((address, place)) => format!("{address} ({size}) to {place}"),
        None => format!("the file that --features named for the training ({size}) to {place}"),
    }
}

/// Loads the frozen weights from the cache for this spec and all its clones, unless it has them or needs none.
///
/// Only a network with adapters needs them. Its spec names their file, and no checkpoint or model contains them.
pub(crate) fn attach_frozen(env: &Env, spec: &Spec) -> Result<(), FeaturesError> {
    let layers = &spec.network.layers;
    let (Some(id), Some(pretrained), None) =
        (spec.frozen_weights(), layers.pretrained(), layers.frozen())
    else {
        return Ok(());
    };
    // Rounding and packing them takes longer than many photos.
    let frozen =
        env.loaded().frozen_weights.get_or_load((id.weights(), pretrained.tuning), 1, || {
            let regrouped =
                loaded_networks::find(env, id).and_then(|network| network.for_lora(pretrained));
            regrouped.map_or_else(|| parse_cached(env, pretrained, id), Ok).map(Arc::new)
        })?;
    layers.attach(frozen);
    Ok(())
}

/// The quantized weights that peers send in place of a network's floats: from the cache, or made from the published file.
///
/// Rule: the file is used only if it has the hash that the network's description pins.
#[cfg(feature = "net")]
pub(crate) fn compact_file(env: &Env, id: &BackboneId) -> Option<Bytes> {
    let blob = compact_blob(id)?;
    models::kept_model(env, blob).or_else(|| {
        let network = cached_network(env, id).ok()?;
        let file = compact_of(&network, || cached_file(env, id))?;
        (Hash::of(&file) == blob.hash).then(|| file.into())
    })
}

#[cfg(feature = "net")]
fn compact_of(
    network: &FrozenNetwork,
    published_file: impl Fn() -> Option<Bytes>,
) -> Option<Vec<u8>> {
    let published = if network.has_convolutions() {
        tensors_in(network.pretrained(), &published_file()?).ok()?
    } else {
        Vec::new()
    };
    let mut writer = TensorWriter::default();
    for tensor in network.compact(&published) {
        writer.push(tensor);
    }
    writer.finish(None)
}

#[cfg(all(test, feature = "net"))]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs the published weights in FFP2P_WEIGHTS: run by .ci/run"]
    fn the_published_weights_give_the_pinned_files_and_those_the_same_features() {
        let folder = std::env::var("FFP2P_WEIGHTS").unwrap();
        for (name, file) in [("resnet18-i8", "resnet18.tv_in1k"), ("dinov2", "dinov2.safetensors")]
        {
            let pretrained = Pretrained::named(name).unwrap();
            let published = std::fs::read(Path::new(&folder).join(file)).unwrap();
            let network = parse(pretrained, &published).unwrap();
            let compact = compact_of(&network, || Some(published.clone().into())).unwrap();
            if let Some(groups) =
                pretrained.for_tuning().and_then(|groups| network.for_lora(groups))
            {
                let parsed = parse(groups.pretrained(), &published).unwrap();
                assert!(groups.compact(&[]) == parsed.compact(&[]), "regrouping changes no weight");
            }
            let photo: Vec<u8> = (0..3 * 96 * 96_u32).map(|at| (at * at / 97) as u8).collect();
            let features = |file: &[u8]| {
                let network = parse(pretrained, file).unwrap();
                [Fidelity::Fast, Fidelity::Precise]
                    .map(|of| network.features_with(&[&photo], 96, of))
            };
            assert_eq!(features(&compact), features(&published));
            let pinned = pretrained.compact.as_ref().unwrap();
            assert_eq!(
                (Hash::of(&compact).to_string().as_str(), compact.len() as u64),
                (pinned.hash, pinned.size)
            );
        }
    }
}
