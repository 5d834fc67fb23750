//! Cache of verified CAPTCHA tokens. The service accepts a token only once, but the client may retry the
//! request.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use governor::nanos::Nanos;
use governor::state::StateStore;
use uuid::Uuid;

use crate::limits::{Keys, Table};

/// Same lifetime as a proof-of-work solution.
const GOOD_FOR: Duration = Duration::from_mins(10);

/// Node-local set of attempts whose token was verified recently.
pub(super) struct Passes {
    ends: Table,
    keys: Keys,
    since: Instant,
}

impl Default for Passes {
    fn default() -> Passes {
        Passes { ends: Table::default(), keys: Keys::default(), since: Instant::now() }
    }
}

impl Passes {
    /// Returns whether `id`, which identifies an attempt and its token, was verified recently.
    pub(super) fn has(&self, name: Uuid) -> bool {
        self.has_at(self.since.elapsed(), name)
    }

    /// Records a successful verification.
    pub(super) fn note(&self, name: Uuid) {
        self.note_at(self.since.elapsed(), name);
    }

    fn has_at(&self, now: Duration, name: Uuid) -> bool {
        self.ends.get(self.keys.of(&name)).is_some_and(|end| end > Nanos::from(now))
    }

    fn note_at(&self, now: Duration, name: Uuid) {
        let end = Nanos::from(now + GOOD_FOR);
        let noted = self.ends.measure_and_replace(&self.keys.of(&name), |_| Ok::<_, Infallible>(((), end)));
        noted.unwrap_or_else(|never| match never {});
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_is_good_for_one_attempt_and_for_a_while() {
        let (passes, now) = (Passes::default(), Duration::from_secs(5));
        let [one, other] = [1, 2].map(Uuid::from_u128);
        passes.note_at(now, one);
        assert!(passes.has_at(now, one));
        assert!(!passes.has_at(now, other));
        assert!(!passes.has_at(now + GOOD_FOR, one));
    }
}
