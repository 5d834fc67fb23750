//! The status of the cluster, and the results of its maintenance.

use engine::ProductStatus;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{ClusterChangeStatus, ClusterProblem, Word, schemas};

/// The status of the cluster as seen by the responding node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ClusterStatus {
    /// The name of the cluster.
    pub name: String,
    /// The ID of the responding node.
    pub answered_by: u64,
    /// Whether the responding node's configuration has a `[backup]` section.
    #[serde(default)]
    #[schema(required)]
    pub scheduled_backups: bool,
    /// Whether it has a `[payment]` section.
    #[schema(value_type = bool)]
    pub payment_provider: Option<bool>,
    /// Whether one of its payment accounts has test keys and is not retired. Test cards then buy real stock.
    #[serde(default)]
    #[schema(required)]
    pub test_mode: bool,
    /// Whether anyone on another machine can act as any buyer, because `auth.buyers` is `open`.
    #[serde(default)]
    #[schema(required)]
    pub open_buyers_exposed: bool,
    /// Whether any shard that responded is paused after a restore.
    #[serde(default)]
    #[schema(required)]
    pub paused: bool,
    /// The IDs of those shards.
    #[serde(default)]
    #[schema(required)]
    pub paused_shards: Vec<u16>,
    /// The IDs of the old and the new node of a replacement that has started and not finished, if any.
    pub unfinished_replacement: Option<Vec<u64>>,
    /// Whether the responding node's configuration has `cluster.auto_heal`.
    #[serde(default)]
    #[schema(required)]
    pub auto_heal: bool,
    /// The nodes of the cluster.
    pub nodes: Vec<NodeStatus>,
    /// The shards of the cluster.
    pub shards: Vec<ShardStatus>,
    /// The number of replicas per shard.
    #[serde(default)]
    #[schema(required)]
    pub replicas: u16,
    /// The longest round trip between nodes at which leaders are stable with the configured heartbeat, in
    /// microseconds.
    #[schema(value_type = u64)]
    pub round_trip_limit_micros: Option<u64>,
    /// The cluster change in progress, such as adding a node, if any.
    pub change: Option<ClusterChangeStatus>,
    /// Up to 100 product groups and their shards, from the responding node's own copy. Groups on sale come first, then
    /// scheduled groups.
    #[serde(default)]
    #[schema(required)]
    pub sales: Vec<SaleStatus>,
    /// The number of groups that `sales` would have without its limit.
    #[serde(default)]
    #[schema(required)]
    pub sale_count: usize,
    /// For each shard, by its number, how many groups with stock on it have not ended.
    #[serde(default)]
    pub sales_per_shard: Vec<u64>,
    /// The last 100 changes of leader that the reachable nodes remember, newest first.
    #[serde(default)]
    #[schema(required)]
    pub leader_changes: Vec<LeaderChange>,
    /// The rules version and the progress of an upgrade. Null while a shard has no leader.
    pub rules: Option<RulesStatus>,
    /// The results of the scheduled backups. Null if no reachable node reports one.
    pub backups: Option<BackupStatus>,
    /// The settings that must be equal on all nodes, and differ between the reachable ones.
    #[serde(default)]
    #[schema(required)]
    pub differing_settings: Vec<DifferingSetting>,
    /// What is wrong, the most severe first.
    pub problems: Vec<ClusterProblem>,
}

/// The results of the scheduled backups.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BackupStatus {
    /// The ID of the newest complete backup that a reachable node knows, if any.
    pub last_good: Option<String>,
    /// When that backup was taken.
    #[schema(schema_with = schemas::time_or_null)]
    pub last_good_at: Option<String>,
    /// Why the last attempt of shard 0's leader failed. Null if it did not.
    pub error: Option<String>,
}

/// A setting on which the nodes disagree. Its values are never reported.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DifferingSetting {
    /// The key, such as `backup.url`, or a section that some nodes lack, such as `webhook.shop`.
    pub name: String,
    /// The IDs of the nodes, with one list for each value. The shortest list is first.
    pub nodes: Vec<Vec<u64>>,
}

/// The rules version of the cluster, and the nodes that are behind.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RulesStatus {
    /// The lowest version that a shard runs.
    pub active: u16,
    /// The highest version that a reachable node supports.
    pub newest: u16,
    /// The IDs of the nodes that keep `newest` from being activated, because they run an older release or are unreachable.
    pub held_back_by: Vec<u64>,
    /// The IDs of the reachable nodes that do not support a version that a shard already runs.
    pub outdated_nodes: Vec<u64>,
}

/// Where a product group is sold.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SaleStatus {
    #[schema(schema_with = schemas::product_group_id)]
    pub group: String,
    /// The title of the sale page. Null if it has none, or the responding node has no replica of the group's shard.
    pub title: Option<String>,
    /// The name of the group's first product.
    pub name: String,
    /// The highest-ranking status among the group's products, as in the live statistics.
    #[schema(schema_with = schemas::enum_of::<ProductStatus>)]
    pub status: Word<ProductStatus>,
    /// The group's own shard, followed by those of further lanes. A product is on as many of them as it has lanes.
    pub shards: Vec<SaleShard>,
}

/// A shard that holds stock of a sale.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SaleShard {
    /// The shard number.
    pub id: u16,
    /// The ID of the leader's node. Null if no leader is confirmed.
    pub leader: Option<u64>,
}

impl SaleShard {
    /// Returns the shards of a product with `lane_count` lanes, or of its group.
    pub fn of_lanes(product: &engine::ProductId, lane_count: u16, shards: &[ShardStatus]) -> Vec<SaleShard> {
        let shard_count = u16::try_from(shards.len()).unwrap_or(u16::MAX);
        let of_lane = |lane| {
            let id = engine::lanes::lane_shard(product, lane, shard_count).0;
            SaleShard {
                id,
                leader: shards.iter().find(|shard| shard.id == id).and_then(|shard| shard.leader),
            }
        };
        (0..lane_count.min(shard_count)).map(of_lane).collect()
    }
}

/// A change of a shard's leader.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LeaderChange {
    /// When a node first saw the new leader.
    #[schema(schema_with = schemas::time)]
    pub at: String,
    /// The shard number.
    pub shard: u16,
    /// The ID of the old leader's node.
    pub from: u64,
    /// The ID of the new leader's node.
    pub to: u64,
    /// The new leader's Raft term.
    pub term: u64,
    #[schema(value_type = LeaderChangeCause)]
    pub cause: Word<LeaderChangeCause>,
}

/// Why a leader was replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ToSchema)]
#[schema(rename_all = "snake_case")]
pub enum LeaderChangeCause {
    /// It refused connections, as after the end of its process.
    Exited,
    /// Its followers heard nothing from it.
    Silent,
    /// It handed over before it stopped.
    Shutdown,
    /// It handed over to the shard's preferred leader.
    Balance,
    /// It handed over to a node with a healthier disk.
    Disk,
    /// It handed over to a node with free memory.
    Memory,
    /// It handed over to a node with better links.
    Links,
    /// It handed over because its replica was moving to another node.
    Membership,
    /// No reachable node knows.
    Unknown,
}

crate::api_enum!(LeaderChangeCause {
    Exited => "exited",
    Silent => "silent",
    Shutdown => "shutdown",
    Balance => "balance",
    Disk => "disk",
    Memory => "memory",
    Links => "links",
    Membership => "membership",
    Unknown => "unknown",
});

/// The status of a node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NodeStatus {
    /// The ID of the node.
    pub id: u64,
    /// The address of the node's HTTP API.
    pub http: String,
    /// The URL of the node's console, from its advertised address. Null if the responding node does not know it.
    pub console_url: Option<String>,
    /// The address that other nodes connect to.
    pub peer: String,
    /// The peer address that the cluster has recorded for this node. Set only if it differs from the address
    /// in the responding node's configuration.
    pub recorded_peer: Option<String>,
    /// Whether the responding node could reach this node.
    pub reachable: bool,
    /// When the node was last heard from. Null if it is reachable, or if no reachable node has heard from it.
    #[schema(schema_with = schemas::time_or_null)]
    pub unreachable_since: Option<String>,
    /// The node's process ID, if known.
    pub pid: Option<u32>,
    /// Whether the node can hold replicas.
    #[serde(default)]
    #[schema(value_type = NodeRole, required)]
    pub role: Word<NodeRole>,
    /// The node's zone, if it has one.
    pub zone: Option<String>,
    /// Why the node avoids leading shards, if its disk is slow, stuck or failing, or it is short of memory.
    pub degraded: Option<String>,
    /// When the node became degraded. Null if it is not, or has not reported the time.
    #[schema(schema_with = schemas::time_or_null)]
    pub degraded_since: Option<String>,
    /// Whether the node is short of memory.
    #[serde(default)]
    #[schema(required)]
    pub short_of_memory: bool,
    /// Whether leaderships stay away from the node, because several of its links have stalled recently.
    #[serde(default)]
    #[schema(required)]
    pub links_on_probation: bool,
    /// Whether the cluster keeps replicas off the node, because it was unreachable for too long.
    #[serde(default)]
    #[schema(required)]
    pub evacuated: bool,
    /// Why the cluster cannot let the node rejoin, or cannot move its replicas, if it needs that.
    pub cannot_heal: Option<String>,
    /// What the node has seen, if nearly all its recent buyers share a few addresses. It quotes a request's header.
    pub shared_address: Option<String>,
    /// Why the node's last fetch of the identity provider's keys failed, if it did.
    pub identity_provider_error: Option<String>,
    /// Why the mail server takes no mail from the node, if it does not.
    pub mail_error: Option<String>,
    /// The round trip to each node that this node is connected to. Null if the node did not report them.
    pub round_trips: Option<Vec<RoundTrip>>,
    /// Whether the node runs without a usable data directory, and has applied to rejoin. It is not `reachable` meanwhile.
    #[serde(default)]
    #[schema(required)]
    pub waiting_to_rejoin: bool,
    /// When the node's latest rejoin started. Null if it has never rejoined.
    #[schema(schema_with = schemas::time_or_null)]
    pub rejoined_at: Option<String>,
    /// The number of its rejoins up to that one that followed each other within a day.
    #[serde(default)]
    #[schema(required)]
    pub rejoin_streak: u8,
    /// When the node started. Null if it did not report that.
    #[schema(schema_with = schemas::time_or_null)]
    pub started_at: Option<String>,
    /// When the first of the node's certificates expires. Null without TLS, or if it did not report that.
    #[schema(schema_with = schemas::time_or_null)]
    pub certificate_expires_at: Option<String>,
    /// When the CA that signed the node's certificate expires. Null without TLS, or if it did not report that.
    #[schema(schema_with = schemas::time_or_null)]
    pub ca_expires_at: Option<String>,
    /// Whether the node has files from before a rejoin that it will not delete by itself. False if it did not report that.
    #[serde(default)]
    #[schema(required)]
    pub has_retired_files: bool,
    /// Whether the node's configured path no longer leads to the data directory that it runs on.
    #[serde(default)]
    #[schema(required)]
    pub directory_displaced: bool,
}

/// The round trip from one node to another.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RoundTrip {
    /// The ID of the other node.
    pub node: u64,
    /// The time in microseconds.
    pub micros: u64,
}

/// The role of a node in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ToSchema)]
#[schema(rename_all = "snake_case")]
pub enum NodeRole {
    /// A node that holds replicas and serves requests.
    Storage,
    /// A node that only serves requests.
    Gateway,
}

crate::api_enum!(NodeRole {
    Storage => "storage",
    Gateway => "gateway",
});

/// The status of a shard.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ShardStatus {
    /// The shard number.
    pub id: u16,
    /// The ID of the leader's node. Null if the leader or a quorum of replicas is unreachable, because the
    /// leader cannot be confirmed then.
    pub leader: Option<u64>,
    /// The leader's Raft term.
    pub term: u64,
    /// The members of the shard's Raft group, according to its log.
    pub members: Vec<MemberStatus>,
    /// The reachable replicas.
    pub replicas: Vec<ReplicaStatus>,
    /// The absent nodes that the shard must wait for, because they may have the only copy of a write that a
    /// replica in doubt has dropped. Empty while the shard has a leader.
    #[serde(default)]
    #[schema(required)]
    pub awaited_voters: Vec<u64>,
    /// By how many milliseconds the shard's log time is ahead of most nodes' clocks, or behind them if negative. Null
    /// if the leader did not report it.
    pub log_time_offset_millis: Option<i64>,
}

impl ShardStatus {
    /// Returns the old and the new voters. They differ only during joint consensus.
    pub fn voter_sets(&self) -> [Vec<u64>; 2] {
        [MemberRole::Joining, MemberRole::Leaving].map(|excluded| {
            let is_voter =
                |member: &&MemberStatus| member.role != MemberRole::Learner && member.role != excluded;
            self.members.iter().filter(is_voter).map(|member| member.node).collect()
        })
    }

    /// Returns whether the nodes that `counts` accepts are a majority of the old voters and of the new.
    pub fn is_quorum(&self, counts: impl Fn(u64) -> bool) -> bool {
        let has_majority =
            |voters: &Vec<u64>| voters.iter().filter(|&&voter| counts(voter)).count() * 2 > voters.len();
        self.voter_sets().iter().all(has_majority)
    }

    /// Returns the replica on `node`, if it is reachable.
    pub fn replica(&self, node: u64) -> Option<&ReplicaStatus> {
        self.replicas.iter().find(|replica| replica.node == node)
    }
}

/// A member of a shard's Raft group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberStatus {
    /// The ID of the member's node.
    pub node: u64,
    /// The member's role in the group.
    #[schema(value_type = MemberRole)]
    pub role: Word<MemberRole>,
}

/// The role of a member in a shard's Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ToSchema)]
#[schema(rename_all = "snake_case")]
pub enum MemberRole {
    /// A voting member.
    Voter,
    /// A member that replicates the log but does not vote.
    Learner,
    /// A voter that the current membership change is adding.
    Joining,
    /// A voter that the current membership change is removing.
    Leaving,
}

crate::api_enum!(MemberRole {
    Voter => "voter",
    Learner => "learner",
    Joining => "joining",
    Leaving => "leaving",
});

/// The status of a shard replica.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReplicaStatus {
    /// The ID of the replica's node.
    pub node: u64,
    /// The index of the replica's last log entry.
    #[serde(default)]
    #[schema(required)]
    pub last_log_index: u64,
    /// The index of the last applied log entry.
    pub applied_index: u64,
    /// The number of entries by which this replica trails the most advanced one.
    pub lag: u64,
    /// The last log index included in the replica's snapshot.
    #[serde(default)]
    #[schema(required)]
    pub snapshot_index: u64,
    /// Whether the replica dropped a damaged last write after a crash, and has not yet made sure that it lacks
    /// nothing that it acknowledged.
    #[serde(default)]
    #[schema(required)]
    pub in_doubt: bool,
}

/// A set of shard snapshots for a backup, taken while no stock moved between the shards.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Cut)]
pub struct ConsistentCut {
    /// The shards that hold a lane of a product that is split across shards.
    pub shards: Vec<CutShardSnapshot>,
}

/// One shard's snapshot in a set that was taken together for a backup.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = CutShard)]
pub struct CutShardSnapshot {
    /// The shard number.
    pub id: u16,
    /// The name under which the shard's snapshot can be downloaded.
    pub capture: String,
}

/// The result of compacting the logs.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct Compaction {
    /// Whether every node has compacted its log. If not, remove the cause and repeat the request.
    pub done: bool,
    /// The result of each node.
    pub nodes: Vec<NodeCompaction>,
}

/// The result of compacting one node's log.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct NodeCompaction {
    /// The ID of the node.
    pub id: u64,
    /// Why the node did not finish. Null if it did.
    pub error: Option<String>,
}

/// The result of accepting the loss of writes that only absent voters may have.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct AcceptedLoss {
    /// The shards that were waiting for a voter.
    pub shards: Vec<ShardLoss>,
    /// The IDs of the connected nodes that did not answer in time. Shards may still wait because of them.
    pub not_answered: Vec<u64>,
}

/// A shard that was waiting for a voter.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct ShardLoss {
    /// The shard number.
    pub id: u16,
    /// The IDs of the nodes that it was waiting for.
    pub absent_voters: Vec<u64>,
    /// Whether the shard goes on without them. If not, too few of its voters are reachable.
    pub accepted: bool,
}

/// How the shards' log time compares with the nodes' clocks.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct LogTime {
    /// The shards whose leader answered.
    pub shards: Vec<ShardTime>,
    /// The IDs of the other shards.
    pub not_answered: Vec<u16>,
}

/// How one shard's log time compares with the nodes' clocks.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct ShardTime {
    /// The shard number.
    pub id: u16,
    /// By how many milliseconds log time is ahead of most nodes' clocks, or behind them if negative.
    pub offset_millis: i64,
    /// What advancing log time to those clocks does. Null unless it is at least a second behind.
    pub step: Option<TimeStep>,
}

/// The effects of moving a shard's log time forward.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct TimeStep {
    /// The number of holds that expire, and of payments that time out.
    pub ending_reservations: u64,
    /// The number of turns in queues, and of passes at gates, that end.
    pub ending_admissions: u64,
    /// Up to 100 groups whose sale, queue or draw opens, and gates that open.
    pub opening: Vec<String>,
    /// Up to 100 groups whose sale or draw closes.
    pub closing: Vec<String>,
}
