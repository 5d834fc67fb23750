//! A node's single source of wall clock time, so that tests can offset it for the whole node.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Whether this build lets the environment offset the clock.
pub const CAN_OFFSET: bool = cfg!(feature = "clock-offset");

/// Returns the time since the Unix epoch, or zero if the clock is set before it. Costs one vDSO call.
pub fn now() -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    #[cfg(feature = "clock-offset")]
    let now = apply_offset(now);
    now
}

/// Offsets the clock by the milliseconds in the file that `FLASHSALE_WALL_CLOCK_OFFSET` names, if it is set.
/// The file is read on every call, so that a test can change the clock of a running node.
#[cfg(feature = "clock-offset")]
fn apply_offset(now: Duration) -> Duration {
    static OFFSET_FILE: std::sync::LazyLock<Option<std::ffi::OsString>> =
        std::sync::LazyLock::new(|| std::env::var_os("FLASHSALE_WALL_CLOCK_OFFSET"));
    let Some(file) = &*OFFSET_FILE else { return now };
    let text = std::fs::read_to_string(file).expect("clock offset file is readable");
    let offset_ms: i64 = text.trim().parse().expect("clock offset file contains milliseconds");
    let shift = Duration::from_millis(offset_ms.unsigned_abs());
    if offset_ms < 0 { now.saturating_sub(shift) } else { now + shift }
}
