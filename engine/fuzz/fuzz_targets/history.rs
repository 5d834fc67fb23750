//! Fuzzes decoding the content of journal segments (stored events) and archive files (stored orders).

#![no_main]

#[path = "../entry.rs"]
mod entry;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    entry::decode_event_block(bytes);
    entry::decode_archived_order(bytes);
});
