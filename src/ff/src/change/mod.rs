//! The changes of a chapter's branches, and their mean (local SGD; McMahan et al. 2017).
//!
//! With `u8` and `u4`, SGD's momentum is not sent, but recovered from the mean change. The moments of Adam, and of Muon
//! on convolutions, are sent; Adam's second moments travel as square roots that are rounded up. With LoRA and Muon,
//! each change is multiplied by an outer step: 1.5 from four branches on, and 2 from eight. The joint head is exempt,
//! because it would overshoot.
//!
//! Rule: a chapter's end depends only on its start and the changes in branch order. A change is
//! quantised before any use, so sender and receiver have the same values.

mod grid;

use std::ops::Range;

use self::grid::Grid;
use crate::{
    numerics::{
        matrix::{flat, flat_mut},
        reductions::{add, dot, sum},
    },
    optimizer::{Optimizer, Parameter, ParameterSpec},
    shard::ShardState,
    spec::{Delta, NetworkSpec, Shard},
};

pub use self::grid::RowKind;

/// A shard's weight differences over some steps, with its final optimiser state. With
/// [`Delta::F32`] it holds the final weights instead, so that nothing is rounded.
#[derive(Debug, Clone, PartialEq)]
pub struct Change {
    /// In the order of [`NetworkSpec::parameters`].
    pub parameters: Vec<Parameter>,
    /// Running statistics at the end.
    pub statistics: Vec<f32>,
}

impl Change {
    /// The change of a shard from `start` to `end`, times the run's outer step if it has one.
    #[must_use]
    pub fn between(spec: &NetworkSpec, shard: Shard, start: &ShardState, end: ShardState) -> Self {
        let (mut parameters, statistics) = end.into_parts();
        let outer_step = spec.outer_step();
        // Each branch fits the joint head almost exactly, so a longer step would overshoot.
        let joint = spec.wiring(shard).joint.map(|place| [place.weights, place.bias]);

        let all = parameters.iter_mut().zip(start.iter()).zip(spec.parameters(shard));
        for (at, ((parameter, start), declared)) in all.enumerate() {
            if !spec.sends_moments() || spec.is_stateless() {
                (parameter.first, parameter.second) = (Vec::new(), Vec::new());
            } else {
                parameter.allocate_moments(spec.optimizer.for_group(declared.group));
            }

            if outer_step != 1.0 && joint.is_none_or(|joint| !joint.contains(&at)) {
                let values = flat_mut(&mut parameter.value).iter_mut();
                for (x, start) in values.zip(flat(&start.value)) {
                    *x = start + outer_step * (*x - start);
                }
            }
            if spec.delta != Delta::F32 {
                let values = flat_mut(&mut parameter.value).iter_mut();
                values.zip(flat(&start.value)).for_each(|(x, start)| *x -= start);
            }
            if spec.layers.has_factored_moments() {
                summarize(parameter);
            }
        }
        Self { parameters, statistics }.rounded(spec)
    }

    /// Applies the change to `start`, for a chapter with these steps and branches.
    #[must_use]
    pub fn applied(
        mut self,
        spec: &NetworkSpec,
        start: &ShardState,
        steps: Range<u64>,
        branches: u16,
    ) -> ShardState {
        let step = steps.end;
        if !spec.sends_moments() {
            self.derive_moments(spec, start, steps, branches);
        } else if spec.layers.has_factored_moments() {
            for parameter in &mut self.parameters {
                estimate(parameter);
            }
        }

        let Self { mut parameters, statistics } = self;
        if spec.delta != Delta::F32 {
            for (parameter, start) in parameters.iter_mut().zip(start.iter()) {
                let values = flat_mut(&mut parameter.value).iter_mut();
                values.zip(flat(&start.value)).for_each(|(x, start)| *x += start);
            }
        }
        ShardState::from_parts(parameters, statistics, step)
    }

    fn derive_moments(
        &mut self,
        spec: &NetworkSpec,
        start: &ShardState,
        steps: Range<u64>,
        branches: u16,
    ) {
        let in_layer = start.layer_parameters().count();
        for (at, parameter) in self.parameters.iter_mut().enumerate() {
            let share = spec.moment_per_change(at < in_layer, steps.clone(), branches);
            parameter.first = flat(&parameter.value).to_vec();
            for row in parameter.first.chunks_mut(parameter.value.ncols().max(1)) {
                spec.delta.scale_row(row, share, RowKind::Signed);
            }
        }
    }

    fn rounded(mut self, spec: &NetworkSpec) -> Self {
        for Parameter { value, first, second } in &mut self.parameters {
            RowFormat::signed(value.dim(), spec.delta).round(flat_mut(value));
            for (format, moments) in spec.sent_moments(value.dim()).iter().zip([first, second]) {
                format.round(moments);
            }
        }
        self
    }

    /// All numbers, as slices: loops over a chain of single numbers do not vectorise.
    fn slices(&mut self) -> impl Iterator<Item = &mut [f32]> {
        let parameters = self.parameters.iter_mut();
        let parameters = parameters.flat_map(|Parameter { value, first, second }| {
            [flat_mut(value), first.as_mut_slice(), second.as_mut_slice()]
        });
        parameters.chain([self.statistics.as_mut_slice()])
    }

    fn add(&mut self, other: &Self) {
        let others = other.parameters.iter();
        let others = others.flat_map(|Parameter { value, first, second }| {
            [flat(value), first.as_slice(), second.as_slice()]
        });
        for (sums, others) in self.slices().zip(others.chain([other.statistics.as_slice()])) {
            sums.iter_mut().zip(others).for_each(|(x, y)| *x += y);
        }
    }
}

impl NetworkSpec {
    /// Whether a chapter ends by merging changes, rather than with the state of its last step.
    #[must_use]
    pub fn is_merged(&self) -> bool {
        self.branches > 1 || !self.delta.is_exact()
    }

    /// Without [`NetworkSpec::sends_moments`], a change times this is the first moment: the chapter's mean gradient.
    /// Apart from weight decay, which is small, a change is the sum of the smoothed gradients times their rates.
    #[must_use]
    pub fn moment_per_change(&self, is_of_layer: bool, steps: Range<u64>, branches: u16) -> f32 {
        let gains: f64 = steps.map(|step| f64::from(self.gain(step))).sum();
        let rate = if is_of_layer { self.lr } else { self.head_lr };
        let sum = gains * f64::from(rate) / f64::from(branches);
        if sum > 0.0 { (1.0 / sum) as f32 } else { 0.0 }
    }

    /// Whether changes include moments. Quantised SGD recovers them from the change instead.
    #[must_use]
    pub fn sends_moments(&self) -> bool {
        self.optimizer != Optimizer::Sgd || self.delta.is_exact()
    }

    /// The first and second moments of a parameter of this shape, as a change has them.
    fn sent_moments(&self, shape @ (rows, columns): (usize, usize)) -> [RowFormat; 2] {
        if !self.layers.has_factored_moments() {
            return whole(shape, self.delta);
        }
        [RowFormat::signed((1, 2), Delta::F32), RowFormat::squares((1, rows + columns), ENCODING)]
    }

    /// The moments of a parameter in a change, before the last chapter.
    #[doc(hidden)]
    #[must_use]
    pub fn change_moments(&self, parameter: &ParameterSpec) -> Vec<RowFormat> {
        let count = if self.sends_moments() { self.moment_count(parameter) } else { 0 };
        self.sent_moments(parameter.shape())[..count].to_vec()
    }

    /// The moments of a parameter in a checkpoint.
    #[doc(hidden)]
    #[must_use]
    pub fn checkpoint_moments(&self, parameter: &ParameterSpec) -> Vec<RowFormat> {
        let encoding = if self.layers.has_factored_moments() { ENCODING } else { self.delta };
        whole(parameter.shape(), encoding)[..self.moment_count(parameter)].to_vec()
    }

    fn moment_count(&self, parameter: &ParameterSpec) -> usize {
        if self.is_stateless() {
            return 0;
        }
        1 + self.optimizer.for_group(parameter.group).second_len(1)
    }
}

/// The mean of a chapter's changes, added in branch order.
#[derive(Debug, Clone)]
pub struct Mean {
    sum: Change,
    count: u16,
}

impl Mean {
    /// Starts with the first branch.
    #[must_use]
    pub fn of(first: Change) -> Self {
        Self { sum: first, count: 1 }
    }

    /// Adds the next branch.
    pub fn add(&mut self, next: &Change) {
        self.sum.add(next);
        self.count += 1;
    }

    /// The quantised mean.
    #[must_use]
    pub fn finish(self, spec: &NetworkSpec) -> Change {
        let Self { mut sum, count } = self;
        if count == 1 {
            return sum;
        }
        let share = 1.0 / f32::from(count);
        for sums in sum.slices() {
            sums.iter_mut().for_each(|x| *x *= share);
        }
        sum.rounded(spec)
    }
}

/// The encoding of factored second moments. They are rounded up in each chapter, so with four bits they would grow
/// without end.
const ENCODING: Delta = Delta::U8;

/// Adam's first moment never exceeds the root of its second by more than this factor.
const MAX_STEP: f32 = 7.3;

/// The format of some rows of a checkpoint or a change.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct RowFormat {
    pub rows: usize,
    pub columns: usize,
    pub encoding: Delta,
    pub kind: RowKind,
}

impl RowFormat {
    #[must_use]
    pub fn signed((rows, columns): (usize, usize), encoding: Delta) -> Self {
        Self { rows, columns, encoding, kind: RowKind::Signed }
    }

    fn squares(shape: (usize, usize), encoding: Delta) -> Self {
        Self { kind: RowKind::Squares, ..Self::signed(shape, encoding) }
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        self.rows * self.encoding.row_len(self.columns)
    }

    /// Quantizes rows of this format.
    fn round(&self, numbers: &mut [f32]) {
        let Some(grid) = Grid::of(self.encoding) else { return };
        for row in numbers.chunks_mut(self.columns.max(1)) {
            grid.round(row, self.kind);
        }
    }
}

fn whole(shape: (usize, usize), encoding: Delta) -> [RowFormat; 2] {
    [RowFormat::signed(shape, encoding), RowFormat::squares(shape, encoding)]
}

fn ratio(numerator: f32, denominator: f32) -> f32 {
    let ratio = numerator / denominator;
    if ratio.is_finite() { ratio } else { 0.0 }
}

/// Replaces the moments of a parameter, whose value is its change, with a summary from which every peer estimates the
/// same ones.
///
/// Second moments are factored into the means of rows and columns, as in Adafactor (Shazeer and Stern 2018). Adam's last
/// step is taken to be a multiple of the change, fitted by least squares, which gives the first moments.
///
/// Rule: a summary is made of sums, so the mean of the branches' summaries is one too.
fn summarize(Parameter { value, first, second }: &mut Parameter) {
    let (rows, columns) = value.dim();
    let change = flat(value);
    first
        .iter_mut()
        .zip(&*second)
        .for_each(|(first, second)| *first = ratio(*first, second.sqrt()));
    *first = vec![dot(first, change), dot(change, change)];

    let mut means = vec![0.0; rows + columns];
    let (of_rows, of_columns) = means.split_at_mut(rows);
    for (row, mean) in second.chunks_exact(columns.max(1)).zip(of_rows) {
        *mean = sum(row) / columns as f32;
        add(of_columns, row);
    }
    of_columns.iter_mut().for_each(|total| *total /= rows as f32);
    *second = means;
}

/// The inverse of [`summarize`], as far as there is one. The change of the last chapter has no summary.
fn estimate(Parameter { value, first, second }: &mut Parameter) {
    let [product, squares] = first[..] else { return };
    let step_per_change = ratio(product, squares);

    let (of_rows, of_columns) = second.split_at(value.nrows());
    let mean = sum(of_rows) / of_rows.len() as f32;
    let shares = of_rows.iter().map(|of_row| ratio(*of_row, mean));
    *second = shares
        .flat_map(|share| of_columns.iter().map(move |of_column| share * of_column))
        .collect();

    let steps =
        flat(value).iter().map(|change| (step_per_change * change).clamp(-MAX_STEP, MAX_STEP));
    *first = steps.zip(&*second).map(|(step, second)| step * second.sqrt()).collect();
    for (format, moments) in whole(value.dim(), ENCODING).iter().zip([first, second]) {
        format.round(moments);
    }
}

#[cfg(test)]
mod tests {
    use ndarray::{Array2, array};

    use super::*;
    use crate::spec::Objective;

    const SHARD: Shard = Shard { layer: 0, index: 0 };

    fn spec(optimizer: Optimizer, delta: Delta) -> NetworkSpec {
        let spec = NetworkSpec::default_for(Objective::Softmax, optimizer, vec![6, 5], 3);
        NetworkSpec { delta, branches: 2, steps: 40, ..spec }
    }

    /// The initial state, and a copy with `by` added to every number.
    fn states(spec: &NetworkSpec, by: f32) -> (ShardState, ShardState) {
        let start = ShardState::init(spec, SHARD);
        let moved = |parameter: &Parameter| {
            let mut parameter = Parameter::new(parameter.value.mapv(|x| x + by));
            parameter.allocate_moments(spec.optimizer);
            parameter.first.fill(by);
            parameter
        };
        let end = ShardState::from_parts(start.iter().map(moved), vec![0.25; 5], 10);
        (start, end)
    }

    #[test]
    fn one_exact_branch_is_lossless() {
        for optimizer in [Optimizer::Sgd, Optimizer::Adam] {
            let spec = spec(optimizer, Delta::F32);
            let (start, end) = states(&spec, 0.1);
            let change = Mean::of(Change::between(&spec, SHARD, &start, end.clone())).finish(&spec);
            assert_eq!(change.applied(&spec, &start, 0..10, 1), end);
        }
    }

    #[test]
    fn the_mean_of_branches_is_between_them() {
        for delta in [Delta::F32, Delta::U8, Delta::U4] {
            let spec = spec(Optimizer::Sgd, delta);
            let change = |by| {
                let (start, end) = states(&spec, by);
                Change::between(&spec, SHARD, &start, end)
            };
            let mut mean = Mean::of(change(0.25));
            mean.add(&change(0.75));
            let (start, _) = states(&spec, 0.0);
            let state = mean.finish(&spec).applied(&spec, &start, 0..10, 2);
            let moved = flat(&state.weights.value).iter().zip(flat(&start.weights.value));
            let far = moved.map(|(x, start)| (x - start - 0.5).abs()).fold(0.0, f32::max);
            assert!(far < 0.05, "{delta:?}: {far}");
            assert_eq!((state.step, state.statistics), (10, vec![0.25; 5]));
        }
    }

    #[test]
    fn the_smoothed_gradient_follows_from_the_change() {
        let spec = NetworkSpec { lr: 0.5, ..spec(Optimizer::Sgd, Delta::U8) };
        let (start, end) = states(&spec, 0.25);
        let change = Change::between(&spec, SHARD, &start, end);
        assert!(
            change.parameters.iter().all(|parameter| parameter.first.is_empty()),
            "it is not sent"
        );
        // Each of two branches took five steps at a rate of one half.
        let state = change.applied(&spec, &start, 0..10, 2);
        assert!(state.weights.first.iter().all(|first| (first - 0.1).abs() < 0.001));
    }

    #[test]
    fn moments_that_fit_the_summary_come_back() {
        let original = Parameter {
            value: array![[1.0, -2.0, 0.0], [4.0, 1.0, -1.0]],
            first: vec![0.25, -1.0, 0.0, 2.0, 1.0, -1.5],
            second: vec![1.0, 4.0, 9.0, 4.0, 16.0, 36.0],
        };
        let mut sent = original.clone();
        summarize(&mut sent);
        assert_eq!((sent.first.len(), sent.second.len()), (2, 5));
        estimate(&mut sent);
        let all = |parameter: Parameter| [parameter.first, parameter.second].concat();
        for (found, expected) in all(sent).into_iter().zip(all(original)) {
            assert!((found - expected).abs() <= 0.04 * expected.abs(), "{found}, {expected}");
        }
    }

    #[test]
    fn a_resting_parameter_keeps_its_zeros() {
        let resting =
            Parameter { value: Array2::zeros((2, 3)), first: vec![0.0; 6], second: vec![0.0; 6] };
        let mut sent = resting.clone();
        summarize(&mut sent);
        estimate(&mut sent);
        assert_eq!(sent, resting);
    }
}
