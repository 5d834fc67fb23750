//! I10: every shard is available within five seconds after a fault ends.

use std::time::{Duration, Instant};

use crate::probe::AvailabilityProbe;

/// Maximum recovery time.
pub const RECOVERY_TIME_MAX: Duration = Duration::from_secs(5);
/// How long to keep probing, to distinguish slow recovery from none.
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);

/// Waits until every shard grants attempts again, and returns the time since `healed_at`.
pub async fn measure(probe: &mut AvailabilityProbe, healed_at: Instant) -> Duration {
    probe.measure_recovery(healed_at, PROBE_TIMEOUT).await
}

/// Reports the outages longer than [`RECOVERY_TIME_MAX`].
pub fn violations(outages: &[Duration]) -> Vec<String> {
    let late = outages.iter().filter(|&&outage| outage > RECOVERY_TIME_MAX);
    late.map(|outage| format!("I10: recovery took {outage:?}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_slow_recovery() {
        assert!(violations(&[RECOVERY_TIME_MAX]).is_empty());
        assert_eq!(violations(&[Duration::from_secs(1), Duration::from_millis(5_001)]).len(), 1);
    }
}
