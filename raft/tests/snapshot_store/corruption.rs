//! A corrupt snapshot always produces an error that names the file and offset.

use raft::disk::SimDisk;
use raft::snapshot::Error;

use crate::support::*;

const BYTES: usize = 100_000;

fn error_after(corrupt: impl FnOnce(&SimDisk)) -> Error {
    let disk = SimDisk::new();
    write(&open(&disk), 1, &content(1, BYTES)).unwrap();
    corrupt(&disk);
    open(&disk).current(SHARD).expect_err("corruption must be detected")
}

#[test]
fn bit_flip_is_detected() {
    let disk = SimDisk::new();
    write(&open(&disk), 1, &content(1, BYTES)).unwrap();
    let len = disk.bytes(&current_path()).len();
    let ends = (0..200).chain(len - 200..len);
    for offset in ends.chain((0..len).step_by(2777)) {
        let error =
            error_after(|disk| disk.flip_bit(&current_path(), offset, u8::try_from(offset % 8).unwrap()));
        match error {
            Error::Corrupt { path, offset: reported, .. } => {
                assert_eq!(path, current_path());
                assert!(reported <= offset as u64, "{reported} for {offset}");
            }
            Error::UnknownFormat { path, .. } => assert_eq!(path, current_path()),
            other => panic!("{offset}: {other}"),
        }
    }
}

#[test]
fn truncated_file_is_detected() {
    let disk = SimDisk::new();
    write(&open(&disk), 1, &content(1, BYTES)).unwrap();
    let len = disk.bytes(&current_path()).len();
    for truncated_len in (0..100).chain([len / 2, len - 25, len - 24, len - 1]) {
        let error = error_after(|disk| disk.truncate(&current_path(), truncated_len));
        assert!(matches!(error, Error::Corrupt { .. }), "{truncated_len}: {error}");
    }
}

#[test]
fn corruption_after_open_is_detected_on_read() {
    let disk = SimDisk::new();
    let file = write(&open(&disk), 1, &content(1, BYTES)).unwrap();
    disk.flip_bit(&current_path(), 90_000, 2);
    assert_eq!(file.read_at(0, 1000).unwrap(), content(1, 1000));
    let error = file.read_at(65_536, 1000).unwrap_err();
    assert!(matches!(error, Error::Corrupt { .. }), "{error}");
    assert_eq!(std::io::Error::from(error).kind(), std::io::ErrorKind::InvalidData);
}
