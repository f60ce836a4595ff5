//! Products with the patches of a convolution, which are read where they lie and never written out.
//!
//! Rule: the sums have the order of [`multiply`] on the written patch matrix.

use std::ops::Range;

use ndarray::Array2;
use pulp::{Arch, Simd, WithSimd};

use super::kernel::{
    DEPTH, Left, Panel, ROWS, Sums, add_products, add_rows, multiply_tile, panels, ranges,
};
use super::matrix::{matrix, matrix_mut};
use super::multiply::{multiply, multiply_add};
use super::simd::arch;

/// Patches that share one packing of the filters.
const BLOCK: usize = 96 * ROWS;

/// Values that are transposed at a time: one cache line.
const LINE: usize = 16;

/// A matrix with a row per patch. A row consists of equally long lines, each contiguous in `values`.
#[derive(Clone, Copy)]
pub(crate) struct Patches<'a> {
    /// Has at least [`ROWS`] values after the last patch.
    pub(crate) values: &'a [f32],
    /// Where each patch begins.
    pub(crate) starts: &'a [usize],
    /// Where each line begins, from the start of its patch.
    pub(crate) lines: &'a [usize],
    pub(crate) line_len: usize,
}

/// The right factor of a product with patches.
#[derive(Clone, Copy)]
pub(crate) enum Filters<'a> {
    /// Row-major, with this many columns.
    Plain(&'a [f32], usize),
    /// The filters of the backward convolution: these weights (taps x inputs x outputs), rotated by 180 degrees,
    /// with inputs and outputs exchanged.
    Rotated { weights: &'a [f32], inputs: usize, outputs: usize },
}

impl Filters<'_> {
    fn columns(self) -> usize {
        match self {
            Self::Plain(_, columns) | Self::Rotated { inputs: columns, .. } => columns,
        }
    }

    /// Copies a part into `panel`, whose rows may be longer than `columns`.
    fn pack(self, rows: &Range<usize>, columns: &Range<usize>, panel: &mut [f32]) {
        let width = panel.len() / rows.len();
        match self {
            Self::Plain(values, len) => {
                for (row, to) in rows.clone().zip(panel.chunks_exact_mut(width)) {
                    to[..columns.len()].copy_from_slice(&values[row * len..][columns.clone()]);
                }
            }
            Self::Rotated { weights, inputs, outputs } => {
                let last = weights.len() / (inputs * outputs) - 1;
                let mut panel = panel;
                for (tap, part) in pieces(rows, outputs) {
                    let filters = &weights[(last - tap) * inputs * outputs..];
                    for part in ranges(part, LINE) {
                        let (to, rest) = panel.split_at_mut(part.len() * width);
                        for (at, input) in columns.clone().enumerate() {
                            let from = &filters[input * outputs..][part.clone()];
                            to.chunks_exact_mut(width).zip(from).for_each(|(to, x)| to[at] = *x);
                        }
                        panel = rest;
                    }
                }
            }
        }
    }
}

/// Cuts a range at the multiples of `len`: the number of each piece, and its range from that multiple.
fn pieces(all: &Range<usize>, len: usize) -> impl Iterator<Item = (usize, Range<usize>)> + use<> {
    let Range { start, end } = *all;
    (start / len..end.div_ceil(len)).map(move |number| {
        let first = number * len;
        (number, start.max(first) - first..end.min(first + len) - first)
    })
}

impl Patches<'_> {
    fn columns(&self) -> usize {
        self.lines.len() * self.line_len
    }

    /// Where some columns lie, from the start of a patch.
    fn runs(&self, columns: &Range<usize>) -> Vec<Range<usize>> {
        let run = |(line, part): (usize, Range<usize>)| {
            self.lines[line] + part.start..self.lines[line] + part.end
        };
        pieces(columns, self.line_len).map(run).collect()
    }

    /// Some columns as a matrix.
    fn written(&self, columns: &Range<usize>) -> Array2<f32> {
        let offsets: Vec<usize> = self.runs(columns).into_iter().flatten().collect();
        let shape = (self.starts.len(), offsets.len());
        Array2::from_shape_fn(shape, |(row, column)| {
            self.values[self.starts[row] + offsets[column]]
        })
    }

    /// `c = patches filters`, row-major.
    pub(crate) fn times(self, filters: Filters<'_>, c: &mut [f32]) {
        let arch = arch();
        let columns = filters.columns();
        if !matches!(arch, Arch::Scalar) {
            return arch.dispatch(Forward { patches: self, filters, c });
        }
        let inner = 0..self.columns();
        let mut b = vec![0.0; self.columns() * columns];
        filters.pack(&inner, &(0..columns), &mut b);
        for (starts, c) in self.starts.chunks(BLOCK).zip(c.chunks_mut(BLOCK * columns)) {
            let a = Patches { starts, ..self }.written(&inner);
            multiply(a.view(), matrix(&b, columns), matrix_mut(c, columns));
        }
    }

    /// Writes or adds the rows of `patches^T b` from `first` on to `c`. Both `b` and `c` are row-major.
    pub(crate) fn transposed_times(self, b: &[f32], first: usize, c: &mut [f32], add: bool) {
        let arch = arch();
        let columns = b.len() / self.starts.len();
        let rows = first..first + c.len() / columns;
        if !matches!(arch, Arch::Scalar) {
            return arch.dispatch(Backward { patches: self, rows, b, c, add });
        }
        let into = if add { multiply_add } else { multiply };
        into(self.written(&rows).t(), matrix(b, columns), matrix_mut(c, columns));
    }
}

struct Forward<'a> {
    patches: Patches<'a>,
    filters: Filters<'a>,
    c: &'a mut [f32],
}

impl WithSimd for Forward<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Self { patches, filters, c } = self;
        let depth = patches.columns();
        let width = filters.columns();
        let values = patches.values;
        let mut panel = Panel::new(depth, width);
        for (starts, c) in patches.starts.chunks(BLOCK).zip(c.chunks_mut(BLOCK * width)) {
            let mut c: Vec<&mut [f32]> = c.chunks_exact_mut(width).collect();
            for inner in ranges(0..depth, DEPTH) {
                let runs = &patches.runs(&inner);
                for columns in panels::<S>(width) {
                    let b = panel.rows::<S>(inner.len(), columns.len());
                    filters.pack(&inner, &columns, b);
                    for (starts, c) in starts.chunks(ROWS).zip(c.chunks_mut(ROWS)) {
                        let a = SomePatches { values, starts, runs };
                        multiply_tile(simd, a, b, c, &columns, inner.start > 0);
                    }
                }
            }
        }
    }
}

/// Some columns of up to [`ROWS`] patches.
struct SomePatches<'a> {
    values: &'a [f32],
    starts: &'a [usize],
    runs: &'a [Range<usize>],
}

impl Left for SomePatches<'_> {
    #[inline(always)]
    fn add_to<S: Simd, const V: usize>(self, simd: S, b: &[[S::f32s; V]], sums: &mut Sums<S, V>) {
        // Missing rows repeat the last one; their sums are discarded.
        let start = |at: usize| self.starts[at.min(self.starts.len() - 1)];
        let [r, s, t, u, v, w] = [start(0), start(1), start(2), start(3), start(4), start(5)];
        let mut b = b;
        for run in self.runs {
            let (now, later) = b.split_at(run.len());
            let row = |start: usize| &self.values[start + run.start..];
            add_rows(simd, [row(r), row(s), row(t), row(u), row(v), row(w)], now, sums);
            b = later;
        }
    }
}

struct Backward<'a> {
    patches: Patches<'a>,
    /// The columns of the patches, which are the rows of the result.
    rows: Range<usize>,
    b: &'a [f32],
    c: &'a mut [f32],
    add: bool,
}

impl WithSimd for Backward<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Self { patches, rows, b, c, add } = self;
        let depth = patches.starts.len();
        let width = b.len() / patches.starts.len();
        let mut panel = Panel::new(depth, width);
        let runs = patches.runs(&rows);
        let mut c: Vec<&mut [f32]> = c.chunks_exact_mut(width).collect();
        for inner in ranges(0..depth, DEPTH) {
            let starts = &patches.starts[inner.clone()];
            let add = add || inner.start > 0;
            for columns in panels::<S>(width) {
                let packed = panel.rows::<S>(inner.len(), columns.len());
                Filters::Plain(b, width).pack(&inner, &columns, packed);
                let mut c = c.as_mut_slice();
                for part in runs.iter().flat_map(|run| ranges(run.clone(), ROWS)) {
                    let (now, later) = c.split_at_mut(part.len());
                    let a = SomeColumns { values: &patches.values[part.start..], starts };
                    multiply_tile(simd, a, packed, now, &columns, add);
                    c = later;
                }
            }
        }
    }
}

/// [`ROWS`] neighbouring values of some patches. Those past the end of a line give sums that are discarded.
struct SomeColumns<'a> {
    values: &'a [f32],
    starts: &'a [usize],
}

impl Left for SomeColumns<'_> {
    #[inline(always)]
    fn add_to<S: Simd, const V: usize>(self, simd: S, b: &[[S::f32s; V]], sums: &mut Sums<S, V>) {
        for (start, b) in self.starts.iter().zip(b) {
            let a = self.values[*start..].first_chunk().expect("values follow the last patch");
            add_products(simd, *a, b, sums);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::numerics::matrix::flat;
    use crate::rng::{Key, Purpose};

    #[test]
    fn products_equal_those_of_the_written_matrix() {
        let mut stream = Key::new(7, Purpose::Data).stream();
        for (count, lines, line_len, width) in
            [(1, 1, 1, 1), (7, 3, 3, 17), (600, 7, 21, 5), (270, 3, 200, 70), (13, 9, 64, 130)]
        {
            let mut random = |len| (0..len).map(|_| stream.normal()).collect::<Vec<f32>>();
            let starts: Vec<usize> = (0..count).map(|at| 5 * at).collect();
            let lines: Vec<usize> = (0..lines).map(|at| at * (line_len + 11)).collect();
            let values = random(starts[count - 1] + lines[lines.len() - 1] + line_len + ROWS);
            let patches = Patches { values: &values, starts: &starts, lines: &lines, line_len };
            let depth = patches.columns();
            let all = patches.written(&(0..patches.columns()));
            let weights = random(depth * width);
            let b = random(count * width);

            let mut found = random(count * width);
            let mut expected = Array2::zeros((count, width));
            patches.times(Filters::Plain(&weights, width), &mut found);
            multiply(all.view(), matrix(&weights, width), expected.view_mut());
            assert_eq!(found, flat(&expected));

            let rotated = Array2::from_shape_fn((depth, width), |(row, input)| {
                weights[((lines.len() - 1 - row / line_len) * width + input) * line_len
                    + row % line_len]
            });
            let filters = Filters::Rotated { weights: &weights, inputs: width, outputs: line_len };
            patches.times(filters, &mut found);
            multiply(all.view(), rotated.view(), expected.view_mut());
            assert_eq!(found, flat(&expected));

            let mut expected = matrix(&weights, width).to_owned();
            multiply_add(all.t(), matrix(&b, width), expected.view_mut());
            let first = depth / 3;
            let mut found = weights.clone();
            patches.transposed_times(&b, first, &mut found[first * width..], true);
            assert_eq!(found[first * width..], flat(&expected)[first * width..]);
        }
    }
}
