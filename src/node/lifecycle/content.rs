//! The file behind a checkpoint that is served outside its run.

use std::{
    fs::File,
    io::{Read as _, Seek as _, SeekFrom},
    path::PathBuf,
};

use bytes::Bytes;

use crate::node::sharing::Spool;

#[derive(Debug)]
pub(in crate::node) enum Content {
    Stored(PathBuf),
    Temporary(Spool),
}

impl Content {
    pub(in crate::node) fn part(&mut self, offset: u64, len: u32) -> Option<Bytes> {
        match self {
            Self::Temporary(spool) => spool.part(offset, len),
            Self::Stored(path) => {
                let mut file = File::open(path).ok()?;
                let mut bytes = vec![0; len as usize];
                file.seek(SeekFrom::Start(offset))
                    .and_then(|_| file.read_exact(&mut bytes))
                    .ok()?;
                Some(bytes.into())
            }
        }
    }
}
