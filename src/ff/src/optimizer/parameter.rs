//! Parameters: their description, their values and their moments.

use ndarray::Array2;

use crate::change::RowKind;
use crate::map::{Layout, Map};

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

    pub(super) fn is_untouched(&self) -> bool {
        self.first.is_empty() && self.second.is_empty()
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
