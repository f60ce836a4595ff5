//! The body of a checkpoint or change: each parameter's values and moments, then the statistics.
//!
//! Rule: the bytes are untrusted. Nothing is allocated before their length has been checked, and no error quotes them.

use ndarray::Array2;

use crate::ff::{Delta, NetworkSpec, Parameter, ParameterSpec, RowFormat, RowKind, Shard};

/// The format of a body.
pub(super) struct Body<'a> {
    spec: &'a NetworkSpec,
    shard: Shard,
    /// The encoding of values. Statistics are exact.
    values: Delta,
    has_moments: bool,
    moments: fn(&NetworkSpec, &ParameterSpec) -> Vec<RowFormat>,
}

impl<'a> Body<'a> {
    /// A checkpoint after `step` steps. The last one needs no moments.
    pub(super) fn of_checkpoint(spec: &'a NetworkSpec, shard: Shard, step: u64) -> Self {
        Self {
            spec,
            shard,
            values: Delta::F32,
            has_moments: step < spec.steps,
            moments: NetworkSpec::checkpoint_moments,
        }
    }

    /// A change in the chapter that ends after `end` steps.
    pub(super) fn of_change(spec: &'a NetworkSpec, shard: Shard, end: u64) -> Self {
        Self {
            spec,
            shard,
            values: spec.delta,
            has_moments: end < spec.steps,
            moments: NetworkSpec::change_moments,
        }
    }

    fn moments(&self, parameter: &ParameterSpec) -> Vec<RowFormat> {
        if self.has_moments { (self.moments)(self.spec, parameter) } else { Vec::new() }
    }

    /// The values and the moments of each parameter.
    #[cfg(feature = "net")]
    pub(super) fn parameters(&self) -> impl Iterator<Item = (RowFormat, Vec<RowFormat>)> {
        self.spec
            .parameters(self.shard)
            .map(|parameter| (self.values(&parameter), self.moments(&parameter)))
    }

    fn values(&self, parameter: &ParameterSpec) -> RowFormat {
        RowFormat::signed(parameter.shape(), self.values)
    }

    pub(super) fn statistics(&self) -> RowFormat {
        RowFormat::signed((1, self.spec.statistics(self.shard)), Delta::F32)
    }

    fn parameter_len(&self, parameter: &ParameterSpec) -> usize {
        self.values(parameter).bytes()
            + self.moments(parameter).iter().map(RowFormat::bytes).sum::<usize>()
    }

    /// The length in bytes.
    pub(super) fn len(&self) -> usize {
        let parameters =
            self.spec.parameters(self.shard).map(|parameter| self.parameter_len(&parameter));
        parameters.sum::<usize>() + 4 * self.spec.statistics(self.shard)
    }

    /// Appends a body. Empty moments are written as zeros.
    pub(super) fn write<'p>(
        &self,
        parameters: impl Iterator<Item = &'p Parameter>,
        statistics: &[f32],
        bytes: &mut Vec<u8>,
    ) {
        bytes.reserve_exact(self.len());
        for (parameter, declared) in parameters.zip(self.spec.parameters(self.shard)) {
            let Parameter { value, first, second } = parameter;
            let value = value.as_standard_layout();
            put_matrix(value.as_slice().unwrap_or_default(), self.values(&declared), bytes);
            for (format, moments) in self.moments(&declared).into_iter().zip([first, second]) {
                put_matrix(moments, format, bytes);
            }
        }
        Delta::F32.put_row(statistics, RowKind::Signed, bytes);
    }

    /// The bytes after a header of `start` bytes, if they have the length of exactly one body.
    pub(super) fn checked<'b>(
        &self,
        bytes: &'b [u8],
        start: usize,
    ) -> Result<&'b [u8], CheckpointError> {
        let expected = self.len().saturating_add(start);
        let found = bytes.len();
        if found == expected {
            Ok(&bytes[start..])
        } else {
            Err(CheckpointError::Length { expected, found })
        }
    }

    pub(super) fn open(self, bytes: &'a [u8], start: usize) -> Result<Reader<'a>, CheckpointError> {
        Ok(Reader { rest: self.checked(bytes, start)?, body: self })
    }
}

/// Appends a matrix. Missing rows are written as zeros.
fn put_matrix(numbers: &[f32], format: RowFormat, bytes: &mut Vec<u8>) {
    let RowFormat { rows, columns, encoding, kind, .. } = format;
    let zeros = vec![0.0; columns];
    for row in 0..rows {
        let row = numbers.get(row * columns..(row + 1) * columns).unwrap_or(&zeros);
        encoding.put_row(row, kind, bytes);
    }
}

/// Reads a body of the right length.
pub(super) struct Reader<'a> {
    body: Body<'a>,
    rest: &'a [u8],
}

impl Reader<'_> {
    /// The parameters and statistics. Moments are checked even if they are not kept.
    pub(super) fn read(
        mut self,
        keep_moments: bool,
    ) -> Result<(Vec<Parameter>, Vec<f32>), CheckpointError> {
        let Body { spec, shard, .. } = self.body;
        let mut parameters = Vec::new();
        for declared in spec.parameters(shard) {
            let mut parameter = Parameter::new(self.value(&declared)?);
            let moments = [&mut parameter.first, &mut parameter.second];
            for (format, moments) in self.body.moments(&declared).into_iter().zip(moments) {
                *moments = self.rows(format, keep_moments)?;
            }
            parameters.push(parameter);
        }

        let statistics = self.rows(self.body.statistics(), true)?;
        if spec.variances(shard).any(|at| statistics[at] < 0.0) {
            return Err(CheckpointError::Number);
        }
        Ok((parameters, statistics))
    }

    /// The head's output, which is the last parameter. The others are not checked.
    pub(super) fn read_head(mut self) -> Result<Array2<f32>, CheckpointError> {
        let parameters: Vec<_> = self.body.spec.parameters(self.body.shard).collect();
        let (head, others) = parameters.split_last().ok_or(CheckpointError::Other)?;
        self.take(others.iter().map(|parameter| self.body.parameter_len(parameter)).sum())?;
        self.value(head)
    }

    fn value(&mut self, parameter: &ParameterSpec) -> Result<Array2<f32>, CheckpointError> {
        let numbers = self.rows(self.body.values(parameter), true)?;
        Array2::from_shape_vec(parameter.shape(), numbers).map_err(|_| CheckpointError::Other)
    }

    /// Decodes and checks a matrix. The result is empty unless `keep` is set.
    fn rows(
        &mut self,
        RowFormat { rows, columns, encoding, kind, .. }: RowFormat,
        keep: bool,
    ) -> Result<Vec<f32>, CheckpointError> {
        let mut numbers = Vec::with_capacity(if keep { rows * columns } else { columns });
        for _ in 0..rows {
            let row = self.take(encoding.row_len(columns))?;
            if !encoding.read_row(row, columns, kind, &mut numbers) {
                return Err(CheckpointError::Number);
            }
            if !keep {
                numbers.clear();
            }
        }
        Ok(numbers)
    }

    fn take(&mut self, expected: usize) -> Result<&[u8], CheckpointError> {
        let found = self.rest.len();
        self.rest.split_off(..expected).ok_or(CheckpointError::Length { expected, found })
    }
}

/// Why a checkpoint cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CheckpointError {
    /// The header is cut off or does not decode.
    #[error("the header of the checkpoint does not decode")]
    Header,
    /// It belongs to another shard, spec or version.
    #[error("the checkpoint belongs to another shard, spec or version")]
    Other,
    /// Its step differs from the announced one.
    #[error("the checkpoint is of step {found}, not of step {expected} as announced")]
    Step {
        /// The announced step.
        expected: u64,
        /// The step in the bytes.
        found: u64,
    },
    /// The length is wrong.
    #[error("a checkpoint of {expected} bytes is {found} bytes long")]
    Length {
        /// The length that the shapes give.
        expected: usize,
        /// The length found.
        found: usize,
    },
    /// A number that is not finite, or a second moment below zero.
    #[error("the checkpoint holds a number that no training makes")]
    Number,
}
