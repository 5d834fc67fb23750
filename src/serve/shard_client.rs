//! Implements [`ShardClient`], through which the HTTP gateway submits commands, runs queries and reads
//! events.

use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use engine::operator::Revocation;
use engine::view::ProductView;
use engine::{
    BuyerId, CommandResult, KeyForCommand, KeyScope, KeyedAttempt, ProductFilter, ProductId, Query, Refusal,
    ShardId, ShardResponse, SubmitError, UnverifiedResult,
};
use futures_util::future::BoxFuture;
use gateway::backend_api::{
    AttemptSubmission, CommandSubmission, EventPage, EventPosition, OPERATOR_SHARD, ReadEventsError,
    ShardClient, StateChanges, assign_ids,
};
use node::Node;
use node::replica::change_notifications;
use node::replica::shard::request::ShardOp;
use node::route::AttemptOptions;
use node::storage::event_journal::JournalReadError;

use super::list_endpoints::ListCache;

/// Routes the gateway's commands and queries through this node.
pub(super) struct NodeShardClient {
    pub(super) node: Arc<Node>,
    pub(super) list_cache: ListCache,
}

impl NodeShardClient {
    fn route(
        &self,
        submission: CommandSubmission<impl KeyScope>,
    ) -> impl Future<Output = Result<CommandResult, SubmitError>> {
        let CommandSubmission { shard, command, scoped_key, date_us, arrived_at, deadline } = submission;
        self.node.replicas.record_gateway_latency(shard, arrived_at.elapsed(), 1);
        let op = ShardOp::Command(command, scoped_key);
        self.node.router.request_without_timeout(shard, op, Some(date_us), deadline.into())
    }

    fn start_attempts(&self, submission: AttemptSubmission, count: usize) -> AttemptOptions {
        let AttemptSubmission { shard, date_us, read_at_us, arrived_at, deadline, is_minimal } = submission;
        self.node.replicas.record_gateway_latency(shard, arrived_at.elapsed(), count);
        AttemptOptions {
            shard,
            date_us: Some(date_us),
            read_at_us,
            deadline: deadline.into(),
            is_minimal,
            assign_ids,
        }
    }
}

#[async_trait]
impl ShardClient for NodeShardClient {
    fn shard_count(&self) -> u16 {
        self.node.config.shard_count
    }

    fn submit(&self, submission: CommandSubmission) -> BoxFuture<'_, Result<CommandResult, SubmitError>> {
        Box::pin(self.route(submission))
    }

    async fn submit_as(
        &self,
        submission: CommandSubmission<KeyForCommand>,
    ) -> Result<CommandResult, SubmitError> {
        self.route(submission).await
    }

    fn submit_attempt(
        &self,
        attempt: KeyedAttempt,
        submission: AttemptSubmission,
    ) -> BoxFuture<'_, Result<CommandResult, SubmitError>> {
        self.node.router.attempt(attempt, self.start_attempts(submission, 1))
    }

    fn submit_attempts(
        &self,
        attempts: Vec<KeyedAttempt>,
        submission: AttemptSubmission,
    ) -> BoxFuture<'_, Vec<Result<CommandResult, SubmitError>>> {
        let options = self.start_attempts(submission, attempts.len());
        self.node.router.attempt_all(attempts, options)
    }

    fn is_open_to_all(&self, shard: ShardId, product: &ProductId) -> Option<bool> {
        self.node.router.is_open_to_all(shard, product)
    }

    fn knows_leader(&self, shard: ShardId) -> bool {
        self.node.router.knows_leader(shard)
    }

    fn refuse_unverified(
        &self,
        attempt: KeyedAttempt,
        submission: AttemptSubmission,
    ) -> BoxFuture<'_, UnverifiedResult> {
        let AttemptOptions { shard, deadline, .. } = self.start_attempts(submission, 1);
        Box::pin(self.node.router.refuse_unverified(shard, attempt, deadline))
    }

    async fn submit_for_order(&self, submission: CommandSubmission) -> Result<CommandResult, SubmitError> {
        let CommandSubmission { shard, command, scoped_key, date_us, arrived_at, deadline } = submission;
        self.node.replicas.record_gateway_latency(shard, arrived_at.elapsed(), 1);
        let op = ShardOp::Command(command, scoped_key);
        self.node.orders.request_with_archive(shard, op, Some(date_us), deadline.into()).await
    }

    async fn nodes_with_retired_files(&self) -> Vec<u64> {
        Vec::from_iter(self.node.cluster_view.nodes_with_retired_files().await)
    }

    async fn erase_buyer(
        &self,
        buyer: &BuyerId,
        gives_up_limit: bool,
        deadline: Instant,
    ) -> Result<Result<(), Refusal>, SubmitError> {
        let result = self.node.orders.erase_buyer(buyer, gives_up_limit, deadline.into()).await;
        self.list_cache.invalidate();
        result
    }

    async fn query(
        &self,
        shard: ShardId,
        query: Query,
        deadline: Instant,
    ) -> Result<Result<ShardResponse, Refusal>, SubmitError> {
        let result = if matches!(
            query,
            Query::Order(..)
                | Query::Refund(_)
                | Query::Refunds { .. }
                | Query::OrderActivity(_)
                | Query::OrderNote(_)
        ) {
            // Boxed to keep this function's future small.
            self.node.orders.request_with_archive(shard, ShardOp::Query(query), None, deadline.into()).await?
        } else {
            self.node.router.request(shard, ShardOp::Query(query), deadline.into()).await?
        };
        Ok(match result {
            CommandResult::Done { response, .. } => Ok(response),
            CommandResult::Refused(refusal) => Err(refusal),
        })
    }

    fn state_machine_version(&self, shard: ShardId) -> u16 {
        let stats = self.node.replicas.shard_stats().nth(usize::from(shard.0));
        stats.map_or(0, |(_, stats)| stats.active_state_machine_version())
    }

    async fn revocations(&self, deadline: Instant) -> Option<Vec<Revocation>> {
        match self.query(OPERATOR_SHARD, Query::Revocations, deadline).await {
            Ok(Ok(ShardResponse::Revocations(revocations))) => Some(revocations),
            _ => None,
        }
    }

    async fn sync_lanes(&self, product: &ProductId, deadline: Instant) -> Result<(), SubmitError> {
        self.node.lane_client.sync_terms(product, deadline.into()).await
    }

    async fn gather_units(
        &self,
        product: &ProductId,
        units: u64,
        deadline: Instant,
    ) -> Result<(), SubmitError> {
        self.node.stock_lanes.gather_units(product, units, deadline.into()).await
    }

    async fn challenge_secret(&self) -> Option<String> {
        let key = self.node.product_cache.derive_key(ShardId(0), "challenges")?;
        Some(key.iter().map(|byte| format!("{byte:02x}")).collect())
    }

    fn queue_delay(&self, shard: ShardId) -> Duration {
        let stats = self.node.replicas.shard_stats().nth(usize::from(shard.0));
        stats.map_or(Duration::ZERO, |(_, stats)| stats.queue_delay())
    }

    fn cached_product(&self, product: &ProductId) -> Option<Arc<ProductView>> {
        self.node.product_cache.product(product)
    }

    fn lane_count(&self, product: &ProductId) -> u16 {
        self.node.product_cache.lane_count(product)
    }

    fn cached_products(
        &self,
        filter: &ProductFilter,
        after: Option<&ProductId>,
        limit: usize,
    ) -> Vec<Arc<ProductView>> {
        self.node.product_cache.search(filter, after, limit)
    }

    async fn wait_for_event_sequence(&self, shard: ShardId, sequence: u64) -> Option<()> {
        self.node.remote_reads.require_event_sequence(shard, sequence);
        self.node.remote_cache.wait_for_event_sequence(shard, sequence).await?;
        self.list_cache.invalidate();
        Some(())
    }

    async fn next_changes(&self) -> StateChanges {
        match self.node.product_cache.changes().next().await {
            None => StateChanges::Unknown,
            Some(change_notifications::LocalChanges {
                any_product_changed: products_changed,
                reservation_ids: changed_reservations,
            }) => StateChanges::Known { products_changed, changed_reservations },
        }
    }

    async fn read_events(
        &self,
        shard: ShardId,
        position: EventPosition,
        limit: usize,
    ) -> Result<EventPage, ReadEventsError> {
        let read_error = |error| match error {
            JournalReadError::Missed { .. } => ReadEventsError::NoLongerRetained,
            JournalReadError::Unavailable => ReadEventsError::Unavailable,
        };
        let after_sequence = match position {
            EventPosition::Oldest => {
                self.node.events.oldest_cluster_wide_event_cursor(shard).await.map_err(read_error)?
            }
            EventPosition::After(sequence) => sequence,
            EventPosition::Newest => {
                let newest_sequence = self.node.events.applied_event_sequence(shard).await;
                // A client that skips to the newest event then lists reservations and orders to catch up.
                // Invalidate the cached lists, so that the client sees every change that it skipped.
                self.list_cache.invalidate();
                return Ok(EventPage {
                    after_sequence: newest_sequence.map_err(read_error)?,
                    events: Vec::new(),
                });
            }
        };

        Ok(EventPage {
            after_sequence,
            events: self.node.events.read_events(shard, after_sequence, limit).await.map_err(read_error)?,
        })
    }

    async fn last_loss_id(&self, shard: ShardId) -> u32 {
        self.node.events.wait_until_losses_are_recorded(shard).await;
        self.node.product_cache.last_loss_id(shard)
    }

    async fn stream_url_key(&self, shard: ShardId) -> Option<[u8; 32]> {
        // Event cursors derive from this key too, and must not outlive a restore.
        self.node
            .product_cache
            .derive_key(shard, &self.node.product_cache.with_restore_id(shard, "tickets to streams")?)
    }

    fn access_code_key(&self, shard: ShardId) -> Option<[u8; 32]> {
        self.node.product_cache.derive_key(shard, "access codes")
    }
}
