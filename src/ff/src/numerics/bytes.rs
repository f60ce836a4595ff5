//! Numbers as bytes. The main package is not optimised for speed, so its loops over them are here too.

use half::{bf16, f16};

const BLOCK_BYTES: usize = 64 << 10;

/// Passes the values to `each` as little-endian bytes, a block at a time.
pub(crate) fn in_blocks(values: impl Iterator<Item = f32>, each: &mut dyn FnMut(&[u8])) {
    let mut bytes = Vec::with_capacity(BLOCK_BYTES);
    // Nested iterators run faster with `for_each` than with `for`.
    values.for_each(|value| {
        bytes.extend_from_slice(&value.to_le_bytes());
        if bytes.len() >= BLOCK_BYTES {
            each(&bytes);
            bytes.clear();
        }
    });
    each(&bytes);
}

/// The little-endian floats in these bytes.
pub fn floats_from_bytes(bytes: &[u8]) -> Vec<f32> {
    bytes.as_chunks().0.iter().copied().map(f32::from_le_bytes).collect()
}

/// How a file of weights stores a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum NumberFormat {
    F32,
    F16,
    Bf16,
    I8,
}

impl NumberFormat {
    /// The little-endian numbers in these bytes. No conversion rounds.
    pub fn decode(self, bytes: &[u8]) -> Vec<f32> {
        let pairs = bytes.as_chunks().0.iter().copied();
        match self {
            Self::F32 => floats_from_bytes(bytes),
            Self::F16 => pairs.map(|pair| f16::from_le_bytes(pair).to_f32()).collect(),
            Self::Bf16 => pairs.map(|pair| bf16::from_le_bytes(pair).to_f32()).collect(),
            Self::I8 => bytes.iter().map(|byte| byte.cast_signed().into()).collect(),
        }
    }
}

/// Whole numbers of -128 to 127, in two's complement.
pub fn signed_bytes(values: &[f32]) -> Vec<u8> {
    values.iter().map(|value| (*value as i8).cast_unsigned()).collect()
}

/// The exact dot product of two quantized rows.
pub fn byte_dot(left: &[u8], right: &[u8], zero_point: u8) -> i32 {
    let value = |byte: &u8| i32::from(*byte) - i32::from(zero_point);
    left.iter().zip(right).map(|(a, b)| value(a) * value(b)).sum()
}
