//! Sends a simulated buyer's attempt and records its result.

use std::rc::Rc;
use std::time::Instant;

use serde::Deserialize;

use super::buyer::BuyerAttempt;
use super::checkout;
use super::connection::RawResponse;
use super::failover_client::RetriesExhausted;
use super::generator::LoadGenerator;
use super::stats::NOT_SENT;
use super::workload::BuyerBehavior;

/// The fields that a buyer reads from the response to an attempt. A batch request carries many attempts, and
/// its response has one such result for each.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
pub(super) struct AttemptResult<'a> {
    pub(super) status: u16,
    pub(super) code: Option<&'a str>,
    #[serde(borrow)]
    pub(super) reservation: Option<GrantedReservation<'a>>,
    /// Whether a sold-out product's units may become available again.
    #[serde(default)]
    pub(super) may_return: bool,
    /// Seconds to wait before a retry. Set only in the results of a batch.
    #[serde(default)]
    pub(super) retry_after: u64,
    /// Whether a `not_found` is about the route instead of the product.
    #[serde(skip)]
    pub(super) is_route_missing: bool,
}

#[derive(Clone, Copy, Debug, Deserialize)]
pub(super) struct GrantedReservation<'a> {
    id: &'a str,
}

impl<'a> AttemptResult<'a> {
    pub(super) fn from_response(response: &'a RawResponse) -> AttemptResult<'a> {
        let mut result = AttemptResult { status: response.status, ..AttemptResult::default() };
        if response.status == 201 {
            result.reservation = response.str_field("id").map(|id| GrantedReservation { id });
        } else {
            result.code = response.str_field("code");
            result.may_return = result.code == Some("sold_out") && response.is_field_true("may_return");
            result.is_route_missing =
                response.status == 404 && response.str_field("reason") == Some("no_route");
        }
        result
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct AttemptTiming {
    /// The scheduled send time if there is one, or else the first send. Latency is measured from it.
    pub(super) started_at: Instant,
    pub(super) last_sent_at: Instant,
    pub(super) done_at: Instant,
}

/// Starts an attempt without waiting for it. If batching is enabled, the attempt joins the next batch
/// request. Otherwise it gets a task, or joins the backlog if no more requests may be in flight.
pub(crate) fn start_reservation(generator: &Rc<LoadGenerator>, attempt: BuyerAttempt) {
    generator.increment_in_flight();
    generator.stats.borrow_mut().silences.record_start(Instant::now);
    if let Some(queue) = &generator.batch_queue {
        return queue.push(attempt);
    }
    if generator.sender_count.get() == generator.workload.requests_in_flight_max {
        return generator.backlog.borrow_mut().push_back(attempt);
    }

    generator.sender_count.set(generator.sender_count.get() + 1);
    let generator = Rc::clone(generator);
    tokio::task::spawn_local(async move {
        let mut next = Some(attempt);
        while let Some(attempt) = next {
            reserve(&generator, attempt).await;
            generator.decrement_in_flight();
            next = generator.backlog.borrow_mut().pop_front();
        }
        generator.sender_count.set(generator.sender_count.get() - 1);
    });
}

/// Sends a reservation request, and starts the checkout if the reservation is granted. Returns the final
/// response, or `None` if the retries timed out.
pub(crate) async fn reserve(generator: &Rc<LoadGenerator>, attempt: BuyerAttempt) -> Option<RawResponse> {
    let build_request =
        || generator.request_factory.reserve_request(attempt, &attempt.buyer_id(&generator.workload));
    let should_retry_rejected = generator.workload.behavior == BuyerBehavior::Realistic;
    let outcome = generator.reservation_pool.send(build_request, should_retry_rejected).await;
    let timing = AttemptTiming {
        started_at: attempt.scheduled_at.unwrap_or(outcome.first_sent_at),
        last_sent_at: outcome.last_sent_at,
        done_at: Instant::now(),
    };
    let result = outcome.response.as_ref().map(AttemptResult::from_response).map_err(|timeout| *timeout);
    record_result(generator, attempt, timing, result);
    outcome.response.ok()
}

/// Records a reservation request that the load generator dropped because its own queue was full.
pub(super) fn record_not_sent(generator: &LoadGenerator) {
    generator.progress.completed_requests.add(1);
    generator.stats.borrow_mut().attempt_count += 1;
    generator.stats.borrow_mut().unserved_attempt_count += 1;
    record_refusal(generator, NOT_SENT);
}

/// Records the final result of an attempt, and starts the checkout if the reservation was granted.
pub(super) fn record_result(
    generator: &Rc<LoadGenerator>,
    attempt: BuyerAttempt,
    timing: AttemptTiming,
    result: Result<AttemptResult<'_>, RetriesExhausted>,
) {
    generator.progress.completed_requests.add(1);
    generator.stats.borrow_mut().record_attempt(timing.started_at, timing.done_at, &generator.outage_tracker);
    if matches!(result, Err(_) | Ok(AttemptResult { status: 429 | 500.., .. })) {
        generator.stats.borrow_mut().unserved_attempt_count += 1;
    } else {
        generator.stats.borrow_mut().silences.record_answer(timing.started_at, timing.done_at);
        generator.outage_tracker.record_response(timing.last_sent_at, timing.done_at);
    }

    match result {
        Err(RetriesExhausted::OutcomeUnknown) => generator.stats.borrow_mut().unknown_outcome_count += 1,
        Err(RetriesExhausted::NotExecuted) => record_refusal(generator, "unavailable"),
        Ok(AttemptResult { status: 201, reservation, .. }) => {
            start_checkout(generator, attempt, reservation.map_or("", |granted| granted.id));
        }
        Ok(AttemptResult { status, code: None, .. }) => record_refusal(generator, &format!("http_{status}")),
        Ok(AttemptResult { code: Some(code), may_return, is_route_missing, .. }) => {
            record_refusal(generator, code);
            generator.stats.borrow_mut().no_route_count += u64::from(is_route_missing);
            if may_return {
                queue_returning_buyer(generator, attempt);
            }
        }
    }
}

/// Records a granted reservation, and spawns a task that runs until the reservation is paid, cancelled or
/// expired.
pub(super) fn start_checkout(generator: &Rc<LoadGenerator>, attempt: BuyerAttempt, reservation_id: &str) {
    generator.stats.borrow_mut().record_grant(Instant::now(), &generator.outage_tracker);
    generator.progress.granted_holds.add(1);
    generator.progress.held_units.add(1);
    generator.increment_in_flight();
    tokio::task::spawn_local(checkout::run_checkout(
        Rc::clone(generator),
        attempt,
        reservation_id.to_owned(),
    ));
}

fn record_refusal(generator: &LoadGenerator, code: &str) {
    generator.progress.refused_requests.add(1);
    generator.stats.borrow_mut().record_refusal(code);
}

/// Queues the buyer to try again when units become available. Does nothing if too many buyers are queued or
/// this buyer has no attempts left.
fn queue_returning_buyer(generator: &LoadGenerator, attempt: BuyerAttempt) {
    let capacity = usize::try_from(generator.workload.initial_stock).unwrap_or(usize::MAX).saturating_mul(4);
    let mut returning = generator.returning_buyers.borrow_mut();
    if generator.workload.behavior == BuyerBehavior::Realistic
        && returning.len() < capacity.max(1_000)
        && let Some(next) = attempt.next_attempt()
    {
        returning.push_back(next);
    }
}
