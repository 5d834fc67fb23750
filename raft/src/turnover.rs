//! Grow-only history of node replacements and retired node ids.
//!
//! Every node stores its copy durably, and copies are merged by set union. A node and its successive
//! replacements form a *lineage*. One node of each lineage votes in each shard, so the lineage and the
//! shard's members determine which node to remove.

use std::collections::BTreeSet;

use bincode::{Decode, Encode};

use crate::types::NodeId;

/// Started or completed node replacements, and retired node ids.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Turnover {
    /// Replacements as `(old, new)`.
    pairs: BTreeSet<(NodeId, NodeId)>,
    /// Nodes that have been replaced in every shard. Their ids are never accepted again.
    retired: BTreeSet<NodeId>,
}

/// Request to merge replacement history into a node's copy.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Notice {
    /// The history to merge and persist.
    pub(crate) news: Turnover,
    /// The `(old, new)` replacement that this update starts, if any.
    pub(crate) begins: Option<(NodeId, NodeId)>,
}

/// Conflict between a requested replacement and an ongoing or completed one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Untimely {
    #[error("node {new} was already replaced, and its id cannot be reused: give the new node an unused id")]
    Retired { new: NodeId },
    #[error("node {new} is itself being replaced by node {by}: continue with `--old {new} --new {by}`")]
    Going { new: NodeId, by: NodeId },
    #[error(
        "node {new} is already the replacement for node {of}: the replacement for node {old} needs an \
         unused id"
    )]
    Taken { new: NodeId, of: NodeId, old: NodeId },
    #[error(
        "node {by} is still replacing node {old}: rerun with `--old {old} --new {by}` until it completes; \
         or, if node {by} is permanently lost, replace both with node {new}: `--old {by} --new {new}`"
    )]
    Taking { old: NodeId, by: NodeId, new: NodeId },
    #[error(
        "node {old} was already replaced by node {by}: to replace that node, use `--old {by} --new {new}`"
    )]
    Over { old: NodeId, by: NodeId, new: NodeId },
}

impl Turnover {
    /// Creates a history in which `new` replaces `old`.
    pub(crate) fn of_pair(old: NodeId, new: NodeId) -> Turnover {
        Turnover { pairs: [(old, new)].into(), retired: BTreeSet::new() }
    }

    /// Creates a history in which `nodes` are retired.
    pub(crate) fn of_retired(nodes: BTreeSet<NodeId>) -> Turnover {
        Turnover { pairs: BTreeSet::new(), retired: nodes }
    }

    /// Returns the union of both histories.
    pub(crate) fn and(mut self, other: &Turnover) -> Turnover {
        self.pairs.extend(&other.pairs);
        self.retired.extend(&other.retired);
        self
    }

    /// Returns whether this history includes all of `other`.
    pub(crate) fn covers(&self, other: &Turnover) -> bool {
        self.pairs.is_superset(&other.pairs) && self.retired.is_superset(&other.retired)
    }

    /// Returns the number of replacements plus the number of retired nodes.
    pub(crate) fn len(&self) -> usize {
        self.pairs.len() + self.retired.len()
    }

    pub(crate) fn retired(&self) -> &BTreeSet<NodeId> {
        &self.retired
    }

    /// Returns whether `old` and `new` are distinct nodes of the same lineage.
    pub(crate) fn knows(&self, old: NodeId, new: NodeId) -> bool {
        old != new && self.place(old).contains(&new)
    }

    /// Returns whether `node` has replaced, or is replacing, another node.
    pub(crate) fn has_come(&self, node: NodeId) -> bool {
        self.pairs.iter().any(|&(_, new)| new == node)
    }

    /// Returns the nodes to remove when `new` replaces `old`: every other node in their lineage.
    ///
    /// # Errors
    /// Fails if the request conflicts with an ongoing or completed replacement.
    pub(crate) fn going(&self, old: NodeId, new: NodeId) -> Result<BTreeSet<NodeId>, Untimely> {
        if self.retired.contains(&new) {
            return Err(Untimely::Retired { new });
        }
        if let Some(by) = self.successor(new) {
            return Err(Untimely::Going { new, by });
        }
        // Ignore the pairs that introduce `new`. If it is recorded as replacing two unrelated nodes, they
        // would merge both lineages and hide the conflict.
        let without = self.pairs.iter().copied().filter(|(_, came)| *came != new).collect();
        let place = Turnover { pairs: without, retired: BTreeSet::new() }.place(old);
        if let Some(&(of, _)) = self.pairs.iter().find(|(of, came)| *came == new && !place.contains(of)) {
            return Err(Untimely::Taken { new, of, old });
        }
        let mut place = self.clone().and(&Turnover::of_pair(old, new)).place(old);
        place.remove(&new);
        // Another node without a successor is the current or pending end of the lineage.
        let rival = place.iter().copied().find(|&node| node != old && self.successor(node).is_none());
        match rival {
            Some(by) if self.retired.contains(&old) => Err(Untimely::Over { old, by, new }),
            Some(by) => Err(Untimely::Taking { old, by, new }),
            None => Ok(place),
        }
    }

    fn successor(&self, node: NodeId) -> Option<NodeId> {
        self.pairs.iter().find(|(old, _)| *old == node).map(|&(_, new)| new)
    }

    /// Returns all nodes connected to `node` by replacements, including `node`.
    fn place(&self, node: NodeId) -> BTreeSet<NodeId> {
        let mut place = BTreeSet::from([node]);
        loop {
            let touching = self.pairs.iter().filter(|(old, new)| place.contains(old) || place.contains(new));
            let grown: BTreeSet<NodeId> = touching.flat_map(|&(old, new)| [old, new]).chain([node]).collect();
            if grown == place {
                return place;
            }
            place = grown;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn turnover(pairs: &[(NodeId, NodeId)], retired: &[NodeId]) -> Turnover {
        Turnover { pairs: pairs.iter().copied().collect(), retired: retired.iter().copied().collect() }
    }

    #[test]
    fn who_goes_are_all_who_had_or_were_to_have_the_place() {
        assert_eq!(Turnover::default().going(3, 4), Ok([3].into()), "first replacement");
        let begun = turnover(&[(3, 4)], &[]);
        assert_eq!(begun.going(3, 4), Ok([3].into()), "repeated request");
        assert_eq!(begun.going(4, 5), Ok([3, 4].into()), "the new node was lost");
        let both = begun.and(&Turnover::of_pair(4, 5));
        for old in [3, 4] {
            assert_eq!(both.going(old, 5), Ok([3, 4].into()), "either id is accepted as old");
        }
        let over = turnover(&[(3, 4)], &[3]);
        assert_eq!(over.going(3, 4), Ok([3].into()), "repeated after completion");
        assert_eq!(over.going(4, 5), Ok([3, 4].into()), "a replacement can itself be replaced");
    }

    #[test]
    fn another_place_is_another_matter() {
        let begun = turnover(&[(3, 4)], &[]);
        assert_eq!(begun.going(2, 5), Ok([2].into()));
        assert_eq!(begun.going(2, 4), Err(Untimely::Taken { new: 4, of: 3, old: 2 }));
        assert!(begun.knows(3, 4) && !begun.knows(2, 4) && !begun.knows(9, 9));
    }

    #[test]
    fn one_that_is_said_to_come_for_two_comes_for_neither() {
        let torn = turnover(&[(1, 4), (2, 4)], &[]);
        assert_eq!(torn.going(1, 4), Err(Untimely::Taken { new: 4, of: 2, old: 1 }));
        assert_eq!(torn.going(2, 4), Err(Untimely::Taken { new: 4, of: 1, old: 2 }));
    }

    #[test]
    fn what_is_not_through_comes_first_and_tells_the_way_out() {
        let begun = turnover(&[(3, 4)], &[]);
        let taking = begun.going(3, 5).expect_err("refused");
        assert_eq!(taking, Untimely::Taking { old: 3, by: 4, new: 5 });
        let words = taking.to_string();
        assert!(words.contains("`--old 3 --new 4`") && words.contains("`--old 4 --new 5`"), "{words}");
        let superseded = turnover(&[(3, 4), (4, 5)], &[]);
        assert_eq!(superseded.going(3, 4), Err(Untimely::Going { new: 4, by: 5 }));
        assert_eq!(superseded.going(3, 6), Err(Untimely::Taking { old: 3, by: 5, new: 6 }));
        assert_eq!(superseded.going(5, 6), Ok([3, 4, 5].into()));
    }

    #[test]
    fn who_is_gone_never_comes_and_is_not_replaced_again() {
        let over = turnover(&[(3, 4)], &[3]);
        assert_eq!(over.going(4, 3), Err(Untimely::Retired { new: 3 }));
        assert_eq!(over.going(3, 5), Err(Untimely::Over { old: 3, by: 4, new: 5 }));
    }

    /// Concurrent replacements through different nodes can each be recorded before the other is seen.
    #[test]
    fn of_two_that_began_at_once_one_is_put_in_the_place_of_the_other() {
        let torn = turnover(&[(3, 4)], &[]).and(&turnover(&[(3, 5)], &[]));
        assert_eq!(torn.going(3, 4), Err(Untimely::Taking { old: 3, by: 5, new: 4 }));
        assert_eq!(torn.going(3, 5), Err(Untimely::Taking { old: 3, by: 4, new: 5 }));
        assert_eq!(torn.going(4, 5), Ok([3, 4].into()));
        assert_eq!(torn.going(5, 4), Ok([3, 5].into()));
        let mended = torn.and(&Turnover::of_pair(4, 5));
        assert_eq!(mended.going(3, 5), Ok([3, 4].into()));
        assert_eq!(mended.going(4, 5), Ok([3, 4].into()));
    }

    #[test]
    fn nothing_is_lost_when_two_are_put_together() {
        let (one, other) = (turnover(&[(3, 4)], &[3]), turnover(&[(2, 5)], &[2]));
        let both = one.clone().and(&other);
        assert_eq!(both, other.clone().and(&one));
        assert!(both.covers(&one) && both.covers(&other) && !one.covers(&other));
        assert_eq!((both.len(), both.retired()), (4, &[2, 3].into()));
    }
}
