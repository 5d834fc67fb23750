//! Paths in the Cargo target directory.
//!
//! Cargo does not pass these paths to a library crate, so they are derived from the running test binary,
//! which is in `target/<profile>/deps`.

use std::path::PathBuf;

/// Returns the binary under test: `FLASHSALE_BIN` if set, otherwise the one built with the test.
pub fn binary() -> PathBuf {
    std::env::var_os("FLASHSALE_BIN").map_or_else(|| profile_dir().join("flashsale"), PathBuf::from)
}

/// Returns a scratch directory in the target directory. The system's temporary directory is avoided because
/// it may be in memory.
pub(crate) fn scratch_dir() -> PathBuf {
    let mut scratch = profile_dir();
    scratch.pop();
    scratch.push("tmp");
    std::fs::create_dir_all(&scratch).expect("target directory is writable");
    scratch
}

fn profile_dir() -> PathBuf {
    let mut directory = std::env::current_exe().expect("path of the test binary is known");
    directory.pop();
    directory.pop();
    directory
}
