//! What follows from a description. `tests/python/encoders.py` compares each family with `transformers`.

use super::*;
use crate::{Architecture, FrozenNetwork, Key, NetworkSpec, Pretrained, Purpose, Tensor};

#[test]
fn stages_and_groups_cover_the_blocks_of_every_depth() {
    for depth in 1..=MAX_DEPTH {
        let encoder = Encoder { depth, ..Encoder::new(Family::Vit) };
        for tuning in [Tuning::FULL, Tuning::LORA, Tuning::LORA_LARGE_GROUPS] {
            let blocks =
                (0..encoder.stage_count(tuning)).flat_map(|stage| encoder.blocks_of(stage, tuning));
            assert!(blocks.eq(0..depth.into()), "{depth} blocks");
        }
        let network = Pretrained::from_encoder(encoder).unwrap();
        assert_eq!(network.with_large_groups().macs(64), network.macs(64));
    }
}

#[test]
fn random_descriptions_quantize_and_give_their_features() {
    for (seed, family) in
        (0..30).zip([Family::Dinov2, Family::Vit, Family::Siglip].into_iter().cycle())
    {
        let mut stream = Key::new(seed, Purpose::Data).stream();
        let mut up_to = |most: f32| 1 + (most * stream.unit()) as u16;
        let heads = up_to(3.0);
        let encoder = Encoder {
            heads,
            width: 4 * heads * up_to(4.0),
            depth: up_to(6.0),
            mlp_width: 4 * up_to(12.0),
            patch: 2 * up_to(16.0),
            grid: up_to(5.0),
            side: up_to(64.0),
            ..Encoder::new(family)
        };
        let shapes = encoder.tensor_shapes();
        let mut read = |wanted: &str| {
            let (name, shape) = shapes.iter().find(|(name, _)| name == wanted)?.clone();
            let data = (0..shape.iter().product()).map(|_: usize| stream.normal()).collect();
            Some(Tensor { name, shape, data })
        };
        let mut compact = Vec::new();
        encoder.quantize(&mut read, &mut |tensor| compact.push(tensor)).unwrap();
        let pretrained = Pretrained::from_encoder(encoder).unwrap();
        let network = FrozenNetwork::new(pretrained, &pretrained.channels(), &compact).unwrap();
        let side = encoder.min_side();
        let [black, white] = [0, 255].map(|pixel| vec![pixel; 3 * side * side]);
        let both = network.features(&[&black, &white], side);
        assert_eq!(both[0].len(), pretrained.features(), "{encoder:?}");
        assert_eq!(both[1..], network.features(&[&white], side), "{encoder:?}");
        assert_ne!(both[0], both[1], "{encoder:?}");
    }
}

#[test]
fn a_spec_carries_its_description_and_refuses_one_out_of_bounds() {
    let pretrained = Pretrained::from_encoder(Encoder::new(Family::Siglip)).unwrap();
    let layers: Architecture = "3x64x64,768d,768d".parse().unwrap();
    let spec = NetworkSpec::hinton(layers.with_pretrained(pretrained), 2);
    let text = serde_json::to_string(&spec).unwrap();
    assert_eq!(serde_json::from_str::<NetworkSpec>(&text).unwrap(), spec);
    assert!(
        serde_json::from_str::<NetworkSpec>(&text.replace("\"patch\":16", "\"patch\":0")).is_err()
    );
}
