//! Grow-only history of which cluster nodes replaced which, and of the node ids that must not be reused.
//!
//! Every node stores its copy durably, and copies are merged by set union. A node and its successive
//! replacements form a *lineage*. In each shard, a new node takes the place of the member that belongs to its
//! own lineage, so the shard keeps one voter from that lineage.
//!
//! An abort needs no record of its own: it retires the new node instead of the old one.

use std::collections::BTreeSet;

use bincode::{Decode, Encode};

use crate::types::NodeId;

/// Started or completed node replacements, and retired node ids.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ReplacementHistory {
    /// Replacements as `(old, new)`.
    replacements: BTreeSet<(NodeId, NodeId)>,
    /// Nodes that have been replaced in every shard, or removed. Their ids are never accepted again.
    retired_nodes: BTreeSet<NodeId>,
}

/// Request to merge replacement history into a node's copy.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReplacementUpdate {
    /// The history to merge and persist.
    pub history: ReplacementHistory,
    /// The `(old, new)` replacement that this update starts, if any.
    pub started_pair: Option<(NodeId, NodeId)>,
}

/// Conflict between a requested replacement and an ongoing or completed one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplacementConflict {
    #[error("node {new} was already replaced, and its id cannot be reused: give the new node an unused id")]
    NewIsRetired { new: NodeId },
    #[error(
        "the replacement by node {new} was aborted, and its id cannot be reused: give the new node an unused id"
    )]
    Aborted { new: NodeId },
    #[error("node {new} is itself being replaced by node {by}: continue with `--old {new} --new {by}`")]
    NewIsBeingReplaced { new: NodeId, by: NodeId },
    #[error(
        "node {new} is already the replacement for node {other_old}: the replacement for node {old} needs an \
         unused id"
    )]
    NewReplacesAnother { new: NodeId, other_old: NodeId, old: NodeId },
    #[error(
        "node {by} is still replacing node {old}: rerun with `--old {old} --new {by}` until it completes; \
         or, if node {by} is permanently lost, replace both with node {new}: `--old {by} --new {new}`"
    )]
    InProgress { old: NodeId, by: NodeId, new: NodeId },
    #[error(
        "node {old} was already replaced by node {by}: to replace that node, use `--old {by} --new {new}`"
    )]
    AlreadyReplaced { old: NodeId, by: NodeId, new: NodeId },
}

impl ReplacementHistory {
    pub fn from_pair(old: NodeId, new: NodeId) -> ReplacementHistory {
        ReplacementHistory { replacements: [(old, new)].into(), retired_nodes: BTreeSet::new() }
    }

    pub fn from_retired(nodes: BTreeSet<NodeId>) -> ReplacementHistory {
        ReplacementHistory { replacements: BTreeSet::new(), retired_nodes: nodes }
    }

    /// Returns the union of both histories.
    pub fn merge(mut self, other: &ReplacementHistory) -> ReplacementHistory {
        self.replacements.extend(&other.replacements);
        self.retired_nodes.extend(&other.retired_nodes);
        self
    }

    pub fn is_superset(&self, other: &ReplacementHistory) -> bool {
        self.replacements.is_superset(&other.replacements)
            && self.retired_nodes.is_superset(&other.retired_nodes)
    }

    /// Returns the number of replacements plus the number of retired nodes.
    pub(crate) fn len(&self) -> usize {
        self.replacements.len() + self.retired_nodes.len()
    }

    /// Returns the ids that are never accepted again.
    pub fn retired_nodes(&self) -> &BTreeSet<NodeId> {
        &self.retired_nodes
    }

    /// Returns whether `old` and `new` are distinct nodes of the same lineage.
    pub fn is_same_lineage(&self, old: NodeId, new: NodeId) -> bool {
        old != new && self.lineage(old).contains(&new)
    }

    /// Returns whether `node` has replaced, or is replacing, another node.
    pub fn is_replacement(&self, node: NodeId) -> bool {
        self.replacements.iter().any(|&(_, new)| new == node)
    }

    /// Returns `(old, new)` of a replacement that has started and is not complete. If the new node is itself
    /// being replaced, returns the last replacement of that chain.
    pub fn unfinished_replacement(&self) -> Option<(NodeId, NodeId)> {
        let history = self.without_aborted();
        history
            .replacements
            .iter()
            .copied()
            .find(|&(_, new)| history.successor(new).is_none() && history.unretired_lineage(new).len() > 1)
    }

    /// Returns the nodes of the lineage of `node` that are not retired, oldest first. There are several only
    /// during a replacement.
    pub fn unretired_lineage(&self, node: NodeId) -> Vec<NodeId> {
        let predecessor =
            |node: &NodeId| self.replacements.iter().find(|(_, new)| new == node).map(|&(old, _)| old);
        let mut nodes = Vec::from_iter(&self.lineage(node) - &self.retired_nodes);
        // The walk is bounded, because concurrent requests can record a cycle.
        nodes
            .sort_by_key(|&node| std::iter::successors(Some(node), predecessor).take(self.len() + 1).count());
        nodes
    }

    /// Returns the history without the replacements that lead only to retired nodes.
    fn without_aborted(&self) -> ReplacementHistory {
        let mut history = self.clone();
        loop {
            let count = history.replacements.len();
            let replaced = BTreeSet::from_iter(history.replacements.iter().map(|&(old, _)| old));
            history
                .replacements
                .retain(|(_, new)| replaced.contains(new) || !self.retired_nodes.contains(new));
            if history.replacements.len() == count {
                return history;
            }
        }
    }

    /// Returns the nodes to remove when `new` replaces `old`: every other node in their lineage.
    ///
    /// # Errors
    /// Fails if the request conflicts with an ongoing, aborted or completed replacement.
    pub fn nodes_to_remove(&self, old: NodeId, new: NodeId) -> Result<BTreeSet<NodeId>, ReplacementConflict> {
        if !self.retired_nodes.contains(&new) {
            self.without_aborted().other_nodes_of_lineage(old, new)
        } else if self.replacements.contains(&(old, new)) && !self.retired_nodes.contains(&old) {
            Err(ReplacementConflict::Aborted { new })
        } else {
            Err(ReplacementConflict::NewIsRetired { new })
        }
    }

    fn other_nodes_of_lineage(
        &self,
        old: NodeId,
        new: NodeId,
    ) -> Result<BTreeSet<NodeId>, ReplacementConflict> {
        if let Some(by) = self.successor(new) {
            return Err(ReplacementConflict::NewIsBeingReplaced { new, by });
        }

        // Compute the lineage of `old` without the pairs that add `new`. If `new` is recorded as replacing
        // two unrelated nodes, those pairs would join their lineages and hide the conflict.
        let other_pairs = self.replacements.iter().copied().filter(|(_, added)| *added != new).collect();
        let lineage =
            ReplacementHistory { replacements: other_pairs, retired_nodes: BTreeSet::new() }.lineage(old);
        if let Some(&(other_old, _)) =
            self.replacements.iter().find(|(other_old, added)| *added == new && !lineage.contains(other_old))
        {
            return Err(ReplacementConflict::NewReplacesAnother { new, other_old, old });
        }

        let mut lineage = self.clone().merge(&ReplacementHistory::from_pair(old, new)).lineage(old);
        lineage.remove(&new);
        // Look for a competing replacement: a node of the lineage, other than `old` and `new`, that has no
        // successor. Such a node has already replaced `old`, or is replacing it.
        let competing_replacement =
            lineage.iter().copied().find(|&node| node != old && self.successor(node).is_none());
        match competing_replacement {
            Some(by) if self.retired_nodes.contains(&old) => {
                Err(ReplacementConflict::AlreadyReplaced { old, by, new })
            }
            Some(by) => Err(ReplacementConflict::InProgress { old, by, new }),
            None => Ok(lineage),
        }
    }

    /// Returns the node that has replaced `node`, or is replacing it.
    fn successor(&self, node: NodeId) -> Option<NodeId> {
        self.replacements.iter().find(|(old, _)| *old == node).map(|&(_, new)| new)
    }

    /// Returns all nodes connected to `node` by replacements, including `node`.
    fn lineage(&self, node: NodeId) -> BTreeSet<NodeId> {
        let mut lineage = BTreeSet::from([node]);
        loop {
            let adjacent =
                self.replacements.iter().filter(|(old, new)| lineage.contains(old) || lineage.contains(new));
            let grown: BTreeSet<NodeId> = adjacent.flat_map(|&(old, new)| [old, new]).chain([node]).collect();
            if grown == lineage {
                return lineage;
            }
            lineage = grown;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ReplacementConflict::*;
    use super::*;

    fn history(pairs: &[(NodeId, NodeId)], retired: &[NodeId]) -> ReplacementHistory {
        ReplacementHistory {
            replacements: pairs.iter().copied().collect(),
            retired_nodes: retired.iter().copied().collect(),
        }
    }

    #[test]
    fn replacement_removes_every_other_node_of_the_lineage() {
        assert_eq!(ReplacementHistory::default().nodes_to_remove(3, 4), Ok([3].into()), "first replacement");
        let started = history(&[(3, 4)], &[]);
        assert_eq!(started.nodes_to_remove(3, 4), Ok([3].into()), "repeated request");
        assert_eq!(started.nodes_to_remove(4, 5), Ok([3, 4].into()), "the new node was lost");
        let both = started.merge(&ReplacementHistory::from_pair(4, 5));
        for old in [3, 4] {
            assert_eq!(both.nodes_to_remove(old, 5), Ok([3, 4].into()), "either id is accepted as old");
        }
        let completed = history(&[(3, 4)], &[3]);
        assert_eq!(completed.nodes_to_remove(3, 4), Ok([3].into()), "repeated after completion");
        assert_eq!(
            completed.nodes_to_remove(4, 5),
            Ok([3, 4].into()),
            "a replacement can itself be replaced"
        );
    }

    #[test]
    fn lineages_are_independent() {
        let started = history(&[(3, 4)], &[]);
        assert_eq!(started.nodes_to_remove(2, 5), Ok([2].into()));
        assert_eq!(started.nodes_to_remove(2, 4), Err(NewReplacesAnother { new: 4, other_old: 3, old: 2 }));
        assert!(
            started.is_same_lineage(3, 4) && !started.is_same_lineage(2, 4) && !started.is_same_lineage(9, 9)
        );
    }

    #[test]
    fn node_cannot_replace_two_lineages() {
        let conflicting = history(&[(1, 4), (2, 4)], &[]);
        assert_eq!(
            conflicting.nodes_to_remove(1, 4),
            Err(NewReplacesAnother { new: 4, other_old: 2, old: 1 })
        );
        assert_eq!(
            conflicting.nodes_to_remove(2, 4),
            Err(NewReplacesAnother { new: 4, other_old: 1, old: 2 })
        );
    }

    #[test]
    fn unfinished_replacement_blocks_another_and_error_names_the_remedy() {
        let started = history(&[(3, 4)], &[]);
        let conflict = started.nodes_to_remove(3, 5).expect_err("refused");
        assert_eq!(conflict, InProgress { old: 3, by: 4, new: 5 });
        let message = conflict.to_string();
        assert!(message.contains("`--old 3 --new 4`") && message.contains("`--old 4 --new 5`"), "{message}");
        let superseded = history(&[(3, 4), (4, 5)], &[]);
        assert_eq!(superseded.nodes_to_remove(3, 4), Err(NewIsBeingReplaced { new: 4, by: 5 }));
        assert_eq!(superseded.nodes_to_remove(3, 6), Err(InProgress { old: 3, by: 5, new: 6 }));
        assert_eq!(superseded.nodes_to_remove(5, 6), Ok([3, 4, 5].into()));
        assert_eq!(
            (superseded.unfinished_replacement(), history(&[(3, 4)], &[3]).unfinished_replacement()),
            (Some((4, 5)), None)
        );
    }

    #[test]
    fn retired_node_cannot_join_or_be_replaced() {
        let completed = history(&[(3, 4)], &[3]);
        assert_eq!(completed.nodes_to_remove(4, 3), Err(NewIsRetired { new: 3 }));
        assert_eq!(completed.nodes_to_remove(3, 5), Err(AlreadyReplaced { old: 3, by: 4, new: 5 }));
    }

    /// Two replacements of node 3, by nodes 4 and 5, start concurrently on different nodes and are both
    /// recorded. Replacing one of the new nodes with the other resolves the conflict.
    #[test]
    fn concurrent_replacements_resolve_when_one_new_node_replaces_the_other() {
        let conflicting = history(&[(3, 4)], &[]).merge(&history(&[(3, 5)], &[]));
        assert_eq!(conflicting.nodes_to_remove(3, 4), Err(InProgress { old: 3, by: 5, new: 4 }));
        assert_eq!(conflicting.nodes_to_remove(3, 5), Err(InProgress { old: 3, by: 4, new: 5 }));
        assert_eq!(conflicting.nodes_to_remove(4, 5), Ok([3, 4].into()));
        assert_eq!(conflicting.nodes_to_remove(5, 4), Ok([3, 5].into()));
        let resolved = conflicting.merge(&ReplacementHistory::from_pair(4, 5));
        assert_eq!(resolved.nodes_to_remove(3, 5), Ok([3, 4].into()));
        assert_eq!(resolved.nodes_to_remove(4, 5), Ok([3, 4].into()));
    }

    #[test]
    fn aborted_replacements_block_nothing() {
        let chain = [(9, 5), (5, 4)];
        assert_eq!(history(&chain, &[]).unretired_lineage(5), [9, 5, 4]);
        let aborted = history(&chain, &[4, 5]);
        assert_eq!(aborted.unfinished_replacement(), None);
        assert_eq!(aborted.nodes_to_remove(9, 5), Err(Aborted { new: 5 }));
        assert_eq!(aborted.nodes_to_remove(9, 6), Ok([9].into()));
        let retried = aborted.merge(&ReplacementHistory::from_pair(9, 6));
        assert_eq!(retried.unfinished_replacement(), Some((9, 6)));
        assert_eq!(retried.nodes_to_remove(9, 6), Ok([9].into()));
    }

    #[test]
    fn merge_is_commutative_union() {
        let (left, right) = (history(&[(3, 4)], &[3]), history(&[(2, 5)], &[2]));
        let both = left.clone().merge(&right);
        assert_eq!(both, right.clone().merge(&left));
        assert!(both.is_superset(&left) && both.is_superset(&right) && !left.is_superset(&right));
        assert_eq!((both.len(), both.retired_nodes()), (4, &[2, 3].into()));
    }
}
