//! Fuzzes the decoding of a peer's byte stream.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    node::assembly::fuzzing::decode_peer_stream(bytes);
});
