//! Samples of every peer message, for the golden-file test of the wire format.

use std::collections::{BTreeMap, BTreeSet};

use bincode::{Decode, Encode};
use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{BasicNode, EntryPayload, Membership};

use super::sample::FrameSample;
use crate::peer::stream::{FrameKind, Hello, HelloRejection};
use crate::peer::wire::{self, SnapshotBegin, SnapshotChunk, SnapshotInstalled};
use crate::peer::{CallKind, InstanceIds, PeerRefusal};
use crate::types::{Entry, LeaderId, LogId, Payload, RaftTypes, SnapshotMeta, StoredMembership, Vote};

/// The stream id and fields of an append request. Samples must implement `PartialEq`, which openraft's
/// `AppendEntriesRequest` does not.
type AppendFields = (u64, Vote, Option<LogId>, Option<LogId>, Vec<Entry>);

/// Returns a sample of every message that this crate defines.
pub fn all_samples() -> Vec<FrameSample> {
    [connection_frames(), raft_messages(), snapshot_messages()].into_iter().flatten().collect()
}

/// Returns the connection-level frames: hello, ping and refusals.
fn connection_frames() -> Vec<FrameSample> {
    let hello = Hello {
        magic: *b"flashpee",
        protocol_version: 1,
        cluster_name: "shop".to_owned(),
        from: 1,
        to: 300,
        instance_id: 1 << 90,
    };
    let welcome = Hello { from: 300, to: 1, ..hello.clone() };
    let rejection =
        HelloRejection { reason: "node 1 belongs to another cluster".to_owned(), is_permanent: false };
    let refusals = [
        ("refusal: unknown shard", PeerRefusal::UnknownShard),
        ("refusal: unknown kind", PeerRefusal::UnknownCallKind),
        ("refusal: busy", PeerRefusal::Busy),
        ("refusal: stopping", PeerRefusal::Stopping),
        ("refusal: behind failed", PeerRefusal::PipelineFailed),
        ("refusal: expired", PeerRefusal::Expired),
        ("refusal: abandoned", PeerRefusal::Abandoned),
        ("refusal: failed", PeerRefusal::failed("the disk is full")),
    ];
    let mut samples = vec![
        FrameSample::with_codec(FrameKind::Hello, "hello", hello),
        FrameSample::with_codec(FrameKind::Welcome, "welcome", welcome),
        FrameSample::with_codec(FrameKind::Reject, "turned away", rejection),
        FrameSample::raw(FrameKind::Ping, "ping", &[]),
        FrameSample::raw(FrameKind::Pong, "pong", &[]),
    ];
    samples
        .extend(refusals.map(|(name, refusal)| FrameSample::with_codec(FrameKind::Refusal, name, refusal)));
    samples
}

fn raft_messages() -> Vec<FrameSample> {
    let payloads = [
        EntryPayload::Blank,
        EntryPayload::Normal(Payload::from(Bytes::from_static(b"a batch"))),
        EntryPayload::Membership(joint_membership()),
        EntryPayload::Normal(Payload::from(Bytes::from_static(b"another"))),
    ];
    let prev_log_id = Some(log_id(3, 2, 7));
    let leader_commit = Some(log_id(3, 2, 6));
    let entries = (8..).zip(payloads).map(|(index, payload)| Entry { log_id: log_id(4, 1, index), payload });
    let vote = committed_vote(5, 1);
    let mut samples = vec![
        append_sample(
            FrameKind::Append,
            "append",
            (70_000, vote, prev_log_id, leader_commit, entries.collect()),
        ),
        append_sample(FrameKind::Append, "append: the first", (1, vote, None, None, vec![first_entry()])),
        append_sample(FrameKind::Heartbeat, "heartbeat", (2, vote, prev_log_id, leader_commit, Vec::new())),
    ];
    let instance_ids = InstanceIds::from([(2, 1 << 90), (300, 7)]);
    samples.push(FrameSample::call(CallKind::VOTER_INSTANCES, "call: voter instances", instance_ids));
    samples.extend(append_responses());
    samples.extend(vote_samples());
    samples.extend(leader_transfer_samples());
    samples.push(FrameSample::raw(FrameKind::GetVote, "show the vote", &[]));
    samples.extend([
        FrameSample::response("a vote that is shown", wire::CurrentVote(Some(vote.into()))),
        FrameSample::response("a vote that is shown: none", wire::CurrentVote(None)),
    ]);
    samples
}

fn first_entry() -> Entry {
    Entry { log_id: log_id(1, 1, 0), payload: EntryPayload::Membership(joint_membership()) }
}

fn append_sample(kind: FrameKind, name: &'static str, append: AppendFields) -> FrameSample {
    let encode = |(stream_id, vote, prev, committed, entries): &AppendFields| {
        let append = AppendEntriesRequest {
            vote: *vote,
            prev_log_id: *prev,
            leader_commit: *committed,
            entries: entries.clone(),
        };
        wire::encode_append(*stream_id, append)
    };
    let decode = |bytes: &Bytes| {
        let (stream_id, append) = wire::decode_append(bytes.clone(), 1).unwrap();
        (stream_id, append.vote, append.prev_log_id, append.leader_commit, append.entries)
    };
    FrameSample::new(kind, name, append, encode, decode)
}

/// Creates a sample of an openraft message that is encoded as the wire type `W`.
fn sample_via_wire_type<M, W>(kind: FrameKind, name: &'static str, message: M) -> FrameSample
where
    M: Clone + PartialEq + std::fmt::Debug + From<W> + 'static,
    W: From<M> + Encode + Decode<()> + 'static,
{
    let encode = |message: &M| wire::encode(&W::from(message.clone()));
    let decode = |bytes: &Bytes| M::from(wire::decode::<W>(bytes).unwrap());
    FrameSample::new(kind, name, message, encode, decode)
}

fn append_responses() -> impl Iterator<Item = FrameSample> {
    let responses: [(&str, AppendResult<RaftTypes>); 4] = [
        ("answer to an append: matches nothing", Ok(None)),
        ("answer to an append: matches", Ok(Some(log_id(1, 2, 3)))),
        (
            "answer to an append: conflict",
            Err(AppendError::Conflict { log_id: log_id(4, 5, 600), hint: None }),
        ),
        ("answer to an append: higher vote", Err(AppendError::HigherVote(Vote::new(7, 8)))),
    ];
    responses.into_iter().map(|(name, response)| {
        sample_via_wire_type::<_, wire::AppendResponse>(FrameKind::Response, name, response)
    })
}

fn vote_samples() -> [FrameSample; 4] {
    let request = |last_log_id| VoteRequest::<RaftTypes>::new(Vote::new(7, 8), last_log_id);
    let leadership_transfer_from = Some(committed_vote(6, 1));
    let transfer_vote = VoteRequest { leadership_transfer_from, ..request(Some(log_id(1, 2, 3))) };
    let request_sample = |kind, name, request| {
        let encode =
            |request: &VoteRequest<RaftTypes>| wire::encode(&wire::VoteRequest::from(request.clone()));
        let decode = move |bytes: &Bytes| {
            wire::decode::<wire::VoteRequest>(bytes).unwrap().into_request(leadership_transfer_from)
        };
        FrameSample::new(kind, name, request, encode, decode)
    };
    let granted = VoteResponse::<RaftTypes>::new(committed_vote(9, 1), Some(log_id(1, 2, 3)), true);
    let denied = VoteResponse::<RaftTypes>::new(Vote::new(9, 1), None, false);
    [
        request_sample(FrameKind::Vote, "vote", transfer_vote),
        request_sample(FrameKind::PreVote, "pre-vote", request(None)),
        sample_via_wire_type::<_, wire::VoteResponse>(
            FrameKind::Response,
            "answer to a vote: granted",
            granted,
        ),
        sample_via_wire_type::<_, wire::VoteResponse>(
            FrameKind::Response,
            "answer to a vote: denied",
            denied,
        ),
    ]
}

fn leader_transfer_samples() -> [FrameSample; 4] {
    let transfer = TransferLeaderRequest::<RaftTypes>::new(committed_vote(9, 1), 2, Some(log_id(1, 2, 3)));
    let responses: [TransferLeaderResponse<RaftTypes>; 3] = [
        Ok(()),
        Err(TransferLeaderError::VoteChanged { expected: committed_vote(1, 2), actual: Vote::new(3, 4) }),
        Err(TransferLeaderError::LogNotFlushed { expected: Some(log_id(1, 2, 3)), actual: None }),
    ];
    let [accepted, vote_changed, not_flushed] = responses;
    let response = |name, response| {
        sample_via_wire_type::<_, wire::TransferLeaderReply>(FrameKind::Response, name, response)
    };
    [
        sample_via_wire_type::<_, wire::TransferLeader>(
            FrameKind::TransferLeader,
            "transfer of leadership",
            transfer,
        ),
        response("answer to a transfer: accepted", accepted),
        response("answer to a transfer: vote changed", vote_changed),
        response("answer to a transfer: log not flushed", not_flushed),
    ]
}

fn snapshot_messages() -> Vec<FrameSample> {
    let chunk = SnapshotChunk { transfer_id: 7, offset: 1 << 20, bytes: Bytes::from_static(b"a piece") };
    let encode_chunk = |chunk: &SnapshotChunk| wire::encode_chunk(chunk.clone());
    let decode_chunk = |bytes: &Bytes| wire::decode_chunk(bytes.clone()).unwrap();
    vec![
        snapshot_begin_sample("snapshot: begin", snapshot_meta()),
        snapshot_begin_sample("snapshot: begin, of nothing", SnapshotMeta::default()),
        FrameSample::new(FrameKind::SnapshotChunk, "snapshot: piece", chunk, encode_chunk, decode_chunk),
        FrameSample::response("answer to a beginning or a piece", ()),
        FrameSample::with_codec(FrameKind::SnapshotEnd, "snapshot: end", 7_u64),
        FrameSample::response("answer to an end", SnapshotInstalled { vote: committed_vote(5, 1).into() }),
        FrameSample::raw(FrameKind::SnapshotCancel, "snapshot: cancel", &[]),
    ]
}

fn snapshot_begin_sample(name: &'static str, meta: SnapshotMeta) -> FrameSample {
    let vote = committed_vote(5, 1);
    let encode = move |meta: &SnapshotMeta| wire::encode(&SnapshotBegin::new(vote, meta));
    let decode = move |bytes: &Bytes| {
        let (decoded_vote, meta) = wire::decode::<SnapshotBegin>(bytes).unwrap().validate(1).unwrap();
        assert_eq!(decoded_vote, vote);
        meta
    };
    FrameSample::new(FrameKind::SnapshotBegin, name, meta, encode, decode)
}

fn log_id(term: u64, node: u64, index: u64) -> LogId {
    LogId { leader_id: LeaderId { term, node_id: node }, index }
}

fn committed_vote(term: u64, node: u64) -> Vote {
    Vote::new_committed(term, node)
}

/// Returns a joint configuration with a learner.
fn joint_membership() -> Membership<u64, BasicNode> {
    let nodes: BTreeMap<u64, BasicNode> =
        [1, 2, 3, 300].map(|id| (id, BasicNode::new(format!("node-{id}:7000")))).into();
    Membership::new(vec![BTreeSet::from([1, 2]), BTreeSet::from([2, 3])], nodes).unwrap()
}

fn snapshot_meta() -> SnapshotMeta {
    SnapshotMeta {
        last_log_id: Some(log_id(4, 1, 90_000)),
        last_membership: StoredMembership::new(Some(log_id(2, 2, 40)), joint_membership()),
    }
}
