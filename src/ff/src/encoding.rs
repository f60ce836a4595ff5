//! Activations as bytes, and the rounding that comes with it.
//!
//! Rule: a layer always trains on `decode(encode(x))`, even if nothing is sent, so local and shared
//! runs give the same bytes. A wrong length is refused before anything is allocated.
//!
//! Layout (little-endian): F32 has the states, then the logits. U8 has one scale per row (its
//! maximum / 255), one byte per state, then the logits. U4 is the same with four bits and 15. The
//! feedback shard receives only logits.

use ndarray::Array2;

use crate::{
    numerics::{
        matrix::flat_mut,
        reductions::{self, all},
        rows::{ByteMatrix, scale_bytes},
        simd::vectorized,
        workers::{Workers, each, share},
    },
    shard::activations::{Activations, EncodedActivations},
    spec::{Encoding, NetworkSpec, Shard},
};

/// Why activations cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The length is wrong.
    #[error("activations of {expected} bytes are {found} bytes long")]
    Length {
        /// Bytes expected.
        expected: usize,
        /// Bytes given.
        found: usize,
    },
    /// A state or a scale that is negative, infinite or NaN.
    #[error("a state or a scale is not a finite number from zero up")]
    State,
    /// A logit that is infinite or NaN.
    #[error("a logit is not finite")]
    Logit,
    /// An unused half byte that is not zero.
    #[error("the half byte after a row's last state is not zero")]
    Padding,
}

/// The rows of states and the number of logits that a shard outputs for a mini-batch.
fn counts(spec: &NetworkSpec, shard: Shard) -> (usize, usize) {
    let passes = if spec.outputs_states(shard) { spec.passes() } else { 0 };
    (passes * spec.batch_size, spec.batch_size * spec.output_logits())
}

/// The length in bytes of a shard's outputs for a mini-batch. The spec must be valid.
#[must_use]
pub fn encoded_len(spec: &NetworkSpec, shard: Shard) -> usize {
    let (rows, logits) = counts(spec, shard);
    let width = spec.width(shard);
    let of_row =
        Quantizer::of(spec.encoding).map_or(4 * width, |quantizer| 4 + quantizer.bytes(width));
    rows.saturating_mul(of_row).saturating_add(logits.saturating_mul(4))
}

/// Rounds activations as encoding them would: `decode(encode(x))`, bit for bit.
pub fn round(activations: &mut Activations, encoding: Encoding, workers: &dyn Workers) {
    let (rows, width) = activations.states.dim();
    let Some(quantizer) = Quantizer::of(encoding) else { return };
    if width == 0 {
        return;
    }

    let share = share(rows, 1, workers) * width;
    each(workers, flat_mut(&mut activations.states).chunks_mut(share), |part| {
        vectorized!(for row in part.chunks_exact_mut(width) {
            quantizer.round(row);
        });
    });
}

fn put(bytes: &mut Vec<u8>, values: &[f32]) {
    bytes.extend(values.iter().flat_map(|x| x.to_le_bytes()));
}

/// The bytes of a shard's outputs for a mini-batch; the layout is at the top of this file.
///
/// ```
/// use ffp2p_ff::{Activations, Encoding, NetworkSpec, Objective, Optimizer, Shard, decode, encode};
/// use ndarray::{Array2, array};
///
/// let spec = NetworkSpec::default_for(Objective::Softmax, Optimizer::Adam, vec![9, 3], 2);
/// let spec = NetworkSpec { encoding: Encoding::U8, batch_size: 1, ..spec };
/// let shard = Shard { layer: 0, index: 0 };
/// let outputs = Activations { states: array![[0.0, 2.0, 510.0]], logits: Array2::zeros((1, 0)) };
///
/// let bytes = encode(&outputs, &spec, shard);
/// assert_eq!(bytes, [0, 0, 0, 64, 0, 1, 255], "the row's scale, 2.0, and a byte for each state");
/// assert_eq!(decode(&bytes, &spec, shard)?, outputs);
/// # Ok::<(), ffp2p_ff::DecodeError>(())
/// ```
#[must_use]
pub fn encode(activations: &Activations, spec: &NetworkSpec, shard: Shard) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(encoded_len(spec, shard));
    let states = activations.states.as_standard_layout();
    let outputs = if spec.outputs_states(shard) { states.as_slice() } else { None };
    let rows = || outputs.unwrap_or_default().chunks_exact(spec.width(shard));
    if let Some(quantizer) = Quantizer::of(spec.encoding) {
        // A row at a time, while it is in the cache.
        bytes.resize(4 * rows().len(), 0);
        vectorized!(for (index, row) in rows().enumerate() {
            let (scale, inverse) = quantizer.scales(row);
            bytes[4 * index..][..4].copy_from_slice(&scale.to_le_bytes());
            quantizer.put(&mut bytes, row, inverse);
        });
    } else {
        for row in rows() {
            put(&mut bytes, row);
        }
    }
    activations.logits.iter().for_each(|x| bytes.extend(x.to_le_bytes()));
    bytes
}

fn floats(bytes: &[u8]) -> impl Iterator<Item = f32> {
    bytes.as_chunks().0.iter().map(|word| f32::from_le_bytes(*word))
}

fn is_state(x: f32) -> bool {
    x.is_finite() && x >= 0.0
}

/// Reads a shard's states into its columns of each row of the layer's.
fn read_states<'a>(
    spec: &NetworkSpec,
    width: usize,
    bytes: &[u8],
    rows: impl ExactSizeIterator<Item = &'a mut [f32]>,
) -> Result<(), DecodeError> {
    let Some(quantizer) = Quantizer::of(spec.encoding) else {
        let lowest = if spec.layers.tuning().has_tokens { f32::MIN } else { 0.0 };
        for (row, bytes) in rows.zip(bytes.chunks_exact(4 * width)) {
            row.iter_mut().zip(floats(bytes)).for_each(|(to, from)| *to = from);
            if !all(row, |x| (lowest..=f32::MAX).contains(&x)) {
                return Err(DecodeError::State);
            }
        }
        return Ok(());
    };
    let (scales, bytes) = bytes.split_at(4 * rows.len());
    let bytes = bytes.chunks_exact(quantizer.bytes(width));
    for ((row, bytes), scale) in rows.zip(bytes).zip(floats(scales)) {
        // This check covers every value of the row.
        if !is_state(quantizer.top() * scale) {
            return Err(DecodeError::State);
        }
        if !quantizer.is_padded(width, bytes) {
            return Err(DecodeError::Padding);
        }
        vectorized!(quantizer.read(row, bytes, scale));
    }
    Ok(())
}

/// Decodes a shard's outputs from untrusted bytes. The spec must be valid.
///
/// # Errors
/// If the length is not exactly that of a mini-batch of the shard, or a number is not finite.
pub fn decode(bytes: &[u8], spec: &NetworkSpec, shard: Shard) -> Result<Activations, DecodeError> {
    decode_all(&[bytes], spec, shard, None)
}

/// [`decode`] and [`concat`] for all shards of a layer, in one pass over memory. `shard` is any of
/// them. The memory of `old` is reused if its shape matches.
///
/// # Errors
/// As [`decode`].
///
/// # Panics
/// If there is no shard.
///
/// [`concat`]: crate::concat
pub fn decode_all(
    shards: &[impl AsRef<[u8]>],
    spec: &NetworkSpec,
    shard: Shard,
    old: Option<Activations>,
) -> Result<Activations, DecodeError> {
    let shards: Vec<&[u8]> = shards.iter().map(AsRef::as_ref).collect();
    decode_slices(&shards, spec, shard, old)
}

/// Not generic, so that it is compiled with this package's optimisation instead of the caller's.
fn decode_slices(
    shards: &[&[u8]],
    spec: &NetworkSpec,
    shard: Shard,
    old: Option<Activations>,
) -> Result<Activations, DecodeError> {
    let logits = decode_logits(shards, spec, shard)?;
    let (rows, _) = counts(spec, shard);
    let width = spec.width(shard);
    let all = shards.len() * width;
    let mut states = match old {
        Some(old) if old.states.dim() == (rows, all) => old.states,
        _ => Array2::zeros((rows, all)),
    };
    for (index, bytes) in shards.iter().enumerate() {
        let rows = flat_mut(&mut states).chunks_exact_mut(all);
        let part = index * width..(index + 1) * width;
        let bytes = &bytes[..bytes.len() - 4 * logits.len()];
        read_states(spec, width, bytes, rows.map(|row| &mut row[part.clone()]))?;
    }
    Ok(Activations { states, logits })
}

/// Checks the shards' lengths, and averages their logits.
fn decode_logits(
    shards: &[&[u8]],
    spec: &NetworkSpec,
    shard: Shard,
) -> Result<Array2<f32>, DecodeError> {
    let (_, logits) = counts(spec, shard);
    let expected = encoded_len(spec, shard);
    if let Some(found) = shards.iter().map(|bytes| bytes.len()).find(|&found| found != expected) {
        return Err(DecodeError::Length { expected, found });
    }

    let mut sums = vec![0.0; logits];
    for bytes in shards {
        let read: Vec<f32> = floats(&bytes[expected - 4 * logits..]).collect();
        if !read.iter().all(|x| x.is_finite()) {
            return Err(DecodeError::Logit);
        }
        if shards.len() == 1 {
            sums = read;
        } else {
            sums.iter_mut().zip(read).for_each(|(sum, x)| *sum += x);
        }
    }

    let shape = (spec.batch_size, spec.output_logits());
    let mut logits = Array2::from_shape_vec(shape, sums).map_err(|_| DecodeError::Logit)?;
    if shards.len() > 1 {
        logits *= 1.0 / shards.len() as f32;
    }
    Ok(logits)
}

impl<'a> EncodedActivations<'a> {
    /// Checks untrusted bytes as [`decode_all`] does, for a layer above that [reads them encoded](NetworkSpec::reads_encoded).
    ///
    /// # Errors
    /// As [`decode`].
    pub fn open(
        shards: &[&'a [u8]],
        spec: &NetworkSpec,
        shard: Shard,
    ) -> Result<Self, DecodeError> {
        let logits = decode_logits(shards, spec, shard)?;
        let (rows, _) = counts(spec, shard);
        let width = spec.width(shard);
        let mut blocks = Vec::new();
        for bytes in shards {
            let (scales, values) = bytes.split_at(4 * rows);
            if !floats(scales).all(|scale| is_state(Quantizer::Byte.top() * scale)) {
                return Err(DecodeError::State);
            }
            blocks.push((scales.as_chunks().0, values));
        }
        Ok(Self { states: ByteMatrix { rows, width, blocks }, logits })
    }
}

/// 2^23. Adding it rounds to an integer, which lands in the low bits of the sum.
const WHOLE: f32 = 8_388_608.0;

/// Quantises activations to 8-bit or 4-bit integers with a scale per row.
///
/// Rule: `round` equals `read` after `put`, bit for bit. Float-to-integer casts are avoided, so
/// that the loops vectorise on any processor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Quantizer {
    /// 0 to 255: a byte each.
    Byte,
    /// 0 to 15: two per byte, low bits first. An odd row is padded with zero.
    Nibble,
}

impl Quantizer {
    /// `None` for the exact encoding.
    fn of(encoding: Encoding) -> Option<Self> {
        match encoding {
            Encoding::F32 => None,
            Encoding::U8 => Some(Self::Byte),
            Encoding::U4 => Some(Self::Nibble),
        }
    }

    /// The number of bytes of a row, without its scale.
    fn bytes(self, width: usize) -> usize {
        match self {
            Self::Byte => width,
            Self::Nibble => width.div_ceil(2),
        }
    }

    /// The largest number.
    fn top(self) -> f32 {
        match self {
            Self::Byte => 255.0,
            Self::Nibble => 15.0,
        }
    }

    /// The scale of a non-negative row, and its inverse (0 if that would be infinite).
    #[inline(always)]
    fn scales(self, row: &[f32]) -> (f32, f32) {
        let scale = reductions::max(row) / self.top();
        let inverse = 1.0 / scale;
        (scale, if inverse.is_finite() { inverse } else { 0.0 })
    }

    /// Rounds a row as encoding it would.
    #[inline(always)]
    fn round(self, row: &mut [f32]) {
        let (scale, inverse) = self.scales(row);
        row.iter_mut().for_each(|x| *x = number(*x, inverse) * scale);
    }

    /// Appends the bytes of a row.
    #[inline(always)]
    fn put(self, bytes: &mut Vec<u8>, row: &[f32], inverse: f32) {
        let byte = |number: f32| (number + WHOLE).to_bits() as u8;
        match self {
            Self::Byte => {
                let start = bytes.len();
                bytes.resize(start + row.len(), 0);
                bytes[start..]
                    .iter_mut()
                    .zip(row)
                    .for_each(|(to, x)| *to = byte(number(*x, inverse)));
            }
            Self::Nibble => {
                let (pairs, last) = row.as_chunks();
                let pair = |[a, b]: &[f32; 2]| number(*a, inverse) + 16.0 * number(*b, inverse);
                bytes.extend(pairs.iter().map(|two| byte(pair(two))));
                bytes.extend(last.iter().map(|x| byte(number(*x, inverse))));
            }
        }
    }

    #[inline(always)]
    fn read(self, row: &mut [f32], bytes: &[u8], scale: f32) {
        let value = |number: u8| f32::from(number) * scale;
        match self {
            Self::Byte => scale_bytes(row, bytes, scale),
            Self::Nibble => {
                let (pairs, last) = row.as_chunks_mut();
                for (two, byte) in pairs.iter_mut().zip(bytes) {
                    *two = [value(byte & 15), value(byte >> 4)];
                }
                last.iter_mut().zip(bytes.last()).for_each(|(x, byte)| *x = value(byte & 15));
            }
        }
    }

    /// Whether an unused half byte of a row is zero.
    fn is_padded(self, width: usize, bytes: &[u8]) -> bool {
        let has_half = self == Self::Nibble && !width.is_multiple_of(2);
        !has_half || bytes.last().is_none_or(|last| last >> 4 == 0)
    }
}

/// Scales a value and rounds it to the nearest integer, ties up.
#[inline(always)]
fn number(x: f32, inverse: f32) -> f32 {
    let y = x * inverse + 0.5;
    let near = (y + WHOLE) - WHOLE;
    if near > y { near - 1.0 } else { near }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Inline, Negatives, Objective, Optimizer, concat,
        rng::{Key, Purpose},
    };

    const SHARD: Shard = Shard { layer: 0, index: 0 };

    /// Both objectives in all encodings: 5 samples, 37 units, 4 classes.
    fn specs() -> Vec<NetworkSpec> {
        let mut specs = Vec::new();
        for objective in [Objective::Goodness, Objective::Softmax] {
            for encoding in [Encoding::F32, Encoding::U8, Encoding::U4] {
                let default = NetworkSpec::default_for(objective, Optimizer::Sgd, vec![20, 37], 4);
                specs.push(NetworkSpec { batch_size: 5, encoding, ..default });
            }
        }
        specs
    }

    fn some(spec: &NetworkSpec) -> Activations {
        let mut stream = Key::new(1, Purpose::Data).stream();
        let value = || reductions::relu(stream.normal());
        let passes = spec.objective.passes();
        let mut states = Array2::from_shape_simple_fn((5 * passes, 37), value);
        states.row_mut(1).fill(0.0);
        states.row_mut(2).fill(1e-42);
        states.row_mut(3).fill(f32::MAX);
        states.row_mut(4).fill(f32::MIN_POSITIVE);
        let logits = Array2::from_shape_simple_fn((5, spec.output_logits()), || stream.normal());
        Activations { states, logits }
    }

    fn bits(x: &Activations) -> Vec<u32> {
        x.states.iter().chain(&x.logits).map(|x| x.to_bits()).collect()
    }

    #[test]
    fn round_is_decode_after_encode() {
        for spec in specs() {
            let exact = some(&spec);
            let bytes = encode(&exact, &spec, SHARD);
            assert_eq!(bytes.len(), encoded_len(&spec, SHARD));
            let mut rounded = exact.clone();
            round(&mut rounded, spec.encoding, &Inline);
            assert_eq!(bits(&rounded), bits(&decode(&bytes, &spec, SHARD).unwrap()));
            let part = Quantizer::of(spec.encoding).map_or(0.0, |quantizer| 0.51 / quantizer.top());
            for (exact, rounded) in exact.states.outer_iter().zip(rounded.states.outer_iter()) {
                let most = part * exact.fold(0.0, |a: f32, b| a.max(*b)) + 1e-36;
                assert!(exact.iter().zip(rounded).all(|(a, b)| (a - b).abs() <= most));
            }
            assert_eq!(exact.logits, rounded.logits);
        }
    }

    #[test]
    fn shards_are_read_as_one() {
        for spec in specs() {
            let part = |seed: f32| {
                let mut part = some(&spec);
                part.states *= seed;
                part.logits *= -seed;
                part.logits.iter_mut().take(3).for_each(|x| *x = -0.0);
                encode(&part, &spec, SHARD)
            };
            let shards = [part(0.5), part(0.25), part(0.125)];
            let one = |bytes: &Vec<u8>| decode(bytes, &spec, SHARD).unwrap();
            let apart: Vec<Activations> = shards.iter().map(one).collect();
            let together = concat(&apart);
            let mut stale = together.clone();
            stale.states.fill(7.0);
            for old in [None, Some(apart[0].clone()), Some(stale)] {
                let read = decode_all(&shards, &spec, SHARD, old).unwrap();
                assert_eq!(bits(&read), bits(&together));
                assert_eq!(read.states.dim(), together.states.dim());
            }
            let bad = [part(0.5), vec![0; 3]];
            assert!(matches!(
                decode_all(&bad, &spec, SHARD, None),
                Err(DecodeError::Length { .. })
            ));
        }
    }

    #[test]
    fn one_pass_travels_with_the_softmax_objective_and_no_logits() {
        let lengths: Vec<usize> = specs().iter().map(|spec| encoded_len(spec, SHARD)).collect();
        let goodness = [4 * (15 * 37 + 20), 15 * 37 + 4 * (15 + 20), 15 * 19 + 4 * (15 + 20)];
        let softmax = [4 * 5 * 37, 5 * 37 + 4 * 5, 5 * 19 + 4 * 5];
        assert_eq!(lengths, [goodness, softmax].concat());
    }

    #[test]
    fn only_logits_travel_above_the_last_layer() {
        for spec in specs().into_iter().filter(|spec| spec.objective == Objective::Goodness) {
            let spec = NetworkSpec { negatives: Negatives::Adaptive, ..spec };
            let bytes = encode(&some(&spec), &spec, SHARD);
            assert_eq!(bytes.len(), 4 * 20);
            let read = decode(&bytes, &spec, SHARD).unwrap();
            assert_eq!((read.states.len(), read.logits), (0, some(&spec).logits));
        }
    }

    #[test]
    fn a_wrong_length_is_refused() {
        for spec in specs() {
            let mut bytes = encode(&some(&spec), &spec, SHARD);
            bytes.push(0);
            assert!(matches!(decode(&bytes, &spec, SHARD), Err(DecodeError::Length { .. })));
            for end in 0..bytes.len() - 1 {
                assert!(decode(&bytes[..end], &spec, SHARD).is_err());
            }
        }
    }

    #[test]
    fn two_values_share_a_byte_and_a_last_half_stays_zero() {
        let default = NetworkSpec::default_for(Objective::Softmax, Optimizer::Sgd, vec![20, 3], 4);
        let spec = NetworkSpec { batch_size: 1, encoding: Encoding::U4, ..default };
        let states = ndarray::array![[2.0, 30.0, 14.9]];
        let bytes = encode(&Activations { states, logits: Array2::zeros((1, 0)) }, &spec, SHARD);
        assert_eq!(bytes, [2.0_f32.to_le_bytes().as_slice(), &[0xf1, 0x07]].concat());
        assert_eq!(
            decode(&bytes, &spec, SHARD).unwrap().states,
            ndarray::array![[2.0, 30.0, 14.0]]
        );
        let padded = [&bytes[..5], &[0x17]].concat();
        assert_eq!(decode(&padded, &spec, SHARD), Err(DecodeError::Padding));
    }

    #[test]
    fn numbers_that_are_not_finite_are_refused() {
        for spec in specs() {
            for bad in [f32::NAN, f32::INFINITY, -1.0] {
                let mut bytes = encode(&some(&spec), &spec, SHARD);
                bytes[..4].copy_from_slice(&bad.to_le_bytes());
                assert_eq!(decode(&bytes, &spec, SHARD), Err(DecodeError::State), "{bad}");
            }
            if spec.objective == Objective::Goodness {
                let mut bytes = encode(&some(&spec), &spec, SHARD);
                let end = bytes.len();
                bytes[end - 4..].copy_from_slice(&f32::NAN.to_le_bytes());
                assert_eq!(decode(&bytes, &spec, SHARD), Err(DecodeError::Logit));
            }
        }
    }
}
