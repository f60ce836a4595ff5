//! The sample store under damage and with a small cache.

use std::fs::{self, File};

use super::{journal::Journal, records::SampleStore, rows::StoredRows};

#[test]
fn a_journal_survives_a_cut_or_a_flipped_bit_anywhere() {
    let folder = tempfile::tempdir().unwrap();
    let paths = ["index", "records"].map(|name| folder.path().join(name));
    let open = || {
        let [index, records] = paths
            .each_ref()
            .map(|path| File::options().read(true).append(true).create(true).open(path).unwrap());
        Journal::open(index, records, folder.path()).unwrap()
    };
    let writers = [open(), open()];
    for key in 0..4_u8 {
        writers[usize::from(key % 2)].put(key.into(), &key, &[key; 9]).unwrap();
    }
    let intact = || {
        let journal = open();
        let found = (0..5_u8).filter_map(|key| Some((key, journal.get::<u8>(key.into())?)));
        found
            .inspect(|(key, entry)| assert!(entry.description == *key && entry.bytes == [*key; 9]))
            .count()
    };
    assert_eq!(intact(), 4);
    let whole = paths.each_ref().map(|path| fs::read(path).unwrap());
    for (path, bytes) in paths.iter().zip(&whole) {
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            for damaged in [&flipped[..], &bytes[..at]] {
                paths.iter().zip(&whole).for_each(|(path, bytes)| fs::write(path, bytes).unwrap());
                fs::write(path, damaged).unwrap();
                let before = intact();
                open().put(4, &4, &[4; 9]).unwrap();
                assert!(before < 4 && intact() == before + 1, "{path:?} {at}");
            }
        }
    }
}

#[test]
fn rows_arrive_in_any_order_and_a_lost_one_is_noticed() {
    let file = tempfile::tempfile().unwrap();
    let store = SampleStore::from_file(file.try_clone().unwrap(), &std::env::temp_dir());
    let mut rows = StoredRows::new(store, 4, 3).unwrap();
    rows.put(&[3, 0], &[1, 2, 3]).unwrap();
    rows.put(&[1], &[9]).unwrap();
    assert_eq!(rows.read(0..4).pixels, [1, 2, 3, 9, 9, 9, 0, 0, 0, 1, 2, 3]);
    assert!(rows.check().is_ok());
    file.set_len(3).unwrap();
    assert_eq!(rows.select([1, 3].into_iter()).read(0..2).pixels, [0, 0, 0, 1, 2, 3]);
    assert!(rows.check().is_err());
}

#[test]
fn too_many_samples_are_refused_before_any_is_written() {
    let store = || SampleStore::temporary(&std::env::temp_dir());
    let refusal = |count, width| StoredRows::new(store(), count, width).unwrap_err().to_string();
    assert!(refusal(20_000_001, 1).contains("the limit is 20,000,000"));
    assert!(refusal(2_000_000, 150_528).contains("the limit is 200 GiB"));
    assert!(store().make_room(1 << 60).unwrap_err().to_string().contains("not enough disk space"));
}

#[test]
fn sorted_runs_have_the_same_samples() {
    let rows = StoredRows::from_bytes(Vec::from_iter(0..=254), 5);
    assert!(rows.in_sorted_runs(100).is_none());
    let shuffled = rows.select((0..70).map(|at| at * 13 % 51));
    for run_bytes in [0, 300, 1 << 20] {
        assert_eq!(shuffled.in_sorted_runs(run_bytes).unwrap().read(0..70), shuffled.read(0..70));
    }
}
