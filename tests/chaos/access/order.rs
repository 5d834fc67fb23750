//! Checks that a queue or waitlist served every acknowledged entry once, and in order.

use std::collections::BTreeSet;
use std::time::Instant;

/// What a buyer knows about an acknowledged entry.
pub(super) struct Entry {
    pub(super) buyer: String,
    /// When the join request was first sent. `None` if the buyer may have joined before the queue opened,
    /// because those entries are shuffled.
    pub(super) sent_at: Option<Instant>,
    pub(super) acknowledged_at: Instant,
    /// The positions (number of buyers ahead) that the buyer saw before anyone was served.
    pub(super) initial_ahead: BTreeSet<u64>,
}

/// Compares `entries` with the buyers in the order in which they were `served`.
pub(super) fn violations(entries: &[Entry], served: &[&str]) -> Vec<String> {
    let served_position = |entry: &Entry| served.iter().position(|&buyer| buyer == entry.buyer);
    let mut violations = Vec::new();
    if served.len() != entries.len() {
        violations.push(format!("{} buyers joined, but these were served: {served:?}", entries.len()));
    }
    for entry in entries {
        let Entry { buyer, initial_ahead, .. } = entry;
        let Some(own_turn) = served_position(entry) else {
            violations.push(format!("{buyer} was never served"));
            continue;
        };
        if initial_ahead.iter().any(|&ahead| ahead != own_turn as u64) {
            violations.push(format!("{buyer} had {initial_ahead:?} ahead, but was served after {own_turn}"));
        }
        let earlier = entries.iter().filter(|other| Some(other.acknowledged_at) < entry.sent_at);
        let overtaken = earlier.filter(|other| served_position(other) > Some(own_turn));
        violations.extend(overtaken.map(|other| format!("{buyer} overtook {}", other.buyer)));
    }
    violations
}

#[test]
fn detects_lost_duplicated_and_overtaken_entries() {
    let start = Instant::now();
    let entry = |buyer: &str, second, ahead: Option<u64>| {
        let time = start + std::time::Duration::from_secs(second);
        let initial_ahead = ahead.into_iter().collect();
        Entry { buyer: buyer.to_owned(), sent_at: Some(time), acknowledged_at: time, initial_ahead }
    };
    let entries = [entry("a", 0, None), entry("b", 1, None)];
    assert_eq!(violations(&entries, &["a", "b"]), [""; 0]);
    for served in [&["a"][..], &["a", "a"], &["a", "b", "b"], &["b", "a"]] {
        assert!(!violations(&entries, served).is_empty(), "{served:?}");
    }
    assert!(!violations(&[entry("a", 0, Some(1))], &["a"]).is_empty());
}
