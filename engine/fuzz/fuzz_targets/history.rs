//! Fuzzes the decoders for stored event blocks and archived orders.

#![no_main]

#[path = "../entry.rs"]
mod entry;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    entry::decode_event_block(bytes);
    entry::decode_archived_order(bytes);
});
