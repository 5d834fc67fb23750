//! Sends a follower the instance ids (data directory ids) of a membership's voters, before the membership.
//!
//! A node otherwise registers a peer's instance id at their first connection. A follower that was down while
//! a voter was added could then register a directory that the voter created after losing its data. It would
//! count that voter's vote, and could become the leader without the acknowledged writes.
//!
//! The leader that adds a voter has connected to it. Every other node receives the membership from a leader,
//! and therefore the ids too. The exceptions are a restored node, which gets its membership from the restore,
//! and a node that received it under release 0.1.0. For those, each replication stream also starts with the
//! ids of the current voters. If the leader learns an id or a conflict later, the stream sends it before the
//! next log entry.

use std::sync::{Arc, Mutex};

use openraft::EntryPayload;
use primitives::codec;
use tokio::time::Instant;

use super::connection::{OutgoingRequest, PeerConnection, encode_call_body};
use crate::blocking::lock;
use crate::peer::{CallKind, Error, FrameKind, InstanceIds, Options};
use crate::types::{Entry, NodeId};

/// The instance ids that the follower has answered on one connection. Most shards have the same voters, so
/// this record saves a call per shard.
pub(super) type SentInstanceIds = Mutex<InstanceIds>;

/// Returns the voters of every membership in `entries`.
pub(super) fn voters_in_entries(entries: &[Entry]) -> Vec<NodeId> {
    let memberships = entries.iter().filter_map(|entry| match &entry.payload {
        EntryPayload::Membership(membership) => Some(membership),
        _ => None,
    });
    memberships.flat_map(|membership| membership.voter_ids()).collect()
}

/// Sends the instance ids of `voters`, and waits until the follower has stored them. It also sends those of the nodes
/// that have rejoined, so that no later leader takes a retired directory for a learner.
pub(super) async fn send_voter_instances(
    connection: &Arc<PeerConnection>,
    options: &Options,
    voters: &[NodeId],
) -> Result<(), Error> {
    let mut instance_ids = options.peer_registry.instance_ids(voters);
    instance_ids.extend(options.peer_registry.rejoined_instance_ids());
    instance_ids.remove(&connection.node);
    instance_ids.retain(|node, id| lock(&connection.sent_instance_ids).get(node) != Some(id));
    if instance_ids.is_empty() {
        return Ok(());
    }
    let body = encode_call_body(CallKind::VOTER_INSTANCES, codec::encode(&instance_ids).into());
    let deadline = Instant::now() + options.append_timeout;
    let mut sent =
        connection.send(OutgoingRequest { kind: FrameKind::Call, shard: 0, body, deadline }).await?;
    sent.wait_through_backlog(Instant::now(), options.append_timeout).await?;
    lock(&connection.sent_instance_ids).extend(instance_ids);
    Ok(())
}
