//! Checks that no reservation stays in the status `paying` unless its buyer abandoned the payment.

use super::durability::ReservationLookups;
use crate::reservation_attempt::{HoldState, ReservationAttempt};

/// Reports reservations that are still `paying`, except those that their buyer abandoned. `lookups` must have
/// been read after all payments had time to settle.
pub fn violations(request_history: &[ReservationAttempt], lookups: &ReservationLookups) -> Vec<String> {
    let abandoned_ids: Vec<&str> = request_history
        .iter()
        .filter(|record| record.hold_state == HoldState::Paying)
        .filter_map(ReservationAttempt::reservation)
        .collect();
    let paying = lookups.iter().filter(|(_, lookup)| lookup.reservation_status == "paying");
    let stuck = paying.filter(|((reservation, _), _)| !abandoned_ids.contains(&reservation.as_str()));
    stuck
        .map(|((reservation, node), _)| {
            format!("deadlines (I6): at node {node}, {reservation} is still paying")
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::durability::ReservationLookup;
    use crate::reservation_attempt::{granted_outcome, test_record};

    #[test]
    fn paying_reservation_is_violation_unless_abandoned() {
        let lookup = |status: &str| ReservationLookup {
            http_status: 200,
            reservation_status: status.to_owned(),
            order_id: String::new(),
        };
        let lookups = |status: &str| ReservationLookups::from([(("r".to_owned(), 1), lookup(status))]);
        let history_with_state = |hold_state: HoldState| [test_record("b", granted_outcome("r"), hold_state)];
        assert!(violations(&history_with_state(HoldState::Unknown), &lookups("held")).is_empty());
        assert!(
            violations(&history_with_state(HoldState::Paying), &lookups("paying")).is_empty(),
            "the buyer abandoned the payment"
        );
        assert_eq!(violations(&history_with_state(HoldState::Unknown), &lookups("paying")).len(), 1);
    }
}
