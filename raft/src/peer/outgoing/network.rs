//! Implements openraft's network traits over peer connections.

use std::marker::PhantomData;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use futures_util::Stream;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::{BasicNode, OptionalSend, RPCTypes};
use tokio::time::Instant;

use super::append::{Follower, SentAppend};
use super::append_stream;
use super::connection::{OutgoingRequest, decode_response};
use super::send_snapshot::{Snapshot, send_snapshot};
use super::voter_instances::{send_voter_instances, voters_in_entries};
use crate::members::SharedMembership;
use crate::peer::stream::FrameBody;
use crate::peer::{Error, FrameKind, PeerPool, SnapshotSource, wire};
use crate::types::{NodeId, RaftTypes, Vote};

type RpcResult<T> = Result<T, RPCError<RaftTypes>>;

/// Creates openraft's network clients for one shard. `S` is the state machine's snapshot data type.
#[derive(Debug)]
pub struct NetworkFactory<S> {
    peers: PeerPool,
    shard: u16,
    membership: SharedMembership,
    snapshot_type: PhantomData<fn(S)>,
}

impl<S: SnapshotSource> NetworkFactory<S> {
    /// Creates a factory for `shard` that uses the connections of `peers`.
    pub fn new(peers: PeerPool, shard: u16, membership: SharedMembership) -> Self {
        Self { peers, shard, membership, snapshot_type: PhantomData }
    }

    fn client(&self, target: NodeId, node: &BasicNode, purpose: ClientPurpose) -> RaftClient<S> {
        self.peers.set_address_if_unknown(target, &node.addr);
        let peers = self.peers.clone();
        let membership = self.membership.clone();
        RaftClient { peers, shard: self.shard, membership, target, purpose, snapshot_type: PhantomData }
    }
}

/// openraft client for one shard and target node. All clients of a target share one connection.
#[derive(Debug)]
pub struct RaftClient<S> {
    peers: PeerPool,
    shard: u16,
    membership: SharedMembership,
    target: NodeId,
    purpose: ClientPurpose,
    snapshot_type: PhantomData<fn(S)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ClientPurpose {
    /// Appends are pipelined and ordered.
    Replicate,
    /// Each append is independent and overtakes queued appends.
    Heartbeat,
}

impl<S: SnapshotSource> RaftNetworkFactory<RaftTypes> for NetworkFactory<S> {
    type Network = RaftClient<S>;

    async fn new_client(&mut self, target: NodeId, node: &BasicNode) -> RaftClient<S> {
        self.client(target, node, ClientPurpose::Replicate)
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, node: &BasicNode) -> RaftClient<S> {
        // Forget which entries the follower acknowledged: if it was removed and rejoined in the same term, it
        // has deleted them. The reset belongs here because openraft calls this method whenever a follower
        // joins the group or this node becomes the leader.
        self.peers.reset_match_index(target, self.shard);
        self.client(target, node, ClientPurpose::Heartbeat)
    }
}

impl<S: SnapshotSource> RaftClient<S> {
    fn rpc_error(&self, action: RPCTypes, error: &Error) -> RPCError<RaftTypes> {
        error.to_rpc_error(self.peers.options().node, self.target, action)
    }

    fn follower(&self) -> Follower {
        let match_index = self.peers.match_index(self.target, self.shard);
        Follower { node: self.target, shard: self.shard, membership: self.membership.clone(), match_index }
    }

    async fn request(&self, kind: FrameKind, body: FrameBody, timeout: Duration) -> Result<Bytes, Error> {
        let deadline = Instant::now() + timeout;
        let request = OutgoingRequest { kind, shard: self.shard, body, deadline };
        self.peers.send(self.target, request).await?.wait_for_response(deadline).await
    }

    /// Sends an encoded request and decodes its response.
    async fn rpc<M: Encode, R: Decode<()>>(
        &self,
        kind: FrameKind,
        action: RPCTypes,
        message: M,
        option: &RPCOption,
    ) -> RpcResult<R> {
        let result = self.request(kind, wire::encode(&message), option.soft_ttl()).await;
        let response = result.and_then(|body| decode_response(self.target, &body));
        response.map_err(|error| self.rpc_error(action, &error))
    }

    /// Sends one append outside a replication stream.
    async fn send_single_append(
        &self,
        mut append: AppendEntriesRequest<RaftTypes>,
        timeout: Duration,
    ) -> Result<AppendResult<RaftTypes>, Error> {
        let options = self.peers.options();
        let (sent_append, _) = SentAppend::trim_to_frame(&mut append, &self.follower(), options)?;
        let voters = voters_in_entries(&append.entries);
        if !voters.is_empty() {
            let peer = self.peers.get_or_start_peer(self.target)?;
            let connection = peer.connection(Instant::now() + timeout).await?;
            Box::pin(send_voter_instances(&connection, options, &voters)).await?;
        }
        let kind = if append.entries.is_empty() { FrameKind::Heartbeat } else { FrameKind::Append };
        let stream_id = self.peers.next_stream_id();
        let body = self.request(kind, wire::encode_append(stream_id, append), timeout).await?;
        sent_append.check_response(&body)
    }
}

impl<S: SnapshotSource> RaftNetworkV2<RaftTypes> for RaftClient<S> {
    type SnapshotData = S;

    async fn append_entries(
        &mut self,
        append: AppendEntriesRequest<RaftTypes>,
        option: RPCOption,
    ) -> RpcResult<AppendResult<RaftTypes>> {
        let response = self.send_single_append(append, option.soft_ttl()).await;
        response.map_err(|error| self.rpc_error(RPCTypes::AppendEntries, &error))
    }

    fn stream_append<'s, I>(
        &'s mut self,
        input: I,
        option: RPCOption,
    ) -> BoxFuture<'s, RpcResult<BoxStream<'s, RpcResult<AppendResult<RaftTypes>>>>>
    where
        I: Stream<Item = AppendEntriesRequest<RaftTypes>> + OptionalSend + Unpin + 'static,
    {
        if self.purpose == ClientPurpose::Heartbeat {
            return stream_append_sequential(self, input, option);
        }
        Box::pin(async move {
            let peers = &self.peers;
            let target = self.target;
            let to_rpc_error = move |error: &Error| {
                error.to_rpc_error(peers.options().node, target, RPCTypes::AppendEntries)
            };
            let stream = append_stream::open(peers, self.follower(), input, to_rpc_error).await;
            stream.map_err(|open_error| to_rpc_error(&open_error))
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<RaftTypes>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<RaftTypes>> {
        let request = wire::VoteRequest::from(request);
        let response: wire::VoteResponse =
            self.rpc(FrameKind::Vote, RPCTypes::Vote, request, &option).await?;
        Ok(response.into())
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<RaftTypes>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<RaftTypes>> {
        let request = wire::VoteRequest::from(request);
        let response: wire::VoteResponse =
            self.rpc(FrameKind::PreVote, RPCTypes::Vote, request, &option).await?;
        Ok(response.into())
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot<S>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<RaftTypes>, StreamingError<RaftTypes>> {
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = send_snapshot(&self.peers, self.target, self.shard, vote, snapshot, option.soft_ttl()) => sent,
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<RaftTypes>,
        option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<RaftTypes>> {
        let request = wire::TransferLeader::from(request);
        let response: wire::TransferLeaderReply =
            self.rpc(FrameKind::TransferLeader, RPCTypes::TransferLeader, request, &option).await?;
        Ok(response.into())
    }

    /// Returns an exponential backoff that is capped at `backoff_max`, the longest wait between connection
    /// attempts.
    fn backoff(&self) -> Option<Backoff> {
        let delay_max = self.peers.options().backoff_max;
        let delay_min = Duration::from_millis(10).min(delay_max);
        Some(Backoff::new(std::iter::successors(Some(delay_min), move |delay| {
            Some((*delay * 2).min(delay_max))
        })))
    }
}
