//! Identifiers of the peer RPCs that are not part of the Raft protocol. Below, "the node" and "the replica"
//! mean the receiver of the call.

use raft::peer::CallKind;

/// Forwards a batch of requests, with their trace contexts, to a shard's leader.
pub const FORWARD_REQUESTS: CallKind = CallKind(1);
/// Fetches a leader's term, its shard's current time and the secret for hashing idempotency keys.
pub const LEADER_INFO: CallKind = CallKind(2);
/// Fetches the node's wall clock, and its estimate of the clock with which the leader timestamps log entries.
pub const NODE_TIME: CallKind = CallKind(3);
/// Fetches a report on the status of the replica.
pub const REPLICA_REPORT: CallKind = CallKind(4);
/// Fetches the next page of a replica report that did not fit in the response to [`REPLICA_REPORT`].
pub const REPLICA_REPORT_PAGE: CallKind = CallKind(5);
/// Fetches the replica's state hashes at the given log indexes.
pub const STATE_HASHES: CallKind = CallKind(6);
/// Checks whether the node can accept a leadership transfer: it has disk space and is not shutting down.
pub const CAN_LEAD: CallKind = CallKind(7);
/// Fetches the newest version of the state machine's logic that the node supports. Not specific to a shard.
pub const STATE_MACHINE_VERSION: CallKind = CallKind(8);
/// Asks a shard's leader for the highest log index that the calling follower has acknowledged.
pub const MATCH_INDEX: CallKind = CallKind(9);
/// Fetches events from the replica's journal, or the ranges of events that it lacks.
pub const EVENT_JOURNAL: CallKind = CallKind(10);
/// Stores, fetches or lists the replica's archive files, which hold old orders.
pub const ORDER_ARCHIVE: CallKind = CallKind(11);
/// Checks whether the node is short of memory, and how much room it has. Not specific to a shard.
pub const MEMORY_SHORTAGE: CallKind = CallKind(12);
/// Fetches the errors from delivering events to webhooks, Kafka and PostgreSQL, for the shards the node
/// leads.
pub const DELIVERY_STATUS: CallKind = CallKind(13);
/// Fetches the counters of the node's reservation and purchase requests. Not specific to a shard.
pub const RESERVATION_ATTEMPT_COUNTS: CallKind = CallKind(14);
/// Fetches the node's status and the memberships of its Raft groups. Not specific to a shard.
pub const NODE_STATUS: CallKind = CallKind(16);
/// Asks a shard's leader to take the next step in replacing one node with another.
pub const REPLACEMENT_STEP: CallKind = CallKind(17);
/// Sends the history of node replacements, including the ids of replaced nodes. Not specific to a shard.
pub const REPLACEMENT_HISTORY: CallKind = CallKind(18);
/// Long-polls for changes to a shard's products after a given log index, to update the caller's cache.
pub const POLL_PRODUCT_CHANGES: CallKind = CallKind(26);
/// Sends a batch of queries that the replica answers without a leadership check.
pub const LOCAL_QUERIES: CallKind = CallKind(27);
/// Fetches a page of the state of the replica's waiting rooms, draws and waitlists.
pub const ACCESS_VIEWS: CallKind = CallKind(28);
/// Fetches a chunk of the document with which anyone can verify a draw.
pub const DRAW_PROOF: CallKind = CallKind(29);
/// Long-polls for changes to the leaders and members of the node's Raft groups, or to the cluster's list of
/// nodes. Not specific to a shard.
pub const POLL_CLUSTER_VIEW: CallKind = CallKind(19);
/// Fetches the committed membership from a shard's leader, after a leadership check.
pub const CONFIRMED_MEMBERS: CallKind = CallKind(20);
/// Fetches the node's addresses, zone, role and view of the cluster, to plan a cluster change (such as adding
/// or removing a node). Not specific to a shard.
pub const NODE_REPORT: CallKind = CallKind(22);
/// Asks a shard's leader to take the next step in moving its replicas to other nodes during a cluster change.
pub const ADVANCE_REPLICA_MOVE: CallKind = CallKind(23);
/// Asks the leader of shard 0, which coordinates cluster changes, for each shard's progress in moving
/// replicas.
pub const REPLICA_MOVE_PROGRESS: CallKind = CallKind(24);
/// Requests more units for a stock lane from the node that distributes that product's stock. The response may
/// instead confirm that every lane is sold out.
pub const REQUEST_LANE_STOCK: CallKind = CallKind(38);
/// Reads reservations, orders, events or backup files from a node that has a replica of the shard.
pub const REMOTE_READ: CallKind = CallKind(30);
/// Asks a shard's leader to confirm the refusals that the calling follower has drafted.
pub const REFUSAL_ROUND: CallKind = CallKind(40);
/// Asks a follower to refuse those of a batch of attempts that it can. It executes none of them.
pub const REFUSE: CallKind = CallKind(41);
/// Checks whether the node, too, hears nothing from the given leader. Not specific to a shard.
pub const IS_LEADER_SILENT: CallKind = CallKind(42);
