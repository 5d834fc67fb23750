//! Fuzzes the loading of a shard from a snapshot.

#![no_main]

#[path = "../harness.rs"]
mod harness;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Some(shard) = harness::load_snapshot(bytes) {
        harness::check_state_hash(&shard);
    }
});
