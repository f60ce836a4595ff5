//! A file whose end can be replaced in memory.

use std::{
    io::{self, BufReader, Read, Seek, SeekFrom},
    sync::Arc,
};

use parking_lot::Mutex;

/// Clones share the content, and each has its own position.
#[derive(Debug)]
pub(crate) struct Patched<R> {
    file: Arc<Mutex<SharedFile<R>>>,
    /// The bytes that come from the file.
    kept: u64,
    tail: Arc<Vec<u8>>,
    position: u64,
}

#[derive(Debug)]
struct SharedFile<R> {
    reader: BufReader<R>,
    /// The reader's position, unless it is unknown.
    position: Option<u64>,
}

impl<R> Clone for Patched<R> {
    fn clone(&self) -> Self {
        Self { file: Arc::clone(&self.file), tail: Arc::clone(&self.tail), ..*self }
    }
}

impl<R: Read + Seek> Patched<R> {
    pub(super) fn new(mut file: R) -> io::Result<Self> {
        let kept = file.seek(SeekFrom::End(0))?;
        let file = SharedFile { reader: BufReader::new(file), position: None };
        Ok(Self { file: Arc::new(Mutex::new(file)), kept, tail: Arc::default(), position: 0 })
    }

    pub(super) fn length(&self) -> u64 {
        self.kept + self.tail.len() as u64
    }

    pub(super) fn replace_from(&mut self, start: u64, tail: Vec<u8>) {
        self.kept = start;
        self.tail = Arc::new(tail);
    }

    /// The `count` bytes at `start`; `None` if there are fewer.
    pub(super) fn bytes_at(&mut self, start: u64, count: usize) -> io::Result<Option<Vec<u8>>> {
        if start.saturating_add(count as u64) > self.length() {
            return Ok(None);
        }
        let mut bytes = vec![0; count];
        self.position = start;
        self.read_exact(&mut bytes)?;
        Ok(Some(bytes))
    }

    fn read_file(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let SharedFile { reader, position } = &mut *self.file.lock();
        match position.take() {
            // This keeps what is buffered.
            Some(at) => reader.seek_relative(self.position as i64 - at as i64)?,
            None => drop(reader.seek(SeekFrom::Start(self.position))?),
        }
        let count = reader.take(self.kept - self.position).read(buffer)?;
        *position = Some(self.position + count as u64);
        Ok(count)
    }
}

impl<R: Read + Seek> Read for Patched<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = match self.position.checked_sub(self.kept) {
            Some(at) => (&self.tail[at.min(self.tail.len() as u64) as usize..]).read(buffer)?,
            None => self.read_file(buffer)?,
        };
        self.position += count as u64;
        Ok(count)
    }
}

impl<R: Read + Seek> Seek for Patched<R> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::End(step) => self.length().checked_add_signed(step),
            SeekFrom::Current(step) => self.position.checked_add_signed(step),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.position)
    }
}
