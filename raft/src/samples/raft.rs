//! Samples of Raft messages other than snapshot transfers.

use bincode::{Decode, Encode};
use bytes::Bytes;
use openraft::EntryPayload;
use openraft::raft::{
    AppendEntriesRequest, StreamAppendError, StreamAppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};

use super::{Sample, fixtures};
use crate::peer::stream::FrameKind;
use crate::peer::wire;
use crate::types::{Entry, LogId, Payload, Types, Vote};

/// The stream id and fields of an append request, as a tuple that supports `PartialEq`.
type Append = (u64, Vote, Option<LogId>, Option<LogId>, Vec<Entry>);

pub(super) fn samples() -> Vec<Sample> {
    let payloads = [
        EntryPayload::Blank,
        EntryPayload::Normal(Payload::from(Bytes::from_static(b"a batch"))),
        EntryPayload::Membership(fixtures::membership()),
        EntryPayload::Normal(Payload::from(Bytes::from_static(b"another"))),
    ];
    let (prev, committed) = (Some(fixtures::id(3, 2, 7)), Some(fixtures::id(3, 2, 6)));
    let entries =
        (8..).zip(payloads).map(|(index, payload)| Entry { log_id: fixtures::id(4, 1, index), payload });
    let vote = fixtures::committed_vote(5, 1);
    let mut samples = vec![
        append(FrameKind::Append, "append", (70_000, vote, prev, committed, entries.collect())),
        append(FrameKind::Append, "append: the first", (1, vote, None, None, vec![first_entry()])),
        append(FrameKind::Heartbeat, "heartbeat", (2, vote, prev, committed, Vec::new())),
    ];
    samples.extend(append_responses());
    samples.extend(votes());
    samples.extend(transfers());
    samples.push(Sample::raw(FrameKind::GetVote, "show the vote", &[]));
    samples.extend([
        Sample::with_codec(FrameKind::Response, "a vote that is shown", wire::CurrentVote(Some(vote.into()))),
        Sample::with_codec(FrameKind::Response, "a vote that is shown: none", wire::CurrentVote(None)),
    ]);
    samples
}

fn first_entry() -> Entry {
    Entry { log_id: fixtures::id(1, 1, 0), payload: EntryPayload::Membership(fixtures::membership()) }
}

fn append(kind: FrameKind, name: &'static str, append: Append) -> Sample {
    let encode = |(stream, vote, prev, committed, entries): &Append| {
        let append = AppendEntriesRequest {
            vote: *vote,
            prev_log_id: *prev,
            leader_commit: *committed,
            entries: entries.clone(),
        };
        wire::encode_append(*stream, append)
    };
    let decode = |bytes: &Bytes| {
        let (stream, append) = wire::decode_append(bytes.clone(), 1).unwrap();
        (stream, append.vote, append.prev_log_id, append.leader_commit, append.entries)
    };
    Sample::new(kind, name, append, encode, decode)
}

/// Creates a sample of an openraft message that is encoded as the wire type `W`.
fn via_wire_type<M, W>(kind: FrameKind, name: &'static str, message: M) -> Sample
where
    M: Clone + PartialEq + std::fmt::Debug + From<W> + 'static,
    W: From<M> + Encode + Decode<()> + 'static,
{
    let encode = |message: &M| wire::encode(&W::from(message.clone()));
    let decode = |bytes: &Bytes| M::from(wire::decode::<W>(bytes).unwrap());
    Sample::new(kind, name, message, encode, decode)
}

fn append_responses() -> impl Iterator<Item = Sample> {
    let responses: [(&str, StreamAppendResult<Types>); 4] = [
        ("answer to an append: matches nothing", Ok(None)),
        ("answer to an append: matches", Ok(Some(fixtures::id(1, 2, 3)))),
        ("answer to an append: conflict", Err(StreamAppendError::Conflict(fixtures::id(4, 5, 600)))),
        ("answer to an append: higher vote", Err(StreamAppendError::HigherVote(Vote::new(7, 8)))),
    ];
    responses
        .into_iter()
        .map(|(name, response)| via_wire_type::<_, wire::AppendResponse>(FrameKind::Response, name, response))
}

fn votes() -> [Sample; 4] {
    let request = |last| VoteRequest::<Types>::new(Vote::new(7, 8), last);
    let transferred = VoteRequest { leadership_transfer: true, ..request(Some(fixtures::id(1, 2, 3))) };
    let granted =
        VoteResponse::<Types>::new(fixtures::committed_vote(9, 1), Some(fixtures::id(1, 2, 3)), true);
    let denied = VoteResponse::<Types>::new(Vote::new(9, 1), None, false);
    [
        via_wire_type::<_, wire::VoteRequest>(FrameKind::Vote, "vote", transferred),
        via_wire_type::<_, wire::VoteRequest>(FrameKind::PreVote, "pre-vote", request(None)),
        via_wire_type::<_, wire::VoteResponse>(FrameKind::Response, "answer to a vote: granted", granted),
        via_wire_type::<_, wire::VoteResponse>(FrameKind::Response, "answer to a vote: denied", denied),
    ]
}

fn transfers() -> [Sample; 4] {
    let transfer =
        TransferLeaderRequest::<Types>::new(fixtures::committed_vote(9, 1), 2, Some(fixtures::id(1, 2, 3)));
    let responses: [TransferLeaderResponse<Types>; 3] = [
        Ok(()),
        Err(TransferLeaderError::VoteChanged {
            expected: fixtures::committed_vote(1, 2),
            actual: Vote::new(3, 4),
        }),
        Err(TransferLeaderError::LogNotFlushed { expected: Some(fixtures::id(1, 2, 3)), actual: None }),
    ];
    let [accepted, changed, not_flushed] = responses;
    let response =
        |name, response| via_wire_type::<_, wire::TransferResponse>(FrameKind::Response, name, response);
    [
        via_wire_type::<_, wire::TransferLeader>(
            FrameKind::TransferLeader,
            "transfer of leadership",
            transfer,
        ),
        response("answer to a transfer: accepted", accepted),
        response("answer to a transfer: vote changed", changed),
        response("answer to a transfer: log not flushed", not_flushed),
    ]
}
