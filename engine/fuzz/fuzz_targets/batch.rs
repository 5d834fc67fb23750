//! Fuzzes the decoding of commands and command batches, and applies each decoded batch to a new shard.

#![no_main]

#[path = "../entry.rs"]
mod entry;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    entry::decode_command(bytes);
    if let Some(batch) = entry::decode_batch(bytes) {
        entry::apply_to_new_shard(&batch);
    }
});
