//! Fuzzes the loading of a shard from a snapshot.

#![no_main]

#[path = "../entry.rs"]
mod entry;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Some(shard) = entry::load_snapshot(bytes) {
        entry::check_state_hash(&shard);
    }
});
