//! The SIMD matrix product.
//!
//! Libraries promise no order of summation, and `gemm` chooses it by the size of the cache.
//!
//! Rule: the order of summation depends only on the inner dimension, not on the register width or
//! the output's size. So a product may be split along its output, and only there.

mod thin;

use std::ops::Range;

use ndarray::linalg::general_mat_mul;
use ndarray::{ArrayView2, ArrayViewMut2, Axis};
use pulp::{Arch, Simd, WithSimd};

use super::kernel::{
    DEPTH, Left, Panel, ROWS, Sums, add_products, add_rows, copy_row, multiply_tile, panels, ranges,
};
use super::simd::arch;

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
    let arch = arch();
    if matches!(arch, Arch::Scalar) || a.ncols() == 0 {
        // No fused multiply-add, an unknown processor, or an empty inner dimension.
        return general_mat_mul(1.0, &a, &b, f32::from(u8::from(add)), &mut c);
    }
    if !add && thin::multiply(arch, a, b, &mut c).is_some() {
        return;
    }
    let inner = a.ncols();
    let a = Factor::of(&a);
    let b = Factor::of(&b);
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
        let lines = |axis| -> Option<Vec<&[f32]>> {
            let mut lines = Vec::with_capacity(matrix.len_of(axis));
            for line in matrix.axis_iter(axis) {
                lines.push(line.to_slice()?);
            }
            Some(lines)
        };
        lines(Axis(0))
            .map(Self::Rows)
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
        let columns = self.c.first().map_or(0, |row| row.len());
        let mut panel = Panel::new(self.inner, columns);
        let mut packed = Vec::new();
        for inner in ranges(0..self.inner, DEPTH) {
            let add = self.add || inner.start > 0;
            for (block, c) in self.c.chunks_mut(BLOCK).enumerate() {
                if let Factor::Columns(all) = &self.a {
                    pack_rows(&all[inner.clone()], block * BLOCK, c.len(), &mut packed);
                }
                for columns in panels::<S>(columns) {
                    let b = panel.rows::<S>(inner.len(), columns.len());
                    pack_columns(&self.b, &inner, &columns, b);
                    for (at, c) in c.chunks_mut(ROWS).enumerate() {
                        if let Factor::Rows(rows) = &self.a {
                            let rows = &rows[block * BLOCK + at * ROWS..][..c.len()];
                            multiply_tile(
                                simd,
                                Rows { rows, start: inner.start },
                                b,
                                c,
                                &columns,
                                add,
                            );
                        } else {
                            let a = Packed(&packed[at * inner.len()..][..inner.len()]);
                            multiply_tile(simd, a, b, c, &columns, add);
                        }
                    }
                }
            }
        }
    }
}

/// Some rows of the left factor, and the first inner index.
struct Rows<'a> {
    rows: &'a [&'a [f32]],
    start: usize,
}

impl Left for Rows<'_> {
    #[inline(always)]
    fn add_to<S: Simd, const V: usize>(self, simd: S, b: &[[S::f32s; V]], sums: &mut Sums<S, V>) {
        // Missing rows repeat the last one; their sums are discarded.
        let row = |at: usize| &self.rows[at.min(self.rows.len() - 1)][self.start..];
        add_rows(simd, [row(0), row(1), row(2), row(3), row(4), row(5)], b, sums);
    }
}

/// Some rows of the left factor, as one array per inner index.
struct Packed<'a>(&'a [[f32; ROWS]]);

impl Left for Packed<'_> {
    #[inline(always)]
    fn add_to<S: Simd, const V: usize>(self, simd: S, b: &[[S::f32s; V]], sums: &mut Sums<S, V>) {
        for (a, b) in self.0.iter().zip(b) {
            add_products(simd, *a, b, sums);
        }
    }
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

/// Packs columns of the right factor.
#[inline(always)]
fn pack_columns(b: &Factor<'_>, inner: &Range<usize>, columns: &Range<usize>, panel: &mut [f32]) {
    let width = panel.len() / inner.len();
    match b {
        Factor::Rows(rows) => {
            for (row, packed) in rows[inner.clone()].iter().zip(panel.chunks_exact_mut(width)) {
                copy_row(&row[columns.clone()], packed);
            }
        }
        Factor::Columns(all) => {
            let (fours, rest) = all[columns.clone()].as_chunks::<4>();
            for (at, four) in fours.iter().enumerate() {
                let [a, b, c, d] = four.map(|column| &column[inner.clone()]);
                for (packed, (((a, b), c), d)) in
                    panel.chunks_exact_mut(width).zip(a.iter().zip(b).zip(c).zip(d))
                {
                    packed.as_chunks_mut().0[at] = [*a, *b, *c, *d];
                }
            }
            for (at, column) in (4 * fours.len()..).zip(rest) {
                let packed = panel[at..].iter_mut().step_by(width);
                packed.zip(&column[inner.clone()]).for_each(|(packed, value)| *packed = *value);
            }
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
