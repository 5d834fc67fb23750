//! Checks I7 for "not executed" errors: the request must have had no effect, so that the buyer can safely buy
//! elsewhere.

use std::collections::BTreeMap;

use engine::{ShardId, Unsettled};

use super::history::Sent;
use super::keys;
use super::mark::Mark;
use super::watch::Watch;
use crate::machine::Said;

/// Returns the writes that were applied although every request for them was reported as not executed.
pub(super) fn violations(sends: &[Sent], watch: &Watch) -> Vec<String> {
    denied(sends, |shard, mark| watch.course(shard).marks.contains_key(mark))
}

fn denied(sends: &[Sent], is_done: impl Fn(ShardId, &Mark) -> bool) -> Vec<String> {
    let mut by_mark: BTreeMap<(ShardId, Mark), Vec<&Sent>> = BTreeMap::new();
    for send in sends {
        if let Some(mark) = keys::own(send) {
            by_mark.entry((send.shard, mark)).or_default().push(send);
        }
    }
    let denied = by_mark.into_iter().filter(|((shard, mark), sends)| {
        sends.iter().all(|send| was_told_nothing(send)) && is_done(*shard, mark)
    });
    denied
        .map(|((_, mark), _)| {
            format!("I7: {mark:?} was applied, but was reported to the client as not executed")
        })
        .collect()
}

fn was_told_nothing(send: &Sent) -> bool {
    matches!(send.said, Some(Said::Unsettled(Unsettled::Overloaded | Unsettled::Unavailable)))
}

#[cfg(test)]
mod tests {
    use engine::command::AdjustStock;
    use engine::{AdjustmentId, Command};
    use raft::shard::request::Ask;

    use super::*;

    fn told(unsettled: Unsettled) -> Sent {
        let adjust = AdjustStock {
            id: AdjustmentId([1; 16]),
            product: "shoe".parse().expect("valid product id"),
            delta: 1,
            reason: "found one".parse().expect("valid reason"),
        };
        Sent::told(Ask::Command(Command::AdjustStock(adjust), None), Said::Unsettled(unsettled))
    }

    #[test]
    fn what_was_denied_to_all_who_asked_is_found_if_it_was_done() {
        let denied_to_all = [told(Unsettled::Unavailable), told(Unsettled::Overloaded)];
        assert_eq!(denied(&denied_to_all, |_, _| true).len(), 1);
        assert!(denied(&denied_to_all, |_, _| false).is_empty());
        let unknown_to_one = [told(Unsettled::Unavailable), told(Unsettled::OutcomeUnknown)];
        assert!(denied(&unknown_to_one, |_, _| true).is_empty());
    }
}
