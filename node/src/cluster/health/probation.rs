//! How long a disk or a node's links must work before leaderships return.

use std::time::Duration;

const PROBATION_MIN: Duration = Duration::from_secs(5);
const PROBATION_MAX: Duration = Duration::from_secs(320);

/// A probation, which doubles with each relapse.
#[derive(Default)]
pub(super) struct Probation {
    since_problem: Duration,
    length: Duration,
}

impl Probation {
    pub(super) fn is_over(&self) -> bool {
        self.since_problem > self.length
    }

    pub(super) fn advance(&mut self, tick: Duration, has_problem: bool) {
        if !has_problem {
            self.since_problem += tick;
            return;
        }

        // The probation grows only if the previous one was passed. Otherwise it would double at every tick of a single
        // problem.
        if self.since_problem >= self.length {
            // What has worked for long enough starts again with the shortest probation.
            let is_relapse = self.since_problem < 2 * PROBATION_MAX;
            let length = if is_relapse { 2 * self.length } else { Duration::ZERO };
            self.length = length.clamp(PROBATION_MIN, PROBATION_MAX);
        }
        debug_assert!(self.length >= PROBATION_MIN, "every problem is followed by a probation");
        self.since_problem = Duration::ZERO;
    }
}
