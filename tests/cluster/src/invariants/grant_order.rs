//! Checks that a reservation request is never granted if it starts after another request for the product got
//! a `sold_out` response. This is the part of linearizability and fair ordering that clients can observe.

use std::collections::HashMap;
use std::time::Instant;

use crate::reservation_attempt::{ReservationAttempt, ReservationOutcome};

/// Reports grants that follow a `sold_out` response. Assumes that each request is for one unit, and that no
/// units go back on sale.
pub fn violations(records: &[ReservationAttempt]) -> Vec<String> {
    let mut first_sold_out_at: HashMap<&str, Instant> = HashMap::new();
    for record in
        records.iter().filter(|record| record.outcome == ReservationOutcome::Refused("sold_out".to_owned()))
    {
        let first = first_sold_out_at.entry(&record.product).or_insert(record.finished_at);
        *first = record.finished_at.min(*first);
    }
    let late_grants = records.iter().filter(|record| record.reservation().is_some()).filter(|record| {
        first_sold_out_at.get(record.product.as_str()).is_some_and(|sold_out| record.started_at > *sold_out)
    });
    late_grants.map(|record| format!("linearizability (I9): granted after sold_out: {record:?}")).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::reservation_attempt::{HoldState, granted_outcome, test_record};

    #[test]
    fn detects_grant_after_sold_out() {
        let refused = test_record("a", ReservationOutcome::Refused("sold_out".to_owned()), HoldState::Held);
        let mut late = test_record("b", granted_outcome("r"), HoldState::Held);
        late.started_at = refused.finished_at + Duration::from_millis(1);
        let mut overlapping = late.clone();
        overlapping.started_at = refused.finished_at;
        assert!(violations(&[refused.clone(), overlapping]).is_empty());
        assert_eq!(violations(&[refused, late]).len(), 1);
    }
}
