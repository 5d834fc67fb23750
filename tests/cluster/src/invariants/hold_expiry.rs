//! Checks that a hold expires on time by the real clock. The hold may expire early by at most 0.1% of its
//! duration. While its shard is available, it may expire at most one second late.

use std::time::{Duration, Instant};

pub const LATENESS_MAX: Duration = Duration::from_secs(1);

/// Observations of one hold's expiry. A client cannot see exactly when the server acted, so each timestamp is
/// the start or the finish of a request, whichever avoids reporting a false violation.
#[derive(Clone, Copy, Debug)]
pub struct ExpiryObservation {
    pub hold_duration: Duration,
    /// Start of the reservation request. The hold was granted between this and `granted_at`.
    pub requested_at: Instant,
    pub granted_at: Instant,
    /// Start of the last poll that returned `held`.
    pub last_held_at: Instant,
    /// Finish of the first poll that returned `expired`.
    pub first_expired_at: Instant,
    /// Time at which the shard became available again, if there was a fault.
    pub recovered_at: Option<Instant>,
}

/// Reports holds that expired early, or more than `lateness_max` late.
pub fn violations(observations: &[ExpiryObservation], lateness_max: Duration) -> Vec<String> {
    let mut violations = Vec::new();
    for observation in observations {
        let earliest =
            observation.requested_at + observation.hold_duration - observation.hold_duration / 1_000;
        let due = observation.granted_at + observation.hold_duration + observation.hold_duration / 1_000;
        let latest =
            observation.recovered_at.map_or(due, |recovered_at| due.max(recovered_at)) + lateness_max;
        if observation.first_expired_at < earliest {
            violations.push(format!(
                "hold expiry (I6): early by {:?}: {observation:?}",
                earliest - observation.first_expired_at
            ));
        }
        if observation.last_held_at > latest {
            violations.push(format!(
                "hold expiry (I6): late by {:?}: {observation:?}",
                observation.last_held_at - latest + lateness_max
            ));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_early_or_late_expiry() {
        let start = Instant::now();
        let at = |ms: u64| start + Duration::from_millis(ms);
        let observation =
            |last_held_at: u64, first_expired_at: u64, recovered_at: Option<u64>| ExpiryObservation {
                hold_duration: Duration::from_secs(3),
                requested_at: at(0),
                granted_at: at(10),
                last_held_at: at(last_held_at),
                first_expired_at: at(first_expired_at),
                recovered_at: recovered_at.map(at),
            };
        let violations = |observations: &[ExpiryObservation]| violations(observations, LATENESS_MAX);
        assert!(violations(&[observation(2_990, 3_040, None)]).is_empty());
        assert!(violations(&[observation(4_900, 4_950, Some(4_000))]).is_empty());
        assert!(violations(&[observation(2_900, 2_996, None)])[0].contains("early by 1ms"));
        assert!(violations(&[observation(4_100, 4_150, None)])[0].contains("late by 1.087s"));
        assert_eq!(violations(&[observation(5_100, 5_150, Some(4_000))]).len(), 1);
    }
}
