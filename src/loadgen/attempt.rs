//! Sends an attempt (a reservation request) and records its result.

use std::rc::Rc;
use std::time::Instant;

use super::buyer::Visit;
use super::checkout;
use super::connection::RawResponse;
use super::failover::{RetryOutcome, RetryTimeout};
use super::generator::LoadGenerator;
use super::workload::BuyerBehavior;

/// Spawns a task that sends the reservation request for one visit of a buyer.
pub(crate) fn spawn_reservation(generator: &Rc<LoadGenerator>, visit: Visit) {
    generator.task_started();
    let generator = Rc::clone(generator);
    tokio::task::spawn_local(async move {
        reserve(&generator, visit).await;
        generator.task_finished();
    });
}

/// Sends a reservation request, and starts the checkout of a granted hold. Returns the definite response.
pub(crate) async fn reserve(generator: &Rc<LoadGenerator>, visit: Visit) -> Option<RawResponse> {
    let build_request = || generator.requests.reserve(visit, &visit.buyer_id(&generator.workload));
    let retry_rejected = generator.workload.behavior == BuyerBehavior::Realistic;
    let result = generator.reservation_pool.send(build_request, retry_rejected).await;
    record_result(generator, visit, &result);
    result.response.ok()
}

/// Records a reservation request that the load generator dropped because its own queue was full.
pub(crate) fn record_not_sent(generator: &LoadGenerator) {
    generator.progress.completed.add(1);
    generator.stats.borrow_mut().attempts += 1;
    on_refused(generator, "not_sent");
}

fn record_result(generator: &Rc<LoadGenerator>, visit: Visit, result: &RetryOutcome) {
    let done_at = Instant::now();
    generator.progress.completed.add(1);
    let sent_at = visit.scheduled_at.unwrap_or(result.first_sent_at);
    generator.stats.borrow_mut().record_attempt(sent_at, done_at, &generator.outage);
    match &result.response {
        Err(RetryTimeout::Unknown) => generator.stats.borrow_mut().unknown_outcomes += 1,
        Err(RetryTimeout::NotExecuted) => on_refused(generator, "unavailable"),
        Ok(response) => {
            generator.outage.record_response(result.last_sent_at, done_at);
            match response.status {
                201 => start_checkout(generator, visit, response.str_field("id").unwrap_or_default()),
                status => {
                    let code =
                        response.str_field("code").map_or_else(|| format!("http_{status}"), str::to_owned);
                    on_refused(generator, &code);
                    if code == "sold_out" && response.is_true("may_return") {
                        return_later(generator, visit);
                    }
                }
            }
        }
    }
}

/// Records a granted hold, and spawns the task that follows it to its end.
pub(super) fn start_checkout(generator: &Rc<LoadGenerator>, visit: Visit, reservation: &str) {
    generator.stats.borrow_mut().record_grant(Instant::now(), &generator.outage);
    generator.progress.granted.add(1);
    generator.progress.held.add(1);
    generator.task_started();
    tokio::task::spawn_local(checkout::run(Rc::clone(generator), visit, reservation.to_owned()));
}

fn on_refused(generator: &LoadGenerator, code: &str) {
    generator.progress.refused.add(1);
    generator.stats.borrow_mut().record_refusal(code);
}

/// Queues the buyer to try again when units become available, unless too many are queued or the buyer has no
/// repeat visits left.
fn return_later(generator: &LoadGenerator, visit: Visit) {
    let capacity = usize::try_from(generator.workload.stock).unwrap_or(usize::MAX).saturating_mul(4);
    let mut returning = generator.returning.borrow_mut();
    if generator.workload.behavior == BuyerBehavior::Realistic
        && returning.len() < capacity.max(1_000)
        && let Some(next) = visit.next_visit()
    {
        returning.push_back(next);
    }
}
