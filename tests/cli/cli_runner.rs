//! Runs the `flashsale` binary and captures its output.

use std::path::Path;
use std::process::Command;

pub(crate) use cluster::CliOutput;

/// Runs the binary with only `env` in its environment.
pub(crate) fn run_flashsale(args: &[&str], env: &[(&str, &str)]) -> CliOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_flashsale"));
    command.args(args).env_clear().envs(env.iter().copied()).output().expect("run flashsale").into()
}

/// Asserts a usage error: status 2, empty stdout, and one line on stderr that contains all of `expected`.
#[track_caller]
pub(crate) fn assert_usage_error(output: &CliOutput, expected: &[&str]) {
    output.assert_one_line_error(2, expected);
}

pub(crate) fn path_str(path: &Path) -> &str {
    path.to_str().expect("path is valid UTF-8")
}

/// Encodes `text` as Windows tools save it: with CRLF and a byte order mark, in UTF-8, UTF-16LE and UTF-16BE.
pub(crate) fn windows_encodings(text: &str) -> [Vec<u8>; 3] {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
    [text.as_bytes().to_vec(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
}
