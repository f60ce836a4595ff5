//! Early reads, from honest and lying holders.

use ffp2p_net::block_index_of;
use ffp2p_proto::{NodeId, Time};

use super::*;

const OFFSET: usize = 100_000;
const LEN: usize = 30_000;

/// What is read of a one-piece set from a holder with these bytes and this index, and the bytes that it took.
fn read(truth: &[u8], sent: &[u8], index: &[u8]) -> (Option<Vec<u8>>, u64) {
    let piece = BlobRef { hash: Hash::of(truth), size: truth.len() as u64 };
    let mut file = Unfinished {
        file: piece.hash,
        index: Bytes::new(),
        is_set: true,
        image_width: None,
        spool: Spool::Memory(sent.to_vec()),
        schedule: Schedule::new(piece.size, NodeId([1; 32])),
        blocks: BlockIndexes::new(vec![piece]),
    };
    file.schedule.set_holder(NodeId([2; 32]), &[]);
    let mut bytes = 0;
    loop {
        let found = file.read_early(OFFSET as u64, LEN as u64).unwrap();
        let Some(request) = file.schedule.next_request(Time(0)).filter(|_| found.is_none()) else {
            return (found, bytes);
        };
        bytes += request.len;
        if file.schedule.arrived(request, Time(1)).is_some() {
            file.schedule.verdict(0, sent == truth);
        }
        if file.blocks.next_request().is_some() {
            file.blocks.on_answer(0, Some(index));
        }
    }
}

#[test]
fn a_photo_needs_only_its_blocks_and_no_lie_gets_through() {
    let truth = Vec::from_iter((0..700_001).map(|at| (at % 251) as u8));
    let photo = Some(truth[OFFSET..][..LEN].to_vec());
    let mut lie = truth.clone();
    lie[OFFSET + LEN - 1] ^= 1;
    assert_eq!(read(&truth, &truth, &block_index_of(&truth)), (photo.clone(), 2 * BLOCK));
    assert_eq!(read(&truth, &truth, &block_index_of(&lie)), (photo, 700_001));
    for index in [block_index_of(&truth), block_index_of(&lie), Bytes::new()] {
        assert_eq!(read(&truth, &lie, &index).0, None);
    }
}
