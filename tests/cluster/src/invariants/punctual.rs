//! I6: measured in real time, a hold expires at most 0.1% of its length early, and at most one second late
//! while its shard is available.

use std::time::{Duration, Instant};

/// Maximum expiry delay.
const LATE_MAX: Duration = Duration::from_secs(1);

/// Observations of one hold's expiry. Each timestamp is taken at the end of the request (start or finish)
/// that favors the cluster.
#[derive(Clone, Copy, Debug)]
pub struct Ending {
    pub length: Duration,
    /// Start of the reservation request. The hold was granted between this and `granted_at`.
    pub asked: Instant,
    pub granted: Instant,
    /// Start of the last poll that returned `held`.
    pub last_held: Instant,
    /// Finish of the first poll that returned `expired`.
    pub first_ended: Instant,
    /// Time at which the shard became available again, if there was a fault.
    pub back: Option<Instant>,
}

/// Reports holds that expired early or late.
pub fn violations(endings: &[Ending]) -> Vec<String> {
    let mut wrong = Vec::new();
    for ending in endings {
        let earliest = ending.asked + ending.length - ending.length / 1_000;
        let due = ending.granted + ending.length + ending.length / 1_000;
        let latest = ending.back.map_or(due, |back| due.max(back)) + LATE_MAX;
        if ending.first_ended < earliest {
            wrong.push(format!("I6: early by {:?}: {ending:?}", earliest - ending.first_ended));
        }
        if ending.last_held > latest {
            wrong.push(format!("I6: late by {:?}: {ending:?}", ending.last_held - latest + LATE_MAX));
        }
    }
    wrong
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_that_ends_early_or_late_is_found() {
        let start = Instant::now();
        let at = |ms: u64| start + Duration::from_millis(ms);
        let ending = |last_held: u64, first_ended: u64, back: Option<u64>| Ending {
            length: Duration::from_secs(3),
            asked: at(0),
            granted: at(10),
            last_held: at(last_held),
            first_ended: at(first_ended),
            back: back.map(at),
        };
        assert!(violations(&[ending(2_990, 3_040, None)]).is_empty());
        assert!(violations(&[ending(4_900, 4_950, Some(4_000))]).is_empty());
        assert!(violations(&[ending(2_900, 2_996, None)])[0].contains("early by 1ms"));
        assert!(violations(&[ending(4_100, 4_150, None)])[0].contains("late by 1.087s"));
        assert_eq!(violations(&[ending(5_100, 5_150, Some(4_000))]).len(), 1);
    }
}
