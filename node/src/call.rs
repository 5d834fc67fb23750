//! Identifiers of the peer RPCs that are not part of the Raft protocol.
//!
//! Log time is the clock that a shard's leader writes into its log. A state machine version is a version of the state
//! machine's logic. A journal is the files that hold a shard's events, and a draw is a lottery.

use raft::peer::CallKind;

/// Forwards a batch of requests, with their trace contexts, to a shard's leader.
pub const FORWARD: CallKind = CallKind(1);
/// Fetches a leader's term, current log time and key-hashing secret.
pub const LEADER_INFO: CallKind = CallKind(2);
/// Fetches the node's wall clock and its estimate of log time.
pub const NODE_TIME: CallKind = CallKind(3);
/// Fetches the status report of the node's replica of a shard.
pub const REPLICA_REPORT: CallKind = CallKind(4);
/// Fetches the next page of a report's audit results.
pub const REPLICA_REPORT_PAGE: CallKind = CallKind(5);
/// Fetches the replica's state hashes at the given log indexes.
pub const STATE_HASHES: CallKind = CallKind(6);
/// Checks whether the node can accept a leadership transfer: it has disk space and is not shutting down.
pub const CAN_LEAD: CallKind = CallKind(7);
/// Fetches the newest state machine version that the node supports. Not specific to a shard.
pub const STATE_MACHINE_VERSION: CallKind = CallKind(8);
/// Fetches from a shard's leader the highest log index that the caller has acknowledged to it.
pub const MATCH_INDEX: CallKind = CallKind(9);
/// Fetches events from the replica's journal, or the ranges of events that the journal lacks.
pub const JOURNAL: CallKind = CallKind(10);
/// Stores, fetches or lists the replica's archive files.
pub const ARCHIVE: CallKind = CallKind(11);
/// Checks whether the node is short of memory. Not specific to a shard.
pub const MEMORY_SHORTAGE: CallKind = CallKind(12);
/// Fetches the errors from delivering events to webhooks and sinks, for the shards that the node leads.
pub const DELIVERY_STATUS: CallKind = CallKind(13);
/// Fetches the counters of the node's reservation and purchase requests. Not specific to a shard.
pub const ATTEMPT_COUNTS: CallKind = CallKind(14);
/// Fetches the node's status and the memberships of its Raft groups. Not specific to a shard.
pub const NODE_STATUS: CallKind = CallKind(16);
/// Requests the next step of a node replacement from a shard's leader.
pub const REPLACEMENT_STEP: CallKind = CallKind(17);
/// Sends the node replacement history, including retired ids. Not specific to a shard.
pub const REPLACEMENT_HISTORY: CallKind = CallKind(18);
/// Long-polls for changes to a shard's cached products after a given log index.
pub const CACHE_CHANGES: CallKind = CallKind(26);
/// Sends a batch of queries that the replica answers without a leadership check.
pub const LOCAL_QUERIES: CallKind = CallKind(27);
/// Fetches a page of the state of the replica's queues (waiting rooms), draws and waitlists.
pub const WAITING_LIST_VIEWS: CallKind = CallKind(28);
/// Fetches a chunk of a draw's proof.
pub const DRAW_PROOF: CallKind = CallKind(29);
/// Long-polls for changes to the leaders and members of the node's Raft groups, or to the cluster's list of
/// nodes. Not specific to a shard.
pub const POLL_CLUSTER_VIEW: CallKind = CallKind(19);
/// Fetches the committed membership from a shard's leader, after a leadership check.
pub const CONFIRMED_MEMBERS: CallKind = CallKind(20);
/// Fetches the node's addresses, zone, role and view of the cluster, to plan a cluster change (such as adding
/// or removing a node). Not specific to a shard.
pub const NODE_PLACEMENT_INFO: CallKind = CallKind(22);
/// Asks a shard's leader to take the next step in moving its replicas, for the cluster change in progress.
pub const ADVANCE_REPLICA_MOVE: CallKind = CallKind(23);
/// Asks the leader of shard 0 how far each shard has got in the cluster change in progress.
pub const REPLICA_MOVE_PROGRESS: CallKind = CallKind(24);
/// For a product whose stock is split over shards (lanes): requests more units from its coordinator, or
/// confirmation that every lane is sold out.
pub const REQUEST_LANE_STOCK: CallKind = CallKind(38);
/// Reads lists, events, archived orders or a backup's files from a node that holds the shard.
pub const REMOTE_READ: CallKind = CallKind(30);
