//! Tests of blob privacy, spilling and loss.

use std::time::{Duration, Instant};

use super::{
    table::{Blob, Blobs, LARGE, MEMORY_BUDGET},
    *,
};

const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn a_private_blob_is_not_served() {
    let store = BlobStore::default();
    let bytes = Bytes::from_static(b"activations");
    let hash = Hash::of(&bytes);
    store.insert_private(hash, bytes.clone());
    assert_eq!((store.read(&hash), store.get(&hash)), (Some(bytes.clone()), None));
    store.remove(hash);
    assert_eq!(store.read(&hash), None);
    store.insert(hash, bytes.clone());
    assert_eq!(store.get(&hash), Some(bytes));
}

#[test]
fn large_blobs_spill_first() {
    let mut blobs = Blobs::default();
    let mut put = |number: u8, size: usize| {
        let bytes = Bytes::from(vec![number; size]);
        blobs.insert(Hash::of(&bytes), bytes, true);
    };
    put(0, LARGE - 1);
    put(1, LARGE);
    put(2, MEMORY_BUDGET as usize);
    let mut order = Vec::new();
    while let Some(eviction) = blobs.next_to_spill() {
        order.push(eviction.bytes[0]);
        blobs.mark_spilled(eviction);
    }
    assert_eq!(order, [1, 2]);
}

#[test]
fn the_batches_of_a_branch_spill_from_the_newest_and_need_no_hash() {
    let name = |number: u8| Hash([number; 32]);
    let bytes = Bytes::from(vec![7; MEMORY_BUDGET as usize / 2]);
    let (sender, _events) = mpsc::channel(1);
    let store = BlobStore::with_spill(Spill::create(None).unwrap(), sender);
    (0..3).for_each(|number| store.insert_private(name(number), bytes.clone()));
    wait_for_room(&store, MEMORY_BUDGET);
    assert!(matches!(store.shared.blobs.lock().all[&name(2)].location, Location::File(_)));
    assert!(store.read(&name(2)) == Some(bytes));
}

#[test]
fn spilled_blobs_are_read_back() {
    const SIZE: usize = (MEMORY_BUDGET / 8) as usize - 1;
    let (sender, mut received) = mpsc::channel(64);
    let store = BlobStore::with_spill(Spill::create(None).unwrap(), sender);
    let blob = |number: u8| Bytes::from(vec![number; SIZE]);
    let hashes: Vec<Hash> = (0..20).map(|number| Hash::of(&blob(number))).collect();
    for (number, hash) in (0..).zip(&hashes) {
        store.insert(*hash, blob(number));
        if number == 10 {
            store.remove(hashes[1]);
        }
    }
    wait_for_room(&store, MEMORY_BUDGET);
    let out = |blob: &Blob| matches!(blob.location, Location::File(_));
    assert_eq!(store.shared.blobs.lock().all.values().filter(|blob| out(blob)).count(), 11);
    for (number, hash) in (0..).zip(&hashes).filter(|(number, _)| *number != 1) {
        assert_eq!(store.get(hash), Some(blob(number)), "{number}");
        assert_eq!(store.part(hash, 5, 9), Some(blob(number).slice(5..14)), "{number}");
        assert_eq!(store.part(hash, SIZE as u64 - 8, 9), None, "{number}");
    }
    assert_eq!(store.get(&hashes[1]), None);
    assert!(received.try_recv().is_err());
    hashes.iter().for_each(|hash| store.remove(*hash));
    let blobs = store.shared.blobs.lock();
    assert_eq!((blobs.bytes, blobs.all.len(), blobs.order.len()), (0, 0, 0));
}

/// Polls until at most `bytes` are in memory; the spill thread does not signal completion.
fn wait_for_room(store: &BlobStore, bytes: u64) {
    let until = Instant::now() + TIMEOUT;
    while store.shared.blobs.lock().bytes > bytes {
        assert!(Instant::now() < until, "the thread moves no blobs");
        std::thread::yield_now();
    }
}

/// A store whose only blob is in a corrupted spill file.
fn corrupted(
    disk: Option<(Disk, Checkpoint)>,
) -> (BlobStore, mpsc::Receiver<StoreEvent>, Hash, Bytes) {
    let (sender, received) = mpsc::channel(2);
    let mut store = BlobStore::with_spill(Spill::create(None).unwrap(), sender);
    let bytes = Bytes::from(vec![7; MEMORY_BUDGET as usize + 1]);
    let hash = Hash::of(&bytes);
    if let Some((disk, checkpoint)) = disk {
        disk.keep(&checkpoint, &bytes).unwrap();
        store = store.with_disk(disk, Vec::new(), |error| panic!("{error}"));
    }
    store.insert(hash, bytes.clone());
    wait_for_room(&store, 0);
    store.spill.as_ref().unwrap().corrupt();
    (store, received, hash, bytes)
}

#[test]
fn an_unreadable_blob_is_reported_until_it_is_replaced() {
    let (store, mut received, hash, bytes) = corrupted(None);
    assert!(store.has(&hash));
    for _ in 0..4 {
        assert_eq!((store.read(&hash), store.part(&hash, 0, 9)), (None, None));
    }
    let mut events = std::iter::from_fn(|| received.try_recv().ok());
    assert!(events.all(|found| matches!(found, StoreEvent::Lost(lost) if lost == hash)));
    assert!(!store.has(&hash) && store.read(&hash).is_none());
    assert!(received.try_recv().is_ok(), "asked for again, announced again");
    store.insert(hash, bytes.clone());
    assert!(store.has(&hash) && store.get(&hash) == Some(bytes));
    store.remove(hash);
    assert_eq!((store.read(&hash), store.has(&hash)), (None, false));
}

#[test]
fn a_checkpoint_that_cannot_be_read_back_is_read_from_disk() {
    let folder = tempfile::tempdir().unwrap();
    let spec = crate::store::disk_tests::spec();
    let bytes = Bytes::from(vec![7; MEMORY_BUDGET as usize + 1]);
    let checkpoint = crate::store::disk_tests::checkpoint(4, &bytes);
    let disk = Disk::open(folder.path(), &spec).unwrap();
    let (store, mut received, hash, bytes) = corrupted(Some((disk, checkpoint)));
    assert_eq!(store.part(&hash, 1, 5), Some(bytes.slice(1..6)));
    assert!(store.read(&hash) == Some(bytes) && received.try_recv().is_err());
    store.close().unwrap();
}

#[test]
fn a_thread_that_panics_is_an_error_at_the_end() {
    let (sender, _told) = mpsc::channel(1);
    let store = BlobStore::with_spill(Spill::create(None).unwrap(), sender);
    let thread = std::thread::spawn(|| panic!("as in a test"));
    let own = store.spilling.lock().replace(thread);
    assert!(matches!(store.close(), Err(StoreError::Panicked(_))));
    own.unwrap().join().unwrap();
}
