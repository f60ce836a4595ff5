//! From the value of `--features`, or its absence, to the ids of weights.

use std::path::Path;

use ffp2p_proto::Hash;

use super::{
    encoders::quantized_file::pinned, error::FeaturesError, hub_file::weights_with_hash,
    weights::import,
};
use crate::{
    cache::models,
    data::BackboneId,
    env::Env,
    spec::{Features, HubName, named_weights, text_description},
};

/// The weights that `--features` names.
pub(crate) fn resolve(env: &Env, features: &Features) -> Result<Option<BackboneId>, FeaturesError> {
    if *features == Features::Resnet18 {
        return Ok(Some(BackboneId::torchvision()));
    }
    let networks = named_networks(env, features)?;
    if networks.iter().any(|network| text_description(network).is_some()) {
        return Err(FeaturesError::NoTexts);
    }
    Ok(networks.into_iter().reduce(BackboneId::beside))
}

/// The networks that `--features` names by a path, a repository or a published name.
pub(crate) fn named_networks(
    env: &Env,
    features: &Features,
) -> Result<Vec<BackboneId>, FeaturesError> {
    parts(features).into_iter().map(|path| resolve_one(env, path)).collect()
}

/// The text encoder that `--features` names for a table.
pub(crate) fn resolve_for_text(
    env: &Env,
    features: &Features,
) -> Result<BackboneId, FeaturesError> {
    let [path] = parts(features)[..] else { return Err(FeaturesError::NotImages) };
    let id = resolve_one(env, path)?;
    if text_description(&id).is_some() { Ok(id) } else { Err(FeaturesError::NotImages) }
}

/// What stands on each side of a `+`.
fn parts(features: &Features) -> Vec<&Path> {
    let path = match features {
        Features::None | Features::Resnet18 => return Vec::new(),
        Features::File(path) => path,
        Features::Named(name) => Path::new(name),
    };
    match path.to_str().and_then(|text| text.split_once('+')) {
        Some((first, second)) if !path.exists() => vec![Path::new(first), Path::new(second)],
        _ => vec![path],
    }
}

/// A local path wins over a repository of the same name, as in `transformers`.
fn hub_name(part: &Path) -> Option<HubName> {
    let name = HubName::from_typed(part.to_str()?)?;
    if part.exists() { None } else { Some(name) }
}

fn weights_of(env: &Env, name: &HubName) -> Option<BackboneId> {
    let name = name.to_string();
    named_weights(&name).or_else(|| pinned(env, &name))
}

/// The repositories that must be downloaded before these features can be resolved.
pub(crate) fn unpinned_names(env: &Env, features: &Features) -> Vec<HubName> {
    parts(features)
        .into_iter()
        .filter_map(hub_name)
        .filter(|name| weights_of(env, name).is_none())
        .collect()
}

/// The networks of these features that are known without a download.
pub(crate) fn known_networks(env: &Env, features: &Features) -> Vec<BackboneId> {
    match resolve(env, features) {
        Ok(weights) => weights.into_iter().collect(),
        Err(_) => parts(features).into_iter().flat_map(|path| resolve_one(env, path)).collect(),
    }
}

/// The name of a network or of a repository, the hash of a published or cached file, or a path.
fn resolve_one(env: &Env, path: &Path) -> Result<BackboneId, FeaturesError> {
    if let Some(name) = hub_name(path) {
        let reason = "it is no folder, and has not been downloaded; name a folder, or let `ffp2p train` download it once".to_owned();
        return weights_of(env, &name).ok_or(FeaturesError::File { path: path.to_owned(), reason });
    }
    let name = path.to_str().filter(|name| !name.contains(['+', '/']));
    let hash = name.filter(|name| Hash::from_hex(name).is_some());
    if let Some(id) = name.and_then(named_weights).or_else(|| weights_with_hash(hash?)) {
        return Ok(id);
    }
    let cached =
        hash.and_then(|hash| models::model_path(env, hash).ok()).filter(|path| path.exists());
    import(env, cached.as_deref().unwrap_or(path))
}

/// The weights that give photos their features.
pub(crate) fn default_weights() -> BackboneId {
    let best = named_weights(&Features::for_photos().to_string());
    best.expect("the default networks are published")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::feature_count;

    #[test]
    fn a_name_gives_an_id_that_gives_the_name() {
        for (name, features) in [
            ("resnet18", 960),
            ("resnet18-i8", 960),
            ("dinov2", 3072),
            ("resnet18-i8+dinov2", 4032),
        ] {
            let asked = Features::from(name.to_owned());
            let id = resolve(Env::process(), &asked).unwrap().unwrap().with_stages(224);
            assert_eq!((Features::of(&id), feature_count(&id)), (asked, features));
        }
        for wrong in ["dinov2+", "+dinov2", "dinov2+none", "dinov2+dinov2+dinov2"] {
            assert!(resolve(Env::process(), &wrong.to_owned().into()).is_err(), "{wrong}");
        }
    }
}
