//! Decides when to take a snapshot of a shard.

use engine::ShardId;

use crate::types::NodeId;

/// Counter of log bytes applied since the last snapshot request. Entries are not counted, because their sizes
/// vary by a factor of 1,000.
#[derive(Debug)]
pub struct Pace {
    /// Minimum log size between two snapshots.
    least: u64,
    saved: u64,
    /// Extra margin on the threshold, in 32nds.
    more: u64,
    logged: u64,
}

impl Pace {
    /// Creates a trigger that waits for at least `min_log_bytes` between snapshots, plus up to 25% depending
    /// on `node` and `shard`.
    ///
    /// The margin staggers snapshots. All replicas apply the same log, so after one sends its snapshot to
    /// another they would otherwise snapshot at the same entry and slow down together. The same applies to
    /// equally busy shards on one node.
    pub fn new(least: u64, saved: u64, node: NodeId, shard: ShardId) -> Pace {
        let number = (node % 8) + u64::from(shard.0) * 3;
        // Multiplying by 5 spreads consecutive numbers apart.
        Pace { least, saved, more: number * 5 % 8, logged: 0 }
    }

    /// Counts applied log bytes and returns whether a snapshot is due. The threshold is at least the size of
    /// the last snapshot, which limits write amplification for a large state.
    pub fn log(&mut self, bytes: u64) -> bool {
        self.logged = self.logged.saturating_add(bytes);
        let enough = self.least.max(self.saved);
        self.logged >= enough.saturating_add(enough / 32 * self.more)
    }

    /// Records the size of the latest snapshot.
    pub fn save(&mut self, bytes: u64) {
        self.saved = bytes;
    }

    /// Resets the count after a snapshot is requested or installed.
    pub fn begin_anew(&mut self) {
        self.logged = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a trigger without a margin.
    fn exact(least: u64) -> Pace {
        Pace::new(least, 0, 8, ShardId(0))
    }

    #[test]
    fn a_large_state_is_saved_after_as_much_log_as_it_is_long() {
        let mut pace = exact(100);
        assert_eq!(
            [60, 39, 1, 1].map(|bytes| pace.log(bytes)),
            [false, false, true, true],
            "stays due until reset"
        );
        pace.begin_anew();
        pace.save(1_000);
        assert_eq!([999, 1].map(|bytes| pace.log(bytes)), [false, true]);
        pace.begin_anew();
        pace.save(10);
        assert_eq!(
            [99, 1].map(|bytes| pace.log(bytes)),
            [false, true],
            "the minimum applies after a small snapshot"
        );
    }

    #[test]
    fn replicas_that_saved_their_states_at_one_entry_do_not_do_so_again() {
        let next = |node, shard| {
            let mut pace = Pace::new(3_200, 0, node, ShardId(shard));
            (1..=4_000).find(|_| pace.log(1)).expect("margin is at most 25%")
        };
        for shard in 0..8 {
            let mut of_nodes = [1, 2, 3].map(|node| next(node, shard));
            of_nodes.sort_unstable();
            let [one, another, third] = of_nodes;
            assert!(one >= 3_200 && another - one >= 100 && third - another >= 100, "{of_nodes:?}");
        }
    }
}
