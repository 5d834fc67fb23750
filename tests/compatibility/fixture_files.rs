//! Reads and writes fixture files that were recorded from the released version of flashsale. The
//! compatibility tests check the current build against them.

use std::fs;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::RELEASED_COMMIT;

pub(crate) fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compatibility").join(RELEASED_COMMIT).join(name)
}

pub(crate) fn read(name: &str) -> String {
    fs::read_to_string(path(name)).unwrap_or_else(|error| panic!("cannot read fixture {name}: {error}"))
}

pub(crate) fn write(name: &str, contents: impl AsRef<[u8]>) {
    assert!(std::env::var_os("FLASHSALE_BIN").is_some(), "record fixtures with `.ci/extended record`");
    fs::create_dir_all(path(name).parent().expect("a parent directory")).expect("writable");
    fs::write(path(name), contents).expect("writable");
}

pub(crate) fn read_jsonl<T: DeserializeOwned>(name: &str) -> Vec<T> {
    read(name).lines().map(|line| serde_json::from_str(line).expect("valid JSON")).collect()
}

pub(crate) fn write_jsonl(name: &str, values: &[impl Serialize]) {
    let lines = values.iter().map(|value| serde_json::to_string(value).expect("serializable") + "\n");
    write(name, lines.collect::<String>());
}

/// Stores the directory `root/name` as a fixture. Git omits empty directories, so this also writes a list of
/// all entries, from which [`unpack_directory`] recreates them.
pub(crate) fn pack_directory(root: &Path, name: &str) {
    let (mut pending, mut listing) = (vec![name.to_owned()], Vec::new());
    while let Some(name) = pending.pop() {
        if let Ok(entries) = fs::read_dir(root.join(&name)) {
            pending.extend(
                entries.map(|entry| format!("{name}/{}", entry.expect("readable").file_name().display())),
            );
            listing.push(format!("{name}/\n"));
        } else {
            let bytes = fs::read(root.join(&name)).expect("readable");
            let compressed = compress(&bytes);
            assert!(decompress(&compressed) == bytes, "{name} does not round-trip");
            write(&format!("{name}.rle"), compressed);
            listing.push(format!("{name}\n"));
        }
    }
    listing.sort();
    write(&format!("{name}-files.txt"), listing.concat());
}

/// Recreates the directory `root/name`, byte for byte, from the fixture that [`pack_directory`] stored.
pub(crate) fn unpack_directory(root: &Path, name: &str) {
    for name in read(&format!("{name}-files.txt")).lines() {
        if name.ends_with('/') {
            fs::create_dir(root.join(name)).expect("writable");
        } else {
            let compressed = fs::read(path(&format!("{name}.rle"))).expect("readable");
            fs::write(root.join(name), decompress(&compressed)).expect("writable");
        }
    }
}

/// Stores each run of zeros as one zero byte followed by the run's length. Write-ahead log segments are
/// mostly zeros, because they are preallocated and their frames are padded.
fn compress(bytes: &[u8]) -> Vec<u8> {
    let runs = bytes.chunk_by(|a, b| *a == 0 && *b == 0).flat_map(|run| run.chunks(255));
    runs.flat_map(|run| [Some(run[0]), u8::try_from(run.len()).ok().filter(|_| run[0] == 0)])
        .flatten()
        .collect()
}

fn decompress(compressed: &[u8]) -> Vec<u8> {
    let (mut input, mut bytes) = (compressed.iter(), Vec::new());
    while let Some(&byte) = input.next() {
        let count = if byte == 0 { *input.next().expect("a run length") } else { 1 };
        bytes.resize(bytes.len() + usize::from(count), byte);
    }
    bytes
}
