//! Lets a tuned transformer answer with the int8 activations of its training.

use std::{borrow::Cow, convert::Infallible};

use crate::{
    ff::{Fidelity, Layers, Network, NetworkSpec, ShardState},
    spec::Spec,
};

pub(super) struct InferenceLayers<'a> {
    network: &'a Network,
    is_estimate: bool,
}

impl<'a> InferenceLayers<'a> {
    /// Other networks stay precise: they would have to quantize their weights for each batch.
    pub(super) fn new(spec: &Spec, network: &'a Network, fidelity: Fidelity) -> Self {
        Self { network, is_estimate: fidelity == Fidelity::Fast && spec.frozen_weights().is_some() }
    }
}

impl Layers for InferenceLayers<'_> {
    type Error = Infallible;

    fn spec(&self) -> &NetworkSpec {
        self.network.spec()
    }

    fn is_estimate(&self) -> bool {
        self.is_estimate
    }

    fn layer(&mut self, layer: usize) -> Result<Cow<'_, [ShardState]>, Infallible> {
        self.network.layer(layer)
    }
}
