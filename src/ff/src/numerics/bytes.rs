//! Numbers as bytes. The main package is not optimised for speed, so its loops over them are here too.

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

/// The exact dot product of two quantized rows.
pub fn byte_dot(left: &[u8], right: &[u8], zero_point: u8) -> i32 {
    let value = |byte: &u8| i32::from(*byte) - i32::from(zero_point);
    left.iter().zip(right).map(|(a, b)| value(a) * value(b)).sum()
}
