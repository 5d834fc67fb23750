//! Checks that every shard is available within five seconds after a fault ends.

use std::time::Duration;

pub const RECOVERY_TIME_MAX: Duration = Duration::from_secs(5);

/// Reports the outages longer than `limit`.
pub fn violations(outages: &[Duration], limit: Duration) -> Vec<String> {
    let long_outages = outages.iter().filter(|&&outage| outage > limit);
    long_outages.map(|outage| format!("slow recovery (I10): took {outage:?}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_slow_recovery() {
        let violations = |outages: &[Duration]| violations(outages, RECOVERY_TIME_MAX);
        assert!(violations(&[RECOVERY_TIME_MAX]).is_empty());
        assert_eq!(violations(&[Duration::from_secs(1), Duration::from_millis(5_001)]).len(), 1);
    }
}
