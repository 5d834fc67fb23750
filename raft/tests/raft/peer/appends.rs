//! Tests of append streams (pipelined `AppendEntries` requests) to one real follower.

use std::time::Duration;

use futures_util::stream::BoxStream;
use futures_util::{StreamExt, stream};
use openraft::BasicNode;
use openraft::errors::RPCError;
use openraft::network::{RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use raft::members::{Members, SharedMembership};
use raft::peer::{FrameKind, NetworkFactory};
use raft::types::RaftTypes;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use crate::peer::support::follower_fixture::{
    AppendInputStream, FOLLOWER, FollowerFixture, LEADER, append_request, entry, log_id, open_ended_stream,
    rpc_option, send_appends_and_collect, single_append_stream,
};
use crate::peer::support::request_handler::HOSTED_SHARD;
use crate::peer::support::state_machine::MemorySnapshot;
use crate::peer::support::{TEST_TIMEOUT, wait_until};

type AppendResponses<'a> = BoxStream<'a, Result<AppendResult<RaftTypes>, RPCError<RaftTypes>>>;

/// Returns a channel's sender, and a stream that yields the appends sent through it.
fn append_channel() -> (mpsc::UnboundedSender<AppendEntriesRequest<RaftTypes>>, AppendInputStream) {
    let (sender, mut receiver) = mpsc::unbounded_channel();
    (sender, stream::poll_fn(move |context| receiver.poll_recv(context)).boxed())
}

async fn next_response(responses: &mut AppendResponses<'_>) -> AppendResult<RaftTypes> {
    timeout(TEST_TIMEOUT, responses.next()).await.unwrap().unwrap().unwrap()
}

/// Drives the stream until the follower has received `count` appends in total, and asserts that it yields no
/// response meanwhile.
async fn wait_for_unanswered_appends(
    fixture: &FollowerFixture,
    responses: &mut AppendResponses<'_>,
    count: u64,
) {
    wait_until(&format!("{count} appends have arrived"), async || {
        assert!(futures_util::poll!(responses.next()).is_pending(), "nothing is durable yet");
        fixture.received_frame_count(FrameKind::Append) == count
    })
    .await;
}

#[tokio::test]
async fn appends_are_pipelined_up_to_limit_and_acknowledged_in_order() {
    let fixture = FollowerFixture::start().await;
    let mut network = fixture.raft_client().await;
    fixture.follower_node.storage.log.pause_flushes();
    let requests = open_ended_stream((0..100).map(|index| append_request(index..index + 1, 10)).collect());
    let mut responses = network.stream_append(requests, rpc_option()).await.unwrap();
    wait_for_unanswered_appends(&fixture, &mut responses, 64).await;
    assert!(timeout(Duration::from_millis(100), responses.next()).await.is_err());
    assert_eq!(fixture.received_frame_count(FrameKind::Append), 64, "at most 64 appends are in flight");
    fixture.follower_node.storage.log.resume_flushes();
    for index in 0..100 {
        assert_eq!(next_response(&mut responses).await, Ok(Some(log_id(index))));
    }
    let written: Vec<u64> =
        fixture.follower_node.storage.log.entries().iter().map(|entry| entry.log_id.index).collect();
    assert_eq!(written, (0..100).collect::<Vec<u64>>());
    drop(responses);
    fixture.stop().await;
}

/// Returns an append without entries that marks entry 0 as committed.
fn commit_only_append() -> AppendEntriesRequest<RaftTypes> {
    AppendEntriesRequest { leader_commit: Some(log_id(0)), ..append_request(1..1, 0) }
}

#[tokio::test]
async fn commit_index_is_sent_with_next_entries_or_after_delay() {
    let fixture = FollowerFixture::start().await;
    let mut network = fixture.raft_client().await;
    let (append_sender, input) = append_channel();
    let mut responses = network.stream_append(input, rpc_option()).await.unwrap();
    append_sender.send(append_request(0..1, 10)).unwrap();
    assert_eq!(next_response(&mut responses).await, Ok(Some(log_id(0))));
    append_sender.send(commit_only_append()).unwrap();
    let next = AppendEntriesRequest { leader_commit: Some(log_id(0)), ..append_request(1..2, 10) };
    append_sender.send(next).unwrap();
    assert_eq!(next_response(&mut responses).await, Ok(Some(log_id(1))));
    assert_eq!(fixture.received_frame_count(FrameKind::Append), 2);
    let last = AppendEntriesRequest { leader_commit: Some(log_id(1)), ..append_request(2..2, 0) };
    append_sender.send(last).unwrap();
    assert_eq!(next_response(&mut responses).await, Ok(Some(log_id(1))));
    assert_eq!(fixture.received_frame_count(FrameKind::Append), 3);
    drop(responses);
    fixture.stop().await;
}

#[tokio::test]
async fn commit_only_append_is_sent_after_previous_append_is_answered() {
    let fixture = FollowerFixture::start().await;
    let mut network = fixture.raft_client().await;
    let requests = open_ended_stream(vec![append_request(0..1, 10), commit_only_append()]);
    let mut responses = network.stream_append(requests, rpc_option()).await.unwrap();
    assert_eq!(next_response(&mut responses).await, Ok(Some(log_id(0))));
    let mut next = responses.next();
    wait_until("the commit-only append has arrived", async || {
        drop(futures_util::poll!(&mut next));
        fixture.received_frame_count(FrameKind::Append) == 2
    })
    .await;
    drop(responses);
    fixture.stop().await;
}

#[tokio::test]
async fn appends_to_follower_outside_quorum_are_delayed() {
    let fixture = FollowerFixture::start().await;
    // A leader sends promptly only to enough followers for a quorum, and the shard id determines which. For
    // `HOSTED_SHARD` it picks node 3, so it may delay appends to `FOLLOWER` (node 2).
    let members = [LEADER, FOLLOWER, FOLLOWER + 1].map(|node| (node, String::new()));
    let membership = SharedMembership::new(Members::from_config(members.into()));
    let mut network =
        NetworkFactory::<MemorySnapshot>::new(fixture.leader_peer_pool.clone(), HOSTED_SHARD, membership)
            .new_client(FOLLOWER, &BasicNode::default())
            .await;
    network.append_entries(append_request(0..1, 10), rpc_option()).await.unwrap().unwrap();
    let started_at = Instant::now();
    let already_committed =
        AppendEntriesRequest { leader_commit: Some(log_id(1)), ..append_request(1..2, 10) };
    let mut responses = network
        .stream_append(open_ended_stream(vec![already_committed, append_request(2..3, 10)]), rpc_option())
        .await
        .unwrap();
    for index in 1..3 {
        assert_eq!(next_response(&mut responses).await, Ok(Some(log_id(index))));
    }
    assert!(
        started_at.elapsed() >= Duration::from_millis(5),
        "the second append was not delayed: {:?}",
        started_at.elapsed()
    );
    drop(responses);
    fixture.stop().await;
}

#[tokio::test]
async fn appends_after_a_conflict_are_refused_until_a_new_stream_opens() {
    let fixture = FollowerFixture::start().await;
    let mut network = fixture.raft_client().await;
    fixture.follower_node.storage.log.pause_flushes();
    let valid_append = append_request(0..1, 10);
    let conflicting = append_request(50..51, 10);
    let requests = open_ended_stream(vec![
        valid_append,
        conflicting,
        append_request(51..52, 10),
        append_request(52..53, 10),
    ]);
    let mut responses = network.stream_append(requests, rpc_option()).await.unwrap();
    wait_for_unanswered_appends(&fixture, &mut responses, 4).await;
    fixture.follower_node.storage.log.resume_flushes();
    assert_eq!(next_response(&mut responses).await, Ok(Some(log_id(0))));
    let conflict = next_response(&mut responses).await;
    assert_eq!(conflict, Err(AppendError::Conflict { log_id: log_id(49), hint: None }));
    assert!(responses.next().await.is_none(), "the stream has ended");
    drop(responses);
    wait_until("both later appends are refused", async || {
        fixture.leader_peer_pool.counters().refusals() == 2
    })
    .await;

    assert_eq!(
        send_appends_and_collect(&mut network, single_append_stream(append_request(1..3, 10))).await,
        [Ok(Some(log_id(2)))]
    );
    fixture.stop().await;
}

#[tokio::test]
async fn dropped_stream_does_not_affect_next_stream() {
    let fixture = FollowerFixture::start().await;
    let mut network = fixture.raft_client().await;
    fixture.follower_node.storage.log.pause_flushes();
    let mut dropped_responses =
        network.stream_append(open_ended_stream(vec![append_request(0..1, 10)]), rpc_option()).await.unwrap();
    wait_for_unanswered_appends(&fixture, &mut dropped_responses, 1).await;
    drop(dropped_responses);
    let mut responses =
        network.stream_append(open_ended_stream(vec![append_request(1..2, 10)]), rpc_option()).await.unwrap();
    wait_for_unanswered_appends(&fixture, &mut responses, 2).await;
    fixture.follower_node.storage.log.resume_flushes();
    assert_eq!(next_response(&mut responses).await, Ok(Some(log_id(1))));
    drop(responses);
    fixture.stop().await;
}

#[tokio::test]
async fn oversized_append_is_trimmed() {
    let fixture = FollowerFixture::start().await;
    let mut network = fixture.raft_client().await;
    let large_appends = open_ended_stream(vec![append_request(0..4, 3 << 20), append_request(4..5, 10)]);
    let responses = send_appends_and_collect(&mut network, large_appends).await;
    assert_eq!(responses, [Ok(Some(log_id(1)))], "appends after the trimmed one are not sent");
    let rest = network.append_entries(append_request(2..4, 3 << 20), rpc_option()).await.unwrap();
    assert_eq!(rest, Ok(Some(log_id(3))));
    let partial = network.append_entries(append_request(4..8, 3 << 20), rpc_option()).await.unwrap();
    assert_eq!(partial, Ok(Some(log_id(5))));
    assert!(
        fixture
            .follower_node
            .storage
            .log
            .entries()
            .iter()
            .all(|stored| *stored == entry(stored.log_id.index, 3 << 20))
    );

    let error = network.append_entries(append_request(6..7, 9 << 20), rpc_option()).await.unwrap_err();
    assert!(
        matches!(&error, RPCError::Unreachable(cause) if cause.to_string().contains("frame limit")),
        "{error}"
    );
    fixture.stop().await;
}
