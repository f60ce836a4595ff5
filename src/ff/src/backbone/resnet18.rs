//! ResNet-18 (He et al. 2016), with the tensor names of torchvision and timm.

use super::description::{
    CompactWeights, ConvolutionalStages, Pretrained, PublishedWeights, Stages,
};
use super::readout::Readout;
use super::tuning::Tuning;
use crate::layer::Window;
use crate::ops::{ConvNormAct, INPUT, Names, OpList, pretrained_names};
use crate::samples::photo::PixelScaling;

pub(super) const CHANNELS: [usize; 4] = [64, 128, 256, 512];

pub(super) const RESNET18: Pretrained = Pretrained {
    name: "resnet18",
    title: "ResNet-18",
    letter: 'r',
    tuning: Tuning::FULL,
    weights: &[
        PublishedWeights {
            repository: "timm/resnet18.tv_in1k",
            revision: "e8769a038ff68e3e316ddc0bb4c1afe90f894df1",
            licence: "BSD 3-Clause",
            hash: "368251671c78d4872ae1f23ddb2e493dcedd490b364a2b0e113605fc6545048b",
            size: 46_807_446,
        },
        PublishedWeights {
            repository: "timm/resnet18.a1_in1k",
            revision: "491b427b45c94c7fb0e78b5474cc919aff584bbf",
            licence: "Apache 2.0",
            hash: "091f20d02feb62d60ca20e86208b9ff3610fe113fe1ee0ba46da6d40e2474743",
            size: 46_807_446,
        },
    ],
    compact: None,
    min_side: 32,
    max_side: 224,
    side_step: 32,
    scaling: PixelScaling::IMAGENET,
    is_quantized: false,

    readout: Readout::RootsOfMeans,
    stages: Stages::Convolutional(&ConvolutionalStages {
        channels: &CHANNELS,
        slowdowns: &[27, 9, 3, 1],
        // Texture and content are judged apart, because a plain wall is near the average photo in content.
        detector_stages: &[0..2, 2..3, 3..4],
        stage,
    }),
    classifier: "fc",
    unused: &[],
};

/// ResNet-18 with integer products. It has its own name, because its features are other bytes.
pub(super) const RESNET18_I8: Pretrained = Pretrained {
    name: "resnet18-i8",
    is_quantized: true,
    compact: Some(CompactWeights {
        hash: "a893069878021466cde1b862471ba44bb87acd3d1d66d14fb5c2866f10ea17ee",
        size: 11_239_376,
    }),
    ..RESNET18
};

pub(super) const STEM: Names = pretrained_names!("stem", "conv1", "bn1");
pub(super) const DOWNSAMPLE: Names =
    pretrained_names!("0.downsample", "layer#.0.downsample.0", "layer#.0.downsample.1");

/// The two convolutions of each of a stage's blocks.
pub(super) const BLOCKS: [[Names; 2]; 2] = [
    [
        pretrained_names!("0.conv1", "layer#.0.conv1", "layer#.0.bn1"),
        pretrained_names!("0.conv2", "layer#.0.conv2", "layer#.0.bn2"),
    ],
    [
        pretrained_names!("1.conv1", "layer#.1.conv1", "layer#.1.bn1"),
        pretrained_names!("1.conv2", "layer#.1.conv2", "layer#.1.bn2"),
    ],
];

/// Two residual blocks. The first stage begins with the stem, and the others halve the map.
fn stage(ops: &mut OpList, stage: usize, channels: usize) {
    let middle = if stage == 0 {
        let stem = ops.convolution(STEM, INPUT, channels, Window { side: 7, stride: 2 });
        let stem = ops.push(ConvNormAct { pools: true, ..stem });
        block(ops, BLOCKS[0], channels, stem, 1, stem)
    } else {
        let shortcut = ops.convolution(DOWNSAMPLE, INPUT, channels, Window { side: 1, stride: 2 });
        let shortcut = ops.push(ConvNormAct { has_relu: false, ..shortcut });
        block(ops, BLOCKS[0], channels, INPUT, 2, shortcut)
    };
    block(ops, BLOCKS[1], channels, middle, 1, middle);
}

/// Appends a residual block that reads `input`, and returns the number of its output.
fn block(
    ops: &mut OpList,
    [first, second]: [Names; 2],
    channels: usize,
    input: usize,
    stride: usize,
    shortcut: usize,
) -> usize {
    let inner = ops.push(ops.convolution(first, input, channels, Window { side: 3, stride }));
    let second = ops.convolution(second, inner, channels, Window::USUAL);
    ops.push(ConvNormAct { shortcut: Some(shortcut), ..second })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_torchvision() {
        let names = RESNET18.published_names(&CHANNELS);
        for (ours, usual) in [
            ("layers.0.stem.weight", Some("conv1.weight")),
            ("layers.0.stem.gain", Some("bn1.weight")),
            ("layers.0.1.conv2.running_var", Some("layer1.1.bn2.running_var")),
            ("layers.3.0.downsample.weight", Some("layer4.0.downsample.0.weight")),
            ("layers.3.0.downsample.bias", Some("layer4.0.downsample.1.bias")),
            ("layers.3.head.bias", None),
            ("layers.1.head.next.weight", None),
            ("heads.3.weight", None),
        ] {
            let found = names.iter().find(|(own, _)| own == ours);
            assert_eq!(found.map(|(_, published)| published.as_str()), usual);
        }
        assert_eq!(names.len(), 20 * 5);
    }

    #[test]
    fn the_features_are_those_that_models_record() {
        assert_eq!([RESNET18.last_stage_features(), RESNET18.features()], [512, 960]);
        assert_eq!(RESNET18.detector_groups(), [0..192, 192..448, 448..960]);
    }
}
