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
use tokio::time::{Instant, sleep};

use super::append::{Follower, SentAppend};
use super::append_stream;
use super::connection::{OutgoingRequest, decode_response};
use super::send_snapshot::{Snapshot, send_snapshot};
use super::voter_instances::{send_voter_instances, voters_in_entries};
use crate::log::ShardLog;
use crate::members::SharedMembership;
use crate::peer::stream::FrameBody;
use crate::peer::{Error, FrameKind, PeerPool, SnapshotSource, wire};
use crate::types::{NodeId, RaftTypes, Vote};

type RpcResult<T> = Result<T, RPCError<RaftTypes>>;

/// openraft suggests three quarters of one interval, which a distant follower can never meet. The next heartbeat waits
/// for this one, so the timeout must be shorter than the four intervals after which a leader counts as silent.
const HEARTBEAT_TIMEOUT_INTERVALS: u32 = 3;
/// A voter syncs before it responds. openraft counts a late vote, unless it has started another election.
const VOTE_TIMEOUT_MIN: Duration = Duration::from_secs(10);
/// The syncs of an election: the candidate's vote, a voter's, and the result on each.
const SYNCS_PER_ELECTION: u32 = 4;
/// Faster syncs fit into the default election timeout.
const SLOW_SYNC_MIN: Duration = Duration::from_millis(100);
/// Bounds the delay of an election after one very long sync.
const PRE_VOTE_DELAY_MAX: Duration = Duration::from_secs(3);

/// Creates openraft's network clients for one shard. `S` is the state machine's snapshot data type.
pub struct NetworkFactory<S> {
    peers: PeerPool,
    shard: u16,
    membership: SharedMembership,
    log: Option<ShardLog>,
    adapts_election_timeout: bool,
    snapshot_type: PhantomData<fn(S)>,
}

impl<S: SnapshotSource> NetworkFactory<S> {
    /// Creates a factory for `shard` that uses the connections of `peers`.
    pub fn new(peers: PeerPool, shard: u16, membership: SharedMembership) -> Self {
        Self {
            peers,
            shard,
            membership,
            log: None,
            adapts_election_timeout: false,
            snapshot_type: PhantomData,
        }
    }

    /// Lets the clients allow for the condition of the local log. With `adapts_election_timeout`, slow syncs delay this
    /// node's elections.
    #[must_use]
    pub fn with_log(self, log: ShardLog, adapts_election_timeout: bool) -> Self {
        Self { log: Some(log), adapts_election_timeout, ..self }
    }

    fn client(&self, target: NodeId, node: &BasicNode, purpose: ClientPurpose) -> RaftClient<S> {
        self.peers.set_address_if_unknown(target, &node.addr);
        let peers = self.peers.clone();
        let membership = self.membership.clone();
        RaftClient {
            peers,
            shard: self.shard,
            membership,
            target,
            purpose,
            log: self.log.clone(),
            adapts_election_timeout: self.adapts_election_timeout,
            snapshot_type: PhantomData,
        }
    }
}

/// openraft client for one shard and target node. All clients of a target share one connection.
pub struct RaftClient<S> {
    peers: PeerPool,
    shard: u16,
    membership: SharedMembership,
    target: NodeId,
    purpose: ClientPurpose,
    log: Option<ShardLog>,
    adapts_election_timeout: bool,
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
        timeout: Duration,
    ) -> RpcResult<R> {
        let result = self.request(kind, wire::encode(&message), timeout).await;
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
        let timeout = match self.purpose {
            ClientPurpose::Heartbeat => option.hard_ttl() * HEARTBEAT_TIMEOUT_INTERVALS,
            ClientPurpose::Replicate => option.soft_ttl(),
        };
        let response = self.send_single_append(append, timeout).await;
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
            let stream =
                append_stream::open(peers, self.follower(), self.log.clone(), input, to_rpc_error).await;
            stream.map_err(|open_error| to_rpc_error(&open_error))
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<RaftTypes>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<RaftTypes>> {
        let request = wire::VoteRequest::from(request);
        let response: wire::VoteResponse = self
            .rpc(FrameKind::Vote, RPCTypes::Vote, request, option.soft_ttl().max(VOTE_TIMEOUT_MIN))
            .await?;
        Ok(response.into())
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<RaftTypes>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<RaftTypes>> {
        // openraft's election timeout is fixed, and this extends it. A node with a faster disk then wins. If all disks
        // are slow, an election can finish before the next one starts.
        let sync_time = self.log.as_ref().map_or(Duration::ZERO, ShardLog::latest_sync_time);
        if self.adapts_election_timeout && sync_time >= SLOW_SYNC_MIN {
            sleep((sync_time * SYNCS_PER_ELECTION).min(PRE_VOTE_DELAY_MAX)).await;
        }

        let request = wire::VoteRequest::from(request);
        let response: wire::VoteResponse = self
            .rpc(FrameKind::PreVote, RPCTypes::Vote, request, option.soft_ttl().max(VOTE_TIMEOUT_MIN))
            .await?;
        Ok(response.into())
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot<S>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<RaftTypes>, StreamingError<RaftTypes>> {
        // A quorum may be waiting for a voter, but no request waits for a learner.
        let yields_to = self.log.as_ref().filter(|_| !self.membership.get().is_voter(self.target));

        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = send_snapshot(&self.peers, self.target, self.shard, vote, snapshot, option.soft_ttl(), yields_to) => sent,
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<RaftTypes>,
        option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<RaftTypes>> {
        let request = wire::TransferLeader::from(request);
        let response: wire::TransferLeaderReply =
            self.rpc(FrameKind::TransferLeader, RPCTypes::TransferLeader, request, option.hard_ttl()).await?;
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
