//! Products of which one dimension is the rank of an adapter. Packing their factors would take longer than the sums.
//!
//! Rule: each sum takes its terms in the order of the general product, so the bits are the same.

use ndarray::{ArrayView2, ArrayViewMut2};
use pulp::{Arch, Simd, WithSimd};

use crate::numerics::kernel::{DEPTH, ranges};

const RANK: usize = 8;
/// Two of the widest registers.
const WIDTH: usize = 32;

/// Which dimension is the rank.
enum Thin {
    Columns,
    Terms,
    Rows,
}

/// All three are contiguous. With [`Thin::Rows`], `a` is so by columns.
struct Product<'a> {
    thin: Thin,
    a: &'a [f32],
    b: &'a [f32],
    c: &'a mut [f32],
}

/// `c = a b`; `None` if it is no such product.
pub(super) fn multiply(
    arch: Arch,
    a: ArrayView2<'_, f32>,
    b: ArrayView2<'_, f32>,
    c: &mut ArrayViewMut2<'_, f32>,
) -> Option<()> {
    let (thin, a) = match (a.nrows(), a.ncols(), b.ncols()) {
        (1.., _, RANK) => (Thin::Columns, a),
        (_, _, columns) if columns == 0 || !columns.is_multiple_of(WIDTH) => return None,
        (_, RANK, _) => (Thin::Terms, a),
        (RANK, ..=DEPTH, _) => (Thin::Rows, a.reversed_axes()),
        _ => return None,
    };
    // A row of the result would fill only half a register of AVX-512.
    #[cfg(target_arch = "x86_64")]
    let arch = match (arch, &thin) {
        (Arch::V4(simd), Thin::Columns) => Arch::V3(*simd),
        _ => arch,
    };
    arch.dispatch(Product { thin, a: a.to_slice()?, b: b.to_slice()?, c: c.as_slice_mut()? })
}

impl WithSimd for Product<'_> {
    type Output = Option<()>;

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> Option<()> {
        let Self { thin, a, b, c } = self;
        let (b, _) = S::as_simd_f32s(b);
        let (c, _) = S::as_mut_simd_f32s(c);
        match thin {
            Thin::Columns if S::F32_LANES == RANK => few_columns(simd, a, b, c),
            Thin::Columns => return None,
            Thin::Terms => few_terms(simd, a.as_chunks().0, b, c),
            Thin::Rows if S::REGISTER_COUNT < 32 => few_rows::<S, 1>(simd, a.as_chunks().0, b, c),
            Thin::Rows => few_rows::<S, 2>(simd, a.as_chunks().0, b, c),
        }
        Some(())
    }
}

/// Each row of `b` and `c` is one register.
#[inline(always)]
fn few_columns<S: Simd>(simd: S, a: &[f32], b: &[S::f32s], c: &mut [S::f32s]) {
    /// Independent sums hide the latency of an addition.
    const ROWS: usize = 8;
    for (a, c) in a.chunks(ROWS * b.len()).zip(c.chunks_mut(ROWS)) {
        for inner in ranges(0..b.len(), DEPTH) {
            let part = &b[inner.clone()];
            let mut rows = [a; ROWS];
            for (at, row) in rows.iter_mut().enumerate() {
                // Missing rows repeat the last one.
                *row = &a[at.min(c.len() - 1) * b.len() + inner.start..][..part.len()];
            }
            let mut sums = [simd.splat_f32s(0.0); ROWS];
            for (at, b) in part.iter().enumerate() {
                for (sum, row) in sums.iter_mut().zip(rows) {
                    *sum = simd.mul_add_f32s(simd.splat_f32s(row[at]), *b, *sum);
                }
            }
            for (c, sum) in c.iter_mut().zip(sums) {
                *c = if inner.start == 0 { sum } else { simd.add_f32s(*c, sum) };
            }
        }
    }
}

#[inline(always)]
fn few_terms<S: Simd>(simd: S, a: &[[f32; RANK]], b: &[S::f32s], c: &mut [S::f32s]) {
    /// So many columns of `b` stay in the first cache.
    const PANEL: usize = 384;
    let width = b.len() / RANK;
    let mut panel = Vec::with_capacity(PANEL / S::F32_LANES);
    for columns in ranges(0..width, PANEL / S::F32_LANES) {
        panel.clear();
        panel.extend(columns.clone().map(|column| -> [S::f32s; RANK] {
            std::array::from_fn(|term| b[term * width + column])
        }));
        for (a, c) in a.iter().copied().zip(c.chunks_exact_mut(width)) {
            for (c, b) in c[columns.clone()].iter_mut().zip(&panel) {
                let mut sum = simd.splat_f32s(0.0);
                for term in 0..RANK {
                    sum = simd.mul_add_f32s(simd.splat_f32s(a[term]), b[term], sum);
                }
                *c = sum;
            }
        }
    }
}

/// `V` registers of each row are summed at a time.
#[inline(always)]
fn few_rows<S: Simd, const V: usize>(simd: S, a: &[[f32; RANK]], b: &[S::f32s], c: &mut [S::f32s]) {
    let (b, _) = b.as_chunks::<V>();
    let (c, _) = c.as_chunks_mut::<V>();
    let width = c.len() / RANK;
    for column in 0..width {
        let mut sums = [[simd.splat_f32s(0.0); V]; RANK];
        for (a, b) in a.iter().zip(b.chunks_exact(width)) {
            for row in 0..RANK {
                for (sum, b) in sums[row].iter_mut().zip(b[column]) {
                    *sum = simd.mul_add_f32s(simd.splat_f32s(a[row]), b, *sum);
                }
            }
        }
        for row in 0..RANK {
            c[row * width + column] = sums[row];
        }
    }
}

#[cfg(test)]
mod tests {
    use ndarray::Array2;

    use crate::numerics::multiply::{multiply, multiply_add};

    #[test]
    fn thin_products_have_the_bits_of_the_general_one() {
        let random = |shape| {
            Array2::from_shape_fn(shape, |(row, at): (usize, usize)| {
                ((row * 131 + at * 37) % 101) as f32 / 7.0 - 7.0
            })
        };
        for (a, columns) in
            [(random((19, 600)), 8), (random((13, 8)), 416), (random((65, 8)).reversed_axes(), 96)]
        {
            let b = random((a.ncols(), columns));
            let mut thin = Array2::ones((a.nrows(), columns));
            let mut general = Array2::zeros(thin.dim());
            multiply(a.view(), b.view(), thin.view_mut());
            multiply_add(a.view(), b.view(), general.view_mut());
            assert_eq!(thin, general);
        }
    }
}
