//! Commands and queries against the replicated state.

use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::view::ProductView;
use engine::{
    Command, CommandResult, IdempotencyScope, ProductFilter, ProductId, Query, Refusal, ReservationId,
    ShardId, ShardResponse, SubmitError,
};

use super::events::{EventPage, EventPosition, ReadEventsError};

/// A command addressed to a shard.
#[derive(Clone, Debug)]
pub struct Submission {
    /// The shard that owns the affected object.
    pub shard: ShardId,
    /// The command to execute.
    pub command: Command,
    /// The scoped idempotency key, if the request has one.
    pub scope: Option<IdempotencyScope>,
    /// Arrival time of the request.
    pub arrived: Instant,
    /// Time at which the caller stops waiting.
    pub deadline: Instant,
}

/// Access to the replicated state. Commands and queries are routed to the shard's leader on whichever node it
/// runs.
pub trait Sale: Send + Sync + 'static {
    /// Returns the number of shards in the cluster.
    fn shards(&self) -> u16;

    /// Proposes a command and waits for its result. Retries with the same key after an unknown outcome, until
    /// the deadline.
    fn submit(
        &self,
        submission: Submission,
    ) -> impl Future<Output = Result<CommandResult, SubmitError>> + Send;

    /// Runs a linearizable query, which sees every write acknowledged before it.
    fn query(
        &self,
        shard: ShardId,
        query: Query,
        deadline: Instant,
    ) -> impl Future<Output = Result<Result<ShardResponse, Refusal>, SubmitError>> + Send;

    /// Returns a cluster-wide secret, so that any node can verify what another signed. Returns `None` if this
    /// node does not know it yet.
    fn secret(&self) -> impl Future<Output = Option<String>> + Send;

    /// Returns the minimum time that attempts recently spent queued at `shard`, as far as this node knows, or
    /// zero if there were none. Costs a few atomic loads.
    fn queue_delay(&self, shard: ShardId) -> Duration;

    /// Returns a product from this node's cache, which can be about a second out of date. Costs one map
    /// lookup.
    fn product(&self, product: &ProductId) -> Option<Arc<ProductView>>;

    /// Returns up to `limit` matching products, sorted by id, starting after `after`.
    fn products(
        &self,
        filter: &ProductFilter,
        after: Option<&ProductId>,
        limit: usize,
    ) -> Vec<Arc<ProductView>>;

    /// Waits until this node's products and lists include the shard's event `sequence`. Returns `None` if the node stops.
    fn catch_up(&self, shard: ShardId, sequence: u64) -> impl Future<Output = Option<()>> + Send;

    /// Waits until something has changed on this node since the previous call. Supports only one consumer,
    /// because each call consumes the changes. Cancel safe.
    fn next_changes(&self) -> impl Future<Output = StateChanges> + Send;

    /// Reads up to `limit` events after `position` from this node's replica. Costs one message to the shard
    /// actor, plus copying the events.
    ///
    /// # Errors
    /// Fails if some of the events are no longer retained, or if the replica is unavailable.
    fn events(
        &self,
        shard: ShardId,
        position: EventPosition,
        limit: usize,
    ) -> impl Future<Output = Result<EventPage, ReadEventsError>> + Send;

    /// Returns the key that signs a shard's stream tickets. It is the same on every node and never changes.
    /// Returns `None` if this node does not know it yet.
    fn ticket_key(&self, shard: ShardId) -> impl Future<Output = Option<[u8; 32]>> + Send;
}

/// The objects that changed on this node since the previous notification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StateChanges {
    /// The changes were not tracked, so anything may have changed.
    Unknown,
    /// Only these objects changed.
    Known {
        /// Whether any product changed.
        products: bool,
        /// The changed reservations, possibly with duplicates.
        reservations: Vec<ReservationId>,
    },
}
