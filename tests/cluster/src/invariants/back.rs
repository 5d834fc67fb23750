//! I10: every shard is available within five seconds after a fault ends.

use std::time::{Duration, Instant};

use crate::pulse::Pulse;

/// Maximum recovery time.
pub const BACK_WITHIN: Duration = Duration::from_secs(5);
/// How long to keep probing, to distinguish slow recovery from none.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// Waits until every shard grants attempts again, and returns the time since `healed_at`.
pub async fn look(pulse: &mut Pulse, healed: Instant) -> Duration {
    pulse.is_back(healed, WAIT_MAX).await
}

/// Reports the outages longer than [`RECOVERY_TIME_MAX`].
pub fn violations(outages: &[Duration]) -> Vec<String> {
    let late = outages.iter().filter(|&&outage| outage > BACK_WITHIN);
    late.map(|outage| format!("I10: recovery took {outage:?}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_that_is_back_late_is_found() {
        assert!(violations(&[BACK_WITHIN]).is_empty());
        assert_eq!(violations(&[Duration::from_secs(1), Duration::from_millis(5_001)]).len(), 1);
    }
}
