//! The innermost loop of every matrix product: a few rows times a packed panel, summed in registers.
//!
//! Rule: each sum starts at zero and takes its terms in order, with fused multiply-add.

use std::ops::Range;

use pulp::{NullaryFnOnce, Simd};

/// Terms per partial sum.
pub(super) const DEPTH: usize = 256;

/// Rows of the left factor that are multiplied at a time; their sums stay in registers.
pub(crate) const ROWS: usize = 6;

/// Columns of the right factor that are packed at a time, at most: four registers of AVX-512.
const COLUMNS: usize = 64;

/// Floats per cache line.
const LINE: usize = 16;

/// The sums of [`ROWS`] rows, in `V` registers each.
pub(super) type Sums<S, const V: usize> = [[<S as Simd>::f32s; V]; ROWS];

/// Up to [`ROWS`] rows of a left factor, over the inner indices of one panel.
pub(super) trait Left {
    /// Calls [`add_products`] for each row of the panel `b`, in order.
    fn add_to<S: Simd, const V: usize>(self, simd: S, b: &[[S::f32s; V]], sums: &mut Sums<S, V>);
}

/// Memory for a packed part of the right factor.
pub(super) struct Panel(Vec<f32>);

impl Panel {
    /// For a right factor of this size.
    pub(super) fn new(inner: usize, columns: usize) -> Self {
        Self(vec![0.0; inner.min(DEPTH) * columns.next_multiple_of(LINE).min(COLUMNS) + LINE])
    }

    /// Room for `inner` rows of whole registers. Padding after the last column is stale and unused.
    pub(super) fn rows<S: Simd>(&mut self, inner: usize, columns: usize) -> &mut [f32] {
        let len = inner * columns.next_multiple_of(S::F32_LANES);
        let start = aligned_start(&self.0, len);
        &mut self.0[start..start + len]
    }
}

/// The extra values that let a buffer begin at a cache line.
pub(crate) const PADDING: usize = LINE - 1;

/// Where `len` values begin at a cache line, if there is room for that. Left to the allocator, products would take a
/// tenth longer in some processes than in others.
pub(crate) fn aligned_start(values: &[f32], len: usize) -> usize {
    values.as_ptr().align_offset(LINE * size_of::<f32>()).min(PADDING).min(values.len() - len)
}

/// Copies a row of a panel. For so few values, a call of `memmove` would take longer than the copy.
#[inline(always)]
pub(super) fn copy_row(from: &[f32], to: &mut [f32]) {
    if let (Some(from), Some(to)) = (from.first_chunk::<COLUMNS>(), to.first_chunk_mut()) {
        return *to = *from;
    }
    if let (Ok(from), Some(to)) = (<&[f32; LINE / 2]>::try_from(from), to.first_chunk_mut()) {
        return *to = *from;
    }
    match (<&[f32; LINE]>::try_from(from), to.first_chunk_mut()) {
        (Ok(from), Some(to)) => *to = *from,
        _ => to[..from.len()].copy_from_slice(from),
    }
}

/// The columns of each panel.
pub(super) fn panels<S: Simd>(columns: usize) -> impl Iterator<Item = Range<usize>> {
    ranges(0..columns, S::F32_LANES * if S::REGISTER_COUNT < 32 { 2 } else { 4 })
}

/// Cuts a range into pieces of `len`; the last may be shorter.
pub(crate) fn ranges(all: Range<usize>, len: usize) -> impl Iterator<Item = Range<usize>> {
    all.clone().step_by(len).map(move |from| from..all.end.min(from + len))
}

/// Multiplies `a` by the panel `b`, and writes or adds the result to `columns` of the rows `c`.
#[inline(always)]
pub(super) fn multiply_tile<S: Simd>(
    simd: S,
    a: impl Left,
    b: &[f32],
    c: &mut [&mut [f32]],
    columns: &Range<usize>,
    add: bool,
) {
    let tile = Tile { a, b, c, columns, add };
    match columns.len().div_ceil(S::F32_LANES) {
        1 => simd.vectorize(Kernel::<S, _, 1> { simd, tile }),
        2 => simd.vectorize(Kernel::<S, _, 2> { simd, tile }),
        3 => simd.vectorize(Kernel::<S, _, 3> { simd, tile }),
        _ => simd.vectorize(Kernel::<S, _, 4> { simd, tile }),
    }
}

struct Tile<'a, 'c, L> {
    a: L,
    b: &'a [f32],
    c: &'a mut [&'c mut [f32]],
    columns: &'a Range<usize>,
    add: bool,
}

/// A tile with `V` registers a row.
struct Kernel<'a, 'c, S, L, const V: usize> {
    simd: S,
    tile: Tile<'a, 'c, L>,
}

impl<S: Simd, L: Left, const V: usize> NullaryFnOnce for Kernel<'_, '_, S, L, V> {
    type Output = ();

    #[inline(always)]
    fn call(self) {
        let Self { simd, tile: Tile { a, b, c, columns, add } } = self;
        let mut sums = [[simd.splat_f32s(0.0); V]; ROWS];
        a.add_to(simd, S::as_simd_f32s(b).0.as_chunks::<V>().0, &mut sums);
        // Without this copy, dynamic indexing would force the sums out of the registers.
        let sums = sums;
        for (row, sums) in c.iter_mut().zip(&sums) {
            let (whole, rest) = S::as_mut_simd_f32s(&mut row[columns.clone()]);
            // With a length that the compiler does not know, the loop would become a call of `memcpy`.
            for (at, sum) in sums.iter().enumerate() {
                let Some(c) = whole.get_mut(at) else { continue };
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
pub(super) fn add_products<S: Simd, const V: usize>(
    simd: S,
    a: [f32; ROWS],
    b: &[S::f32s; V],
    sums: &mut Sums<S, V>,
) {
    for (a, sums) in a.into_iter().zip(sums) {
        let a = simd.splat_f32s(a);
        for (b, sum) in b.iter().zip(sums) {
            *sum = simd.mul_add_f32s(a, *b, *sum);
        }
    }
}

/// As [`add_products`] for each row of `b`, with a left factor that is given by its rows.
#[inline(always)]
pub(super) fn add_rows<S: Simd, const V: usize>(
    simd: S,
    [r, s, t, u, v, w]: [&[f32]; ROWS],
    b: &[[S::f32s; V]],
    sums: &mut Sums<S, V>,
) {
    let len = b.len();
    let [r, s, t, u, v, w] = [&r[..len], &s[..len], &t[..len], &u[..len], &v[..len], &w[..len]];
    for at in 0..len {
        add_products(simd, [r[at], s[at], t[at], u[at], v[at], w[at]], &b[at], sums);
    }
}
