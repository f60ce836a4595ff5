//! Verifies each piece of a file against the BLAKE3 hash of the whole.
//!
//! BLAKE3 is a tree, and a piece is one of its subtrees. The index lists their chaining values, which must merge to
//! the file's hash. So a pinned hash is enough, and the index may come from anybody.

use blake3::hazmat::{
    ChainingValue, HasherExt as _, Mode, merge_subtrees_non_root, merge_subtrees_root,
};
use bytes::Bytes;
use ffp2p_proto::{
    BlobRef, Hash,
    transfer::{BLOCK, PIECE},
};

use crate::exchange::blob_fetching::MAX_BLOB;

/// The verified index of a file.
#[derive(Clone, Debug)]
pub struct PieceIndex {
    file: BlobRef,
    values: Vec<ChainingValue>,
    /// The bytes that a value covers.
    unit: u64,
}

impl PieceIndex {
    /// `None` unless `bytes` are the index of `file`.
    pub fn from_bytes(file: BlobRef, bytes: &[u8]) -> Option<Self> {
        Self::with_unit(file, bytes, PIECE)
    }

    /// `None` unless `bytes` are the [index of the blocks](block_index_of) of `piece`.
    pub fn from_block_index(piece: BlobRef, bytes: &[u8]) -> Option<Self> {
        Self::with_unit(piece, bytes, BLOCK)
    }

    fn with_unit(file: BlobRef, bytes: &[u8], unit: u64) -> Option<Self> {
        let (values, []) = bytes.as_chunks() else { return None };
        if file.size > MAX_BLOB || values.len() as u64 != file.size.div_ceil(unit) {
            return None;
        }

        let is_right = match values {
            [] => file.hash == Hash::of(&[]),
            // The only piece is checked against the hash itself.
            [_] => true,
            _ => {
                let [left, right] = children(values);
                merge_subtrees_root(&left, &right, Mode::Hash) == file.hash.0
            }
        };
        is_right.then(|| Self { file, values: values.to_vec(), unit })
    }

    /// Whether these are the bytes of piece `number`.
    pub fn verifies(&self, number: usize, piece: &[u8]) -> bool {
        match self.values.get(number) {
            Some(_) if self.values.len() == 1 => Hash::of(piece) == self.file.hash,
            Some(value) => {
                piece.len() as u64 <= self.unit
                    && chaining_value(number as u64 * self.unit, piece) == Some(*value)
            }
            None => false,
        }
    }
}

/// The index of a file of `size` bytes, of which `read` gives a range.
pub fn index_of(size: u64, read: impl Fn(u64, u32) -> Option<Bytes>) -> Option<Bytes> {
    let mut index = Vec::new();
    for offset in (0..size.min(MAX_BLOB)).step_by(PIECE as usize) {
        let piece = read(offset, PIECE.min(size - offset) as u32)?;
        index.extend(chaining_value(offset, &piece)?);
    }
    Some(index.into())
}

/// The index of a piece that has a hash of its own. It verifies each block.
pub fn block_index_of(piece: &[u8]) -> Bytes {
    let blocks = (0..).step_by(BLOCK as usize).zip(piece.chunks(BLOCK as usize));
    blocks.filter_map(|(offset, block)| chaining_value(offset, block)).flatten().collect()
}

fn chaining_value(offset: u64, piece: &[u8]) -> Option<ChainingValue> {
    let is_subtree = (1..=PIECE).contains(&(piece.len() as u64));
    is_subtree
        .then(|| blake3::Hasher::new().set_input_offset(offset).update(piece).finalize_non_root())
}

/// The two subtrees over two or more pieces.
fn children(values: &[ChainingValue]) -> [ChainingValue; 2] {
    let (left, right) = values.split_at(values.len().next_power_of_two() / 2);
    [left, right].map(|side| match side {
        [only] => *only,
        _ => {
            let [left, right] = children(side);
            merge_subtrees_non_root(&left, &right, Mode::Hash)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cut;

    #[test]
    fn only_the_right_index_and_the_right_pieces_pass() {
        let mut noise = vec![0; 6 * PIECE as usize];
        blake3::Hasher::new().finalize_xof().fill(&mut noise);
        for size in [1, PIECE, PIECE + 1, 3 * PIECE, 4 * PIECE, 5 * PIECE + 77] {
            let content = Bytes::copy_from_slice(&noise[..size as usize]);
            let file = BlobRef { hash: Hash::of(&content), size };
            let mut bytes =
                index_of(size, |offset, len| cut(&content, offset, len)).unwrap().to_vec();
            let index = PieceIndex::from_bytes(file, &bytes).unwrap();
            for (number, piece) in content.chunks(PIECE as usize).enumerate() {
                assert!(index.verifies(number, piece), "{size} {number}");
                assert!(!index.verifies(number + 1, piece) && !index.verifies(number, &piece[1..]));
            }
            assert!(PieceIndex::from_bytes(file, &bytes[32..]).is_none());
            bytes[0] ^= 1;
            assert!(size <= PIECE || PieceIndex::from_bytes(file, &bytes).is_none());
        }
    }
}
