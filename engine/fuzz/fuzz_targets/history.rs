//! Fuzzes the decoders for stored event blocks and archived orders.

#![no_main]

#[path = "../harness.rs"]
mod harness;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    harness::decode_event_block(bytes);
    harness::decode_archived_order(bytes);
});
