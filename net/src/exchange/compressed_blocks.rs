//! The blocks of images that were sent last, so that they are compressed once for all helpers.

use std::collections::{BTreeMap, VecDeque};
use std::num::NonZeroU16;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use ffp2p_proto::Hash;
use ffp2p_proto::transfer::pixel_compression::{compress, compress_blocks};

use crate::wire::frames::Part;

/// They take about 10 KB each.
const MAX_BLOCKS: usize = 4096;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    file: Hash,
    offset: u64,
    len: usize,
    image_width: NonZeroU16,
}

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
pub(super) fn compressed(asked: &Part, pixels: &[u8], image_width: NonZeroU16) -> Bytes {
    let block = |offset, block: &[u8]| {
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
    };
    compress_blocks(pixels, block).into()
}
