//! Forward-Forward networks (Hinton 2022): each layer is trained for its own objective, without a
//! gradient from the layer above.
//!
//! Rule: pure and reproducible. Nothing here reads a file, a clock or entropy, every sum has a
//! fixed order, and threads are an argument ([`Workers`]) that never changes a result. So a
//! [`NetworkSpec`] and its images determine every byte of the trained [`Network`].
//!
//! Throughout this package a gradient is that of the log-likelihood: the loss's, negated. An update adds it.
//!
//! - `spec` has the settings of a run, `limits` their bounds, `rng` its random numbers.
//! - `samples` orders and augments images, and draws wrong labels.
//! - `ops` lists a layer's operations, which use the products and poolings of `layer`. `onnx` exports them.
//! - Operations and an `optimizer` make up a `shard`, and shards a `network`.
//! - `backbone` describes the pretrained networks, and turns photos into features with them. `probe` starts a layer on those.
//! - `target` has the loss, the metrics and the answers of a class, a set of labels and a number.
//! - `change` merges the branches of a chapter.
//! - `encoding` converts activations to bytes and back.
//! - `numerics` has sums, memory and threads; `machine` measures a processor.
//!
//! A network that learns to tell two kinds of images apart:
//!
//! ```
//! use ffp2p_ff::{Batch, Inline, Key, Label, LayerInput, Network, NetworkSpec, Purpose, negative_labels};
//! use ndarray::Array2;
//!
//! let spec = NetworkSpec { batch_size: 50, steps: 40, ..NetworkSpec::hinton(vec![16, 24], 2) };
//! spec.check()?;
//!
//! // An image of class 0 is bright in its left half, one of class 1 in its right half.
//! let labels: Vec<u8> = (0..50).map(|image| image % 2).collect();
//! let mut noise = Key::new(spec.seed, Purpose::Data).stream();
//! let images = Array2::from_shape_fn((50, 16), |(image, pixel)| {
//!     let is_bright = pixel / 8 == usize::from(labels[image]);
//!     0.5 * noise.unit() + if is_bright { 0.5 } else { 0.0 }
//! });
//!
//! let mut network = Network::init(spec.clone());
//! let samples: Vec<u32> = (0..50).collect();
//! let classes: Vec<Label> = labels.iter().copied().map(Label::from).collect();
//! for epoch in 0..spec.steps {
//!     let wrong = negative_labels(&spec, epoch, &samples, &labels, None);
//!     let batch = Batch::new(&spec, images.clone(), classes.clone(), wrong);
//!     network.learn(&LayerInput::from_batch(&batch), &Inline);
//! }
//! let score = network.evaluate(&images, &labels, &Inline);
//! assert!(score.softmax_correct > 45, "{score:?}");
//! # Ok::<(), ffp2p_ff::SpecError>(())
//! ```

mod backbone;
mod change;
mod encoding;
mod layer;
mod limits;
mod machine;
mod map;
mod network;
mod numerics;
mod onnx;
mod ops;
mod optimizer;
mod probe;
mod rng;
mod samples;
mod shard;
mod spec;
mod target;
#[cfg(test)]
mod tests;
mod variants;

#[doc(hidden)]
pub use backbone::{
    CompactWeights, Encoder, Family, Fidelity, FrozenNetwork, Pretrained, PublishedWeights,
    TextDescription, TextFamily, TextNetwork, Tuning,
};
pub use backbone::{FoldedConvolution, ResNet, ResidualBlock};
pub use change::{Change, Mean, RowFormat, RowKind};
pub use encoding::{DecodeError, decode, decode_all, encode, encoded_len, round};
pub use ffp2p_kernels::Kernel;
pub use layer::Layer;
pub use limits::{MAX_BRANCHES, SpecError};
pub use machine::{ProductBaseline, Rounding};
pub use map::Map;
#[doc(hidden)]
pub use network::DistillationSet;
pub use network::{
    Answers, Evaluation, Layers, Network, NetworkError, Tensor, TensorView, answer, evaluate,
    hash_layers, model_hash,
};
#[doc(hidden)]
pub use network::{Fit, HeldOut, Member};
#[doc(hidden)]
pub use network::{LayerActivity, answer_and_observe, embed};
#[doc(hidden)]
pub use numerics::bytes::{NumberFormat, byte_dot, floats_from_bytes, signed_bytes};
#[doc(hidden)]
pub use numerics::ridge::probe_score;
pub use numerics::{Buffers, Inline, Mark, Phase, Task, Workers};
#[doc(hidden)]
pub use onnx::{Attribute, OnnxGraph, OnnxValue};
pub use optimizer::{Group, Optimizer, Parameter, ParameterSpec};
#[doc(hidden)]
pub use probe::{FeatureBlock, LinearProbe};
pub use rng::{Key, Purpose, Stream};
pub use samples::{
    Batch, FeedbackTable, Label, LayerInput, augment, epoch_order, negative_labels,
    whitening_filters,
};
pub use shard::activations::EncodedActivations;
pub use shard::{Activations, Fault, ShardState, StepReport, concat};
pub use spec::{
    Architecture, ArchitectureError, Delta, Encoding, Head, LabelEmbedding, LrSchedule, Negatives,
    NetworkSpec, Norm, Objective, Precision, Shard,
};
#[doc(hidden)]
pub use target::Validation;
pub use target::{
    Estimate, LabelMetrics, LabelSet, Metric, MetricValues, Metrics, NumberScale, Target,
};
pub use variants::{Contrast, Goodness, GoodnessLoss, NegativeData};
