//! From the id of a backbone to the description of its network.

use super::{
    encoders::described_network,
    text_encoders::{pinned_encoders, text_description},
};
use crate::{
    data::{BackboneId, PHOTO_SIDE},
    ff::Pretrained,
};

/// The network of this name, unless it is the default one, which ids and file names never spell out.
pub(crate) fn further_network(name: &str) -> Option<Pretrained> {
    Pretrained::named(name).filter(|pretrained| *pretrained != Pretrained::DEFAULT)
}

/// The network that a backbone's weights are for; of two, the first. An untrusted id must pass [`is_usable`] first.
pub(crate) fn pretrained_of(backbone: &BackboneId) -> Pretrained {
    known_network(backbone).unwrap_or(Pretrained::DEFAULT)
}

fn known_network(backbone: &BackboneId) -> Option<Pretrained> {
    match backbone.architecture() {
        Some(Pretrained::DESCRIBED) => described_network(backbone),
        _ if backbone.encoder().is_some() => None,
        Some(name) => further_network(name),
        None => Some(Pretrained::DEFAULT),
    }
}

/// Whether an untrusted id is well formed, and names a known network at a side that it can read.
pub(crate) fn is_usable(backbone: &BackboneId) -> bool {
    backbone.is_sound()
        && backbone.networks().all(|network| {
            known_network(&network).is_some_and(|pretrained| {
                network.side().is_none_or(|side| pretrained.sides().contains(&side))
            })
        })
}

/// The id of a file, as weights for this network.
pub(crate) fn weights_for(pretrained: Pretrained, file: BackboneId) -> BackboneId {
    file.with_architecture((pretrained != Pretrained::DEFAULT).then_some(pretrained.name))
}

/// The ids of a network's published weights, the default ones first.
pub(crate) fn published_weights(pretrained: Pretrained) -> impl Iterator<Item = BackboneId> {
    let files = pretrained.weights.iter();
    files.map(move |file| weights_for(pretrained, BackboneId::of_hash(file.hash, file.size)))
}

/// In a quick model, a second network sees this much of the first one's side. With more, it would take much longer.
const SECOND_SIDE_PERCENT: usize = 70;
/// With less, the features of a second network make the model worse.
///
/// At 70 pixels, DINOv2 costs the pair 2 points on hand signs.
const MIN_SECOND_SIDE: usize = 84;

/// The side nearest to `wanted` that a network can read.
pub(crate) fn nearest_side(pretrained: Pretrained, wanted: usize) -> usize {
    let step = pretrained.side_step;
    pretrained.limit_side(wanted.saturating_add(step / 2) / step * step)
}

/// The side of a second network, unless `--resolution` says otherwise.
pub(crate) fn second_side(pretrained: Pretrained, first_side: usize) -> usize {
    nearest_side(pretrained, (first_side * SECOND_SIDE_PERCENT / 100).max(MIN_SECOND_SIDE))
}

/// The side of its second network, or of a transformer that is alone.
pub(crate) fn resolution_of(backbone: &BackboneId) -> Option<usize> {
    match backbone.networks().nth(1) {
        Some(second) => second.side(),
        None => pretrained_of(backbone).encoder().and(backbone.side()),
    }
}

/// A backbone's [resolution](resolution_of), if it takes `--resolution` to get it.
pub(super) fn unusual_resolution(backbone: &BackboneId) -> Option<usize> {
    let side = resolution_of(backbone)?;
    let last = pretrained_of(&backbone.networks().last()?);
    let usual = match native_side(last) {
        Some(native) => native,
        None if backbone.networks().count() == 1 => side.min(PHOTO_SIDE),
        None => second_side(last, backbone.side()?),
    };
    (side != usual).then_some(side)
}

/// The resolution for which a described network was trained. It gets that for photos of any size.
pub(crate) fn native_side(pretrained: Pretrained) -> Option<usize> {
    pretrained.described().map(|encoder| nearest_side(pretrained, encoder.side.into()))
}

/// The multiply-accumulates of a photo's features.
pub(crate) fn photo_macs(id: &BackboneId) -> u64 {
    id.networks().map(|network| pretrained_of(&network).macs(network.frame().side())).sum()
}

/// Whether one of its networks came from the hub or from a folder, rather than being built in.
pub(crate) fn has_imported_encoder(id: &BackboneId) -> bool {
    id.networks().any(|network| network.encoder().is_some())
}

/// The number of features that a backbone gives for a photo.
pub(crate) fn feature_count(backbone: &BackboneId) -> usize {
    let counts = backbone.networks().map(|network| {
        let pretrained = pretrained_of(&network);
        if network.is_last_stage_only() {
            pretrained.last_stage_features()
        } else {
            pretrained.features()
        }
    });
    counts.sum()
}

/// The bytes of the features of one photo or text.
pub(crate) fn feature_bytes(id: &BackboneId) -> usize {
    text_description(id)
        .map_or_else(|| feature_count(id), |text| text.features() * size_of::<i16>())
}

/// As [`is_usable`], where a text encoder will do too.
pub(crate) fn is_usable_extractor(id: &BackboneId) -> bool {
    is_usable(id) || text_description(id).is_some()
}

/// The default weights of the network that `text` names, or of two with a `+` between them.
pub(crate) fn named_weights(text: &str) -> Option<BackboneId> {
    match text.split_once('+') {
        Some((first, second)) => Some(default_weights(first)?.beside(default_weights(second)?)),
        None => default_weights(text),
    }
}

fn default_weights(name: &str) -> Option<BackboneId> {
    match pinned_encoders().find(|(repository, _)| *repository == name) {
        Some((_, id)) => Some(id),
        None => published_weights(Pretrained::named(name)?).next(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_released_ids_are_those_of_the_default_network() {
        let released = [BackboneId::torchvision(), BackboneId::resnet18()];
        assert!(published_weights(Pretrained::DEFAULT).eq(released));
        let text = serde_json::to_string(&BackboneId::of_hash("ab", 1).with_stages(96)).unwrap();
        assert_eq!(text, r#"{"file":"ab","size":1,"side":96}"#);
    }

    #[test]
    fn an_id_names_only_a_known_further_network() {
        let id = BackboneId::torchvision().with_stages(96);
        assert!(is_usable(&id));
        for name in ["unknown", Pretrained::DEFAULT.name] {
            assert!(!is_usable(&id.clone().with_architecture(Some(name))), "{name}");
        }
    }
}
