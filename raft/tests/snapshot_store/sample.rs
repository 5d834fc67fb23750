//! Checks that every snapshot format remains readable, using the golden files in `tests/samples`.

use std::fs;
use std::path::PathBuf;

use raft::disk::{Disk, SimDisk};

use crate::support::*;

const CONTENT: &[u8] = b"what a shard was";

fn sample() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/samples/snapshot-format-1.bin")
}

#[test]
fn format_1_is_read() {
    let disk = SimDisk::new();
    disk.create_dir(dir()).unwrap();
    disk.create(&current_path()).unwrap().write_at(0, &fs::read(sample()).unwrap()).unwrap();
    let file = open(&disk).current(SHARD).unwrap().unwrap();
    assert_eq!((file.meta(), read(&file)), (&meta(42), CONTENT.to_vec()));
}

#[test]
fn format_1_is_written() {
    let disk = SimDisk::new();
    write(&open(&disk), 42, CONTENT).unwrap();
    assert_eq!(disk.bytes(&current_path()), fs::read(sample()).unwrap());
}

/// Run manually for a new format, after incrementing the format version and updating the sample's file name.
#[test]
#[ignore = "writes a sample into the source tree"]
fn write_a_sample() {
    let disk = SimDisk::new();
    write(&open(&disk), 42, CONTENT).unwrap();
    fs::write(sample(), disk.bytes(&current_path())).unwrap();
}
