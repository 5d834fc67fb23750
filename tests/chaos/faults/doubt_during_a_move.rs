//! Tests whom a replica in doubt waits for while its shard's membership changes.
//!
//! The windows are a few milliseconds long, so each test writes the state at the crash into the logs of stopped nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::{Cluster, ClusterSettings, LinkState, Product};
use engine::ShardId;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use openraft::type_config::TypeConfigExt;
use openraft::{BasicNode, EntryPayload, Membership};
use raft::disk::RealDisk;
use raft::log::{Log, Options};
use raft::tombstone::{Tombstone, TombstoneStore};
use raft::types::{Entry, LeaderId, LogId, Payload, RaftTypes, Vote};

use super::damaged_last_frame::{
    Damage, assert_sold_out, damage_log, hold, wait_until_awaited, wait_until_settled,
};

const SHARD: ShardId = ShardId(0);
const NODES: [u64; 4] = [1, 2, 3, 4];
const VICTIM: u64 = 3;

/// Four stopped nodes, whose only shard is on the first three and has sold its only unit.
struct StoppedCluster {
    cluster: Cluster,
    /// The longest log. Node 1 has led the shard last.
    entries: Vec<Entry>,
    leader: LeaderId,
}

impl StoppedCluster {
    /// With `FLASHSALE_RELEASED_BIN`, every node but the victim runs that release.
    async fn new() -> StoppedCluster {
        let mut cluster = Cluster::prepare(ClusterSettings {
            shard_count: 1,
            storage_node_count: 4,
            supports_released_binary: true,
            ..ClusterSettings::light_load()
        });
        cluster.install_proxies();
        if let Ok(binary) = std::env::var("FLASHSALE_RELEASED_BIN") {
            for node in NODES.into_iter().filter(|&node| node != VICTIM) {
                cluster.node(node).set_binary(&binary);
            }
        }
        cluster.start_all().await;
        cluster.api.put_product(&Product::new("shoe", 1).with_hold_seconds(3_600)).await;
        hold(&cluster, 1, "first-buyer").await;
        cluster.kill(&NODES);

        let mut entries: Vec<Entry> = Vec::new();
        let mut term = 0;
        for node in NODES {
            let log = open_log(&cluster, node);
            let mut shard_log = log.shard(SHARD);
            term = term.max(shard_log.vote().map_or(0, |vote| vote.leader_id.term));
            if shard_log.last_log_id() > entries.last().map(|entry| entry.log_id) {
                entries = shard_log.try_get_log_entries(..).await.expect("the entries can be read");
            }
            log.close().await;
        }

        let mut stopped =
            StoppedCluster { cluster, entries, leader: LeaderId { term: term + 1, node_id: 1 } };
        stopped.append(EntryPayload::Blank);
        stopped
    }

    fn append(&mut self, payload: EntryPayload<Payload, Membership<u64, BasicNode>>) -> LogId {
        let log_id = LogId { leader_id: self.leader, index: self.entries.len() as u64 };
        self.entries.push(Entry { log_id, payload });
        log_id
    }

    fn append_membership(&mut self, voter_sets: &[[u64; 3]], members: &[u64]) -> LogId {
        let voter_sets = voter_sets.iter().map(|&voters| BTreeSet::from(voters)).collect();
        let address = |node| BasicNode::new(self.cluster.ports.peer_address(node));
        let nodes = BTreeMap::from_iter(members.iter().map(|&node| (node, address(node))));
        self.append(EntryPayload::Membership(Membership::new(voter_sets, nodes).expect("a valid membership")))
    }

    /// Appends the memberships that move a replica to node 4. Returns the joint one and the final one.
    fn append_move(&mut self, target: [u64; 3]) -> (LogId, LogId) {
        self.append_membership(&[[1, 2, 3]], &NODES);
        (self.append_membership(&[[1, 2, 3], target], &NODES), self.append_membership(&[target], &target))
    }

    /// Makes the log of `node` end at `last`.
    async fn replicate(&self, node: u64, last: LogId) {
        let log = open_log(&self.cluster, node);
        let mut shard_log = log.shard(SHARD);
        let vote = Vote { leader_id: self.leader, committed: true };
        shard_log.save_vote(&vote).await.expect("the vote is stored");

        let present = shard_log.last_log_id();
        let missing =
            self.entries.iter().filter(|entry| Some(entry.log_id) > present && entry.log_id <= last);
        let (sender, synced) = RaftTypes::oneshot();
        let missing = Vec::from_iter(missing.cloned());
        shard_log.append(missing, IOFlushed::signal(sender)).await.expect("the entries are appended");
        synced.await.expect("the log reports the sync").expect("the sync succeeds");
        log.close().await;
    }

    async fn vote(&self, node: u64, terms_ahead: u64, candidate: u64) {
        let leader_id = LeaderId { term: self.leader.term + terms_ahead, node_id: candidate };
        let log = open_log(&self.cluster, node);
        log.shard(SHARD).save_vote(&Vote { leader_id, committed: false }).await.expect("the vote is stored");
        log.close().await;
    }

    /// Requires that the victim waits for `absent` although the other nodes answer, and that the shard then recovers.
    async fn assert_victim_waits_for(mut self, absent: u64) {
        let cluster = &mut self.cluster;
        std::fs::remove_file(cluster.data_dir(VICTIM).join("log/closed")).expect("the log was closed");
        damage_log(cluster, VICTIM, None, Damage::FlippedBit);

        // The other two must not elect a leader, whose next entry would end the doubt too.
        let others = Vec::from_iter(NODES.into_iter().filter(|&node| node != VICTIM && node != absent));
        cluster.set_links_between(others[0], others[1], LinkState::Disconnected);
        for &node in others.iter().chain([&VICTIM]) {
            cluster.start_node(node);
        }
        // Until the other two have started, the victim waits for them as well.
        wait_until_awaited(cluster, VICTIM, absent).await;

        cluster.set_all_links(LinkState::Healthy);
        cluster.start_node(absent);
        wait_until_settled(cluster, &[VICTIM]).await;
        assert_sold_out(cluster, VICTIM).await;
    }
}

fn open_log(cluster: &Cluster, node: u64) -> Log {
    let options = Options { segment_bytes: ClusterSettings::default().segment_bytes, ..Options::default() };
    Log::open(Arc::new(RealDisk), &cluster.data_dir(node).join("log"), options).expect("the log opens")
}

/// Leaves the final membership on the leader alone, while the voter that it removes campaigns.
async fn vote_for_outgoing_node_2() -> StoppedCluster {
    let mut stopped = StoppedCluster::new().await;
    let (joint, last) = stopped.append_move([1, 3, 4]);
    stopped.replicate(1, last).await;
    for node in [2, VICTIM, 4] {
        stopped.replicate(node, joint).await;
    }

    stopped.vote(2, 1, 2).await;
    stopped.vote(VICTIM, 1, 2).await;
    stopped
}

#[tokio::test]
async fn replica_waits_for_a_candidate_that_the_newest_membership_omits() {
    vote_for_outgoing_node_2().await.assert_victim_waits_for(2).await;
}

#[tokio::test]
async fn replica_waits_for_a_candidate_that_is_becoming_a_gateway() {
    let mut stopped = vote_for_outgoing_node_2().await;
    stopped.cluster.set_env("FLASHSALE__NODE__2__ROLE", "gateway");
    stopped.assert_victim_waits_for(2).await;
}

#[tokio::test]
async fn replica_waits_for_a_leader_that_has_removed_itself() {
    let mut stopped = StoppedCluster::new().await;
    stopped.append_move([2, 3, 4]);
    let replicated = stopped.append(EntryPayload::Blank);
    let acknowledged = stopped.append(EntryPayload::Blank);
    for node in [2, VICTIM, 4] {
        stopped.replicate(node, replicated).await;
    }

    for node in [1, VICTIM] {
        stopped.replicate(node, acknowledged).await;
    }
    stopped.vote(4, 1, 4).await;
    stopped.assert_victim_waits_for(1).await;
}

#[tokio::test]
async fn replica_does_not_take_a_directory_that_is_catching_up_for_the_old_one() {
    let mut stopped = StoppedCluster::new().await;
    let before_move = stopped.append(EntryPayload::Blank);
    for node in [1, 2, VICTIM] {
        stopped.replicate(node, before_move).await;
    }

    stopped.append_move([2, 3, 4]);
    let retirement_point = stopped.append(EntryPayload::Blank);
    let last = stopped.append_membership(&[[2, 3, 4]], &NODES);
    for node in [VICTIM, 4] {
        stopped.replicate(node, last).await;
    }

    // Node 1 has come back as a learner, and has only replayed the log up to a membership of its old directory.
    let tombstone = Tombstone {
        last_log_id: Some(retirement_point),
        removal_index: retirement_point.index,
        is_reopened: true,
    };
    let tombstones = TombstoneStore::new(Arc::new(RealDisk), &stopped.cluster.data_dir(1));
    tombstones.save(SHARD, tombstone).expect("the tombstone is stored");
    stopped.assert_victim_waits_for(4).await;
}
