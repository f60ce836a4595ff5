//! The fused operation of product, batch normalisation and activation.

use crate::layer::ProductSpec;
use crate::layer::pooling::OVERLAPPING;
use crate::map::Map;
use crate::optimizer::ParameterSpec;

/// The names of an operation's parameters within its shard.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Names {
    pub(crate) weight: &'static str,
    pub(crate) bias: Option<&'static str>,
    pub(crate) gain: Option<&'static str>,
    /// Where the published file of a pretrained network has them.
    pub(crate) published: Option<Modules>,
}

impl Names {
    pub(crate) const fn new(weight: &'static str, bias: Option<&'static str>) -> Self {
        Self { weight, bias, gain: None, published: None }
    }

    /// The name of a running statistic, such as `running_mean`.
    pub(crate) fn statistic(&self, name: &str) -> String {
        format!("{}{name}", self.weight.trim_end_matches("weight"))
    }
}

/// The names of two of PyTorch's modules. A `#` stands for the number of the stage, from 1.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Modules {
    pub(crate) convolution: &'static str,
    pub(crate) norm: &'static str,
}

impl Modules {
    /// The names of the convolution and of the normalisation in a stage, which is counted from 0.
    pub(crate) fn in_stage(self, stage: usize) -> [String; 2] {
        [self.convolution, self.norm].map(|name| name.replace('#', &(stage + 1).to_string()))
    }
}

/// [`Names`] from an operation's name in a shard, and those of its published [`Modules`].
macro_rules! pretrained_names {
    ($name:literal, $convolution:literal, $norm:literal) => {
        $crate::ops::Names {
            weight: concat!($name, ".weight"),
            bias: Some(concat!($name, ".bias")),
            gain: Some(concat!($name, ".gain")),
            published: Some($crate::ops::Modules { convolution: $convolution, norm: $norm }),
        }
    };
}
pub(crate) use pretrained_names;

/// Product, batch normalisation, shortcut, ReLU and max pooling, in this order. All but the normalisation are
/// optional, and the product may also be dense.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ConvNormAct {
    pub(crate) names: Names,
    /// The value that it reads.
    pub(crate) input: usize,
    pub(crate) product: Option<ProductSpec>,
    /// The shape of the values that are normalised.
    pub(crate) map: Map,
    /// The value that is added to them.
    pub(crate) shortcut: Option<usize>,
    pub(crate) has_relu: bool,
    /// Whether [`OVERLAPPING`] max pooling follows.
    pub(crate) pools: bool,
}

/// The indices of an operation's parameters in its shard's list.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Indices {
    pub(crate) weights: Option<usize>,
    pub(crate) bias: Option<usize>,
    pub(crate) gain: Option<usize>,
}

impl ConvNormAct {
    /// A product with normalisation and ReLU.
    pub(crate) fn new(names: Names, input: usize, product: ProductSpec) -> Self {
        let norm = Self::norm_only(names, input, product.output());
        Self { product: Some(product), has_relu: true, ..norm }
    }

    pub(crate) fn norm_only(names: Names, input: usize, map: Map) -> Self {
        Self { names, input, product: None, map, shortcut: None, has_relu: false, pools: false }
    }

    pub(crate) fn output(&self) -> Map {
        if self.pools { OVERLAPPING.over(self.map) } else { self.map }
    }

    pub(crate) fn weights(&self) -> Option<ParameterSpec> {
        let weights = self.product?.with(|product| product.weights());
        Some(ParameterSpec { name: self.names.weight, ..weights })
    }

    /// Weights, bias and gain. The statistics belong to the bias, or to the weights if there is none.
    pub(super) fn parameters(&self, has_statistics: bool) -> Vec<ParameterSpec> {
        let per_channel = |name| ParameterSpec::bias(name, self.map.channels);
        let bias =
            self.names.bias.map(|name| ParameterSpec { has_statistics, ..per_channel(name) });
        let has_statistics = has_statistics && bias.is_none();
        let weights = self.weights().map(|weights| ParameterSpec { has_statistics, ..weights });
        let gain = self.names.gain.map(per_channel);
        [weights, bias, gain].into_iter().flatten().collect()
    }

    /// Where its parameters are, if they begin at index `first`.
    pub(crate) fn indices(&self, first: usize) -> Indices {
        let mut free = first..;
        Indices {
            weights: self.product.and_then(|_| free.next()),
            bias: self.names.bias.and_then(|_| free.next()),
            gain: self.names.gain.and_then(|_| free.next()),
        }
    }

    pub(super) fn published_names(&self, stage: usize) -> Vec<(String, String)> {
        let Names { weight, bias: Some(bias), gain: Some(gain), published: Some(modules) } =
            self.names
        else {
            return Vec::new();
        };
        let [convolution, norm] = modules.in_stage(stage);
        vec![
            (weight.to_owned(), format!("{convolution}.weight")),
            (gain.to_owned(), format!("{norm}.weight")),
            (bias.to_owned(), format!("{norm}.bias")),
            (self.names.statistic("running_mean"), format!("{norm}.running_mean")),
            (self.names.statistic("running_var"), format!("{norm}.running_var")),
        ]
    }
}
