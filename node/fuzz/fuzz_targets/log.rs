//! Fuzzes the decoding of log entries and on-disk records.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    node::assembly::fuzzing::decodes_as_log(bytes);
});
