//! The forwarder's round: a last try to refuse attempts that are already on the full path.
//!
//! On a follower, they were queued before their product sold out, or were too few for a round of their own. A node
//! without a replica has no short path, so its whole crowd comes here, and it delegates the round.

use std::sync::Arc;

use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::refuser::{Refuser, RoundResult, is_worth_a_round};
use crate::replica::product_cache::RefusalKinds;
use crate::replica::shard::request::{LeaderReply, LeaderTerm, ShardOp};
use crate::route::forward::{LeaderClient, QueuedRequest, wait_for_new_leader};

impl Refuser {
    /// Removes and returns the attempts whose product this node last saw as unavailable.
    pub(in crate::route) fn take_candidates(&self, requests: &mut Vec<QueuedRequest>) -> Vec<QueuedRequest> {
        if !is_worth_a_round(requests.len()) {
            return Vec::new();
        }

        let forecast = self.product_cache.refusal_forecast();
        let is_candidate = |queued: &QueuedRequest| match &queued.request.op {
            ShardOp::Command(command, Some(_)) => forecast.expects(RefusalKinds::OfProducts, command),
            _ => false,
        };

        // In a sold-out crowd they all are, and need not be moved.
        if requests.iter().all(is_candidate) {
            return std::mem::take(requests);
        }
        requests.extract_if(.., |request| is_candidate(request)).collect()
    }

    async fn run_or_delegate_round(
        &self,
        leader: LeaderTerm,
        requests: Vec<QueuedRequest>,
    ) -> RoundResult<QueuedRequest> {
        if self.has_replica() {
            self.run_round(leader, requests, None).await
        } else {
            self.delegate_round(leader, requests).await
        }
    }
}

/// Replies to the `candidates` that a round refuses, and forwards the others. They must all be addressed to one term.
pub(in crate::route) async fn run_forwarder_round(
    refuser: Arc<Refuser>,
    mut client: LeaderClient,
    candidates: Vec<QueuedRequest>,
    permit: Arc<OwnedSemaphorePermit>,
) {
    let leader_term = candidates[0].request.leader_term;
    debug_assert!(
        candidates.iter().all(|queued| queued.request.leader_term == leader_term),
        "a round confirms only one term"
    );

    // After an election, the requests are dropped. The router then sends them to the new leader.
    let started_at = Instant::now();
    let RoundResult { requests, refusals, .. } = tokio::select! {
        biased;
        result = refuser.run_or_delegate_round(leader_term, candidates) => result,
        () = wait_for_new_leader(&mut client.leader_rx, leader_term.node) => return,
    };
    refuser.record_delay(started_at, &refusals);

    let mut refusals = refusals.into_iter();
    let mut rest = Vec::new();
    for queued in requests {
        match refusals.next().flatten() {
            Some(refusal) => queued.reply_to.send(LeaderReply::Refused(refusal)),
            None => rest.push(queued),
        }
    }
    client.send(rest, permit).await;
}
