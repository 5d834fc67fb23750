//! A simulated client that sends requests to random nodes. It retries until a node answers that it has
//! executed or refused the request.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use engine::view::ReservationView;
use engine::{
    BuyerId, Command, CommandResult, ConsumerName, OrderId, Query, ReservationId, ScopedIdempotencyKey,
    ShardId, ShardResponse,
};
use futures_util::FutureExt;
use node::Node;
use node::jobs::delivery::ReplayStart;
use node::replica::shard::request::ShardOp;
use payment::webhook::VerifiedEvent;
use tokio::time::{Instant, sleep};

use super::access::AccessSale;
use super::carts::CartSale;
use super::catalog::SimCatalog;
use super::stock_lanes::LaneSale;
use crate::clock::SimClock;
use crate::cluster_layout::ClusterLayout;
use crate::invariant_checks::{InvariantChecker, OpHistory};
use crate::machine::{ClientLink, ClientRequest, ClientResult};
use crate::payment_provider::SimPaymentProvider;
use crate::rng::SimRng;
use crate::timeline::RunTimeline;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of times that an operation is sent.
const SENDS_MAX: u32 = 60;
/// Number of most recent orders that [`SimClient::choose_recent`] chooses from.
const RECENT_ORDER_COUNT: usize = 4;
/// Percentage of reservation requests that are deliberately sent to the wrong stock lane. They go to lane 0
/// instead of the buyer's own lane.
const WRONG_LANE_PERCENT: u64 = 15;
/// Percentage of attempts that wait in their node, so that a duplicate can be refused and units return meanwhile.
const SLOW_ATTEMPT_PERCENT: u64 = 10;

/// State shared by all clients.
pub(crate) struct ClientEnv {
    pub(crate) clock: SimClock,
    pub(crate) link: ClientLink,
    pub(crate) history: Rc<OpHistory>,
    pub(crate) checker: Rc<RefCell<InvariantChecker>>,
    pub(crate) timeline: Rc<RunTimeline>,
    pub(crate) catalog: SimCatalog,
    /// Empty in runs without queues, waitlists and draws.
    pub(crate) access_sales: Vec<Rc<AccessSale>>,
    /// Empty in runs in which no product's stock is split into lanes.
    pub(crate) lane_sales: Vec<Rc<LaneSale>>,
    pub(crate) cart_sale: Option<Rc<CartSale>>,
    pub(crate) layout: Rc<RefCell<ClusterLayout>>,
    pub(crate) shard_count: u16,
    /// The name under which the cluster tracks event delivery to the simulated event receiver.
    pub(crate) event_consumer: ConsumerName,
    pub(crate) payment_provider: Option<Rc<SimPaymentProvider>>,
    /// The orders that buyers have seen, oldest first.
    pub(crate) known_orders: RefCell<Vec<(OrderId, ReservationId)>>,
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

    pub(super) fn choose_node(&self) -> u64 {
        *self.rng.choose(&self.env.layout.borrow().nodes)
    }

    /// Sends `op` once to a random node, and records the request and its result in `env.history`.
    pub(super) async fn send(&self, shard: ShardId, op: &ShardOp) -> ClientResult {
        self.send_to(self.choose_node(), shard, op).await
    }

    /// Retries until `node` has created a new product on `shard`.
    pub(super) async fn write_through(&self, node: u64, shard: ShardId) {
        loop {
            let id = format!("probe{}", self.rng.next_u64());
            let mut product = super::catalog::random_product(&id, &self.rng, self.env.shard_count, false);
            if product.shard != shard {
                continue;
            }

            // A long name lets a few probes fill a slow link.
            product.put_command.terms.name = "x".repeat(200).parse().expect("valid name");
            let op = ShardOp::Command(Command::PutProduct(product.put_command.into()), None);
            if let ClientResult::Answered(CommandResult::Done { .. }) = self.send_to(node, shard, &op).await {
                return;
            }
            self.sleep_random_ms(20, 40).await;
        }
    }

    /// Like [`SimClient::send`], but the request waits in `node` for exactly `delay`.
    pub(super) async fn send_slowly(
        &self,
        node: u64,
        shard: ShardId,
        op: &ShardOp,
        delay: Duration,
    ) -> ClientResult {
        self.send_as(node, shard, op, ClientRequest::SlowOp(shard, op.clone(), delay)).await
    }

    async fn send_to(&self, node: u64, shard: ShardId, op: &ShardOp) -> ClientResult {
        self.send_as(node, shard, op, self.build_request(shard, op.clone())).await
    }

    async fn send_as(&self, node: u64, shard: ShardId, op: &ShardOp, request: ClientRequest) -> ClientResult {
        let record_id = self.env.history.record_invocation(shard, op);
        let history = Rc::clone(&self.env.history);
        let on_arrival = move || history.record_arrival(record_id);
        let result = self.env.link.send(node, request, REQUEST_TIMEOUT, on_arrival).await;
        self.env.history.record_completion(record_id, node, &result);
        if matches!(result, ClientResult::Answered(_)) && self.env.layout.borrow().gateways.contains(&node) {
            self.env.timeline.increment("responses from gateways");
        }
        result
    }

    /// Builds the request for `op`. Sometimes misdirects a reservation request to the shard of lane 0, as a
    /// gateway does when it has not cached the product. The reservation and order ids encode a shard, so they
    /// are rewritten to match. The node must then forward the request to `shard` and restore both ids.
    fn build_request(&self, shard: ShardId, mut op: ShardOp) -> ClientRequest {
        let reserve = match &mut op {
            ShardOp::Command(Command::Reserve(reserve), _) => reserve,
            ShardOp::Command(Command::Purchase(purchase), _) => &mut purchase.reserve,
            _ => return ClientRequest::Op(shard, op),
        };
        if self.rng.percent_chance(SLOW_ATTEMPT_PERCENT) {
            return ClientRequest::SlowOp(shard, op, Duration::from_millis(self.rng.in_range(1..=1_500)));
        }
        let first_lane_shard = reserve.product.shard(self.env.shard_count);
        if first_lane_shard == shard || !self.rng.percent_chance(WRONG_LANE_PERCENT) {
            return ClientRequest::Op(shard, op);
        }
        self.env.timeline.increment("lanes: attempts sent to another lane");
        reserve.reservation = ReservationId::new(
            first_lane_shard,
            reserve.reservation.timestamp_ms(),
            reserve.reservation.random_bits(),
        );
        reserve.order =
            OrderId::new(first_lane_shard, reserve.order.timestamp_ms(), reserve.order.random_bits());
        ClientRequest::Op(first_lane_shard, op)
    }

    /// Runs `call` once on a random node, with a deadline. Returns `None` if it fails or its response is
    /// lost.
    pub(super) async fn call_random_node<T: 'static, F: Future<Output = Option<T>> + 'static>(
        &self,
        call: impl FnOnce(Arc<Node>, Instant) -> F + 'static,
    ) -> Option<T> {
        let output = Rc::new(Cell::new(None));
        let output_for_call = Rc::clone(&output);
        let body = ClientRequest::Call(Box::new(move |node, deadline| {
            async move { output_for_call.set(call(node, deadline).await) }.boxed_local()
        }));
        let result = self.env.link.send(self.choose_node(), body, REQUEST_TIMEOUT, || ()).await;
        output.take().filter(|_| matches!(result, ClientResult::Answered(_)))
    }

    /// Sends the operation from `make_op` until it is executed or refused. Returns `None` after [`SENDS_MAX`]
    /// tries.
    pub(super) async fn send_with_retry(
        &self,
        shard: ShardId,
        make_op: impl Fn() -> ShardOp,
    ) -> Option<CommandResult> {
        for _ in 0..SENDS_MAX {
            match self.send(shard, &make_op()).await {
                ClientResult::Answered(result) => return Some(result),
                ClientResult::Failed(_) | ClientResult::NoResponse | ClientResult::ConnectionRefused => {
                    self.sleep_random_ms(20, 400).await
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
        scoped_key: Option<ScopedIdempotencyKey>,
    ) -> Option<CommandResult> {
        self.send_with_retry(shard, || ShardOp::Command(command.clone(), scoped_key.clone())).await
    }

    /// Erases a buyer's personal data, retrying like [`SimClient::send_with_retry`]. Each try is recorded in
    /// `env.history` once per shard.
    pub(super) async fn erase_buyer(&self, buyer: &BuyerId, is_forced: bool) -> Option<CommandResult> {
        let (history, op) = (&self.env.history, ShardOp::Command(Command::EraseBuyer(buyer.clone()), None));
        for _ in 0..SENDS_MAX {
            let record_ids: Vec<_> = (0..self.env.shard_count)
                .map(|shard| history.record_invocation(ShardId(shard), &op))
                .collect();
            let (node, body) =
                (self.choose_node(), ClientRequest::EraseBuyer { buyer: buyer.clone(), is_forced });
            let result = self.env.link.send(node, body, REQUEST_TIMEOUT, || ()).await;
            record_ids.into_iter().for_each(|record_id| history.record_completion(record_id, node, &result));
            if let ClientResult::Answered(result) = result {
                return Some(result);
            }
            self.sleep_random_ms(20, 400).await;
        }
        None
    }

    /// Asks a random node once to deliver events again.
    pub(super) async fn request_event_replay(&self, start: ReplayStart) {
        let body = ClientRequest::ReplayEvents(self.env.event_consumer.clone(), start);
        self.env.link.send(self.choose_node(), body, REQUEST_TIMEOUT, || ()).await;
    }

    /// Sends a payment provider's webhook once to a random node. Returns whether the node acknowledged it.
    pub(super) async fn send_webhook(&self, event: &VerifiedEvent) -> bool {
        let (node, body) = (self.choose_node(), ClientRequest::Webhook(event.clone()));
        matches!(self.env.link.send(node, body, REQUEST_TIMEOUT, || ()).await, ClientResult::Answered(_))
    }

    /// Makes the order of a paid reservation known to the other clients.
    pub(super) fn share_order(&self, view: &ReservationView) {
        self.env.known_orders.borrow_mut().extend(view.order.map(|order| (order, view.id)));
    }

    /// Returns one of the last few `items`. Clients that choose this way often act on the same order at once.
    pub(super) fn choose_recent<T: Copy>(&self, items: &[T]) -> Option<T> {
        let recent = &items[items.len().saturating_sub(RECENT_ORDER_COUNT)..];
        (!recent.is_empty()).then(|| *self.rng.choose(recent))
    }

    pub(super) async fn sleep_random_ms(&self, min_ms: u64, max_ms: u64) {
        sleep(Duration::from_millis(self.rng.in_range(min_ms..=max_ms))).await;
    }

    /// Sleeps until the next whole second of virtual time.
    pub(super) async fn wait_for_next_second(&self) {
        let millis = 1_000 - self.env.clock.now_ms() % 1_000;
        sleep(Duration::from_millis(millis)).await;
    }

    /// Returns the current Unix time in milliseconds, for generating ids.
    pub(super) fn unix_millis(&self) -> u64 {
        self.env.clock.wall_ms()
    }
}

/// Returns the reservation in a successful result.
pub(super) fn into_reservation(result: CommandResult) -> Option<Box<ReservationView>> {
    match result {
        CommandResult::Done { response: ShardResponse::Reservation(view), .. } => Some(view),
        _ => None,
    }
}

/// Queries `shard` through `node` until the query is executed or refused, or the node leaves the cluster or
/// must wait for a rejoin.
pub(super) async fn wait_until_shard_answers(env: &ClientEnv, node: u64, shard: ShardId) {
    let query = ShardOp::Query(Query::Product("nothing.here".parse().expect("valid product id")));
    let must_answer = || {
        let layout = env.layout.borrow();
        !layout.leaving_nodes.contains(&node) && !layout.rejoining_nodes.contains(&node)
    };

    while must_answer()
        && !matches!(
            env.link.send(node, ClientRequest::Op(shard, query.clone()), REQUEST_TIMEOUT, || ()).await,
            ClientResult::Answered(_)
        )
    {
        sleep(Duration::from_millis(20)).await;
    }
}
