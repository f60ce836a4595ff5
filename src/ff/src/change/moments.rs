//! Adam's moments in a change, as a summary from which every peer estimates the same ones.
//!
//! Second moments are factored into the means of rows and columns, as in Adafactor (Shazeer and Stern 2018). Adam's last
//! step is taken to be a multiple of the change, fitted by least squares, which gives the first moments.
//!
//! Rule: a summary is made of sums, so the mean of the branches' summaries is one too.

use super::RowKind;
use crate::numerics::matrix::flat;
use crate::numerics::reductions::{add, dot, sum};
use crate::optimizer::{Parameter, ParameterSpec};
use crate::spec::{Delta, NetworkSpec};

/// Second moments are rounded up in each chapter. With four bits, they would grow without end.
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
    pub(super) fn round(&self, numbers: &mut [f32]) {
        let Some(grid) = super::Grid::of(self.encoding) else { return };
        numbers.chunks_mut(self.columns.max(1)).for_each(|row| grid.round(row, self.kind));
    }
}

fn whole(shape: (usize, usize), encoding: Delta) -> [RowFormat; 2] {
    [RowFormat::signed(shape, encoding), RowFormat::squares(shape, encoding)]
}

impl NetworkSpec {
    /// The first and second moments of a parameter of this shape, as a change has them.
    pub(super) fn sent_moments(&self, shape @ (rows, columns): (usize, usize)) -> [RowFormat; 2] {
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

    /// The same in a checkpoint.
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

fn ratio(numerator: f32, denominator: f32) -> f32 {
    Some(numerator / denominator).filter(|ratio| ratio.is_finite()).unwrap_or(0.0)
}

/// Replaces the moments of a parameter, whose value is its change, with their summary.
pub(super) fn summarize(Parameter { value, first, second }: &mut Parameter) {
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
pub(super) fn estimate(Parameter { value, first, second }: &mut Parameter) {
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
