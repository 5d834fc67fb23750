//! Checks the payment provider's ledger to show that no buyer is charged twice. Each reservation may have at
//! most one charge, and every charge must have a reservation. Only captured charges that were not fully
//! refunded count. Each refund is also made at most once.

use std::collections::BTreeMap;

use crate::ledger_intent::LedgerIntent;

/// Reports duplicate charges and refunds, and charges without a reservation.
pub fn violations(ledger: &[LedgerIntent]) -> Vec<String> {
    let mut charges_by_reservation: BTreeMap<&str, Vec<&LedgerIntent>> = BTreeMap::new();
    for intent in ledger.iter().filter(|intent| intent.net_captured_amount() > 0) {
        charges_by_reservation.entry(&intent.reservation_id).or_default().push(intent);
    }
    let invalid = charges_by_reservation
        .into_iter()
        .filter(|(reservation, intents)| reservation.is_empty() || intents.len() > 1);
    let repeated_refunds = ledger.iter().filter(|intent| !intent.repeated_refunds.is_empty());
    invalid
        .map(|(reservation, intents)| {
            format!("single charge (I4): reservation {reservation:?} has charges {intents:?}")
        })
        .chain(
            repeated_refunds.map(|intent| format!("single charge (I4): a refund was paid twice: {intent:?}")),
        )
        .collect()
}

#[cfg(test)]
mod tests {
    use simulator::IntentStatus::{Canceled, Succeeded};

    use super::*;
    use crate::ledger_intent::test_intent;

    #[test]
    fn detects_duplicate_and_orphan_charges() {
        let paid = || test_intent("r", Succeeded, 10, 0);
        assert!(
            violations(&[paid(), test_intent("r", Canceled, 0, 0), test_intent("other", Succeeded, 10, 0)])
                .is_empty()
        );
        assert!(
            violations(&[paid(), test_intent("r", Succeeded, 10, 10)]).is_empty(),
            "one charge was refunded"
        );
        assert_eq!(violations(&[paid(), paid()]).len(), 1);
        assert_eq!(violations(&[paid(), test_intent("r", Succeeded, 10, 9)]).len(), 1, "partial refund");
        assert_eq!(violations(&[test_intent("", Succeeded, 10, 0)]).len(), 1);
        assert_eq!(violations(&[LedgerIntent { repeated_refunds: vec!["f".to_owned()], ..paid() }]).len(), 1);
    }
}
