//! The network between clients and nodes, which delays requests and responses.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use engine::{
    AttemptKey, BuyerId, CommandResult, ConsumerName, KeyedAttempt, ShardId, ShardResponse, SubmitError,
    UnverifiedResult,
};
use futures_util::future::LocalBoxFuture;
use node::Node;
use node::jobs::delivery::{ReplayError, ReplayStart};
use node::jobs::provider_events;
use node::replica::shard::clock::ClockReading;
use node::replica::shard::request::ShardOp;
use node::route::AttemptOptions;
use payment::webhook::VerifiedEvent;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};

use super::sim_machine::SimMachine;
use crate::clock::SimClock;
use crate::delay_queue::DelayQueue;
use crate::rng::SimRng;

/// The result of a request, as the client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ClientResult {
    /// The node returned a success or a refusal, so the outcome is known.
    Answered(CommandResult),
    /// The node reported that the request was not executed or that its outcome is unknown.
    Failed(SubmitError),
    /// The node was not serving, so the request was not executed.
    ConnectionRefused,
    /// The connection broke or the request timed out, so the outcome is unknown.
    NoResponse,
}

/// What a client asks a node to do.
pub(crate) enum ClientRequest {
    Op(ShardId, ShardOp),
    /// An operation that waits this long in the node after it has arrived, as behind a slow body.
    SlowOp(ShardId, ShardOp, Duration),
    /// A webhook from the payment provider. The node acknowledges it with [`ClientResult::Answered`].
    Webhook(VerifiedEvent),
    EraseBuyer {
        buyer: BuyerId,
        is_forced: bool,
    },
    ReplayEvents(ConsumerName, ReplayStart),
    /// Calls any other method of the node. Like an HTTP handler, the call is cancelled when the client stops
    /// waiting.
    Call(NodeCall),
}

/// A function that is called with the node and the request's deadline.
type NodeCall = Box<dyn FnOnce(Arc<Node>, Instant) -> LocalBoxFuture<'static, ()>>;

/// A request in flight to a node.
struct InflightRequest {
    node: u64,
    body: ClientRequest,
    request_timeout: Duration,
    reply: oneshot::Sender<ClientResult>,
    /// Called when the request reaches the node's machine.
    on_arrival: Box<dyn FnOnce()>,
}

/// A response in flight to a client.
struct InflightResponse {
    result: ClientResult,
    reply: oneshot::Sender<ClientResult>,
}

/// All client requests and responses in flight.
pub(crate) struct ClientNetwork {
    clock: SimClock,
    rng: SimRng,
    requests: RefCell<DelayQueue<InflightRequest>>,
    responses: RefCell<DelayQueue<InflightResponse>>,
}

/// Minimum and maximum one-way latency.
const LATENCY_RANGE_MS: (u64, u64) = (1, 8);
/// How long after its deadline the gateway waits for a result.
const GATEWAY_GRACE: Duration = Duration::from_millis(250);
const EMPTY_SUCCESS: CommandResult = CommandResult::Done { response: ShardResponse::Empty, replayed: false };

impl ClientNetwork {
    pub(crate) fn new(clock: SimClock, rng: SimRng) -> Rc<ClientNetwork> {
        Rc::new(ClientNetwork { clock, rng, requests: RefCell::default(), responses: RefCell::default() })
    }

    fn arrival_time(&self) -> u64 {
        self.clock.now_ms() + self.rng.in_range(LATENCY_RANGE_MS.0..=LATENCY_RANGE_MS.1)
    }

    fn respond(&self, result: ClientResult, reply: oneshot::Sender<ClientResult>) {
        self.responses.borrow_mut().push(self.arrival_time(), InflightResponse { result, reply });
    }

    /// Delivers the requests and responses that are due.
    pub(crate) fn deliver(self: &Rc<ClientNetwork>, machines: &[&SimMachine]) {
        let now = self.clock.now_ms();
        let due = self.requests.borrow_mut().take_due(now);
        for request in due {
            let machine = machines.iter().find(|machine| machine.node_id == request.node);
            match machine.filter(|machine| machine.is_serving()) {
                Some(machine) => self.dispatch(machine, request),
                None => self.respond(ClientResult::ConnectionRefused, request.reply),
            }
        }
        let due = self.responses.borrow_mut().take_due(now);
        for InflightResponse { result, reply } in due {
            // The client may have timed out.
            drop(reply.send(result));
        }
    }

    /// Submits `op` as the gateway would. An attempt with a key goes singly or as a batch.
    async fn submit(
        &self,
        node: &Node,
        shard: ShardId,
        op: ShardOp,
        date_us: Option<u64>,
        deadline: Instant,
    ) -> Result<CommandResult, SubmitError> {
        let attempt = match op {
            ShardOp::Command(command, Some(key)) if command.reservation_attempt().is_some() => {
                KeyedAttempt { command, key: AttemptKey(key.key.into()) }
            }
            op => return node.orders.request_with_archive(shard, op, date_us, deadline).await,
        };
        // The history knows an attempt by the ids that its client chose.
        let mut options = AttemptOptions {
            shard,
            date_us,
            read_at_us: None,
            deadline,
            is_minimal: false,
            assign_ids: |_, _| (),
        };

        // An unverified attempt asks for a refusal, waits for others that may take the units, and keeps both its times.
        if self.rng.percent_chance(20) {
            let read_at_us = ClockReading::now().since_boot_us;
            options.date_us = date_us.or(Some(read_at_us));
            options.read_at_us = Some(read_at_us);
            let result =
                timeout_at(deadline, node.router.refuse_unverified(shard, attempt.clone(), deadline));
            if let Ok(UnverifiedResult::Refused(refusal)) = result.await {
                return Ok(CommandResult::Refused(refusal));
            }
            tokio::time::sleep(Duration::from_millis(self.rng.below(20))).await;
        }

        if self.rng.percent_chance(50) {
            return node.router.attempt_all(vec![attempt], options).await.remove(0);
        }
        let result = timeout_at(deadline + GATEWAY_GRACE, node.router.attempt(attempt, options)).await;
        result.unwrap_or(Err(SubmitError::OutcomeUnknown))
    }

    fn dispatch(self: &Rc<ClientNetwork>, machine: &SimMachine, request: InflightRequest) {
        let (network, liveness) = (Rc::clone(self), Arc::clone(machine.liveness()));
        let InflightRequest { body, request_timeout, mut reply, on_arrival, .. } = request;
        let Some(process) = machine.process() else { return };
        on_arrival();
        let arrived_at_ms = self.clock.now_ms();
        let payment_provider = process.payment_provider();
        process.spawn_job(move |node| async move {
            let deadline = Instant::now() + request_timeout;
            let response = match body {
                ClientRequest::Op(shard, op) => network.submit(&node, shard, op, None, deadline).await,
                ClientRequest::SlowOp(shard, op, delay) => {
                    tokio::time::sleep(delay).await;
                    let waited_us = (network.clock.now_ms() - arrived_at_ms) * 1_000;
                    let date_us = ClockReading::now().since_boot_us - waited_us;
                    network.submit(&node, shard, op, Some(date_us), deadline).await
                }
                ClientRequest::EraseBuyer { buyer, is_forced } => {
                    let result = node.orders.erase_buyer(&buyer, is_forced, deadline).await;
                    result.map(|erased| erased.map_or_else(CommandResult::Refused, |()| EMPTY_SUCCESS))
                }
                ClientRequest::ReplayEvents(consumer, start) => {
                    match node.delivery.replay(&consumer, start, deadline).await {
                        Ok(_) => Ok(EMPTY_SUCCESS),
                        Err(ReplayError::Refused(refusal)) => Ok(CommandResult::Refused(refusal)),
                        Err(ReplayError::Submit(error)) => Err(error),
                    }
                }
                ClientRequest::Call(call) => tokio::select! {
                    biased;
                    () = reply.closed() => return,
                    () = call(node, deadline) => Ok(EMPTY_SUCCESS),
                },
                ClientRequest::Webhook(event) => {
                    let payment_provider =
                        payment_provider.expect("a node that receives webhooks has a provider");
                    match provider_events::record_event(&node.orders, &payment_provider, &event, deadline)
                        .await
                    {
                        Ok(_) => Ok(EMPTY_SUCCESS),
                        Err(_) => Err(SubmitError::OutcomeUnknown),
                    }
                }
            };
            // A crashed process sends no response. The client sees a broken connection.
            if liveness.try_count_send() {
                network.respond(response.map_or_else(ClientResult::Failed, ClientResult::Answered), reply);
            }
        });
    }
}

/// A client's handle for sending requests.
#[derive(Clone)]
pub(crate) struct ClientLink(pub(crate) Rc<ClientNetwork>);

impl ClientLink {
    /// Sends `body` to `node`, which has `request_timeout` to process it.
    ///
    /// Calls `on_arrival` when the request reaches the node's machine, even if the node is paused and reads
    /// the request later.
    pub(crate) async fn send(
        &self,
        node: u64,
        body: ClientRequest,
        request_timeout: Duration,
        on_arrival: impl FnOnce() + 'static,
    ) -> ClientResult {
        let (reply, result) = oneshot::channel();
        let request =
            InflightRequest { node, body, request_timeout, reply, on_arrival: Box::new(on_arrival) };
        self.0.requests.borrow_mut().push(self.0.arrival_time(), request);
        match timeout(request_timeout + Duration::from_secs(1), result).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) | Err(_) => ClientResult::NoResponse,
        }
    }
}
