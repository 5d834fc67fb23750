//! The sale: commands and questions by id.

use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use engine::view::ProductView;
use engine::{Answer, Command, ProductFilter, ProductId, Query, Refusal, Scope, Settled, ShardId, Unsettled};

use super::changes::Changed;
use super::events::{Events, NoEvents, Place};

/// A command on its way to its shard.
#[derive(Clone, Debug)]
pub struct Submission {
    /// The shard that owns what the command is about.
    pub shard: ShardId,
    /// What shall be done.
    pub command: Command,
    /// The idempotency key, where the route takes one.
    pub scope: Option<Scope>,
    /// When the request came.
    pub arrived: Instant,
    /// Until when the caller waits.
    pub deadline: Instant,
}

/// The sale: commands and questions by id, answered by the leader of the shard concerned, wherever it is.
pub trait Sale: Send + Sync + 'static {
    /// How many shards the cluster has.
    fn shards(&self) -> u16;

    /// Proposes a command and waits for what it came to, asking again with the same key after an unknown outcome, until
    /// the deadline.
    fn submit(&self, submission: Submission) -> impl Future<Output = Result<Settled, Unsettled>> + Send;

    /// Answers a question linearizably: what was acknowledged before is seen.
    fn ask(
        &self,
        shard: ShardId,
        query: Query,
        deadline: Instant,
    ) -> impl Future<Output = Result<Result<Answer, Refusal>, Unsettled>> + Send;

    /// A secret that every node of the cluster has, and nobody else: what one signs by it, another checks. Nothing if this
    /// node does not know it yet.
    fn secret(&self) -> impl Future<Output = Option<String>> + Send;

    /// How long, lately, even the quickest attempts at a shard have waited for their turn, as far as this node knows; zero
    /// if there were none. Cost: a few loads.
    fn queue_delay(&self, shard: ShardId) -> Duration;

    /// A product as this node last saw it; fresh to a second or so. Cost: one map look-up, no message.
    fn product(&self, product: &ProductId) -> Option<Arc<ProductView>>;

    /// Matching products in the order of their ids, from behind `after`, at most `limit`.
    fn products(
        &self,
        filter: &ProductFilter,
        after: Option<&ProductId>,
        limit: usize,
    ) -> Vec<Arc<ProductView>>;

    /// Waits until this node's products and lists include the shard's event `sequence`. Returns `None` if the node stops.
    fn catch_up(&self, shard: ShardId, sequence: u64) -> impl Future<Output = Option<()>> + Send;

    /// Waits until something has changed on this node since the call before. One calls: two would take each other's
    /// answers away. It may be given up, and then misses nothing.
    fn changed(&self) -> impl Future<Output = Changed> + Send;

    /// A shard's events behind a place, at most `most`, as this node has them. Cost: a message to the shard, and what is told.
    ///
    /// # Errors
    /// [`NoEvents`]: some are not kept any more, or the node cannot say.
    fn events(
        &self,
        shard: ShardId,
        place: Place,
        most: usize,
    ) -> impl Future<Output = Result<Events, NoEvents>> + Send;

    /// What leave to watch things of a shard is signed with: the same at every node, and for good. Nothing as long as this
    /// node does not know it.
    fn ticket_key(&self, shard: ShardId) -> impl Future<Output = Option<[u8; 32]>> + Send;
}
