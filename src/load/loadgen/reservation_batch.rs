//! Sends attempts through `POST /v1/reservations/batch`.
//!
//! Attempts wait in one queue. Sender tasks, each with its own connection, take turns to remove a batch. An
//! attempt that the server refuses therefore never needs a task, timer or allocation of its own.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::{Duration, Instant};

use cli::admin_client::NodeEndpoint;
use serde::Deserialize;
use tokio::sync::{Mutex, Notify};
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout_at};

use super::Error;
use super::buyer::BuyerAttempt;
use super::connection::{Connection, RawResponse};
use super::failover_client::{
    FailoverClient, RETRY_DELAY, RETRY_TIMEOUT, RetriesExhausted, RetryOutcome, TargetNodes, should_retry,
};
use super::generator::LoadGenerator;
use super::http_request::RequestFactory;
use super::reservation::{self, AttemptResult, AttemptTiming};
use super::workload::{BuyerBehavior, Workload};

/// How long the oldest attempt waits for its batch to fill.
const BATCH_FILL_TIMEOUT: Duration = Duration::from_millis(2);
/// The desired number of attempts in flight when every sender has a full batch. It sets the number of
/// senders.
const IN_FLIGHT_TARGET: usize = 8_192;
const SENDERS_MIN: usize = 12;
const SENDERS_MAX: usize = 128;
/// Maximum attempts waiting to be sent or retried. That many use 64 MB of memory.
const WAITING_ATTEMPTS_MAX: usize = 1_000_000;

/// The attempts that are not in flight.
pub(super) struct BatchQueue {
    /// Maximum number of attempts in a batch.
    batch_size: usize,
    ready_attempts: RefCell<VecDeque<PendingAttempt>>,
    /// The number of attempts that are waiting for the time of their retry.
    delayed_count: Cell<usize>,
    /// Held by the sender whose turn it is. The senders prefer different nodes and the lock is fair, so the
    /// batches are spread over the nodes.
    sender_lock: Mutex<()>,
    /// Wakes the sender that holds `sender_lock` when a batch may be ready.
    batch_ready: Notify,
}

/// An attempt without a final result.
#[derive(Clone, Copy)]
struct PendingAttempt {
    attempt: BuyerAttempt,
    /// The time from which the attempt's latency is measured.
    arrived_at: Instant,
    first_sent_at: Option<Instant>,
    /// Whether an earlier send may have taken effect.
    may_have_applied: bool,
}

#[derive(Deserialize)]
struct BatchResponse<'a> {
    #[serde(borrow)]
    results: Vec<AttemptResult<'a>>,
}

impl BatchQueue {
    pub(super) fn new(batch_size: usize) -> BatchQueue {
        let (ready_attempts, delayed_count, sender_lock, batch_ready) = Default::default();
        BatchQueue { batch_size, ready_attempts, delayed_count, sender_lock, batch_ready }
    }

    pub(super) fn push(&self, attempt: BuyerAttempt) {
        let arrived_at = attempt.scheduled_at.unwrap_or_else(Instant::now);
        let mut ready = self.ready_attempts.borrow_mut();
        ready.push_back(PendingAttempt { attempt, arrived_at, first_sent_at: None, may_have_applied: false });
        if ready.len() == 1 || ready.len() == self.batch_size {
            self.batch_ready.notify_one();
        }
    }

    /// Returns the number of attempts that are waiting for a sender.
    pub(super) fn ready_count(&self) -> usize {
        self.ready_attempts.borrow().len()
    }

    pub(super) fn is_full(&self) -> bool {
        self.ready_count() + self.delayed_count.get() >= WAITING_ATTEMPTS_MAX
    }

    /// Waits until a batch is full or its oldest attempt has waited for [`BATCH_FILL_TIMEOUT`], and moves
    /// the attempts into `batch`.
    async fn take_batch(&self, batch: &mut Vec<PendingAttempt>) {
        let _guard = self.sender_lock.lock().await;
        while self.ready_count() < self.batch_size {
            let send_at =
                self.ready_attempts.borrow().front().map(|oldest| oldest.arrived_at + BATCH_FILL_TIMEOUT);
            match send_at {
                None => self.batch_ready.notified().await,
                Some(send_at) if send_at <= Instant::now() => break,
                Some(send_at) => drop(timeout_at(send_at.into(), self.batch_ready.notified()).await),
            }
        }
        let count = self.ready_count().min(self.batch_size);
        batch.extend(self.ready_attempts.borrow_mut().drain(..count));
    }

    /// Puts `attempts` at the front of the queue after `delay`. Their sender is free in the meantime.
    fn retry_after(self: &Rc<Self>, delay: Duration, attempts: Vec<PendingAttempt>) {
        self.delayed_count.set(self.delayed_count.get() + attempts.len());
        let queue = Rc::clone(self);
        spawn_local(async move {
            sleep(delay).await;
            queue.delayed_count.set(queue.delayed_count.get() - attempts.len());
            let mut ready = queue.ready_attempts.borrow_mut();
            for attempt in attempts.into_iter().rev() {
                ready.push_front(attempt);
            }
            queue.batch_ready.notify_one();
        });
    }
}

/// Spawns the senders if the workload uses batches. They end with the load generator's runtime.
pub(super) fn spawn_senders(generator: &Rc<LoadGenerator>, nodes: &Rc<TargetNodes>) {
    let Some(queue) = &generator.batch_queue else { return };
    for preferred_node in 0..(IN_FLIGHT_TARGET / queue.batch_size).clamp(SENDERS_MIN, SENDERS_MAX) {
        let client = FailoverClient::new(Rc::clone(nodes), preferred_node);
        spawn_local(send_batches(Rc::clone(generator), Rc::clone(queue), client));
    }
}

async fn send_batches(generator: Rc<LoadGenerator>, queue: Rc<BatchQueue>, mut client: FailoverClient) {
    let mut batch = Vec::new();
    loop {
        queue.take_batch(&mut batch).await;
        generator.stats.borrow_mut().batch_count += 1;
        let request =
            generator.request_factory.reserve_batch_request(batch.iter().map(|pending| pending.attempt));
        let outcome = client.send(&request, false).await;
        let delay = record_results(&generator, &mut batch, &outcome);
        if !batch.is_empty() {
            queue.retry_after(delay, batch.clone());
            batch.clear();
        }
    }
}

/// Records the final results and removes their attempts from `batch`. Returns the delay before the remaining
/// attempts are retried.
fn record_results(
    generator: &Rc<LoadGenerator>,
    batch: &mut Vec<PendingAttempt>,
    outcome: &RetryOutcome,
) -> Duration {
    let count = batch.len();
    let results = outcome.response.as_ref().map(|response| parse_results(response, count));
    let done_at = Instant::now();
    let mut delay = RETRY_DELAY;
    let mut index = 0;
    let should_retry_rejected = generator.workload.behavior == BuyerBehavior::Realistic;

    batch.retain_mut(|pending| {
        let mut result = results.as_ref().map(|results| results[index]).map_err(|timeout| **timeout);
        index += 1;
        let first_sent_at = *pending.first_sent_at.get_or_insert(outcome.first_sent_at);
        pending.may_have_applied |=
            outcome.may_have_applied || result.is_ok_and(|result| result.status == 504);

        // If an earlier send may have taken effect, a 429 or 503 for a later send leaves the outcome unknown.
        // Such an attempt is therefore retried even if `should_retry_rejected` is false.
        let is_final = match result {
            Ok(result) if should_retry(result.status, should_retry_rejected || pending.may_have_applied) => {
                let wait = Duration::from_secs(result.retry_after);
                if (done_at - first_sent_at).saturating_add(wait) < RETRY_TIMEOUT {
                    delay = delay.max(wait);
                    return true;
                }
                false
            }
            result => result.is_ok(),
        };
        if !is_final && pending.may_have_applied {
            result = Err(RetriesExhausted::OutcomeUnknown);
        }

        let timing =
            AttemptTiming { started_at: pending.arrived_at, last_sent_at: outcome.last_sent_at, done_at };
        reservation::record_result(generator, pending.attempt, timing, result);
        generator.decrement_in_flight();
        false
    });
    delay
}

/// Returns exactly `count` results. If the whole request was refused, every attempt gets that refusal.
fn parse_results(response: &RawResponse, count: usize) -> Vec<AttemptResult<'_>> {
    let unknown = || vec![AttemptResult { status: 504, ..AttemptResult::default() }; count];
    match response.status {
        200 => {
            // Validating the text once is cheaper than validating each string.
            let text = std::str::from_utf8(&response.body).unwrap_or_default();
            let results = serde_json::from_str(text).map(|response: BatchResponse<'_>| response.results);
            results.ok().filter(|results| results.len() == count).unwrap_or_else(unknown)
        }
        300..500 | 503 => vec![AttemptResult::from_response(response); count],
        _ => unknown(),
    }
}

/// Checks that every node that responds accepts batches. A proxy may lack the route.
pub(crate) async fn check_batch_route(workload: &Workload, nodes: &[NodeEndpoint]) -> Result<(), Error> {
    // The batch has one invalid attempt, so nothing is reserved. It is padded to the size of a full batch, to
    // detect a proxy whose body size limit is too low.
    let requests = RequestFactory::new(workload);
    let bytes = requests.estimate_batch_bytes(workload.batch_size_max.unwrap_or(1));
    let request = requests.batch_request_with_body(&format!(r#"{{"attempts":[{{}}]}}{}"#, " ".repeat(bytes)));

    for endpoint in nodes {
        let Ok(mut connection) = Connection::open(endpoint).await else { continue };
        let Ok(response) = connection.send(&request).await else { continue };
        let node = endpoint.host_header().to_owned();
        match response.status {
            200 | 429 | 500.. => {}
            404 | 405 => return Err(Error::NoBatchRoute { node }),
            413 => return Err(Error::BatchTooLarge { node, bytes }),
            status => {
                let detail = response.str_field("detail").unwrap_or("no reason given").to_owned();
                return Err(Error::BatchRefused { node, status, detail });
            }
        }
    }
    Ok(())
}
