//! Checks that every shard is available within five seconds after a fault ends.

use std::time::Duration;

pub const RECOVERY_TIME_MAX: Duration = Duration::from_secs(5);

/// Reports the outages longer than [`RECOVERY_TIME_MAX`].
pub fn violations(outages: &[Duration]) -> Vec<String> {
    let long_outages = outages.iter().filter(|&&outage| outage > RECOVERY_TIME_MAX);
    long_outages.map(|outage| format!("slow recovery (I10): took {outage:?}")).collect()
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
