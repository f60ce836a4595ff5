//! The file that peers send in place of a pretrained network's floats: its weights, already quantized.
//!
//! Rule: it is used only if it has the hash that the network's description pins.

use bytes::Bytes;
use ffp2p_proto::Hash;

use super::{
    encoders::quantized_file::TensorWriter,
    hub_file::compact_blob,
    weights::{cached_file, cached_network, tensors_in},
};
use crate::{cache::models::kept_model, data::BackboneId, env::Env, ff::FrozenNetwork};

/// From the cache, or else made from the published file.
pub(crate) fn compact_file(env: &Env, id: &BackboneId) -> Option<Bytes> {
    let blob = compact_blob(id)?;
    kept_model(env, blob).or_else(|| {
        let network = cached_network(env, id).ok()?;
        let file = from_network(&network, || cached_file(env, id))?;
        (Hash::of(&file) == blob.hash).then(|| file.into())
    })
}

fn from_network(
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

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::{
        backbone::weights::parse,
        ff::{Fidelity, Pretrained},
    };

    #[test]
    #[ignore = "needs the published weights in FFP2P_WEIGHTS: run by .ci/run"]
    fn the_published_weights_give_the_pinned_files_and_those_the_same_features() {
        let folder = std::env::var("FFP2P_WEIGHTS").unwrap();
        for (name, file) in [("resnet18-i8", "resnet18.tv_in1k"), ("dinov2", "dinov2.safetensors")]
        {
            let pretrained = Pretrained::named(name).unwrap();
            let published = std::fs::read(Path::new(&folder).join(file)).unwrap();
            let network = parse(pretrained, &published).unwrap();
            let compact = from_network(&network, || Some(published.clone().into())).unwrap();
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
