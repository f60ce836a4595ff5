//! A text as helpers get it: the number of its tokens, and their ids, each in four bytes.

pub(crate) const TOKEN_BYTES: usize = size_of::<u32>();

pub(super) fn from_ids(ids: &[u32]) -> Vec<u8> {
    [ids.len() as u32].iter().chain(ids).flat_map(|number| number.to_le_bytes()).collect()
}

/// Frames other bytes in the same way, padded with zeros.
pub(crate) fn from_bytes(bytes: &[u8]) -> Vec<u8> {
    let words = bytes.len().div_ceil(TOKEN_BYTES);
    let mut record = [&(words as u32).to_le_bytes(), bytes].concat();
    record.resize((1 + words) * TOKEN_BYTES, 0);
    record
}

pub(crate) fn body(record: &[u8]) -> &[u8] {
    record.get(TOKEN_BYTES..).unwrap_or_default()
}

pub(super) fn ids(record: &[u8]) -> Vec<u32> {
    record.as_chunks().0.iter().skip(1).copied().map(u32::from_le_bytes).collect()
}

/// The whole records at the start of untrusted bytes.
pub(crate) fn split(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let tokens = u32::from_le_bytes(*bytes.first_chunk()?) as usize;
        bytes.split_off(..tokens.checked_add(1)?.checked_mul(TOKEN_BYTES)?)
    })
}
