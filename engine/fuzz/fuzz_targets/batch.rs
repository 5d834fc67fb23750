//! Fuzzes the decoding of commands and command batches, and applies each decoded batch to a new shard.

#![no_main]

#[path = "../harness.rs"]
mod harness;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    harness::decode_command(bytes);
    if let Some(batch) = harness::decode_batch(bytes) {
        harness::apply_to_new_shard(&batch);
    }
});
