//! Periodic exchanges between the gateway and the shards: revocations in, and counts of refusals out.

use std::time::Duration;

use engine::{Query, ShardResponse};
use gateway::ApiTokens;
use gateway::backend_api::OPERATOR_SHARD;
use node::Node;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

const REVOCATION_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Each interval with refusals costs one log entry per node and shard.
const REFUSAL_COUNT_INTERVAL: Duration = Duration::from_secs(2);

/// Runs until it is dropped.
pub(super) async fn follow_revocations(node: &Node, tokens: &ApiTokens) {
    loop {
        if let Some(Ok(ShardResponse::Revocations(revocations))) =
            node.local_query(OPERATOR_SHARD, Query::Revocations).await
        {
            tokens.revoke(&revocations);
        }
        sleep(REVOCATION_POLL_INTERVAL).await;
    }
}

/// Runs until `shutdown`, and then submits the last counts.
pub(super) async fn submit_refusal_counts(node: &Node, shutdown: &CancellationToken) {
    while shutdown.run_until_cancelled(sleep(REFUSAL_COUNT_INTERVAL)).await.is_some() {
        node.submit_refusal_counts().await;
    }
    node.submit_refusal_counts().await;
}
