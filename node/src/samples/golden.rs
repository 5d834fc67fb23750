//! Reads and extends the golden file, which has one `name = hex` line per frame.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use super::Sample;

fn path() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/samples/peer-protocol-1.hex")
}

/// Returns the stored frames by name. With `WRITE_SAMPLES=1`, first appends any of `samples` that are
/// missing. Existing frames are never overwritten.
pub(super) fn load_golden(samples: &[Sample]) -> BTreeMap<String, Vec<u8>> {
    let mut text = std::fs::read_to_string(path()).unwrap_or_default();
    if std::env::var_os("WRITE_SAMPLES").is_some() {
        let known = parse(&text);
        for sample in samples.iter().filter(|sample| !known.contains_key(sample.name)) {
            let digits: String = sample.bytes().iter().map(|byte| format!("{byte:02x}")).collect();
            writeln!(text, "{} = {digits}", sample.name).unwrap();
        }
        std::fs::write(path(), &text).unwrap();
    }
    parse(&text)
}

fn parse(text: &str) -> BTreeMap<String, Vec<u8>> {
    let line = |line: &str| {
        let (name, digits) = line.split_once(" = ").expect("line has the form `name = hex`");
        (name.to_owned(), decode_hex(digits))
    };
    text.lines().map(line).collect()
}

fn decode_hex(digits: &str) -> Vec<u8> {
    let byte = |pos: usize| u8::from_str_radix(&digits[pos..pos + 2], 16).expect("hexadecimal digits");
    (0..digits.len()).step_by(2).map(byte).collect()
}
