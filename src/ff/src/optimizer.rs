//! The optimisers, and the parameters that they update. A new optimiser needs only this file.
//!
//! Gradients are summed over the mini-batch.
//!
//! SGD is `v <- 0.9 v + 0.1 gradient / B`, `w += gain lr (v - decay w)`, where the gain follows the warm-up and the
//! schedule. Heads have a rate and a decay of their own, and biases do not decay. Muon treats all filters of a shard as
//! one matrix. With adapters, Muon orthogonalises the gradient of each factor without momentum, and scales every
//! tensor's step to a root mean square of its rate.
//!
//! Rule: [`Rule::apply`] works element by element, so threads may split a tensor anywhere. Work
//! that needs the whole tensor belongs in [`Rule::finish`].

use ndarray::Array2;
use serde::{Deserialize, Serialize};

use crate::{
    change::RowKind,
    map::{Layout, Map},
    numerics::{
        matrix::{flat, flat_mut, matrix},
        orthogonal::orthogonal,
        reductions::sum_squares,
        simd::vectorized,
        workers::Workers,
    },
};

/// The momentum of all optimisers.
const BETA_1: f32 = 0.9;
const BETA_2: f32 = 0.999;
const EPSILON: f32 = 1e-8;

/// The rule that turns gradients into updates.
// Checkpoint headers store the variant's index, so new variants go last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Optimizer {
    /// Smoothed gradient (Hinton's ffnew.m): g <- 0.9 g + 0.1 gradient, w += lr (g - wd w).
    Sgd,
    /// Adam with decoupled weight decay (Kingma and Ba 2015; Loshchilov and Hutter 2019).
    Adam,
    /// Orthogonalised momentum for filters: w += lr (O - wd w) (Jordan et al. 2024, "Muon"). All
    /// other parameters use Adam at the heads' rate. With LoRA adapters, it keeps no state at all.
    Muon,
}

impl Optimizer {
    /// The number of second moments for a tensor of `size` values.
    #[must_use]
    pub fn second_len(self, size: usize) -> usize {
        match self {
            Self::Sgd | Self::Muon => 0,
            Self::Adam => size,
        }
    }

    /// The default `[lr, head_lr, weight_decay, head_weight_decay]` for goodness and for softmax.
    pub(crate) fn default_rates(self) -> ([f32; 4], [f32; 4]) {
        match self {
            Self::Sgd => ([0.01, 0.1, 0.001, 0.003], [1.0, 0.1, 0.0, 0.0]),
            Self::Adam => ([5e-4, 5e-4, 0.001, 0.003], [0.001, 0.001, 0.1, 0.1]),
            Self::Muon => ([5e-4, 5e-4, 0.001, 0.003], [0.03, 0.003, 0.02, 0.02]),
        }
    }

    /// The optimiser that trains a group: Muon leaves everything but filters to Adam.
    #[must_use]
    pub fn for_group(self, group: Group) -> Self {
        if self == Self::Muon && !group.is_filters() { Self::Adam } else { self }
    }
}

/// A learning rate and a weight decay.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rates {
    pub(crate) lr: f32,
    pub(crate) decay: f32,
}

/// The update rule of a parameter group at one step.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rule {
    /// The run's optimiser; see [`Optimizer::for_group`].
    optimizer: Optimizer,
    group: Group,
    layer: Rates,
    head: Rates,
    /// One over the batch size.
    scale: f32,
    /// Adam's bias corrections: 1 / (1 - beta^t), t from 1.
    corrections: [f32; 2],
    /// Whether each step follows from its gradient alone.
    is_stateless: bool,
}

impl Rule {
    /// The rule for [`Group::Weights`] at `step`, counted from 0.
    pub(crate) fn new(
        optimizer: Optimizer,
        layer: Rates,
        head: Rates,
        step: u64,
        batch: usize,
    ) -> Self {
        let corrections = [BETA_1, BETA_2].map(|beta| {
            let power = libm::pow(f64::from(beta), (step + 1) as f64);
            (1.0 / (1.0 - power)) as f32
        });
        let scale = 1.0 / batch as f32;
        Self {
            optimizer,
            group: Group::Weights,
            layer,
            head,
            scale,
            corrections,
            is_stateless: false,
        }
    }

    pub(crate) fn stateless(self, is_stateless: bool) -> Self {
        Self { is_stateless, ..self }
    }

    pub(crate) fn for_group(&self, group: Group) -> Self {
        Self { group, ..*self }
    }

    fn rates(&self) -> Rates {
        let uses_layer_rates = if self.optimizer == Optimizer::Muon && !self.is_stateless {
            self.group.is_filters()
        } else {
            matches!(self.group, Group::Weights | Group::Filters | Group::Bias)
        };
        let rates = if uses_layer_rates { self.layer } else { self.head };
        if self.group == Group::Bias { Rates { decay: 0.0, ..rates } } else { rates }
    }

    /// Splits a parameter into parts of at most `rows` rows, for [`Rule::apply`].
    pub(crate) fn parts<'a>(&self, parameter: &'a mut Parameter, rows: usize) -> Vec<Part<'a>> {
        parameter.allocate_moments(self.optimizer.for_group(self.group));
        let Parameter { value, first, second } = parameter;
        let columns = value.ncols();
        Part { first_row: 0, columns, value: flat_mut(value), first, second }.split(rows)
    }

    /// Applies a complete gradient.
    pub(crate) fn update(
        &self,
        parameter: &mut Parameter,
        gradient: &[f32],
        workers: &dyn Workers,
    ) {
        for part in self.parts(parameter, parameter.value.nrows()) {
            self.apply(part, gradient);
        }
        self.finish(parameter, workers);
    }

    /// Applies the matching rows of a gradient.
    pub(crate) fn apply(&self, part: Part<'_>, gradient: &[f32]) {
        if self.is_stateless {
            // The first moments hold it until `finish`.
            return part.first.copy_from_slice(gradient);
        }
        vectorized!(match self.optimizer.for_group(self.group) {
            Optimizer::Sgd => self.sgd(part, gradient),
            Optimizer::Adam => self.adam(part, gradient),
            Optimizer::Muon => self.smooth(part.first, gradient),
        });
    }

    /// Completes the update after [`Rule::apply`] has seen every part. Muon moves each filter by
    /// about the learning rate, even if there are more filters than values per filter.
    pub(crate) fn finish(&self, filters: &mut Parameter, workers: &dyn Workers) {
        if self.is_stateless {
            return self.stateless_step(filters, workers);
        }
        if self.optimizer.for_group(self.group) != Optimizer::Muon {
            return;
        }
        let Rates { lr, decay } = self.rates();
        let (rows, columns) = filters.value.dim();
        let length = (columns as f32 / rows as f32).max(1.0).sqrt();
        let step = orthogonal(matrix(&filters.first, columns), workers);
        filters.value.zip_mut_with(&step, |w, step| *w += lr * (length * step - decay * *w));
    }

    /// A step of root mean square `lr` along the gradient, which is orthogonalised for an adapter's factors.
    fn stateless_step(&self, parameter: &mut Parameter, workers: &dyn Workers) {
        let mut step = std::mem::take(&mut parameter.first);
        parameter.second = Vec::new();
        if self.group == Group::Weights {
            step = flat(&orthogonal(matrix(&step, parameter.value.ncols()), workers)).to_vec();
        }
        let size = (sum_squares(&step) / step.len() as f32).sqrt() + EPSILON;
        let Rates { lr, decay } = self.rates();
        for (w, step) in flat_mut(&mut parameter.value).iter_mut().zip(step) {
            *w += lr * (step / size - decay * *w);
        }
    }

    /// g <- 0.9 g + 0.1 gradient / batch
    #[inline(always)]
    fn smooth(&self, first: &mut [f32], gradient: &[f32]) {
        let scale = (1.0 - BETA_1) * self.scale;
        first.iter_mut().zip(gradient).for_each(|(g, d)| *g = BETA_1 * *g + scale * d);
    }

    /// ffnew.m: g <- 0.9 g + 0.1 gradient / batch; w += gain lr (g - wd w).
    #[inline(always)]
    fn sgd(&self, part: Part<'_>, gradient: &[f32]) {
        let Rates { lr, decay } = self.rates();
        let scale = (1.0 - BETA_1) * self.scale;
        for ((w, g), d) in part.value.iter_mut().zip(part.first).zip(gradient) {
            *g = BETA_1 * *g + scale * d;
            *w += lr * (*g - decay * *w);
        }
    }

    /// Kingma and Ba 2015, algorithm 1, with the weight decay of Loshchilov and Hutter 2019,
    /// algorithm 2: w += gain lr (m' / (sqrt(v') + eps) - wd w).
    #[inline(always)]
    fn adam(&self, part: Part<'_>, gradient: &[f32]) {
        let Rates { lr, decay } = self.rates();
        let [c1, c2] = self.corrections;
        let moments = part.first.iter_mut().zip(part.second);
        for ((w, (m, v)), d) in part.value.iter_mut().zip(moments).zip(gradient) {
            let d = self.scale * d;
            *m = BETA_1 * *m + (1.0 - BETA_1) * d;
            *v = BETA_2 * *v + (1.0 - BETA_2) * (d * d);
            let step = *m * c1 / ((*v * c2).sqrt() + EPSILON);
            *w += lr * (step - decay * *w);
        }
    }
}

/// Parameters of one group share an optimiser, a learning rate and a weight decay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Group {
    /// A layer's dense weights.
    Weights,
    /// A layer's convolution filters.
    Filters,
    /// A layer's bias.
    Bias,
    /// Dense weights of a head's hidden layer.
    HeadWeights,
    /// Convolution filters of a head's hidden layer.
    HeadFilters,
    /// The weights that produce a head's logits.
    Output,
}

impl Group {
    pub(crate) fn is_filters(self) -> bool {
        matches!(self, Self::Filters | Self::HeadFilters)
    }

    pub(crate) fn is_hidden_weights(self) -> bool {
        !matches!(self, Self::Bias | Self::Output)
    }

    /// The group of the same parameter in a head's hidden layer.
    pub(crate) fn in_head(self) -> Self {
        match self {
            Self::Weights => Self::HeadWeights,
            Self::Filters => Self::HeadFilters,
            Self::Bias | Self::HeadWeights | Self::HeadFilters | Self::Output => self,
        }
    }
}

/// The name, group and shape of a parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ParameterSpec {
    /// Unique within a shard. Model files have it as `layers.L.NAME`, except for the head's output.
    pub name: &'static str,
    /// Selects the optimiser and its rates.
    pub group: Group,
    /// The inputs of one unit or filter.
    pub(crate) rows: Layout,
    pub(crate) columns: usize,
    /// How many times it is multiplied per sample.
    pub(crate) uses: usize,
    /// Whether each column has a running mean and variance.
    pub(crate) has_statistics: bool,
}

impl ParameterSpec {
    pub(crate) fn new(name: &'static str, group: Group, rows: Layout, columns: usize) -> Self {
        Self { name, group, rows, columns, uses: 1, has_statistics: false }
    }

    pub(crate) fn bias(name: &'static str, columns: usize) -> Self {
        Self { uses: 0, ..Self::new(name, Group::Bias, Layout::of(Map::flat(1)), columns) }
    }

    /// Rows and columns.
    #[must_use]
    pub fn shape(&self) -> (usize, usize) {
        (self.rows.map.values(), self.columns)
    }

    pub(crate) fn size(&self) -> usize {
        self.rows.map.values().saturating_mul(self.columns)
    }

    /// Multiply-accumulates per sample in a forward pass.
    pub(crate) fn macs(&self) -> u64 {
        self.size() as u64 * self.uses as u64
    }
}

/// A tensor and its optimiser state. Empty moments count as zeros; the first update allocates them.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Parameter {
    /// The tensor, row-major.
    pub value: Array2<f32>,
    /// First moments: the smoothed gradient.
    pub first: Vec<f32>,
    /// Second moments: the smoothed squared gradient, if the optimiser uses it.
    pub second: Vec<f32>,
}

impl Parameter {
    /// A parameter without optimiser state.
    #[must_use]
    pub fn new(value: Array2<f32>) -> Self {
        Self { value, first: Vec::new(), second: Vec::new() }
    }

    pub(crate) fn is_in_range(&self) -> bool {
        let Self { value, first, second } = self;
        let values = value.as_standard_layout();
        RowKind::Signed.allows(values.as_slice().unwrap_or_default())
            && RowKind::Signed.allows(first)
            && RowKind::Squares.allows(second)
    }

    fn is_untouched(&self) -> bool {
        self.first.is_empty() && self.second.is_empty()
    }

    /// Whether the tensor is row-major with this shape, and its moments suit the optimiser.
    pub(crate) fn fits(&self, optimizer: Optimizer, shape: (usize, usize)) -> bool {
        let size = self.value.len();
        self.value.dim() == shape
            && self.value.is_standard_layout()
            && (self.is_untouched()
                || (self.first.len() == size && self.second.len() == optimizer.second_len(size)))
    }

    /// Allocates zero moments, unless they exist.
    pub(crate) fn allocate_moments(&mut self, optimizer: Optimizer) {
        if self.is_untouched() {
            let size = self.value.len();
            self.first = vec![0.0; size];
            self.second = vec![0.0; optimizer.second_len(size)];
        }
    }

    /// The first moments, then the second ones; zeros before the first update.
    pub fn moments(&self, optimizer: Optimizer) -> impl Iterator<Item = f32> {
        let size = self.value.len();
        let zeros = if self.is_untouched() { size + optimizer.second_len(size) } else { 0 };
        let known = self.first.iter().chain(&self.second).copied();
        known.chain(std::iter::repeat_n(0.0, zeros))
    }
}

/// Some rows of a parameter.
#[derive(Debug)]
pub(crate) struct Part<'a> {
    pub(crate) first_row: usize,
    pub(crate) columns: usize,
    pub(crate) value: &'a mut [f32],
    pub(crate) first: &'a mut [f32],
    pub(crate) second: &'a mut [f32],
}

impl<'a> Part<'a> {
    /// Cuts this part into parts of `rows` rows; the last may be shorter.
    pub(crate) fn split(self, rows: usize) -> Vec<Self> {
        let Part { first_row, columns, value, first, mut second } = self;
        let size = rows * columns;
        let part = |(index, (value, first)): (usize, (&'a mut [f32], &'a mut [f32]))| {
            let taken = std::mem::take(&mut second);
            let (head, tail) = taken.split_at_mut(value.len().min(taken.len()));
            second = tail;
            Self { first_row: first_row + index * rows, columns, value, first, second: head }
        };
        value.chunks_mut(size).zip(first.chunks_mut(size)).enumerate().map(part).collect()
    }
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;
    use crate::numerics::Inline;

    fn rule(optimizer: Optimizer, decay: f32) -> Rule {
        let rates = Rates { lr: 0.5, decay };
        Rule::new(optimizer, rates, rates, 0, 4).for_group(Group::Filters)
    }

    fn one_step(optimizer: Optimizer, decay: f32) -> Parameter {
        let mut parameter = Parameter::new(array![[1.0, -2.0]]);
        rule(optimizer, decay).update(&mut parameter, &[8.0, -4.0], &Inline);
        parameter
    }

    #[test]
    fn smoothed_gradient() {
        let after = one_step(Optimizer::Sgd, 0.1);
        let expected = [1.0 + 0.5 * (0.2 - 0.1), -2.0 + 0.5 * (-0.1 + 0.2)];
        assert!(after.value.iter().zip(expected).all(|(a, b)| (a - b).abs() < 1e-6), "{after:?}");
        assert!((after.first[0] - 0.2).abs() < 1e-6 && after.second.is_empty());
    }

    #[test]
    fn adam_starts_with_the_sign() {
        let after = one_step(Optimizer::Adam, 0.0);
        let expected = [1.0 + 0.5, -2.0 - 0.5];
        assert!(after.value.iter().zip(expected).all(|(a, b)| (a - b).abs() < 1e-4), "{after:?}");
    }

    #[test]
    fn muon_steps_do_not_depend_on_the_size_of_the_gradient() {
        let mut filters = Parameter::new(Array2::zeros((3, 2)));
        rule(Optimizer::Muon, 0.0).update(&mut filters, &[8.0, 0.0, 0.0, 0.4, 0.0, 0.0], &Inline);
        let lengths = filters.value.columns().into_iter().map(|filter| filter.dot(&filter).sqrt());
        assert!(lengths.into_iter().all(|length| (0.3..0.65).contains(&length)), "{filters:?}");
        assert!(filters.second.is_empty() && (filters.first[0] - 0.2).abs() < 1e-6);
    }

    #[test]
    fn a_stateless_step_has_the_size_of_the_rate_and_leaves_no_moments() {
        let step = |group, gradient: [f32; 4]| {
            let mut parameter = Parameter::new(Array2::zeros((2, 2)));
            let rule = rule(Optimizer::Muon, 0.0).stateless(true).for_group(group);
            rule.update(&mut parameter, &gradient, &Inline);
            assert!(parameter.is_untouched());
            parameter.value
        };
        let factor = step(Group::Weights, [8.0, 0.0, 0.0, 0.4]);
        assert!(factor.diag().iter().all(|x| (0.5..0.9).contains(x)), "{factor}");
        assert_eq!(step(Group::Output, [8.0, 0.0, 0.0, -6.0]), array![[0.8, 0.0], [0.0, -0.6]]);
        assert_eq!(step(Group::Weights, [0.0; 4]).sum(), 0.0);
    }

    #[test]
    fn parts_cover_the_whole() {
        for optimizer in [Optimizer::Sgd, Optimizer::Adam] {
            let mut parameter = Parameter::new(Array2::ones((7, 3)));
            let untouched: Vec<f32> = parameter.moments(optimizer).collect();
            let parts = rule(optimizer, 0.0).parts(&mut parameter, 3);
            let shape = |p: &Part<'_>| (p.first_row, p.value.len(), p.first.len(), p.second.len());
            let adam = usize::from(optimizer == Optimizer::Adam);
            let expected = [(0, 9, 9, 9 * adam), (3, 9, 9, 9 * adam), (6, 3, 3, 3 * adam)];
            assert_eq!(parts.iter().map(shape).collect::<Vec<_>>(), expected);
            assert_eq!(parameter.moments(optimizer).collect::<Vec<_>>(), untouched);
            assert_eq!(untouched, vec![0.0; 21 * (1 + adam)]);
        }
    }
}
