//! A client that sends requests to random nodes and retries until it gets a definite result.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use engine::{Command, CommandResult, IdempotencyScope, OrderId, Query, ShardId};
use node::shard::request::ShardOp;
use tokio::time::sleep;

use super::catalog::SimCatalog;
use crate::check::History;
use crate::clock::{EPOCH_MS, SimClock};
use crate::machine::{ClientLink, ClientResult};
use crate::provider::SimProvider;
use crate::rng::SimRng;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of times that an operation is sent.
const SENDS_MAX: u32 = 60;

/// State shared by all clients.
pub(crate) struct ClientEnv {
    pub(crate) clock: SimClock,
    pub(crate) link: ClientLink,
    pub(crate) history: Rc<History>,
    pub(crate) catalog: SimCatalog,
    pub(crate) nodes: Vec<u64>,
    pub(crate) provider: Option<Rc<SimProvider>>,
    /// Orders paid through the provider, which the operator may refund.
    pub(crate) orders: RefCell<Vec<OrderId>>,
    pub(crate) may_start_work: Cell<bool>,
}

/// The request and retry logic of one simulated client.
pub(crate) struct SimClient {
    pub(crate) env: Rc<ClientEnv>,
    pub(crate) rng: SimRng,
}

impl SimClient {
    pub(super) fn may_start_work(&self) -> bool {
        self.env.may_start_work.get()
    }

    /// Sends `op` once to a random node and records it in the history.
    pub(super) async fn send(&self, shard: ShardId, op: &ShardOp) -> ClientResult {
        let node = *self.rng.choose(&self.env.nodes);
        let record_id = self.env.history.record_invocation(shard, op);
        let history = Rc::clone(&self.env.history);
        let on_arrival = move || history.record_arrival(record_id);
        let result = self.env.link.send(node, shard, op.clone(), REQUEST_TIMEOUT, on_arrival).await;
        self.env.history.record_completion(record_id, node, &result);
        result
    }

    /// Sends the operation from `make_op` until the result is definite. Returns `None` after [`SENDS_MAX`]
    /// tries.
    pub(super) async fn send_with_retry(
        &self,
        shard: ShardId,
        make_op: impl Fn() -> ShardOp,
    ) -> Option<CommandResult> {
        for _ in 0..SENDS_MAX {
            match self.send(shard, &make_op()).await {
                ClientResult::Definite(result) => return Some(result),
                ClientResult::Failed(_) | ClientResult::NoResponse | ClientResult::ConnectionRefused => {
                    self.pause(20, 400).await
                }
            }
        }
        None
    }

    /// Like [`SimClient::send_with_retry`], for a command that is the same in every try.
    pub(super) async fn submit(
        &self,
        shard: ShardId,
        command: Command,
        scope: Option<IdempotencyScope>,
    ) -> Option<CommandResult> {
        self.send_with_retry(shard, || ShardOp::Command(command.clone(), scope.clone())).await
    }

    pub(super) async fn pause(&self, min_ms: u64, max_ms: u64) {
        sleep(Duration::from_millis(self.rng.in_range(min_ms..=max_ms))).await;
    }

    /// Sleeps until the next whole second of virtual time.
    pub(super) async fn wait_for_next_second(&self) {
        let millis = 1_000 - self.env.clock.now() % 1_000;
        sleep(Duration::from_millis(millis)).await;
    }

    /// Returns the current Unix time in milliseconds, for generating ids.
    pub(super) fn unix_millis(&self) -> u64 {
        EPOCH_MS + self.env.clock.now()
    }
}

/// Queries `shard` through `node` until the result is definite.
pub(super) async fn probe(env: &ClientEnv, node: u64, shard: ShardId) {
    let query = ShardOp::Query(Query::Product("nothing.here".parse().expect("valid product id")));
    while !matches!(
        env.link.send(node, shard, query.clone(), REQUEST_TIMEOUT, || ()).await,
        ClientResult::Definite(_)
    ) {
        sleep(Duration::from_millis(20)).await;
    }
}
