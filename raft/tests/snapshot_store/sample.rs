//! Checks that every snapshot format remains readable, using the golden files in `tests/samples`.

use std::fs;
use std::path::PathBuf;

use raft::disk::{Disk, SimDisk};

use crate::support::*;

const CONTENT: &[u8] = b"what a shard was";

fn sample_path() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/samples/snapshot-format-1.bin")
}

#[test]
fn reads_format_1() {
    let disk = SimDisk::new();
    disk.create_dir(dir()).unwrap();
    disk.create(&current_path()).unwrap().write_at(0, &fs::read(sample_path()).unwrap()).unwrap();
    let file = open(&disk).current(SHARD).unwrap().unwrap();
    assert_eq!((file.meta(), read(&file)), (&meta(42), CONTENT.to_vec()));
}

#[test]
fn writes_format_1() {
    let disk = SimDisk::new();
    write(&open(&disk), 42, CONTENT).unwrap();
    assert_eq!(disk.bytes(&current_path()), fs::read(sample_path()).unwrap());
}

/// Run manually for a new format, after incrementing the format version and updating the sample's file name.
#[test]
#[ignore = "writes a sample into the source tree"]
fn write_sample() {
    let disk = SimDisk::new();
    write(&open(&disk), 42, CONTENT).unwrap();
    fs::write(sample_path(), disk.bytes(&current_path())).unwrap();
}
