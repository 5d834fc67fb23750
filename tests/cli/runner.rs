//! Runs the `flashsale` binary and captures its output.
#![allow(dead_code, reason = "each test binary uses only part of this module")]

use std::path::Path;
use std::process::Command;

/// The exit status and output of one run.
pub(crate) struct CliOutput {
    pub(crate) status: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

/// Runs the binary with only `env` in its environment.
pub(crate) fn flashsale(args: &[&str], env: &[(&str, &str)]) -> CliOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_flashsale"));
    let output = command.args(args).env_clear().envs(env.iter().copied()).output().expect("run flashsale");
    CliOutput {
        status: output.status.code().expect("process was not killed by a signal"),
        stdout: String::from_utf8(output.stdout).expect("valid UTF-8"),
        stderr: String::from_utf8(output.stderr).expect("valid UTF-8"),
    }
}

/// Asserts a usage error: status 2, empty stdout, and one line on stderr that contains all of `expected`.
#[track_caller]
pub(crate) fn assert_usage_error(run: &CliOutput, expected: &[&str]) {
    let CliOutput { status, stdout, stderr } = run;
    assert_eq!((*status, stdout.as_str()), (2, ""), "{stderr}");
    assert_eq!(stderr.lines().count(), 1, "{stderr}");
    for fragment in expected {
        assert!(stderr.contains(fragment), "`{fragment}` is not in: {stderr}");
    }
}

/// Converts a path to a command-line argument.
pub(crate) fn path_str(path: &Path) -> &str {
    path.to_str().expect("path is valid UTF-8")
}

/// Encodes `text` as Windows tools save it: with CRLF and a byte order mark, in UTF-8, UTF-16LE and UTF-16BE.
pub(crate) fn windows_encodings(text: &str) -> [Vec<u8>; 3] {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
    [text.as_bytes().to_vec(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
}
