//! Puts this node on probation when its links stall.
//!
//! A stall does not show which end is at fault. A node blames itself only if the peers whose links have not stalled are too
//! few for a quorum, so that one sick node does not put its healthy peers on probation too.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use raft::types::NodeId;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::Health;
use super::probation::Probation;

const TICK: Duration = Duration::from_millis(500);
/// Stalls within this time count together. With packet loss, a node's links rarely stall at the same moment.
const STALL_WINDOW: Duration = Duration::from_secs(10);
/// How many stalls within that time make a link count as failing. Fewer can be a short pause of the peer.
const FAILING_STALLS_MIN: usize = 3;

/// The condition of a node's links as a whole. The least is the best.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) enum LinkHealth {
    #[default]
    Steady,
    /// The node keeps its leaderships, but does not get any back.
    OnProbation,
    /// The node also gives its leaderships away.
    Failing,
}

/// When each link stalled, within the window.
type Stalls = BTreeMap<NodeId, Vec<Instant>>;

impl Health {
    pub(super) async fn watch_links(&self) {
        let mut counts = BTreeMap::new();
        let mut stalls = Stalls::new();
        let mut probation = Probation::default();
        loop {
            sleep(TICK).await;
            self.observe_nodes();

            let before = std::mem::replace(&mut counts, self.cluster_view.peers.stall_counts());
            let mut has_new_stall = false;
            for (&node, count) in &counts {
                if count > before.get(&node).unwrap_or(&0) {
                    stalls.entry(node).or_default().push(Instant::now());
                    has_new_stall = true;
                }
            }
            stalls.retain(|_, times| {
                times.retain(|at| at.elapsed() < STALL_WINDOW);
                !times.is_empty()
            });

            probation.advance(TICK, has_new_stall && self.lacks_quorum(&stalls, 1));
            self.publish_links(if probation.is_over() {
                LinkHealth::Steady
            } else if self.lacks_quorum(&stalls, FAILING_STALLS_MIN) {
                LinkHealth::Failing
            } else {
                LinkHealth::OnProbation
            });
        }
    }

    /// Returns whether a shard has no quorum without the peers whose links have stalled `count_min` times.
    fn lacks_quorum(&self, stalls: &Stalls, count_min: usize) -> bool {
        self.cluster_view.replicas.open_replicas().iter().any(|replica| {
            let members = replica.membership.get();
            let mut voters = members.all_voters();
            voters.retain(|voter| stalls.get(voter).is_none_or(|times| times.len() < count_min));
            !members.is_quorum(&voters)
        })
    }

    fn publish_links(&self, links: LinkHealth) {
        let before = std::mem::replace(&mut self.state().links, links);
        if before == LinkHealth::Steady && links != before {
            warn!("this node's links are on probation, because several have stalled; check its network");
        } else if links == LinkHealth::Steady && links != before {
            info!("this node's links have passed their probation");
        }
    }
}
