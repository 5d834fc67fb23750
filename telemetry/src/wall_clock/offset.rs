//! Offsets the clock by the number of milliseconds in a file. The file is read on every call, so that a test
//! can change the clock of a running node.

use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

/// Environment variable with the file's path. If it is unset, there is no offset.
const ENV_VAR: &str = "FLASHSALE_WALL_CLOCK_OFFSET";

pub(crate) fn apply(now: Duration) -> Duration {
    static OFFSET_FILE: OnceLock<Option<PathBuf>> = OnceLock::new();
    let Some(file) = OFFSET_FILE.get_or_init(|| std::env::var_os(ENV_VAR).map(PathBuf::from)) else {
        return now;
    };
    let text = std::fs::read_to_string(file).expect("clock offset file is readable");
    let offset: i64 = text.trim().parse().expect("clock offset file contains milliseconds");
    let shift = Duration::from_millis(offset.unsigned_abs());
    if offset < 0 { now.saturating_sub(shift) } else { now + shift }
}
