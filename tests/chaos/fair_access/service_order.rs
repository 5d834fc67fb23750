//! Checks that a queue or waitlist serves its buyers in order, and serves each acknowledged buyer once.

use std::collections::BTreeSet;
use std::time::Instant;

/// What a buyer knows after the server acknowledged the buyer's request to join.
pub(super) struct AcknowledgedEntry {
    pub(super) buyer: String,
    /// When the join request was first sent. `None` if the buyer may have joined before the queue opened: the
    /// queue shuffles such buyers, so their join order does not matter.
    pub(super) sent_at: Option<Instant>,
    pub(super) acknowledged_at: Instant,
    /// The positions (number of buyers ahead) that the buyer saw before anyone was served.
    pub(super) initial_positions: BTreeSet<u64>,
}

/// Checks `entries` against `served_buyers`, which is in service order. Returns one message per violation.
pub(super) fn find_order_violations(entries: &[AcknowledgedEntry], served_buyers: &[&str]) -> Vec<String> {
    let served_position =
        |entry: &AcknowledgedEntry| served_buyers.iter().position(|&buyer| buyer == entry.buyer);
    let mut violations = Vec::new();
    if served_buyers.len() != entries.len() {
        violations.push(format!("{} buyers joined, but these were served: {served_buyers:?}", entries.len()));
    }
    for entry in entries {
        let AcknowledgedEntry { buyer, initial_positions, .. } = entry;
        let Some(actual_position) = served_position(entry) else {
            violations.push(format!("{buyer} was never served"));
            continue;
        };
        if initial_positions.iter().any(|&ahead| ahead != actual_position as u64) {
            violations.push(format!(
                "{buyer} had {initial_positions:?} ahead, but was served after {actual_position}"
            ));
        }
        let earlier = entries.iter().filter(|other| Some(other.acknowledged_at) < entry.sent_at);
        let overtaken = earlier.filter(|other| served_position(other) > Some(actual_position));
        violations.extend(overtaken.map(|other| format!("{buyer} overtook {}", other.buyer)));
    }
    violations
}

#[test]
fn detects_lost_duplicated_and_overtaken_entries() {
    let start = Instant::now();
    let entry = |buyer: &str, second, ahead: Option<u64>| {
        let time = start + std::time::Duration::from_secs(second);
        let initial_positions = ahead.into_iter().collect();
        AcknowledgedEntry {
            buyer: buyer.to_owned(),
            sent_at: Some(time),
            acknowledged_at: time,
            initial_positions,
        }
    };
    let entries = [entry("a", 0, None), entry("b", 1, None)];
    assert_eq!(find_order_violations(&entries, &["a", "b"]), [""; 0]);
    for served in [&["a"][..], &["a", "a"], &["a", "b", "b"], &["b", "a"]] {
        assert!(!find_order_violations(&entries, served).is_empty(), "{served:?}");
    }
    assert!(!find_order_violations(&[entry("a", 0, Some(1))], &["a"]).is_empty());
}
