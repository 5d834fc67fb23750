//! Reads the wall clock.

use engine::UnixMillis;

/// Returns this node's wall-clock time, for example to generate ids or compute `Retry-After`. The opening and
/// closing of sales and the expiry of reservations use the timestamps in the Raft log instead.
pub(crate) fn now() -> UnixMillis {
    UnixMillis(u64::try_from(telemetry::wall_clock::now().as_millis()).unwrap_or(u64::MAX))
}
