//! The openraft network implementation against one real follower, with the test acting as the leader.

use std::future::pending;
use std::io;
use std::time::Duration;

use crate::support::handler::SHARD;
use crate::support::machine::MemorySnapshot;
use crate::support::node::Node;
use crate::support::pair::{FOLLOWER, LEADER, Pair, TERM, append, log_id, option, vote};
use crate::support::until;
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use openraft::BasicNode;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError};
use openraft::network::{RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, TransferLeaderError, TransferLeaderRequest, VoteRequest,
};
use openraft::storage::Snapshot;
use raft::members::Roster;
use raft::peer::{Kind, Network, Networks, SnapshotSource};
use raft::types::{SnapshotMeta, Vote};
use tokio::time::Instant;

#[tokio::test]
async fn votes_heartbeats_and_transfers_are_answered_as_openraft_answers_them() {
    let pair = Pair::start().await;
    let mut network = pair.network().await;
    network.append_entries(append(0..3, 10), option()).await.unwrap();
    let mut heartbeats = Networks::<MemorySnapshot>::new(pair.peers.clone(), SHARD, Roster::default())
        .new_heartbeat_client(FOLLOWER, &BasicNode::default())
        .await;
    let beat = stream::iter([AppendEntriesRequest { prev_log_id: Some(log_id(2)), ..append(0..0, 0) }]);
    let answers: Vec<_> = heartbeats.stream_append(beat, option()).await.unwrap().collect().await;
    assert_eq!(answers[0].as_ref().unwrap(), &Ok(Some(log_id(2))));
    assert_eq!((pair.received(Kind::Heartbeat), pair.received(Kind::Append)), (1, 1));
    let conflicting = AppendEntriesRequest { prev_log_id: Some(log_id(9)), ..append(0..0, 0) };
    assert_eq!(network.append_entries(conflicting, option()).await.unwrap(), AppendEntriesResponse::Conflict);
    let stale = AppendEntriesRequest { vote: vote(TERM - 1), ..append(0..0, 0) };
    assert_eq!(
        network.append_entries(stale, option()).await.unwrap(),
        AppendEntriesResponse::HigherVote(vote(TERM))
    );

    let behind = VoteRequest::new(Vote::new(TERM + 1, LEADER), Some(log_id(0)));
    let refused = network.pre_vote(behind, option()).await.unwrap();
    assert!(!refused.vote_granted);
    assert_eq!((refused.vote, refused.last_log_id), (vote(TERM), Some(log_id(2))));

    let unflushed = TransferLeaderRequest::new(vote(TERM), FOLLOWER, Some(log_id(70)));
    let answer = network.transfer_leader(unflushed, option()).await.unwrap();
    let expected = TransferLeaderError::LogNotFlushed { expected: Some(log_id(70)), actual: Some(log_id(2)) };
    assert_eq!(answer, Err(expected));
    let outdated = TransferLeaderRequest::new(vote(TERM - 1), FOLLOWER, None);
    let answer = network.transfer_leader(outdated, option()).await.unwrap();
    let expected = TransferLeaderError::VoteChanged { expected: vote(TERM - 1), actual: vote(TERM) };
    assert_eq!(answer, Err(expected));

    let mut request = VoteRequest::new(Vote::new(TERM + 1, LEADER), Some(log_id(2)));
    request.leadership_transfer = true;
    let granted = network.vote(request, option()).await.unwrap();
    assert!(granted.vote_granted);
    assert_eq!(granted.vote, Vote::new(TERM + 1, LEADER));
    pair.stop().await;
}

#[tokio::test]
async fn a_shard_that_is_not_hosted_is_unreachable() {
    let pair = Pair::start().await;
    let mut network: Network<MemorySnapshot> = pair.network_of(SHARD + 1).await;
    let error = network.append_entries(append(0..1, 1), option()).await.unwrap_err();
    assert!(
        matches!(&error, RPCError::Unreachable(why) if why.to_string().contains("does not host")),
        "{error}"
    );
    let request = VoteRequest::new(Vote::new(TERM, LEADER), None);
    assert!(matches!(network.vote(request, option()).await, Err(RPCError::Unreachable(_))));
    pair.stop().await;
}

#[tokio::test]
async fn a_node_speaks_for_itself_only() {
    let pair = Pair::start().await;
    let mut network = pair.network().await;
    let forged = AppendEntriesRequest { vote: Vote::new_committed(TERM, 3), ..append(0..1, 1) };
    let error = network.append_entries(forged, option()).await.unwrap_err();
    assert!(matches!(error, RPCError::Network(_)), "the connection is closed: {error}");
    until("the malformed frame is counted", async || pair.node.server.counters().malformed() == 1).await;
    assert!(pair.node.disk.log.entries().is_empty());
    pair.stop().await;
}

#[tokio::test]
async fn a_node_that_is_down_is_not_asked_again_at_once_and_is_found_when_it_is_back() {
    let Pair { node, peers } = Pair::start().await;
    let address = node.server.address().to_string();
    let disk = node.stop().await;
    let mut network = Networks::<MemorySnapshot>::new(peers.clone(), SHARD, Roster::default())
        .new_client(FOLLOWER, &BasicNode::default())
        .await;
    let began = Instant::now();
    for _ in 0..4 {
        // openraft retries as soon as this returns.
        let opened = network.stream_append(stream::iter([append(0..1, 1)]), option()).await;
        assert!(matches!(opened.err(), Some(RPCError::Unreachable(_))));
    }
    let took = began.elapsed();
    assert!(
        took >= Duration::from_millis(300) && took < Duration::from_secs(2),
        "four attempts took {took:?}"
    );
    let vote = network.vote(VoteRequest::new(Vote::new(TERM, LEADER), None), option()).await;
    assert!(matches!(vote, Err(RPCError::Unreachable(_))), "other requests fail immediately");
    assert!(began.elapsed() < took + Duration::from_millis(50));

    let node = Node::start(FOLLOWER, &address, disk, &[].into()).await;
    let back = Instant::now();
    until("appends succeed again", async || {
        network.stream_append(stream::iter([append(0..1, 1)]), option()).await.is_ok()
    })
    .await;
    assert!(back.elapsed() < Duration::from_millis(500), "reconnected after {:?}", back.elapsed());
    peers.shutdown().await;
    node.stop().await;
}

/// A snapshot whose second chunk never finishes reading.
struct Stuck;

impl SnapshotSource for Stuck {
    async fn read_at(&self, offset: u64, bytes_max: usize) -> io::Result<Bytes> {
        match offset {
            0 => Ok(Bytes::from(vec![0; bytes_max])),
            _ => pending().await,
        }
    }
}

/// A snapshot that cannot be read.
struct Damaged;

impl SnapshotSource for Damaged {
    async fn read_at(&self, _offset: u64, _bytes_max: usize) -> io::Result<Bytes> {
        Err(io::Error::other("injected read error"))
    }
}

fn meta() -> SnapshotMeta {
    SnapshotMeta { last_log_id: Some(log_id(7)), ..SnapshotMeta::default() }
}

#[tokio::test]
async fn a_snapshot_that_is_cancelled_is_forgotten_there() {
    let pair = Pair::start().await;
    let mut network: Network<Stuck> = pair.network_of(SHARD).await;
    let (cancel, cancelled) = tokio::sync::oneshot::channel::<()>();
    let cancelled = async {
        cancelled.await.unwrap();
        ReplicationClosed::new("cancelled by the test")
    };
    let sending =
        network.full_snapshot(vote(TERM), Snapshot { meta: meta(), snapshot: Stuck }, cancelled, option());
    let cancelling = async {
        until("the first chunk has arrived", async || pair.received(Kind::SnapshotChunk) == 1).await;
        assert_eq!(pair.node.handler.receiving(), 1);
        cancel.send(()).unwrap();
    };
    let (sent, ()) = tokio::join!(sending, cancelling);
    assert!(matches!(sent, Err(StreamingError::Closed(_))), "{sent:?}");
    until("the receiver discards the transfer", async || pair.node.handler.receiving() == 0).await;
    assert_eq!(pair.node.disk.machine.installed(), 0);
    pair.stop().await;
}

#[tokio::test]
async fn a_snapshot_that_cannot_be_read_is_a_storage_error_and_is_forgotten_there() {
    let pair = Pair::start().await;
    let mut network: Network<Damaged> = pair.network_of(SHARD).await;
    let snapshot = Snapshot { meta: meta(), snapshot: Damaged };
    let sent = network.full_snapshot(vote(TERM), snapshot, pending(), option()).await;
    assert!(matches!(sent, Err(StreamingError::StorageError(_))), "{sent:?}");
    until("the receiver discards the transfer", async || pair.node.handler.receiving() == 0).await;
    pair.stop().await;
}

#[tokio::test]
async fn a_snapshot_is_installed_unless_its_leader_is_outdated() {
    let pair = Pair::start().await;
    let mut network = pair.network().await;
    // One length-prefixed payload of 300,000 bytes, in the test state machine's snapshot format.
    let bytes = [&300_000_u32.to_be_bytes()[..], &[7; 300_000]].concat();
    let snapshot = || Snapshot { meta: meta(), snapshot: MemorySnapshot(Bytes::from(bytes.clone())) };
    let installed = network.full_snapshot(vote(TERM), snapshot(), pending(), option()).await.unwrap();
    assert_eq!(installed.vote, vote(TERM));
    assert_eq!(pair.received(Kind::SnapshotChunk), 2);
    until("the snapshot is installed", async || {
        pair.node.disk.machine.payloads() == [Bytes::from(vec![7; 300_000])]
    })
    .await;

    let newer = AppendEntriesRequest { vote: vote(TERM + 4), ..append(0..0, 0) };
    network.append_entries(newer, option()).await.unwrap();
    let outdated = network.full_snapshot(vote(TERM), snapshot(), pending(), option()).await.unwrap();
    assert_eq!(outdated.vote, vote(TERM + 4));
    assert_eq!(pair.node.disk.machine.installed(), 1);
    pair.stop().await;
}
