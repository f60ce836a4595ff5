//! The shapes of a shard's inputs and outputs, and the checks that the layers fit together and into memory.

use super::{
    NetworkSpec, Shard,
    body::Body,
    choices::{LabelEmbedding, Negatives, Norm, Objective},
};
use crate::{
    layer::{Layer, ProductSpec},
    limits::{MAX_BATCH_MAP, MAX_LAYERS, MAX_MAP, MAX_VALIDATED, MAX_WIDTH, SpecError},
    map::{Layout, Map},
    ops::Op,
    optimizer::Optimizer,
    samples::whitening::whitened_map,
};

impl NetworkSpec {
    /// Number of layers above the input.
    #[must_use]
    pub fn depth(&self) -> usize {
        self.layers.layers().len()
    }

    /// Every shard, layer by layer and shard by shard.
    #[must_use]
    pub fn shards(&self) -> Vec<Shard> {
        (0..self.depth())
            .flat_map(|layer| (0..self.shards_per_layer).map(move |index| Shard { layer, index }))
            .collect()
    }

    /// The shard above the last layer that draws wrong labels from its logits; it has no weights and
    /// is no part of the model.
    #[must_use]
    pub fn feedback_shard(&self) -> Option<Shard> {
        let shard = Shard { layer: self.depth(), index: 0 };
        (self.negatives == Negatives::Adaptive).then_some(shard)
    }

    /// The first shard of the last layer.
    #[must_use]
    pub fn top_shard(&self) -> Shard {
        Shard { layer: self.depth().saturating_sub(1), index: 0 }
    }

    /// Whether a shard sends its states. The feedback shard reads only logits.
    #[must_use]
    pub fn outputs_states(&self, shard: Shard) -> bool {
        shard.layer + 1 < self.depth() || self.feedback_shard().is_none()
    }

    /// False if whitening is requested but impossible.
    pub(super) fn can_whiten(&self) -> bool {
        !self.whiten
            || (self.layers.is_convolutional() && whitened_map(self.layers.map(0)).is_some())
    }

    /// The input of a layer, including appended label slots.
    pub(crate) fn input(&self, layer: usize) -> Layout {
        let map = self.layers.map(layer);
        if layer > 0 {
            Layout { map, groups: self.shards_per_layer }
        } else if self.layers.has_stages() {
            Layout::of(map)
        } else if self.whiten
            && let Some(whitened) = whitened_map(map)
        {
            Layout::of(whitened)
        } else if self.label_embedding == LabelEmbedding::Append {
            Layout::of(Map::flat(map.values().saturating_add(self.classes)))
        } else {
            Layout { map, groups: if map.positions() > 1 { map.channels } else { 1 } }
        }
    }

    /// The operations of each shard of a layer. The feedback shard counts as dense.
    pub(crate) fn ops(&self, layer: usize) -> Vec<Op> {
        let input = self.input(layer);
        let shards = self.shards_per_layer;
        self.layers.ops(layer, input, shards).unwrap_or_else(|| {
            Body::Single.ops(Layer::Dense(input.map.channels), input, shards, layer)
        })
    }

    /// The last product of each shard of a layer.
    pub(crate) fn product(&self, layer: usize) -> ProductSpec {
        self.ops(layer).iter().rev().find_map(Op::product).expect("a layer has a product")
    }

    /// The output map of a shard.
    #[must_use]
    pub fn output(&self, shard: Shard) -> Map {
        let map = self.layers.map(shard.layer + 1);
        Map { channels: map.channels / self.shards_per_layer, ..map }
    }

    /// The number of values that a shard reads per sample and pass.
    #[must_use]
    pub fn input_width(&self, shard: Shard) -> usize {
        self.input(shard.layer).map.values()
    }

    /// The number of values that a shard outputs per sample and pass.
    #[must_use]
    pub fn width(&self, shard: Shard) -> usize {
        self.output(shard).values()
    }

    /// The number of logits that a shard passes up per sample. Only goodness accumulates them, and groups with
    /// adapters pass their pooled outputs in their place.
    #[must_use]
    pub fn output_logits(&self) -> usize {
        match self.objective {
            Objective::Goodness => self.classes,
            Objective::Softmax if self.layers.tuning().has_joint_head => {
                self.pooled_features(self.depth())
            }
            Objective::Softmax => 0,
        }
    }

    /// The number of pooled outputs of the first groups with adapters.
    pub(crate) fn pooled_features(&self, groups: usize) -> usize {
        let Some(pretrained) = self.layers.pretrained() else { return 0 };
        let groups = self.layers.layers()[..groups].iter().enumerate();
        groups.map(|(at, group)| pretrained.vectors(at) * group.channels()).sum()
    }

    /// Whether a layer contributes to predictions. With goodness, the first layer does so only if
    /// it is the only one (`minlevelsup` in ffnew.m). With batch normalisation, the last layer
    /// alone is more accurate than the sum.
    #[must_use]
    pub fn counts(&self, layer: usize) -> bool {
        match (self.objective, self.norm) {
            (Objective::Goodness, _) => layer > 0 || self.depth() == 1,
            (Objective::Softmax, Norm::Rms) => true,
            (Objective::Softmax, Norm::Batch) => layer + 1 == self.depth(),
        }
    }

    /// Units or channels of the layers.
    pub(super) fn channels(&self) -> impl Iterator<Item = usize> {
        (1..=self.depth()).map(|layers| self.layers.map(layers).channels)
    }

    pub(super) fn check_layers(&self) -> Result<(), SpecError> {
        if !(1..=MAX_LAYERS).contains(&self.depth()) {
            return Err(SpecError::Layers(self.depth() + 1));
        }

        let input = self.layers.map(0);
        let firsts = (0..self.depth()).filter_map(|at| self.layers.first_of_pair(at));
        let firsts = firsts.map(|first| first.on(input).output().channels);
        if self.shards_per_layer > 1 && firsts.clone().next().is_some() {
            let advice =
                "a pair of convolutions is one shard; write a comma instead of + in --layers";
            return Err(SpecError::Alone("shards", advice));
        }
        let widths = std::iter::once(input.channels).chain(firsts).chain(self.channels());
        if let Some(width) = widths.into_iter().find(|width| !(1..=MAX_WIDTH).contains(width)) {
            return Err(SpecError::Width(width));
        }

        let validated = usize::from(self.layers.validation_steps()).saturating_mul(self.batch_size);
        let calibrates = self.target().needs_validation()
            && self.layers.is_convolutional()
            && self.shards_per_layer == 1;
        if validated > 0
            && (validated > MAX_VALIDATED
                || self.learning_steps() == 0
                || !(self.layers.has_stages() || calibrates))
        {
            return Err(SpecError::Alone(
                "compare",
                "this run cannot hold photos out; choose false",
            ));
        }
        if self.layers.has_factored_moments()
            && (self.optimizer != Optimizer::Adam || self.delta.is_exact())
        {
            return Err(SpecError::Alone(
                "factored_moments",
                "it needs --optimizer adam, and --delta u8 or u4; leave it out",
            ));
        }

        if !self.layers.is_convolutional() {
            return Ok(());
        }
        if self.objective == Objective::Goodness {
            return Err(SpecError::MapOfGoodness);
        }

        let fits = |map: Map| {
            let values = map.values();
            values <= MAX_MAP && values.saturating_mul(self.batch_size) <= MAX_BATCH_MAP
        };
        if !fits(self.input(0).map) {
            return Err(SpecError::Map);
        }

        self.check_stages()?;
        self.check_adapters()?;
        for at in 0..self.depth() {
            let ops = self.layers.ops(at, Layout::of(self.layers.map(at)), 1);
            if self.layers.tuning().has_tokens && !ops.iter().flatten().all(|op| fits(op.output()))
            {
                return Err(SpecError::Map);
            }
            let products = ops.iter().flatten().filter_map(Op::product);
            for product in products.filter(|product| !product.layer.is_dense()) {
                if product.input.map.positions() <= 1 && !self.layers.has_stages() {
                    return Err(SpecError::NoMap);
                }
                product.with(|op| op.check())?;
                if !fits(product.output()) {
                    return Err(SpecError::Map);
                }
            }
        }
        Ok(())
    }

    /// Stages read a photo as their pretrained network does, and must remain one.
    fn check_stages(&self) -> Result<(), SpecError> {
        if !self.layers.has_stages() {
            return Ok(());
        }

        let letter = |at| self.layers.pretrained_at(at).map(|pretrained| pretrained.letter);
        let is_mixed = (0..self.depth()).any(|at| letter(at) != letter(0));
        let fixed = "a pretrained network has its own way of scaling photos; leave it out";
        let wrong = [
            ("layers", "stages of a pretrained network do not mix with other layers", is_mixed),
            ("layers", "a pretrained network reads 3 channels", self.layers.map(0).channels != 3),
            (
                "shards",
                "a stage of a pretrained network is one shard; try --branches",
                self.shards_per_layer > 1,
            ),
            ("whiten", fixed, self.whiten),
            ("contrast_normalization", fixed, self.contrast_normalization),
            ("keep_brightness", fixed, self.standardized),
            ("views", "a pretrained network looks at a photo once; leave it out", self.views != 1),
        ];
        SpecError::check_all(&wrong)
    }

    pub(super) fn check_norm(&self) -> Result<(), SpecError> {
        let problem = match (self.norm, self.objective) {
            (Norm::Batch, Objective::Goodness) => {
                "goodness is the length of a sample's outputs, which only rms keeps apart from what is handed on"
            }
            (Norm::Rms, _) if self.layers.is_convolutional() => {
                "convolutions need batch: scaled sample by sample, their upper layers add little"
            }
            (Norm::Rms, _) if !self.head.is_linear() => {
                "the hidden layers of heads (mlp, conv) need batch"
            }
            _ => return Ok(()),
        };
        Err(SpecError::Norm(problem))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Optimizer;

    fn refused(layers: &str, objective: Objective) -> Option<SpecError> {
        let layers = layers.parse::<crate::Architecture>().unwrap();
        NetworkSpec::default_for(objective, Optimizer::Adam, layers, 4).check().err()
    }

    #[test]
    fn layers_that_do_not_fit_are_refused() {
        let softmax = |layers| refused(layers, Objective::Softmax);
        for good in ["3x32x32,64c3p2,64c3,500", "1x3x2,8c3p2,9", "3x400x400,8c3p2"] {
            assert_eq!(softmax(good), None, "{good}");
        }
        assert_eq!(softmax("784,64c3"), Some(SpecError::NoMap));
        assert_eq!(softmax("3x32x32,500,64c3"), Some(SpecError::NoMap));
        assert_eq!(softmax("3x4x1,8c3p2"), Some(SpecError::Pooled(4, 1)));
        assert_eq!(softmax("3x32x32,0c3"), Some(SpecError::Width(0)));
        for huge in ["3x32x32,65536c3p2,9", "3x2000x2000,8c3", "1x18446744073709551615x9,8c3"] {
            assert_eq!(softmax(huge), Some(SpecError::Map), "{huge}");
        }
        let goodness = refused("3x32x32,64c3", Objective::Goodness);
        assert_eq!(goodness, Some(SpecError::MapOfGoodness));
    }

    #[test]
    fn a_normalisation_has_to_suit() {
        let spec = |objective, layers: &str, norm| {
            let layers = layers.parse::<crate::Architecture>().unwrap();
            let default = NetworkSpec::default_for(objective, Optimizer::Adam, layers, 4);
            NetworkSpec { norm, ..default }.check()
        };
        assert!(spec(Objective::Softmax, "20,8", Norm::Batch).is_ok());
        assert!(matches!(spec(Objective::Goodness, "20,8", Norm::Batch), Err(SpecError::Norm(_))));
        assert!(matches!(
            spec(Objective::Softmax, "1x5x5,8c3", Norm::Rms),
            Err(SpecError::Norm(_))
        ));
    }
}
