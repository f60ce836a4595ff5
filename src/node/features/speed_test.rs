//! A helper times its processor and its link, and states its room, for an owner that plans by `--time`.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use ffp2p_net::Handle;
use ffp2p_proto::{Hash, NodeId};
use tokio::{task::spawn_blocking, time::Instant};

use crate::{
    backbone::{Backbone, HelperSpeed},
    data::{BackboneId, memory},
    system::pool::Pool,
};

const BLOB_BYTES: u32 = 128 << 10;
const MAX_ROUNDS: u32 = 64;
const TIMED: Duration = Duration::from_secs(1);

/// The hash of a blob of ones. Released owners serve no other, such as the zeros of a run's speed tests.
const HASH: &str = "246283d298de53912c39d32bbf2e4d8025497ecc49deaeecc2b7d322cec09305";

/// What the owner serves for it.
pub(super) fn blob(hash: &Hash) -> Option<Bytes> {
    (Hash::from_hex(HASH)? == *hash).then(|| vec![1; BLOB_BYTES as usize].into())
}

pub(super) async fn measure(
    net: &Handle,
    owner: NodeId,
    id: BackboneId,
    pool: Arc<Pool>,
    space: u64,
) -> Option<HelperSpeed> {
    let timed = move || Some(Backbone::cached(&id).ok()?.steady_seconds_per_photo(&pool, &id));
    let seconds_per_photo = spawn_blocking(timed).await.ok()??;
    let began = Instant::now();
    let mut rounds = 0;
    while rounds < MAX_ROUNDS && began.elapsed() < TIMED {
        net.fetch_part(owner, Hash::from_hex(HASH)?, 0, BLOB_BYTES).await.ok()?;
        rounds += 1;
    }
    let bytes_per_second = f64::from(rounds * BLOB_BYTES) / began.elapsed().as_secs_f64();
    Some(HelperSpeed {
        seconds_per_photo,
        bytes_per_second,
        disk_bytes: Some(space),
        memory_bytes: memory::room(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_blob_has_its_hash() {
        let hash = Hash::from_hex(HASH).unwrap();
        assert_eq!(Hash::of(&blob(&hash).unwrap()), hash);
    }
}
