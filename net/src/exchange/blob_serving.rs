//! Serves blobs to peers, off the event loop because a source may read from disk.

use std::collections::{BTreeMap, VecDeque};
use std::num::NonZeroU16;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use ffp2p_proto::transfer::pixel_compression::{compress, compress_blocks};
use ffp2p_proto::{BlobRef, Hash, NodeId};
use libp2p::request_response::ResponseChannel;

use super::piece_index::index_of;
use crate::access::machine::MachineId;
use crate::io::counters::Counters;
use crate::io::{Io, WorkResult};
use crate::wire::frames::{Answer, Part, RequestKind};

/// With this many background tasks, blob requests are answered with "busy".
const MAX_WORK: usize = 256;

/// Provides the blobs that peers request.
///
/// Its methods are called on a thread that may block.
pub trait BlobSource: Send + Sync + 'static {
    /// The blob with this hash, if available.
    fn get(&self, hash: &Hash) -> Option<Bytes>;

    /// `len` of these bytes from `offset` on, at most [`MAX_CHUNK`](crate::MAX_CHUNK); `None` when the
    /// blob is shorter. A source that reads from disk should not read all of it for that.
    fn part(&self, hash: &Hash, offset: u64, len: u32) -> Option<Bytes> {
        cut(&self.get(hash)?, offset, len)
    }

    /// The index that verifies the pieces of a large file. By default, it has BLAKE3's chaining value of each piece.
    fn index(&self, file: BlobRef) -> Option<Bytes> {
        index_of(file.size, |offset, len| self.part(&file.hash, offset, len))
    }

    /// A set bit for each piece of a file that is still missing here, the lowest first. It is empty for a whole
    /// file, and `None` for an unknown one.
    fn missing_pieces(&self, file: &Hash) -> Option<Bytes> {
        self.part(file, 0, 0)
    }

    /// The width of the images in a blob of pixels. Such a blob is compressed in transit.
    fn image_width(&self, _hash: &Hash) -> Option<usize> {
        None
    }

    /// Learns that a part of this blob is sent to a peer.
    fn on_served(&self, _hash: &Hash, _to: NodeId) {}
}

/// The blobs of past runs that a machine may fetch.
pub type ArchiveSource = Arc<dyn Fn(MachineId) -> Arc<dyn BlobSource> + Send + Sync>;

/// An empty source, for a node that only observes or fetches.
#[derive(Clone, Copy, Debug)]
pub struct NoBlobs;

impl BlobSource for NoBlobs {
    fn get(&self, _: &Hash) -> Option<Bytes> {
        None
    }
}

/// `len` bytes of a blob from `offset` on, not copied; `None` when it is shorter.
pub fn cut(blob: &Bytes, offset: u64, len: u32) -> Option<Bytes> {
    let start = usize::try_from(offset).ok()?;
    let end = start.checked_add(len as usize).filter(|end| *end <= blob.len())?;
    Some(blob.slice(start..end))
}

/// What a peer wants from a source.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Lookup {
    Parts(Vec<Part>),
    Index(BlobRef),
    Missing(Hash),
}

impl TryFrom<RequestKind> for Lookup {
    type Error = RequestKind;

    #[expect(clippy::wildcard_enum_match_arm, reason = "other requests are returned")]
    fn try_from(kind: RequestKind) -> Result<Self, RequestKind> {
        match kind {
            RequestKind::Blobs(parts) => Ok(Self::Parts(parts)),
            RequestKind::Index(file) => Ok(Self::Index(file)),
            RequestKind::Missing(file) => Ok(Self::Missing(file)),
            other => Err(other),
        }
    }
}

pub(crate) fn serve(
    blobs: &Arc<dyn BlobSource>,
    io: &mut Io,
    lookup: Lookup,
    to: NodeId,
    counters: Arc<Counters>,
    channel: ResponseChannel<Answer>,
) {
    if io.work.len() >= MAX_WORK {
        return io.respond(channel, Answer::Busy);
    }

    let blobs = Arc::clone(blobs);
    io.work.spawn_blocking(move || {
        let answer = match lookup {
            Lookup::Parts(parts) => {
                let width = parts.first().and_then(|part| blobs.image_width(&part.hash));
                let image_width = width.and_then(|width| NonZeroU16::new(width.try_into().ok()?));
                let given = parts.iter().map(|asked| {
                    let bytes = blobs.part(&asked.hash, asked.offset, asked.len)?;
                    blobs.on_served(&asked.hash, to);
                    Some(bytes)
                });
                Answer::from_parts(given.collect(), image_width, |at, pixels, width| {
                    compressed(&parts[at], pixels, width)
                })
            }
            Lookup::Index(file) => Answer::Parts(vec![blobs.index(file)]),
            Lookup::Missing(file) => Answer::Parts(vec![blobs.missing_pieces(&file)]),
        };
        counters.add_to(to, answer.payload());
        WorkResult::Answer(channel, answer)
    });
}

/// Compressed blocks that are kept. They take about 10 KB each.
const MAX_BLOCKS: usize = 4096;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    file: Hash,
    offset: u64,
    len: usize,
    image_width: NonZeroU16,
}

/// The blocks of images that were sent last, so that they are compressed once for all helpers.
struct Cache {
    blocks: BTreeMap<Key, Vec<u8>>,
    /// The oldest first.
    order: VecDeque<Key>,
}

fn cache() -> MutexGuard<'static, Cache> {
    static CACHE: Mutex<Cache> =
        Mutex::new(Cache { blocks: BTreeMap::new(), order: VecDeque::new() });
    CACHE.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Cache {
    fn insert(&mut self, key: Key, block: Vec<u8>) {
        self.blocks.insert(key, block);
        self.order.push_back(key);
        if self.order.len() > MAX_BLOCKS
            && let Some(oldest) = self.order.pop_front()
        {
            self.blocks.remove(&oldest);
        }
    }
}

/// The compressed `pixels` of a part that was asked for.
fn compressed(asked: &Part, pixels: &[u8], image_width: NonZeroU16) -> Bytes {
    compress_blocks(pixels, |offset, block: &[u8]| {
        let key = Key {
            file: asked.hash,
            offset: asked.offset.saturating_add(offset),
            len: block.len(),
            image_width,
        };
        if let Some(kept) = cache().blocks.get(&key) {
            return kept.clone();
        }
        let made = compress(block, image_width);
        cache().insert(key, made.clone());
        made
    })
    .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_lies_within_its_blob() {
        let blob = Bytes::from_static(b"0123456789");
        assert_eq!(cut(&blob, 3, 4), Some(Bytes::from_static(b"3456")));
        assert_eq!(cut(&blob, 10, 0), Some(Bytes::new()));
        for (offset, len) in [(3, 8), (11, 0), (u64::MAX, 1), (0, u32::MAX)] {
            assert_eq!(cut(&blob, offset, len), None, "{offset} {len}");
        }
    }
}
