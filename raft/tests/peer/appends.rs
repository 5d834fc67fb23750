//! Append streams to one real follower.

use std::time::Duration;

use crate::support::handler::SHARD;
use crate::support::machine::MemorySnapshot;
use crate::support::pair::{FOLLOWER, LEADER, Pair, append, appends, entry, log_id, option};
use crate::support::{PATIENCE, until};
use futures_util::{StreamExt, stream};
use openraft::BasicNode;
use openraft::errors::RPCError;
use openraft::network::{RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, StreamAppendError};
use raft::members::{Members, Roster};
use raft::peer::{Kind, Networks};
use raft::types::Types;
use tokio::time::{Instant, timeout};

#[tokio::test]
async fn appends_are_pipelined_up_to_the_bound_and_answered_in_order() {
    let pair = Pair::start().await;
    let mut network = pair.network().await;
    pair.node.disk.log.hold();
    let hundred = appends((0..100).map(|index| append(index..index + 1, 10)));
    let mut answers = network.stream_append(hundred, option()).await.unwrap();
    let first = {
        let mut first = answers.next();
        until("64 appends are in flight", async || {
            assert!(futures_util::poll!(&mut first).is_pending(), "nothing is durable yet");
            pair.received(Kind::Append) == 64
        })
        .await;
        assert!(timeout(Duration::from_millis(100), &mut first).await.is_err());
        assert_eq!(pair.received(Kind::Append), 64, "at most 64 appends are in flight");
        pair.node.disk.log.release();
        first.await
    };
    assert_eq!(first.unwrap().unwrap(), Ok(Some(log_id(0))));
    for index in 1..100 {
        let answer = timeout(PATIENCE, answers.next()).await.unwrap().unwrap();
        assert_eq!(answer.unwrap(), Ok(Some(log_id(index))));
    }
    let written: Vec<u64> = pair.node.disk.log.entries().iter().map(|entry| entry.log_id.index).collect();
    assert_eq!(written, (0..100).collect::<Vec<u64>>());
    drop(answers);
    pair.stop().await;
}

/// Returns an append without entries that marks entry 0 as committed.
fn tells_of_a_commit() -> AppendEntriesRequest<Types> {
    AppendEntriesRequest { leader_commit: Some(log_id(0)), ..append(1..1, 0) }
}

/// openraft would count the first response as acknowledging the second append too, and so as proof of
/// leadership at the time the second was sent.
#[tokio::test]
async fn an_answer_waits_for_that_to_an_append_behind_it_that_ends_at_the_same_entry() {
    let pair = Pair::start().await;
    let mut network = pair.network().await;
    pair.node.disk.log.hold();
    let (leader, mut input) = tokio::sync::mpsc::unbounded_channel();
    let input = stream::poll_fn(move |context| input.poll_recv(context));
    let mut answers = network.stream_append(input, option()).await.unwrap();
    leader.send(append(0..1, 10)).unwrap();
    let first = {
        let mut first = answers.next();
        // Wait out the coalescing delay, so that the commit-only append is sent immediately.
        assert!(timeout(Duration::from_millis(20), &mut first).await.is_err(), "nothing is durable yet");
        leader.send(tells_of_a_commit()).unwrap();
        leader.send(append(1..2, 10)).unwrap();
        until("all three appends are in flight", async || {
            assert!(futures_util::poll!(&mut first).is_pending(), "nothing is durable yet");
            pair.received(Kind::Append) == 3
        })
        .await;
        pair.node.disk.log.release();
        first.await
    };
    assert_eq!(first.unwrap().unwrap(), Ok(Some(log_id(0))));
    let next = timeout(PATIENCE, answers.next()).await.unwrap().unwrap();
    assert_eq!(next.unwrap(), Ok(Some(log_id(1))), "one response covered the first two appends");
    drop(answers);
    pair.stop().await;
}

#[tokio::test]
async fn news_of_a_commit_travel_with_the_next_entries_or_after_a_while() {
    let pair = Pair::start().await;
    let mut network = pair.network().await;
    let (leader, mut input) = tokio::sync::mpsc::unbounded_channel();
    let input = stream::poll_fn(move |context| input.poll_recv(context));
    let mut answers = network.stream_append(input, option()).await.unwrap();
    leader.send(append(0..1, 10)).unwrap();
    assert_eq!(answers.next().await.unwrap().unwrap(), Ok(Some(log_id(0))));
    leader.send(tells_of_a_commit()).unwrap();
    let next = AppendEntriesRequest { leader_commit: Some(log_id(0)), ..append(1..2, 10) };
    leader.send(next).unwrap();
    assert_eq!(answers.next().await.unwrap().unwrap(), Ok(Some(log_id(1))));
    assert_eq!(pair.received(Kind::Append), 2);
    let last = AppendEntriesRequest { leader_commit: Some(log_id(1)), ..append(2..2, 0) };
    leader.send(last).unwrap();
    assert_eq!(answers.next().await.unwrap().unwrap(), Ok(Some(log_id(1))));
    assert_eq!(pair.received(Kind::Append), 3);
    drop(answers);
    pair.stop().await;
}

#[tokio::test]
async fn news_of_a_commit_arrive_though_what_was_before_them_is_answered_first() {
    let pair = Pair::start().await;
    let mut network = pair.network().await;
    let both = appends([append(0..1, 10), tells_of_a_commit()]);
    let mut answers = network.stream_append(both, option()).await.unwrap();
    assert_eq!(answers.next().await.unwrap().unwrap(), Ok(Some(log_id(0))));
    let mut next = answers.next();
    until("the commit-only append has arrived", async || {
        drop(futures_util::poll!(&mut next));
        pair.received(Kind::Append) == 2
    })
    .await;
    drop(answers);
    pair.stop().await;
}

#[tokio::test]
async fn entries_for_a_follower_that_a_majority_does_without_are_kept_back_for_a_while() {
    let pair = Pair::start().await;
    // The shard id is odd, so node 3 precedes the follower in the failover order.
    let members = [LEADER, FOLLOWER, FOLLOWER + 1].map(|node| (node, String::new()));
    let roster = Roster::new(Members::configured(members.into()));
    let mut network = Networks::<MemorySnapshot>::new(pair.peers.clone(), SHARD, roster)
        .new_client(FOLLOWER, &BasicNode::default())
        .await;
    network.append_entries(append(0..1, 10), option()).await.unwrap();
    let sent = Instant::now();
    let without_it = AppendEntriesRequest { leader_commit: Some(log_id(1)), ..append(1..2, 10) };
    let mut answers = network.stream_append(appends([without_it, append(2..3, 10)]), option()).await.unwrap();
    for index in 1..3 {
        let answer = timeout(PATIENCE, answers.next()).await.unwrap().unwrap();
        assert_eq!(answer.unwrap(), Ok(Some(log_id(index))));
    }
    assert!(
        sent.elapsed() >= Duration::from_millis(5),
        "the second append was not delayed: {:?}",
        sent.elapsed()
    );
    drop(answers);
    pair.stop().await;
}

#[tokio::test]
async fn what_is_pipelined_behind_a_conflict_is_refused_and_a_fresh_stream_goes_on() {
    let pair = Pair::start().await;
    let mut network = pair.network().await;
    pair.node.disk.log.hold();
    let good = append(0..1, 10);
    let conflicting = append(50..51, 10);
    let behind = [append(51..52, 10), append(52..53, 10)];
    let four = appends([good, conflicting].into_iter().chain(behind));
    let mut answers = network.stream_append(four, option()).await.unwrap();
    {
        let mut first = answers.next();
        until("all four appends have arrived", async || {
            assert!(futures_util::poll!(&mut first).is_pending());
            pair.received(Kind::Append) == 4
        })
        .await;
        pair.node.disk.log.release();
        assert_eq!(first.await.unwrap().unwrap(), Ok(Some(log_id(0))));
    }
    let conflict = answers.next().await.unwrap().unwrap();
    assert_eq!(conflict, Err(StreamAppendError::Conflict(log_id(49))));
    assert!(answers.next().await.is_none(), "the stream has ended");
    drop(answers);
    until("both later appends are refused", async || pair.peers.counters().refused() == 2).await;

    let fresh = stream::iter([append(1..3, 10)]);
    let answers: Vec<_> = network.stream_append(fresh, option()).await.unwrap().collect().await;
    assert_eq!(answers.len(), 1);
    assert_eq!(answers[0].as_ref().unwrap(), &Ok(Some(log_id(2))));
    pair.stop().await;
}

#[tokio::test]
async fn a_stream_that_is_given_up_does_not_harm_the_next_one() {
    let pair = Pair::start().await;
    let mut network = pair.network().await;
    pair.node.disk.log.hold();
    let mut given_up = network.stream_append(appends([append(0..1, 10)]), option()).await.unwrap();
    until("the append has arrived", async || {
        assert!(futures_util::poll!(given_up.next()).is_pending());
        pair.received(Kind::Append) == 1
    })
    .await;
    drop(given_up);
    let mut answers = network.stream_append(appends([append(1..2, 10)]), option()).await.unwrap();
    until("the next append has arrived", async || {
        assert!(futures_util::poll!(answers.next()).is_pending());
        pair.received(Kind::Append) == 2
    })
    .await;
    pair.node.disk.log.release();
    assert_eq!(timeout(PATIENCE, answers.next()).await.unwrap().unwrap().unwrap(), Ok(Some(log_id(1))));
    drop(answers);
    pair.stop().await;
}

#[tokio::test]
async fn an_append_that_exceeds_a_frame_is_sent_in_part() {
    let pair = Pair::start().await;
    let mut network = pair.network().await;
    let large = appends([append(0..4, 3 << 20), append(4..5, 10)]);
    let answers: Vec<_> = network.stream_append(large, option()).await.unwrap().collect().await;
    assert_eq!(answers.len(), 1, "appends after the trimmed one are not sent");
    assert_eq!(answers[0].as_ref().unwrap(), &Ok(Some(log_id(1))));
    let rest = network.append_entries(append(2..4, 3 << 20), option()).await.unwrap();
    assert_eq!(rest, AppendEntriesResponse::Success);
    let partial = network.append_entries(append(4..8, 3 << 20), option()).await.unwrap();
    assert_eq!(partial, AppendEntriesResponse::PartialSuccess(Some(log_id(5))));
    assert!(pair.node.disk.log.entries().iter().all(|stored| *stored == entry(stored.log_id.index, 3 << 20)));

    let never = network.append_entries(append(6..7, 9 << 20), option()).await.unwrap_err();
    assert!(
        matches!(&never, RPCError::Unreachable(why) if why.to_string().contains("frame limit")),
        "{never}"
    );
    pair.stop().await;
}
