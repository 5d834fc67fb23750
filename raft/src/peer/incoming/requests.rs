//! Handles incoming heartbeats, votes, leadership transfers and calls (application-level RPCs). Each runs in
//! its own task, in no particular order.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::Raft;
use openraft::raft::{AppendEntriesRequest, VoteResponse};
use openraft::storage::RaftStateMachine;
use primitives::codec;
use telemetry::log_limiter::LogLimiter;
use tokio::time::timeout;

use super::handler::{IncomingCall, PeerRequestHandler};
use super::responder::{CallResponder, Responder};
use crate::peer::{PeerRefusal, PeerRegistry, wire};
use crate::types::RaftTypes;

/// A request that openraft handles directly.
#[derive(Debug)]
pub(super) enum RaftRequest {
    Heartbeat(AppendEntriesRequest<RaftTypes>),
    Vote(wire::VoteRequest),
    PreVote(wire::VoteRequest),
    TransferLeader(wire::TransferLeader),
}

/// Passes a request to openraft and sends its response.
pub(super) async fn handle_raft_request<M: RaftStateMachine<RaftTypes>>(
    raft: Raft<RaftTypes, M>,
    raft_request: RaftRequest,
    responder: Responder,
    time_left: Duration,
) {
    let handling = async {
        let body = match raft_request {
            RaftRequest::Heartbeat(append) => {
                let response = raft.append_entries(append).await.map_err(PeerRefusal::failed)?;
                codec::encode(&wire::AppendResponse::from(response))
            }
            RaftRequest::Vote(request) => {
                let response = handle_vote(&raft, request).await?;
                codec::encode(&wire::VoteResponse::from(response))
            }
            RaftRequest::PreVote(request) => {
                let response =
                    raft.pre_vote(request.into_request(None)).await.map_err(PeerRefusal::failed)?;
                codec::encode(&wire::VoteResponse::from(response))
            }
            RaftRequest::TransferLeader(request) => {
                let response =
                    raft.handle_transfer_leader(request.into()).await.map_err(PeerRefusal::failed)?;
                codec::encode(&wire::TransferLeaderReply::from(response))
            }
        };
        Ok(Bytes::from(body))
    };

    responder
        .respond_or_refuse(timeout(time_left, handling).await.unwrap_or(Err(PeerRefusal::Expired)))
        .await;
}

/// Handles a vote request. Only that of a leadership transfer needs this node's own vote.
async fn handle_vote<M: RaftStateMachine<RaftTypes>>(
    raft: &Raft<RaftTypes, M>,
    request: wire::VoteRequest,
) -> Result<VoteResponse<RaftTypes>, PeerRefusal> {
    let own_vote = match request.is_leadership_transfer {
        true => Some(raft.with_raft_state(|state| *state.vote_ref()).await.map_err(PeerRefusal::failed)?),
        false => None,
    };
    raft.vote(request.into_request(own_vote)).await.map_err(PeerRefusal::failed)
}

/// Stores the data directory ids of a shard's voters, which the leader sends before a membership.
pub(super) async fn handle_voter_instances(
    registry: PeerRegistry,
    call: IncomingCall,
    responder: CallResponder,
    log_limiter: Arc<LogLimiter>,
) {
    let registration = async {
        let instance_ids = wire::decode(&call.body).map_err(PeerRefusal::failed)?;
        registry.register_voters(call.from, instance_ids).await.map_err(|error| {
            if let Some(suppressed) = log_limiter.try_acquire() {
                tracing::warn!(leader = call.from, suppressed, "refused replication: {error}");
            }
            PeerRefusal::failed(error)
        })
    };
    responder.send(registration.await.map(|()| Bytes::new())).await;
}

pub(super) async fn handle_call<H: PeerRequestHandler>(
    handler: Arc<H>,
    call: IncomingCall,
    responder: CallResponder,
) {
    let IncomingCall { from, shard, kind, body, time_left } = call;
    let result = timeout(time_left, handler.call(from, shard, kind, body)).await;
    responder.send(result.unwrap_or(Err(PeerRefusal::Expired))).await;
}
