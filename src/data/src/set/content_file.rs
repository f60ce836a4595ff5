//! The content of a set in a file, from which samples are read as they are needed.
//!
//! Rule: every sample is checked against what the file held when it was opened.

use std::{
    fs::File,
    io::{self, BufReader, Read, Seek as _, SeekFrom},
};

use parking_lot::Mutex;

use super::manifest::PIECE;
use crate::shape::Shape;

type Checksum = [u8; 16];

pub(super) struct ContentFile {
    file: Mutex<File>,
    /// Bytes of a sample.
    width: usize,
    /// Of the training samples, then of the test samples.
    checksums: Vec<Checksum>,
}

/// What one pass over a file finds.
pub(super) struct Scanned {
    pub(super) file: ContentFile,
    /// Of both splits.
    pub(super) labels: Vec<u8>,
    /// The hash of each piece, in hexadecimal digits.
    pub(super) pieces: Vec<String>,
}

fn checksum(sample: &[u8]) -> Checksum {
    let hash = blake3::hash(sample);
    std::array::from_fn(|at| hash.as_bytes()[at])
}

// Programs rely on `Data` being unwind safe. It is: every use of the file begins with a seek.
impl std::panic::RefUnwindSafe for ContentFile {}

impl ContentFile {
    pub(super) fn scan(mut file: File, shape: Shape) -> io::Result<Scanned> {
        file.rewind()?;
        let width = shape.values();
        let count = shape.train as usize + shape.test as usize;
        let mut reader = BufReader::with_capacity(PIECE, &file);
        let mut hashes = PieceHashes::default();
        let mut labels = vec![0; count];
        reader.read_exact(&mut labels)?;
        hashes.add(&labels);
        let mut sample = vec![0; width];
        let mut checksums = Vec::with_capacity(count);
        for _ in 0..count {
            reader.read_exact(&mut sample)?;
            hashes.add(&sample);
            checksums.push(checksum(&sample));
        }
        let file = Self { file: Mutex::new(file), width, checksums };
        Ok(Scanned { file, labels, pieces: hashes.finish() })
    }

    /// Unchecked bytes of the content.
    pub(super) fn read(&self, offset: usize, bytes: &mut [u8]) -> io::Result<()> {
        let mut file = self.file.lock();
        file.seek(SeekFrom::Start(offset as u64))?;
        file.read_exact(bytes)
    }

    /// Test samples are numbered after the training samples.
    pub(super) fn read_sample(&self, number: usize, sample: &mut [u8]) -> io::Result<()> {
        self.read(self.checksums.len() + number * self.width, sample)?;
        match self.checksums.get(number) == Some(&checksum(sample)) {
            true => Ok(()),
            false => Err(io::Error::other("their file has changed")),
        }
    }
}

/// Hashes consecutive bytes piece by piece.
#[derive(Default)]
struct PieceHashes {
    done: Vec<String>,
    open: blake3::Hasher,
}

impl PieceHashes {
    fn add(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let room = PIECE - self.open.count() as usize;
            let (own, rest) = bytes.split_at(room.min(bytes.len()));
            self.open.update(own);
            if own.len() == room {
                self.close();
            }
            bytes = rest;
        }
    }

    fn close(&mut self) {
        self.done.push(std::mem::take(&mut self.open).finalize().to_hex().to_string());
    }

    fn finish(mut self) -> Vec<String> {
        if self.open.count() > 0 {
            self.close();
        }
        self.done
    }
}
