//! The interface through which the HTTP gateway sends commands and queries to the replicated shards.
//!
//! A product's stock can be split over several shards. Each shard's share is called a lane. Edits of the
//! product go to lane 0, and the other lanes copy them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use engine::operator::Revocation;
use engine::view::ProductView;
use engine::{
    BuyerId, Command, CommandResult, Event, KeyForCommand, KeyedAttempt, ProductFilter, ProductId, Query,
    Refusal, ReservationId, ScopedIdempotencyKey, ShardId, ShardResponse, SubmitError, UnverifiedResult,
};
use futures_util::future::BoxFuture;

/// The shard that keeps revocations, and the activity that belongs to no other.
pub const OPERATOR_SHARD: ShardId = ShardId(0);

/// A command addressed to a shard.
#[derive(Clone, Debug)]
pub struct CommandSubmission<K = ScopedIdempotencyKey> {
    /// The shard that owns the affected object.
    pub shard: ShardId,
    pub command: Command,
    /// The request's idempotency key, if it has one, together with its caller and route.
    pub scoped_key: Option<K>,
    /// When the request may have reached this machine, as [`platform::micros_since_boot`]. If the leader has
    /// refused the same idempotency key since, the client has seen its retry refused, so the command must
    /// not take effect.
    pub date_us: u64,
    /// When the request's handler started.
    pub arrived_at: Instant,
    /// Time at which the caller stops waiting.
    pub deadline: Instant,
}

/// The shard and the times of attempts that arrived in one request.
#[derive(Clone, Copy, Debug)]
pub struct AttemptSubmission {
    pub shard: ShardId,
    /// See [`CommandSubmission::date_us`].
    pub date_us: u64,
    /// When the request had been read whole, in the same clock, if it has waited since. That is its position after an election.
    pub read_at_us: Option<u64>,
    pub arrived_at: Instant,
    /// Time at which the caller stops waiting.
    pub deadline: Instant,
    /// Whether a [`ShardResponse::Grant`] may take the place of a reservation.
    pub is_minimal: bool,
}

/// Access to the replicated state. Commands and queries are routed to the shard's leader on whichever node it
/// runs.
#[async_trait]
pub trait ShardClient: Send + Sync + 'static {
    fn shard_count(&self) -> u16;

    /// Returns the shard's active state machine version, as far as this node knows.
    fn state_machine_version(&self, shard: ShardId) -> u16;

    /// Proposes a command and waits for its result. After an unknown outcome, retries with the same
    /// idempotency key until the deadline.
    ///
    /// Not an `async fn`: the generated future would hold two copies of the command.
    fn submit(&self, submission: CommandSubmission) -> BoxFuture<'_, Result<CommandResult, SubmitError>>;

    /// Like [`ShardClient::submit`], with the fingerprint of another command.
    async fn submit_as(
        &self,
        submission: CommandSubmission<KeyForCommand>,
    ) -> Result<CommandResult, SubmitError>;

    /// Like [`ShardClient::submit`], for an attempt without ids. Most refusals need none, so the backend calls
    /// [`assign_ids`](super::assign_ids) before it proposes the attempt. One that reaches another lane than the
    /// buyer's is resent.
    fn submit_attempt(
        &self,
        attempt: KeyedAttempt,
        submission: AttemptSubmission,
    ) -> BoxFuture<'_, Result<CommandResult, SubmitError>>;

    /// Like [`ShardClient::submit_attempt`], for several attempts. Starts those of each product in order, and
    /// returns one result per attempt. One that is unfinished at the deadline does not affect the others' results.
    fn submit_attempts(
        &self,
        attempts: Vec<KeyedAttempt>,
        submission: AttemptSubmission,
    ) -> BoxFuture<'_, Vec<Result<CommandResult, SubmitError>>>;

    /// Returns whether the product's group has neither a queue nor a draw. Only a node with a replica of `shard` knows that.
    fn is_open_to_all(&self, shard: ShardId, product: &ProductId) -> Option<bool>;

    fn knows_leader(&self, shard: ShardId) -> bool;

    /// Returns the attempt's refusal, if the shard can refuse it without executing anything. The refusal is as final as that
    /// of [`ShardClient::submit_attempt`]. After another result, the attempt may still be submitted.
    fn refuse_unverified(
        &self,
        attempt: KeyedAttempt,
        submission: AttemptSubmission,
    ) -> BoxFuture<'_, UnverifiedResult>;

    /// Like [`ShardClient::submit`], for a command that changes an order. It loads the order from the on-disk
    /// archive if necessary. It is a separate method so that the loading does not enlarge `submit`'s future.
    async fn submit_for_order(&self, submission: CommandSubmission) -> Result<CommandResult, SubmitError>;

    /// Erases a buyer's personal data on every shard. After an error, the erasure may be incomplete.
    async fn erase_buyer(
        &self,
        buyer: &BuyerId,
        gives_up_limit: bool,
        deadline: Instant,
    ) -> Result<Result<(), Refusal>, SubmitError>;

    /// Returns the nodes that have or may have files from before a rejoin, which no erasure changes.
    async fn nodes_with_retired_files(&self) -> Vec<u64>;

    /// Reads the revoked tokens and sessions linearizably. Returns `None` if [`OPERATOR_SHARD`] cannot answer.
    async fn revocations(&self, deadline: Instant) -> Option<Vec<Revocation>>;

    /// Runs a linearizable query, which sees every write acknowledged before it. It also finds archived
    /// orders.
    async fn query(
        &self,
        shard: ShardId,
        query: Query,
        deadline: Instant,
    ) -> Result<Result<ShardResponse, Refusal>, SubmitError>;

    /// Returns the cluster-wide secret that signs anti-bot challenges, so that any node can verify a
    /// challenge that another issued. Returns `None` if this node does not know it yet.
    async fn challenge_secret(&self) -> Option<String>;

    /// Returns the minimum time that reservation requests recently spent queued at `shard`, as far as this
    /// node knows, or zero if there were none. Costs a few atomic loads.
    fn queue_delay(&self, shard: ShardId) -> Duration;

    /// Returns a product from this node's cache, which can be about a second out of date. Its stock is the
    /// sum over its lanes. Costs one map lookup.
    fn cached_product(&self, product: &ProductId) -> Option<Arc<ProductView>>;

    /// Returns the product's number of lanes, or 1 if it is not in this node's cache. Called for every
    /// reservation request.
    fn lane_count(&self, product: &ProductId) -> u16;

    /// Waits until every lane of the product exists and has the product settings that lane 0 had before this
    /// call.
    async fn sync_lanes(&self, product: &ProductId, deadline: Instant) -> Result<(), SubmitError>;

    /// Moves units from the other lanes until lane 0 has `units` available, unless all lanes together have
    /// fewer.
    async fn gather_units(
        &self,
        product: &ProductId,
        units: u64,
        deadline: Instant,
    ) -> Result<(), SubmitError>;

    /// Returns up to `limit` matching products from this node's cache, sorted by id, starting after
    /// `after_product`.
    fn cached_products(
        &self,
        filter: &ProductFilter,
        after_product: Option<&ProductId>,
        limit: usize,
    ) -> Vec<Arc<ProductView>>;

    /// Waits until this node's product cache and its lists of reservations and orders reflect the shard's
    /// events up to `sequence`. Returns `None` if the node stops.
    async fn wait_for_event_sequence(&self, shard: ShardId, sequence: u64) -> Option<()>;

    /// Waits until something has changed on this node since the previous call. Supports only one consumer,
    /// because each call consumes the changes. Cancel safe.
    async fn next_changes(&self) -> StateChanges;

    /// Reads up to `limit` of the shard's events after `position` from this node's disk. The result includes
    /// internal events, which must not be published.
    ///
    /// # Errors
    /// Fails if some of the events are no longer retained, or if the replica is unavailable.
    async fn read_events(
        &self,
        shard: ShardId,
        position: EventPosition,
        limit: usize,
    ) -> Result<EventPage, ReadEventsError>;

    /// Returns the shard's [last loss](engine::Recovery::last_loss_id) as this node knows it. Waits while this node has
    /// yet to record one.
    async fn last_loss_id(&self, shard: ShardId) -> u32;

    /// Returns the key that signs the URLs of a shard's server-sent event streams. The key is the same on
    /// every node and never changes. Returns `None` if this node does not know it yet.
    async fn stream_url_key(&self, shard: ShardId) -> Option<[u8; 32]>;

    /// Returns the key that hashes the access codes of a shard's groups. It is the same on every node and after
    /// a restore. Returns `None` if this node does not know it yet.
    fn access_code_key(&self, shard: ShardId) -> Option<[u8; 32]>;
}

/// The objects that changed on this node since the previous notification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StateChanges {
    /// The changes were not tracked, so anything may have changed.
    Unknown,
    /// Only these objects changed.
    Known {
        products_changed: bool,
        /// The changed reservations, possibly with duplicates.
        changed_reservations: Vec<ReservationId>,
    },
}

/// A position to start reading a shard's events from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventPosition {
    /// Before the oldest retained event that is not about to be evicted.
    Oldest,
    /// After the newest event. Any reservation or order list that this node serves afterwards reflects all
    /// events up to that one.
    Newest,
    /// After the event with this sequence number.
    After(u64),
}

/// Consecutive events of one shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventPage {
    /// Sequence number that the page starts after.
    pub after_sequence: u64,
    /// The events, oldest first.
    pub events: Vec<Event>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadEventsError {
    #[error("some events are no longer retained")]
    NoLongerRetained,
    #[error("events are temporarily unavailable on this node")]
    Unavailable,
}
