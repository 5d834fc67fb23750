//! Initializes the Raft groups of a new cluster. The preferred leader bootstraps each group; after a delay,
//! any node does.
//!
//! An empty node does not imply a new cluster: it may be about to replace a member of a running one, or its
//! disk may not be mounted. A group is therefore bootstrapped only after every configured node reports that
//! it has none. A quorum is not enough, because two empty nodes form one while the third node, which has all
//! the data, restarts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::BasicNode;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use super::Config;
use super::about::{self, About, AboutRequest};
use super::replica::Replica;
use crate::peer::Peers;
use crate::remedy;

/// Delay before a node that is not the preferred leader bootstraps a group.
const FOUND_AFTER: Duration = Duration::from_secs(3);
/// Retry interval while any group is new or its state is unknown.
const ASK_EVERY: Duration = Duration::from_millis(100);
/// Interval between checks for whether this node has been added to the existing groups.
const LOOK_EVERY: Duration = Duration::from_secs(1);
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// Cluster-wide state of a group that is not initialized on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Group {
    /// At least one peer has the group.
    There,
    /// No node has the group.
    New,
    /// No responding peer has the group, but some peers did not respond.
    Unknown,
}

/// Bootstraps new groups until this node belongs to every group or `stop` is cancelled.
pub(super) async fn groups(config: Config, replicas: Arc<[Replica]>, peers: Peers, stop: CancellationToken) {
    tokio::select! {
        () = found(&config, &replicas, &peers) => {}
        () = stop.cancelled() => {}
    }
}

async fn found(config: &Config, replicas: &[Replica], peers: &Peers) {
    let (began, mut told) = (Instant::now(), None);
    loop {
        let mut without = Vec::new();
        for replica in replicas {
            if !replica.raft.is_initialized().await.unwrap_or(true) {
                without.push(replica);
            }
        }
        if without.is_empty() {
            return;
        }
        let answers = ask(config, peers).await;
        let mut there = 0;
        for replica in &without {
            let preferred = config.preferred(replica.shard.0) == config.node;
            match group(&answers, usize::from(replica.shard.0), config.members.len()) {
                Group::There => there += 1,
                Group::New if preferred || began.elapsed() >= FOUND_AFTER => found_one(config, replica).await,
                Group::New | Group::Unknown => {}
            }
        }
        let all_there = there == without.len();
        // Log only after a delay: in a new cluster, this node soon joins groups bootstrapped by peers.
        if told != Some(all_there) && began.elapsed() >= FOUND_AFTER {
            told = Some(all_there);
            tell(config, &answers, all_there);
        }
        tokio::time::sleep(if all_there { LOOK_EVERY } else { ASK_EVERY }).await;
    }
}

/// Logs what this node is waiting for.
fn tell(config: &Config, answers: &[About], all_there: bool) {
    let node = config.node;
    let configured = config.members.len();
    let groups = answers.iter().flat_map(|about| &about.shards).filter_map(|shard| shard.members.as_ref());
    if let Some(size) = groups.map(|members| members.goal().len()).find(|&size| size != configured) {
        return warn!(
            node,
            "the running cluster has {size} nodes, but the configuration lists {configured}; {}",
            remedy::RESIZE
        );
    }
    if all_there {
        return info!(
            node,
            "the cluster already exists; add this node with `flashsale cluster replace --new {node}`"
        );
    }
    let mut silent = config.others();
    silent.retain(|other| answers.iter().all(|about| about.node != *other));
    if !silent.is_empty() {
        info!(node, ?silent, "waiting for all configured nodes to respond before bootstrapping the cluster");
    }
}

async fn ask(config: &Config, peers: &Peers) -> Vec<About> {
    let deadline = Instant::now() + ANSWER_WITHIN;
    let request = AboutRequest { origins: false };
    let asked = config.others().into_iter().map(|other| about::ask(peers, other, request, deadline));
    futures_util::future::join_all(asked).await.into_iter().flatten().collect()
}

/// Derives the state of a group that this node lacks from `statuses`. `members` is the cluster size.
fn group(answers: &[About], shard: usize, members: usize) -> Group {
    let said = || answers.iter().filter_map(|about| about.shards.get(shard));
    if said().any(|about| about.members.is_some()) {
        return Group::There;
    }
    if said().count() + 1 >= members { Group::New } else { Group::Unknown }
}

async fn found_one(config: &Config, replica: &Replica) {
    let nodes: BTreeMap<_, _> =
        config.members.iter().map(|(&node, address)| (node, BasicNode::new(address))).collect();
    if let Err(error) = replica.raft.initialize(nodes).await {
        debug!(shard = %replica.shard, %error, "group is already initialized");
    }
}

#[cfg(test)]
mod tests {
    use super::super::about::AboutShard;
    use super::*;
    use crate::members::Members;

    fn about(founded: bool) -> About {
        let members = founded.then(Members::default);
        let shards = vec![AboutShard { members, origin: None }];
        About {
            node: 9,
            http: String::new(),
            connected: Default::default(),
            turnover: Default::default(),
            shards,
        }
    }

    #[test]
    fn a_group_is_new_only_if_every_node_said_that_it_has_none() {
        assert_eq!(group(&[], 0, 3), Group::Unknown);
        assert_eq!(group(&[about(false)], 0, 3), Group::Unknown, "the third node may have the data");
        assert_eq!(group(&[about(false), about(false)], 0, 3), Group::New);
        assert_eq!(group(&[about(false), about(true)], 0, 3), Group::There);
        assert_eq!(group(&[about(true)], 0, 3), Group::There);
        assert_eq!(
            group(&[about(false), about(false)], 1, 3),
            Group::Unknown,
            "a peer with fewer shards does not count"
        );
    }
}
