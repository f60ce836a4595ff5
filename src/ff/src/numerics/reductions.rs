//! Sums and scalar functions that give the same bits everywhere.
//!
//! Rule: a sum over a row runs in sixteen fixed lanes and ends in one fixed tree, so it
//! vectorises on any processor without changing a bit; `exp` and `ln` are libm's, not the
//! platform's.

/// Lanes of a row sum. Part of every result: changing it changes the bits of a run.
const LANES: usize = 16;

/// The epsilon under a root mean square; it keeps an all-zero row zero.
pub(crate) const TINY: f32 = 1e-12;

/// The fixed tree: lane k meets lane k+8, then k+4, k+2, k+1.
/// Inlined, it would narrow the vectors of the loop before it.
#[inline(never)]
fn reduce(lanes: [f32; LANES]) -> f32 {
    let quarter = |k: usize| (lanes[k] + lanes[k + 8]) + (lanes[k + 4] + lanes[k + 12]);
    (quarter(0) + quarter(2)) + (quarter(1) + quarter(3))
}

#[inline(always)]
pub(crate) fn sum(row: &[f32]) -> f32 {
    let mut lanes = [0.0; LANES];
    let (chunks, rest) = row.as_chunks::<LANES>();
    for (lane, x) in lanes.iter_mut().zip(rest) {
        *lane += x;
    }
    for chunk in chunks {
        for k in 0..LANES {
            lanes[k] += chunk[k];
        }
    }
    reduce(lanes)
}

/// Adds a row to another.
#[inline(always)]
pub(crate) fn add(sums: &mut [f32], row: &[f32]) {
    sums.iter_mut().zip(row).for_each(|(sum, x)| *sum += x);
}

#[inline(always)]
pub(crate) fn sum_squares(row: &[f32]) -> f32 {
    dot(row, row)
}

#[inline(always)]
pub(crate) fn dot(a: &[f32], b: &[f32]) -> f32 {
    let (a, a_rest) = a.as_chunks::<LANES>();
    let (b, b_rest) = b.as_chunks::<LANES>();
    let mut lanes = [0.0; LANES];
    for (lane, (x, y)) in lanes.iter_mut().zip(a_rest.iter().zip(b_rest)) {
        *lane += x * y;
    }
    for (a, b) in a.iter().zip(b) {
        for k in 0..LANES {
            lanes[k] += a[k] * b[k];
        }
    }
    reduce(lanes)
}

/// The largest entry of a row without negative entries; 0 for an empty one.
#[inline(always)]
pub(crate) fn max(row: &[f32]) -> f32 {
    max_of(row, |x| x)
}

/// The largest magnitude of a row; 0 for an empty one.
#[inline(always)]
pub(crate) fn largest(row: &[f32]) -> f32 {
    max_of(row, f32::abs)
}

#[inline(always)]
fn max_of(row: &[f32], size: impl Fn(f32) -> f32) -> f32 {
    let larger = |a: f32, b: f32| if b > a { b } else { a };
    let mut lanes = [0.0; LANES];
    let (chunks, rest) = row.as_chunks::<LANES>();
    for (lane, &x) in lanes.iter_mut().zip(rest) {
        *lane = larger(*lane, size(x));
    }
    for chunk in chunks {
        for k in 0..LANES {
            lanes[k] = larger(lanes[k], size(chunk[k]));
        }
    }
    lanes.into_iter().fold(0.0, larger)
}

/// The lowest and the highest entry of a row.
#[inline(always)]
pub(crate) fn extremes(row: &[f32]) -> [f32; 2] {
    // Integers in the order of the floats, whose minimum and maximum vectorise. The mapping is its own inverse.
    let ordered = |bits: i32| bits ^ ((bits >> 31) & i32::MAX);
    let mut lowest = i32::MAX;
    let mut highest = i32::MIN;
    for x in row {
        let key = ordered(x.to_bits().cast_signed());
        lowest = lowest.min(key);
        highest = highest.max(key);
    }
    [lowest, highest].map(|key| f32::from_bits(ordered(key).cast_unsigned()))
}

/// Whether every entry passes. `Iterator::all` stops early, and so does not vectorise.
#[inline(always)]
pub(crate) fn all(row: &[f32], passes: impl Fn(f32) -> bool) -> bool {
    row.iter().fold(true, |all, &x| all & passes(x))
}

/// 1.5 x 2^23. Adding it rounds to an integer, which lands in the low bits of the sum.
const WHOLE: f32 = 12_582_912.0;

/// Rounds to the nearest integer, ties to even.
#[inline(always)]
pub(crate) fn nearest(x: f32) -> f32 {
    (x + WHOLE) - WHOLE
}

/// Rounds to the nearest integer, ties to even, as a byte in two's complement.
#[inline(always)]
pub(crate) fn byte(x: f32) -> u8 {
    (x + WHOLE).to_bits() as u8
}

/// `max(x, 0)`, with +0 for -0 and for a value that is not a number.
#[inline(always)]
pub(crate) fn relu(x: f32) -> f32 {
    if x > 0.0 { x } else { 0.0 }
}

/// `x` or 0, without a branch: random signs would defeat branch prediction.
#[inline(always)]
pub(crate) fn keep(x: f32, is_kept: bool) -> f32 {
    f32::from_bits(x.to_bits() & 0u32.wrapping_sub(u32::from(is_kept)))
}

/// `1 / (1 + exp(-x))`, without overflow.
pub(crate) fn sigmoid(x: f32) -> f32 {
    if x >= 0.0 {
        1.0 / (1.0 + libm::expf(-x))
    } else {
        let e = libm::expf(x);
        e / (1.0 + e)
    }
}

/// `ln(1 + exp(x))`, without overflow.
pub(crate) fn softplus(x: f32) -> f32 {
    relu(x) + libm::log1pf(libm::expf(-x.abs()))
}

/// The factor that gives a row mean square 1: `1 / sqrt(squares / width)`.
pub(crate) fn inverse_rms(squares: f32, width: usize) -> f32 {
    1.0 / (squares / width as f32 + TINY).sqrt()
}

/// The index of the maximum; ties go to the first.
pub(crate) fn argmax(row: &[f32]) -> usize {
    let mut best = 0;
    for (k, x) in row.iter().enumerate() {
        if *x > row[best] {
            best = k;
        }
    }
    best
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_are_right_for_every_length() {
        for n in 0..70u16 {
            let row: Vec<f32> = (0..n).map(f32::from).collect();
            let n = f32::from(n);
            assert_eq!(sum(&row), n * (n - 1.0).max(0.0) / 2.0);
            assert_eq!(sum_squares(&row), row.iter().map(|x| x * x).sum::<f32>());
            let twice: Vec<f32> = row.iter().map(|x| 2.0 * x).collect();
            assert_eq!(dot(&row, &twice), 2.0 * sum_squares(&row));
            assert_eq!(max(&row), (n - 1.0).max(0.0));
            let negated: Vec<f32> = row.iter().map(|x| -x).collect();
            assert_eq!(largest(&negated), max(&row));
            assert!(all(&row, |x| x < n) && all(&row, |x| x != n - 1.0) == row.is_empty());
        }
    }

    #[test]
    fn scalar_functions_are_stable() {
        assert_eq!(sigmoid(500.0), 1.0);
        assert_eq!(sigmoid(-500.0), 0.0);
        assert_eq!(softplus(-500.0), 0.0);
        assert_eq!(softplus(500.0), 500.0);
        assert!((softplus(0.0) - std::f32::consts::LN_2).abs() < 1e-6);
        assert_eq!(relu(-0.0).to_bits(), 0);
        assert_eq!(0.0 * inverse_rms(0.0, 10), 0.0);
        assert_eq!(argmax(&[1.0, 3.0, 3.0]), 1);
    }
}
