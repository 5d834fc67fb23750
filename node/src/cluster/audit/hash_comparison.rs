//! Compares a replica's state hashes with those of its peers. Equal logs must produce equal states, so a
//! replica that diverges, through memory corruption or a bug, must stop selling.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use raft::types::NodeId;

/// `(log index, state hash)` pairs of one replica.
pub(crate) type HashSamples = Vec<(u64, u64)>;

/// Result of comparing state hashes at one log index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HashComparison {
    pub(crate) index: u64,
    /// Each node's state hash at `index`, including this node's. Nodes without a hash at `index` are omitted.
    pub(crate) hashes: BTreeMap<NodeId, u64>,
    pub(crate) verdict: HashVerdict,
}

/// How this node's hash relates to the quorum's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HashVerdict {
    /// A quorum has the same hash as this node.
    Consistent,
    /// A quorum has this different hash, so this node's state is wrong.
    Diverged(u64),
    /// No hash has a quorum.
    NoQuorum,
}

impl HashComparison {
    /// Returns the nodes whose hash differs from that of `node`.
    pub(crate) fn mismatched_nodes(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        let own_hash = self.hashes.get(&node);
        self.hashes.iter().filter(move |(_, hash)| Some(*hash) != own_hash).map(|(&node, _)| node)
    }
}

impl fmt::Display for HashComparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at log index {}", self.index)?;
        for (position, (node, hash)) in self.hashes.iter().enumerate() {
            let separator = if position == 0 { ": " } else { ", " };
            write!(f, "{separator}node {node} has {hash:016x}")?;
        }
        Ok(())
    }
}

/// Compares the hashes of `node` with its peers' at each index in `own_samples`.
///
/// Returns the comparison at the newest index where `node` differs from a quorum. Such a difference outranks
/// any later match, because divergence is permanent. Failing that, returns the comparison at the newest index
/// where a quorum agrees or any hashes differ. Returns `None` if no index qualifies.
pub(crate) fn compare(
    node: NodeId,
    voters: &BTreeSet<NodeId>,
    own_samples: &HashSamples,
    peer_samples: &[(NodeId, HashSamples)],
) -> Option<HashComparison> {
    let mut comparisons: Vec<HashComparison> = own_samples
        .iter()
        .filter_map(|&(index, hash)| compare_at(node, voters, index, hash, peer_samples))
        .filter(|comparison| {
            comparison.verdict != HashVerdict::NoQuorum || comparison.mismatched_nodes(node).count() > 0
        })
        .collect();
    comparisons
        .sort_by_key(|comparison| (matches!(comparison.verdict, HashVerdict::Diverged(_)), comparison.index));
    comparisons.pop()
}

fn compare_at(
    node: NodeId,
    voters: &BTreeSet<NodeId>,
    index: u64,
    own_hash: u64,
    peer_samples: &[(NodeId, HashSamples)],
) -> Option<HashComparison> {
    let hash_of = |hashes: &HashSamples| {
        hashes.iter().find(|(sampled_index, _)| *sampled_index == index).map(|&(_, hash)| hash)
    };
    let peer_hashes = peer_samples.iter().filter_map(|(peer, hashes)| Some((*peer, hash_of(hashes)?)));
    let hashes: BTreeMap<NodeId, u64> = peer_hashes.chain([(node, own_hash)]).collect();
    if hashes.len() < 2 {
        return None;
    }
    let verdict = match quorum_hash(voters, &hashes) {
        Some(hash) if hash == own_hash => HashVerdict::Consistent,
        Some(hash) => HashVerdict::Diverged(hash),
        None => HashVerdict::NoQuorum,
    };
    Some(HashComparison { index, hashes, verdict })
}

/// Returns the hash shared by a quorum of `voters`. Other nodes do not count towards the quorum.
fn quorum_hash(voters: &BTreeSet<NodeId>, hashes: &BTreeMap<NodeId, u64>) -> Option<u64> {
    let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
    for (_, &hash) in hashes.iter().filter(|(node, _)| voters.contains(node)) {
        *counts.entry(hash).or_default() += 1;
    }
    counts.into_iter().find(|&(_, count)| count * 2 > voters.len()).map(|(hash, _)| hash)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compare_as_node(
        node: u64,
        own_samples: &[(u64, u64)],
        others: &[(u64, &[(u64, u64)])],
    ) -> Option<HashComparison> {
        let others: Vec<_> = others.iter().map(|&(node, hashes)| (node, hashes.to_vec())).collect();
        compare(node, &BTreeSet::from([1, 2, 3]), &own_samples.to_vec(), &others)
    }

    fn index_and_verdict(
        node: u64,
        own_samples: &[(u64, u64)],
        peer_samples: &[(u64, &[(u64, u64)])],
    ) -> Option<(u64, HashVerdict)> {
        compare_as_node(node, own_samples, peer_samples)
            .map(|comparison| (comparison.index, comparison.verdict))
    }

    #[test]
    fn quorum_decides_verdict() {
        assert_eq!(
            index_and_verdict(1, &[(9, 7)], &[(2, &[(9, 7)]), (3, &[(9, 8)])]),
            Some((9, HashVerdict::Consistent))
        );
        assert_eq!(
            index_and_verdict(3, &[(9, 8)], &[(1, &[(9, 7)]), (2, &[(9, 7)])]),
            Some((9, HashVerdict::Diverged(7)))
        );
        assert_eq!(
            index_and_verdict(1, &[(9, 7)], &[(2, &[(9, 7)])]),
            Some((9, HashVerdict::Consistent)),
            "two of three are a quorum"
        );
    }

    #[test]
    fn mismatch_without_quorum_is_undecided() {
        assert_eq!(index_and_verdict(1, &[(9, 7)], &[(2, &[(9, 8)])]), Some((9, HashVerdict::NoQuorum)));
        let comparison =
            compare_as_node(1, &[(9, 7)], &[(2, &[(9, 8)]), (3, &[(9, 9)])]).expect("comparable");
        assert_eq!(comparison.verdict, HashVerdict::NoQuorum);
        assert_eq!(comparison.mismatched_nodes(1).collect::<Vec<_>>(), [2, 3]);
        assert_eq!(
            comparison.to_string(),
            "at log index 9: node 1 has 0000000000000007, node 2 has 0000000000000008, node 3 has \
             0000000000000009"
        );
    }

    #[test]
    fn hashes_at_different_indexes_are_not_compared() {
        assert_eq!(index_and_verdict(1, &[(9, 7)], &[(2, &[(8, 6)]), (3, &[(10, 5)])]), None);
        assert_eq!(index_and_verdict(1, &[(9, 7)], &[]), None);
        // The two peers differ from this node at different indexes, so they may not agree with each other.
        let result = index_and_verdict(1, &[(9, 7), (8, 6)], &[(2, &[(9, 1)]), (3, &[(8, 1)])]);
        assert_eq!(result, Some((9, HashVerdict::NoQuorum)));
    }

    #[test]
    fn divergence_at_any_index_takes_precedence() {
        let result =
            index_and_verdict(3, &[(9, 7), (8, 2)], &[(1, &[(9, 7), (8, 6)]), (2, &[(9, 7), (8, 6)])]);
        assert_eq!(result, Some((8, HashVerdict::Diverged(6))));
    }

    #[test]
    fn verdict_comes_from_newest_comparable_index() {
        let result = index_and_verdict(1, &[(9, 7), (8, 6)], &[(2, &[(9, 1), (8, 6)])]);
        assert_eq!(result, Some((9, HashVerdict::NoQuorum)), "an older match is ignored");
        let result = index_and_verdict(1, &[(9, 7), (8, 1)], &[(2, &[(9, 7)]), (3, &[(8, 2)])]);
        assert_eq!(result, Some((9, HashVerdict::Consistent)));
    }

    #[test]
    fn non_voters_are_compared_but_do_not_count_toward_quorum() {
        let voters = BTreeSet::from([1, 2, 3]);
        let sample = |node, hash: u64| (node, vec![(9, hash)]);
        let learner = compare(4, &voters, &vec![(9, 8)], &[sample(1, 7), sample(2, 7), sample(3, 8)]);
        assert_eq!(learner.expect("comparable").verdict, HashVerdict::Diverged(7));
        let voter = compare(1, &voters, &vec![(9, 7)], &[sample(4, 8), sample(5, 8)]);
        assert_eq!(voter.expect("comparable").verdict, HashVerdict::NoQuorum);
    }
}
