//! Archives whose counts and offsets have wrapped around.

use std::io::{BufWriter, SeekFrom, Write as _};

use super::*;

/// Little-endian fields, each cut to its length.
fn fields(all: &[(u64, usize)]) -> Vec<u8> {
    all.iter().flat_map(|(value, length)| value.to_le_bytes()[..*length].to_vec()).collect()
}

/// An archive without ZIP64 whose files contain their own numbers. Each is followed by `gap` unused bytes.
fn archive(count: u64, stated: u64, gap: u64) -> File {
    let mut file = BufWriter::new(tempfile::tempfile().unwrap());
    let mut directory = Vec::new();
    let mut at = 0;
    for number in 0..count {
        let name = number.to_string().into_bytes();
        let mut sum = flate2::Crc::new();
        sum.update(&name);
        let length = name.len() as u64;
        let common = fields(&[
            (20, 2),
            (0, 8),
            (sum.sum().into(), 4),
            (length, 4),
            (length, 4),
            (length, 2),
            (0, 2),
        ]);
        let local = [&b"PK\x03\x04"[..], &common, &name, &name].concat();
        directory.extend(
            [&b"PK\x01\x02\x14\0"[..], &common, &[0; 10], &fields(&[(at, 4)]), &name].concat(),
        );
        file.write_all(&local).unwrap();
        at += local.len() as u64 + gap;
        if gap > 0 {
            file.seek(SeekFrom::Start(at)).unwrap();
        }
    }
    let end =
        fields(&[(0, 4), (stated, 2), (stated, 2), (directory.len() as u64, 4), (at, 4), (0, 2)]);
    file.write_all(&[&directory[..], b"PK\x05\x06", &end].concat()).unwrap();
    file.into_inner().unwrap()
}

#[track_caller]
fn is_read_whole(file: File, count: usize) {
    let mut archive = open(file).unwrap();
    assert_eq!(archive.len(), count);
    for number in (0..count).rev().step_by(count.div_ceil(100)) {
        let mut content = String::new();
        archive.by_index(number).unwrap().read_to_string(&mut content).unwrap();
        assert_eq!(content, number.to_string());
    }
}

#[test]
fn entries_beyond_a_wrapped_count_are_read() {
    for (count, stated) in [(3, 3), (65_535, 65_535), (65_536, 0), (65_540, 4), (65_540, 65_535)] {
        is_read_whole(archive(count, stated, 0), count as usize);
    }
}

/// Elsewhere the gaps would be written to the disk.
#[cfg(target_os = "linux")]
#[test]
fn entries_beyond_wrapped_offsets_are_read() {
    is_read_whole(archive(7, 7, 1_500_000_000), 7);
    is_read_whole(archive(3, 3, (1 << 32) - 32), 3);
}

#[test]
fn a_wrapped_count_that_cannot_be_corrected_is_refused() {
    let mut file = archive(9, 4, 0);
    // The size of the directory.
    file.seek(SeekFrom::End(-10)).unwrap();
    file.write_all(&[7, 0, 0, 0]).unwrap();
    let error = open(file).unwrap_err().to_string();
    assert!(error.contains("more entries than its end record counts"), "{error}");
}

#[test]
fn too_many_entries_are_refused_by_the_end_record() {
    let mut bytes = [HEADER, &[0; 42]].concat();
    append_zip64(&mut bytes, 0, MAX_ENTRIES as u64 + 1);
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(&bytes).unwrap();
    let error = open(file).unwrap_err().to_string();
    assert!(error.contains("more than 2,000,000 files and folders"), "{error}");
}

#[test]
fn no_damage_makes_the_reader_panic() {
    let mut whole = archive(5, 2, 0);
    let mut bytes = Vec::new();
    whole.rewind().unwrap();
    whole.read_to_end(&mut bytes).unwrap();
    let opened = crate::fixtures::corrupted(&bytes).take(2000).filter(|bytes| {
        whole.rewind().unwrap();
        whole.write_all(bytes).unwrap();
        open(whole.try_clone().unwrap()).is_ok()
    });
    assert!((1..2000).contains(&opened.count()), "some damage matters and some does not");
}
