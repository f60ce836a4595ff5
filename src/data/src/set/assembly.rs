//! Reassembles a fetched set, verifying each piece against the manifest.

use std::io;

use super::{
    Data, Split,
    manifest::{Manifest, PieceHash},
};
use crate::{images::Images, limits::memory, shape::Shape};

/// A set whose pieces arrive in order.
#[derive(Debug)]
pub struct Assembly {
    manifest: Manifest,
    hashes: Vec<PieceHash>,
    /// Pieces so far.
    count: usize,
    /// The labels of both splits, then their pixels.
    parts: [Part; 4],
}

#[derive(Debug)]
struct Part {
    bytes: Vec<u8>,
    final_len: usize,
}

impl Assembly {
    /// Starts with no pieces.
    pub fn new(manifest: &Manifest) -> Self {
        let Shape { train, test, .. } = manifest.shape();
        let width = manifest.shape().values();
        let train = train as usize;
        let test = test as usize;
        Self {
            hashes: manifest.hashes().collect(),
            manifest: manifest.clone(),
            count: 0,
            parts: [train, test, train * width, test * width]
                .map(|final_len| Part { bytes: Vec::new(), final_len }),
        }
    }

    /// As [`Assembly::new`], with the memory for all pieces.
    ///
    /// # Errors
    /// If this machine has not enough.
    pub fn reserved(manifest: &Manifest) -> io::Result<Self> {
        let mut assembly = Self::new(manifest);
        for part in &mut assembly.parts {
            part.bytes = memory::reserved(part.final_len)?;
        }
        Ok(assembly)
    }

    /// Adds the next piece, and returns whether it matches the manifest.
    pub fn push(&mut self, piece: &[u8]) -> bool {
        let hash = self.hashes.get(self.count).copied().map(blake3::Hash::from);
        if hash != Some(blake3::hash(piece)) {
            return false;
        }
        self.count += 1;
        let mut rest = piece;
        for part in &mut self.parts {
            let (own, others) = rest.split_at(rest.len().min(part.final_len - part.bytes.len()));
            part.bytes.extend_from_slice(own);
            rest = others;
        }
        rest.is_empty()
    }

    /// The set, once all pieces were pushed; `None` before, and if a label has no class.
    pub fn finish(self, kind: &str) -> Option<Data> {
        let Self { manifest, hashes, count, parts: [train, test, train_pixels, test_pixels] } =
            self;
        let width = manifest.shape().values();
        let classes = manifest.shape().classes;
        let is_label = |label: &u8| usize::from(*label) < classes;
        let is_sound = count == hashes.len() && train.bytes.iter().chain(&test.bytes).all(is_label);
        let split = |labels: Vec<u8>, pixels| Split::new(Images { width, pixels }, labels);
        let splits = [split(train.bytes, train_pixels.bytes), split(test.bytes, test_pixels.bytes)];
        is_sound.then(|| Data::of_manifest(kind, manifest, splits))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{set::manifest::Content, shape::Dims};

    const DIMS: Dims = Dims { height: 2, columns: 1, channels: 3 };

    #[test]
    fn a_set_is_put_together_from_the_right_pieces_only() {
        let parts = [vec![0, 1, 1], vec![1], vec![7; 18], vec![9; 6]];
        let content = Content(parts.each_ref().map(Vec::as_slice));
        let manifest = Manifest::of(DIMS, &[], 2, &content);
        let mut assembly = Assembly::new(&manifest);
        let mut piece = parts.concat();
        piece[5] ^= 1;
        assert!(!assembly.push(&piece) && assembly.push(&parts.concat()));
        let data = assembly.finish("npz").unwrap();
        assert_eq!(data.id(), format!("npz:{}", blake3::hash(&manifest.to_bytes())));
        assert_eq!((data.train_labels(), data.test_labels()), (&parts[0][..], &parts[1][..]));
        assert_eq!((data.train(1).row(2), data.test(1).0.row(0)), (&[7; 6][..], &[9; 6][..]));
        assert_eq!(data.piece(0, 2, 3), Some(vec![1, 1, 7]));
        assert_eq!((data.piece(0, 2, 99), data.piece(1, 0, 1)), (None, None));
        assert!(Assembly::new(&manifest).finish("npz").is_none());
        let wrong = [vec![0, 1, 2], vec![1], vec![7; 18], vec![9; 6]];
        let content = Content(wrong.each_ref().map(Vec::as_slice));
        let manifest = Manifest::of(DIMS, &[], 2, &content);
        let mut assembly = Assembly::new(&manifest);
        assert!(assembly.push(&wrong.concat()) && assembly.finish("npz").is_none());
    }
}
