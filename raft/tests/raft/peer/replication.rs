//! Tests this crate's implementation of openraft's network traits. Each test acts as the leader of one real
//! follower.

use std::future::pending;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use openraft::BasicNode;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError};
use openraft::network::{RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, TransferLeaderError, TransferLeaderRequest, VoteRequest,
};
use openraft::storage::Snapshot;
use raft::peer::{FrameKind, RaftClient, SnapshotSource};
use raft::types::{SnapshotMeta, Vote};
use tokio::time::Instant;

use crate::peer::support::follower_fixture::{
    FOLLOWER, FollowerFixture, LEADER, TERM, append_request, leader_vote, log_id, rpc_option,
    send_appends_and_collect, single_append_stream,
};
use crate::peer::support::node::{TestNode, network_factory};
use crate::peer::support::request_handler::HOSTED_SHARD;
use crate::peer::support::state_machine::MemorySnapshot;
use crate::peer::support::wait_until;

#[tokio::test]
async fn raft_rpcs_return_openraft_responses() {
    let fixture = FollowerFixture::start().await;
    let mut network = fixture.raft_client().await;
    network.append_entries(append_request(0..3, 10), rpc_option()).await.unwrap().unwrap();
    let mut heartbeat_client = network_factory(&fixture.leader_peer_pool)
        .new_heartbeat_client(FOLLOWER, &BasicNode::default())
        .await;
    let heartbeat = single_append_stream(AppendEntriesRequest {
        prev_log_id: Some(log_id(2)),
        ..append_request(0..0, 0)
    });
    assert_eq!(send_appends_and_collect(&mut heartbeat_client, heartbeat).await, [Ok(Some(log_id(2)))]);
    assert_eq!(
        (fixture.received_frame_count(FrameKind::Heartbeat), fixture.received_frame_count(FrameKind::Append)),
        (1, 1)
    );
    let conflicting = AppendEntriesRequest { prev_log_id: Some(log_id(9)), ..append_request(0..0, 0) };
    assert_eq!(
        network.append_entries(conflicting, rpc_option()).await.unwrap(),
        Err(AppendError::Conflict { log_id: log_id(9), hint: None })
    );
    let stale = AppendEntriesRequest { vote: leader_vote(TERM - 1), ..append_request(0..0, 0) };
    assert_eq!(
        network.append_entries(stale, rpc_option()).await.unwrap(),
        Err(AppendError::HigherVote(leader_vote(TERM)))
    );

    let lagging = VoteRequest::new(Vote::new(TERM + 1, LEADER), Some(log_id(0)));
    let refused = network.pre_vote(lagging, rpc_option()).await.unwrap();
    assert!(!refused.vote_granted);
    assert_eq!((refused.vote, refused.last_log_id), (leader_vote(TERM), Some(log_id(2))));

    let unflushed = TransferLeaderRequest::new(leader_vote(TERM), FOLLOWER, Some(log_id(70)));
    let response = network.transfer_leader(unflushed, rpc_option()).await.unwrap();
    let expected = TransferLeaderError::LogNotFlushed { expected: Some(log_id(70)), actual: Some(log_id(2)) };
    assert_eq!(response, Err(expected));
    let outdated = TransferLeaderRequest::new(leader_vote(TERM - 1), FOLLOWER, None);
    let response = network.transfer_leader(outdated, rpc_option()).await.unwrap();
    let expected =
        TransferLeaderError::VoteChanged { expected: leader_vote(TERM - 1), actual: leader_vote(TERM) };
    assert_eq!(response, Err(expected));

    let mut request = VoteRequest::new(Vote::new(TERM + 1, LEADER), Some(log_id(2)));
    request.leadership_transfer_from = Some(leader_vote(TERM));
    let granted = network.vote(request, rpc_option()).await.unwrap();
    assert!(granted.vote_granted);
    assert_eq!(granted.vote, Vote::new(TERM + 1, LEADER));
    fixture.stop().await;
}

#[tokio::test]
async fn unhosted_shard_is_unreachable() {
    let fixture = FollowerFixture::start().await;
    let mut network: RaftClient<MemorySnapshot> = fixture.raft_client_for_shard(HOSTED_SHARD + 1).await;
    let error = network.append_entries(append_request(0..1, 1), rpc_option()).await.unwrap_err();
    assert!(
        matches!(&error, RPCError::Unreachable(cause) if cause.to_string().contains("does not host")),
        "{error}"
    );
    let request = VoteRequest::new(Vote::new(TERM, LEADER), None);
    assert!(matches!(network.vote(request, rpc_option()).await, Err(RPCError::Unreachable(_))));
    fixture.stop().await;
}

#[tokio::test]
async fn append_on_behalf_of_another_node_is_rejected() {
    let fixture = FollowerFixture::start().await;
    let mut network = fixture.raft_client().await;
    let forged = AppendEntriesRequest { vote: Vote::new_committed(TERM, 3), ..append_request(0..1, 1) };
    let error = network.append_entries(forged, rpc_option()).await.unwrap_err();
    assert!(matches!(error, RPCError::Network(_)), "the connection is closed: {error}");
    wait_until("the malformed frame is counted", async || {
        fixture.follower_node.server.counters().protocol_violations() == 1
    })
    .await;
    assert!(fixture.follower_node.storage.log.entries().is_empty());
    fixture.stop().await;
}

#[tokio::test]
async fn append_stream_waits_for_node_that_is_down() {
    let FollowerFixture { follower_node, leader_peer_pool, .. } = FollowerFixture::start().await;
    let address = follower_node.server.address().to_string();
    let persistent_state = follower_node.stop().await;
    let mut network = network_factory(&leader_peer_pool).new_client(FOLLOWER, &BasicNode::default()).await;
    let started_at = Instant::now();
    for _ in 0..4 {
        let opened = network.stream_append(single_append_stream(append_request(0..1, 1)), rpc_option()).await;
        assert!(matches!(opened.err(), Some(RPCError::Unreachable(_))));
    }
    let elapsed = started_at.elapsed();
    assert!(elapsed >= Duration::from_millis(300), "opening four streams took {elapsed:?}");
    let vote = network.vote(VoteRequest::new(Vote::new(TERM, LEADER), None), rpc_option()).now_or_never();
    assert!(matches!(vote, Some(Err(RPCError::Unreachable(_)))), "other requests fail immediately");

    let node = TestNode::start(FOLLOWER, &address, persistent_state, &[].into()).await;
    let mut attempts = 0;
    wait_until("appends succeed again", async || {
        attempts += 1;
        network.stream_append(single_append_stream(append_request(0..1, 1)), rpc_option()).await.is_ok()
    })
    .await;
    // Each attempt waits for up to 100 ms. Count attempts instead of elapsed time, so that a pause of this
    // process cannot fail the test.
    assert!(attempts <= 5, "reconnected after {attempts} attempts");
    leader_peer_pool.shutdown().await;
    node.stop().await;
}

/// A snapshot for which every read after the first chunk hangs.
struct StalledSnapshot;

impl SnapshotSource for StalledSnapshot {
    async fn read_at(&self, offset: u64, bytes_max: usize) -> io::Result<Bytes> {
        match offset {
            0 => Ok(Bytes::from(vec![0; bytes_max])),
            _ => pending().await,
        }
    }
}

struct UnreadableSnapshot;

impl SnapshotSource for UnreadableSnapshot {
    async fn read_at(&self, _offset: u64, _bytes_max: usize) -> io::Result<Bytes> {
        Err(io::Error::other("injected read error"))
    }
}

fn snapshot_meta() -> SnapshotMeta {
    SnapshotMeta { last_log_id: Some(log_id(7)), ..SnapshotMeta::default() }
}

#[tokio::test]
async fn cancelled_snapshot_is_discarded_by_receiver() {
    let fixture = FollowerFixture::start().await;
    let mut network: RaftClient<StalledSnapshot> = fixture.raft_client_for_shard(HOSTED_SHARD).await;
    let (cancel, cancelled) = tokio::sync::oneshot::channel::<()>();
    let cancelled = async {
        cancelled.await.unwrap();
        ReplicationClosed::new("cancelled by the test")
    };
    let sending = network.full_snapshot(
        leader_vote(TERM),
        Snapshot { meta: snapshot_meta(), snapshot: StalledSnapshot },
        cancelled,
        rpc_option(),
    );
    let cancelling = async {
        wait_until("the first chunk has arrived", async || {
            fixture.received_frame_count(FrameKind::SnapshotChunk) == 1
        })
        .await;
        assert_eq!(fixture.follower_node.handler.snapshot_transfer_count(), 1);
        cancel.send(()).unwrap();
    };
    let (sent, ()) = tokio::join!(sending, cancelling);
    assert!(matches!(sent, Err(StreamingError::Closed(_))), "{sent:?}");
    wait_until("the receiver discards the transfer", async || {
        fixture.follower_node.handler.snapshot_transfer_count() == 0
    })
    .await;
    assert_eq!(fixture.follower_node.storage.state_machine.snapshots_installed(), 0);
    fixture.stop().await;
}

#[tokio::test]
async fn unreadable_snapshot_is_retryable_and_is_discarded() {
    let fixture = FollowerFixture::start().await;
    let mut network: RaftClient<UnreadableSnapshot> = fixture.raft_client_for_shard(HOSTED_SHARD).await;
    let snapshot = Snapshot { meta: snapshot_meta(), snapshot: UnreadableSnapshot };
    let sent = network.full_snapshot(leader_vote(TERM), snapshot, pending(), rpc_option()).await;
    assert!(matches!(sent, Err(StreamingError::Unreachable(_))), "{sent:?}");
    wait_until("the receiver discards the transfer", async || {
        fixture.follower_node.handler.snapshot_transfer_count() == 0
    })
    .await;
    fixture.stop().await;
}

#[tokio::test]
async fn snapshot_is_installed_unless_leader_is_stale() {
    let fixture = FollowerFixture::start().await;
    let mut network = fixture.raft_client().await;
    // One length-prefixed payload of 300,000 bytes, in the test state machine's snapshot format.
    let bytes = [&300_000_u32.to_be_bytes()[..], &[7; 300_000]].concat();
    let snapshot =
        || Snapshot { meta: snapshot_meta(), snapshot: MemorySnapshot(Bytes::from(bytes.clone())) };
    let installed =
        network.full_snapshot(leader_vote(TERM), snapshot(), pending(), rpc_option()).await.unwrap();
    assert_eq!(installed.vote, leader_vote(TERM));
    assert!(
        fixture.received_frame_count(FrameKind::SnapshotChunk) >= 7,
        "chunks start at 4 KiB and at most double"
    );
    wait_until("the snapshot is installed", async || {
        fixture.follower_node.storage.state_machine.payloads() == [Bytes::from(vec![7; 300_000])]
    })
    .await;

    let newer = AppendEntriesRequest { vote: leader_vote(TERM + 4), ..append_request(0..0, 0) };
    network.append_entries(newer, rpc_option()).await.unwrap().unwrap();
    let outdated =
        network.full_snapshot(leader_vote(TERM), snapshot(), pending(), rpc_option()).await.unwrap();
    assert_eq!(outdated.vote, leader_vote(TERM + 4));
    assert_eq!(fixture.follower_node.storage.state_machine.snapshots_installed(), 1);
    fixture.stop().await;
}
