//! The SIMD matrix product.
//!
//! Rule: the order of summation depends only on the inner dimension, not on the register width or
//! the output's size. So a product may be split along its output, and only there.

use std::ops::Range;

use ndarray::linalg::general_mat_mul;
use ndarray::{ArrayView2, ArrayViewMut2, Axis};
use pulp::{Arch, NullaryFnOnce, Simd, WithSimd};

/// Terms per partial sum.
const DEPTH: usize = 256;

/// Rows of the left factor that are multiplied at a time; their sums stay in registers.
const ROWS: usize = 6;

/// Columns of the right factor that are packed at a time, at most: four registers of AVX-512.
const COLUMNS: usize = 64;

/// Floats per cache line.
const LINE: usize = 16;

/// Rows of the left factor per packed panel, sized for the L2 cache.
const BLOCK: usize = 32 * ROWS;

/// `c = a b`
///
/// # Panics
/// If the shapes do not match, or a matrix is not contiguous by rows (or, for a factor, by
/// columns).
pub(crate) fn multiply(a: ArrayView2<'_, f32>, b: ArrayView2<'_, f32>, c: ArrayViewMut2<'_, f32>) {
    dispatch(a, b, c, false);
}

/// `c = c + a b`; else as [`multiply`].
pub(crate) fn multiply_add(
    a: ArrayView2<'_, f32>,
    b: ArrayView2<'_, f32>,
    c: ArrayViewMut2<'_, f32>,
) {
    dispatch(a, b, c, true);
}

fn dispatch(
    a: ArrayView2<'_, f32>,
    b: ArrayView2<'_, f32>,
    mut c: ArrayViewMut2<'_, f32>,
    add: bool,
) {
    assert_eq!((a.nrows(), a.ncols(), b.ncols()), (c.nrows(), b.nrows(), c.ncols()), "shapes fit");
    let arch = Arch::new();
    if matches!(arch, Arch::Scalar) || a.ncols() == 0 {
        // No fused multiply-add, an unknown processor, or an empty inner dimension.
        return general_mat_mul(1.0, &a, &b, f32::from(u8::from(add)), &mut c);
    }
    let inner = a.ncols();
    let (a, b) = (Factor::of(&a), Factor::of(&b));
    let rows = c.axis_iter_mut(Axis(0)).map(|row| row.into_slice().expect("contiguous rows"));
    arch.dispatch(Product { a, b, c: rows.collect(), inner, add });
}

/// A factor's rows if they are contiguous, otherwise its columns.
enum Factor<'a> {
    Rows(Vec<&'a [f32]>),
    Columns(Vec<&'a [f32]>),
}

impl<'a> Factor<'a> {
    fn of(matrix: &'a ArrayView2<'_, f32>) -> Self {
        let lines = |axis| matrix.axis_iter(axis).map(|line| line.to_slice()).collect();
        let rows: Option<Vec<&[f32]>> = lines(Axis(0));
        rows.map(Self::Rows)
            .or_else(|| lines(Axis(1)).map(Self::Columns))
            .expect("contiguous rows or columns")
    }
}

struct Product<'a> {
    a: Factor<'a>,
    b: Factor<'a>,
    c: Vec<&'a mut [f32]>,
    /// Columns of `a`, rows of `b`.
    inner: usize,
    add: bool,
}

impl WithSimd for Product<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(mut self, simd: S) {
        let columns = self.c.first().map_or(0, |row| row.len().next_multiple_of(S::F32_LANES));
        let mut buffer = vec![0.0; self.inner.min(DEPTH) * columns.min(COLUMNS) + LINE];
        // A load that spans two cache lines costs two reads.
        let aligned = buffer.as_ptr().align_offset(size_of::<f32>() * LINE).min(LINE);
        let panel = &mut buffer[aligned..];
        let mut packed = Vec::new();
        for first in (0..self.inner).step_by(DEPTH) {
            let inner = first..self.inner.min(first + DEPTH);
            let add = self.add || first > 0;
            for (block, c) in self.c.chunks_mut(BLOCK).enumerate() {
                let a = match &self.a {
                    Factor::Rows(rows) => Left::Rows(&rows[block * BLOCK..][..c.len()]),
                    Factor::Columns(columns) => {
                        pack_rows(&columns[inner.clone()], block * BLOCK, c.len(), &mut packed);
                        Left::Packed(&packed)
                    }
                };
                block_product(simd, a, &self.b, panel, c, add, &inner);
            }
        }
    }
}

/// Some rows of the left factor.
#[derive(Clone, Copy)]
enum Left<'a> {
    Rows(&'a [&'a [f32]]),
    /// For each group of [`ROWS`] rows, one array per inner index.
    Packed(&'a [[f32; ROWS]]),
}

/// Packs rows of a column-major factor.
fn pack_rows(columns: &[&[f32]], first: usize, count: usize, packed: &mut Vec<[f32; ROWS]>) {
    packed.clear();
    for first in (first..first + count).step_by(ROWS) {
        packed.extend(columns.iter().map(|column| match column[first..].first_chunk() {
            Some(values) => *values,
            None => std::array::from_fn(|row| column.get(first + row).copied().unwrap_or(0.0)),
        }));
    }
}

/// Packs columns of the right factor. Padding after the last column is stale and unused.
fn pack_columns(b: &Factor<'_>, inner: &Range<usize>, columns: &Range<usize>, panel: &mut [f32]) {
    let width = panel.len() / inner.len();
    match b {
        Factor::Rows(rows) => {
            for (row, packed) in rows[inner.clone()].iter().zip(panel.chunks_exact_mut(width)) {
                packed[..columns.len()].copy_from_slice(&row[columns.clone()]);
            }
        }
        Factor::Columns(all) => {
            for (at, column) in all[columns.clone()].iter().enumerate() {
                let packed = panel[at..].iter_mut().step_by(width);
                packed.zip(&column[inner.clone()]).for_each(|(packed, value)| *packed = *value);
            }
        }
    }
}

/// The products of some rows with all columns, over a part of the inner dimension.
#[inline(always)]
fn block_product<S: Simd>(
    simd: S,
    a: Left<'_>,
    b: &Factor<'_>,
    panel: &mut [f32],
    c: &mut [&mut [f32]],
    add: bool,
    inner: &Range<usize>,
) {
    let widest = S::F32_LANES * if S::REGISTER_COUNT < 32 { 2 } else { 4 };
    let last = c.first().map_or(0, |row| row.len());
    for from in (0..last).step_by(widest) {
        let columns = from..last.min(from + widest);
        let registers = columns.len().div_ceil(S::F32_LANES);
        let panel = &mut panel[..inner.len() * registers * S::F32_LANES];
        pack_columns(b, inner, &columns, panel);
        for (at, c) in c.chunks_mut(ROWS).enumerate() {
            let a = match a {
                Left::Rows(rows) => Left::Rows(&rows[at * ROWS..][..c.len()]),
                Left::Packed(packed) => Left::Packed(&packed[at * inner.len()..][..inner.len()]),
            };
            let tile = Tile { a, b: panel, c, inner, columns: &columns, add };
            match registers {
                1 => simd.vectorize(Sums::<S, 1> { simd, tile }),
                2 => simd.vectorize(Sums::<S, 2> { simd, tile }),
                3 => simd.vectorize(Sums::<S, 3> { simd, tile }),
                _ => simd.vectorize(Sums::<S, 4> { simd, tile }),
            }
        }
    }
}

/// The operands of the kernel.
struct Tile<'a, 'c> {
    a: Left<'a>,
    b: &'a [f32],
    c: &'a mut [&'c mut [f32]],
    inner: &'a Range<usize>,
    columns: &'a Range<usize>,
    add: bool,
}

/// A tile's sums, in `V` registers a row.
struct Sums<'a, 'c, S, const V: usize> {
    simd: S,
    tile: Tile<'a, 'c>,
}

impl<S: Simd, const V: usize> NullaryFnOnce for Sums<'_, '_, S, V> {
    type Output = ();

    #[inline(always)]
    fn call(self) {
        let Self { simd, tile: Tile { a, b, c, inner, columns, add } } = self;
        let b = S::as_simd_f32s(b).0.as_chunks::<V>().0;
        let mut sums = [[simd.splat_f32s(0.0); V]; ROWS];
        match a {
            Left::Rows(rows) => {
                // Missing rows repeat the last one; their sums are discarded.
                let row = |at: usize| &rows[at.min(rows.len() - 1)][inner.clone()];
                let [r, s, t, u, v, w] = [row(0), row(1), row(2), row(3), row(4), row(5)];
                for (at, b) in b[..inner.len()].iter().enumerate() {
                    let a = [r[at], s[at], t[at], u[at], v[at], w[at]];
                    add_products(simd, a, b, &mut sums);
                }
            }
            Left::Packed(a) => {
                for (a, b) in a.iter().zip(b) {
                    add_products(simd, *a, b, &mut sums);
                }
            }
        }
        // Without this copy, dynamic indexing would force the sums out of the registers.
        let sums = sums;
        for (row, sums) in c.iter_mut().zip(&sums) {
            let (whole, rest) = S::as_mut_simd_f32s(&mut row[columns.clone()]);
            for (c, sum) in whole.iter_mut().zip(sums) {
                *c = if add { simd.add_f32s(*c, *sum) } else { *sum };
            }
            if let Some(sum) = sums.get(whole.len()) {
                let before = simd.partial_load_f32s(rest);
                let all = if add { simd.add_f32s(before, *sum) } else { *sum };
                simd.partial_store_f32s(rest, all);
            }
        }
    }
}

/// A rank-one update: a column of the left factor times a row of the right one.
#[inline(always)]
fn add_products<S: Simd, const V: usize>(
    simd: S,
    a: [f32; ROWS],
    b: &[S::f32s; V],
    sums: &mut [[S::f32s; V]; ROWS],
) {
    for (a, sums) in a.into_iter().zip(sums) {
        let a = simd.splat_f32s(a);
        for (b, sum) in b.iter().zip(sums) {
            *sum = simd.mul_add_f32s(a, *b, *sum);
        }
    }
}

#[cfg(test)]
mod tests {
    use ndarray::Array2;

    use super::*;
    use crate::numerics::matrix::columns_mut;
    use crate::rng::{Key, Purpose};

    /// The reference summation order.
    fn element(a: &ArrayView2<'_, f32>, b: &ArrayView2<'_, f32>, at: (usize, usize)) -> f32 {
        let fused = !matches!(Arch::new(), Arch::Scalar);
        let add = |sum: f32, k| match fused {
            true => a[(at.0, k)].mul_add(b[(k, at.1)], sum),
            false => sum + a[(at.0, k)] * b[(k, at.1)],
        };
        let parts = (0..a.ncols()).step_by(DEPTH);
        let parts = parts.map(|from| (from..a.ncols().min(from + DEPTH)).fold(0.0, add));
        parts.reduce(|sum, part| sum + part).unwrap_or(0.0)
    }

    /// Covers every memory layout and tile edge.
    #[test]
    fn a_product_has_the_sums_of_its_definition() {
        let mut stream = Key::new(7, Purpose::Data).stream();
        let mut random = |shape| Array2::from_shape_simple_fn(shape, || stream.normal());
        for (m, k, n) in [
            (1, 1, 1),
            (1, 700, 1),
            (6, 256, 64),
            (7, 257, 65),
            (200, 30, 150),
            (193, 520, 17),
            (5, 3, 100),
            (3, 0, 2),
        ] {
            for layout in 0..4 {
                let a =
                    if layout & 1 == 0 { random((m, k)) } else { random((k, m)).reversed_axes() };
                let b =
                    if layout & 2 == 0 { random((k, n)) } else { random((n, k)).reversed_axes() };
                let mut c = random((m, n + 2));
                let before = c.clone();
                multiply_add(a.view(), b.view(), columns_mut(&mut c, 1..n + 1));
                let mut product = random((m, n));
                multiply(a.view(), b.view(), product.view_mut());
                for ((row, column), value) in product.indexed_iter() {
                    let sum = element(&a.view(), &b.view(), (row, column));
                    assert_eq!(*value, sum, "{m} x {k} x {n}, layout {layout}, {row}, {column}");
                }
                assert_eq!(c.column(0), before.column(0), "neighbouring columns are unchanged");
                assert_eq!(c.column(n + 1), before.column(n + 1));
            }
        }
    }
}
