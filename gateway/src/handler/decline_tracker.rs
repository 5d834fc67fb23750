//! Applies the limit on declines to the requests that start payments, and follows each payment to its outcome.
//!
//! A node announces the payments that it starts, and every node reads their outcomes itself. The limit therefore holds
//! across nodes and outlives any one of them, and a request never waits for a peer.

use std::net::IpAddr;
use std::time::Duration;

use engine::view::{PaymentError, PaymentStatus, PaymentView};
use engine::{BuyerId, Query, ReservationId, ShardResponse};
use futures_util::StreamExt;
use futures_util::stream::{self, FuturesUnordered};
use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, sleep};

use super::context::{CommandOutput, HandlerContext};
use crate::backend_api::StartedPayment;
use crate::http::limits::{DeclineLimit, Payer, PaymentOutcome, Rate};
use crate::http::metrics::Metrics;
use crate::http::problem::{ErrorCode, Problem};

/// This and the next limit are far above what a provider's rate limit admits. A payment beyond them counts as declined.
const QUEUED_PAYMENTS_MAX: usize = 10_000;
const FOLLOWED_PAYMENTS_MAX: usize = 100_000;
/// Between these bounds, the delay before a read is half of the payment's age, so that a long queue costs few reads.
const READ_DELAY_MIN: Duration = Duration::from_millis(200);
const READ_DELAY_MAX: Duration = Duration::from_secs(10);
const FOLLOW_TIME_MAX: Duration = Duration::from_secs(3_600);

pub(crate) struct DeclineTracker {
    limit: DeclineLimit,
    started_sender: mpsc::Sender<StartedPayment>,
    started_receiver: Mutex<mpsc::Receiver<StartedPayment>>,
}

/// A payment that is being submitted. The request may be dropped at any time, and its payment must count even then.
pub(crate) struct Submission<'t> {
    /// `None` without a limit, and once it is known that the request started no payment.
    counted: Option<(&'t DeclineTracker, StartedPayment)>,
}

impl Submission<'_> {
    /// Takes the result of the command that was to start the payment, and returns it.
    pub(crate) fn finish(mut self, result: Result<CommandOutput, Problem>) -> Result<CommandOutput, Problem> {
        let Some((tracker, payment)) = &mut self.counted else { return result };
        payment.attempt = result.as_ref().ok().and_then(started_attempt);
        // A client can cause an unknown outcome, by sending its body just before the deadline.
        let is_unknown = result.as_ref().is_err_and(|problem| problem.code() == ErrorCode::OutcomeUnknown);

        if payment.attempt.is_none() && !is_unknown {
            tracker.limit.close(&payment.payer, PaymentOutcome::Neutral);
            self.counted = None;
        }
        result
    }
}

impl Drop for Submission<'_> {
    fn drop(&mut self) {
        let Some((tracker, payment)) = self.counted.take() else { return };
        if let Err(unsent) = tracker.started_sender.try_send(payment) {
            tracker.limit.close(&unsent.into_inner().payer, PaymentOutcome::Declined);
        }
    }
}

impl DeclineTracker {
    pub(crate) fn new(rate: Rate, metrics: &Metrics) -> DeclineTracker {
        let (started_sender, started_receiver) = mpsc::channel(QUEUED_PAYMENTS_MAX);
        DeclineTracker {
            limit: DeclineLimit::new(rate, metrics),
            started_sender,
            started_receiver: Mutex::new(started_receiver),
        }
    }
}

impl HandlerContext {
    /// Counts a payment that is about to be submitted, unless its buyer or address is at the limit on declines.
    pub(crate) fn open_payment(
        &self,
        buyer: &BuyerId,
        client_ip: Option<IpAddr>,
    ) -> Result<Submission<'_>, Problem> {
        let Some(tracker) = &self.decline_tracker else { return Ok(Submission { counted: None }) };
        // Operators turn off `limits.per_ip` where the address is that of a proxy or of the shop.
        let client_ip = client_ip.filter(|_| self.limiter.limits_addresses());
        let payer = Payer { buyer: buyer.clone(), client_ip };

        tracker.limit.try_open(&payer)?;
        Ok(Submission { counted: Some((tracker, StartedPayment { payer, attempt: None })) })
    }

    /// Follows the payments that any node starts, until the future is dropped.
    pub(crate) async fn follow_payments(&self) {
        let Some(tracker) = &self.decline_tracker else { return };
        let provider = &*self.backend.payment_provider;
        let mut started = tracker.started_receiver.lock().await;
        let mut announced = Box::pin(stream::repeat(()).then(|()| provider.next_announced_payment()));
        let mut announcements = FuturesUnordered::new();
        let mut followed = FuturesUnordered::new();

        loop {
            let payment = tokio::select! {
                Some(payment) = started.recv() => {
                    announcements.push(provider.announce_payment(payment.clone()));
                    payment
                }
                Some(payment) = announced.next() => {
                    tracker.limit.open(&payment.payer);
                    payment
                }
                Some(()) = announcements.next() => continue,
                Some(()) = followed.next() => continue,
            };

            match payment.attempt {
                Some((reservation, attempt)) if followed.len() < FOLLOWED_PAYMENTS_MAX => {
                    followed.push(async move {
                        let outcome = self.wait_for_outcome(reservation, attempt).await;
                        tracker.limit.close(&payment.payer, outcome);
                    });
                }
                _ => tracker.limit.close(&payment.payer, PaymentOutcome::Declined),
            }
        }
    }

    async fn wait_for_outcome(&self, reservation: ReservationId, attempt: u8) -> PaymentOutcome {
        let started_at = Instant::now();
        let mut has_required_action = false;

        while started_at.elapsed() < FOLLOW_TIME_MAX {
            sleep((started_at.elapsed() / 2).clamp(READ_DELAY_MIN, READ_DELAY_MAX)).await;
            let deadline = Instant::now().into_std() + self.request_timeout;
            let query = Query::Reservation(reservation, None);
            let payment = match self.query_or_refusal(reservation.shard(), query, deadline).await {
                Ok(Ok(ShardResponse::Reservation(view))) => view.payment,
                Ok(_) => None,
                Err(_unavailable) => continue,
            };

            let Some(payment) = payment else { break };
            has_required_action |= payment.status == PaymentStatus::RequiresAction;
            if let Some(outcome) = outcome_of(&payment, attempt, has_required_action) {
                return outcome;
            }
        }
        PaymentOutcome::Neutral
    }
}

/// A replay starts nothing. Counting it would let one authorized payment make up for any number of declines.
fn started_attempt(output: &CommandOutput) -> Option<(ReservationId, u8)> {
    let ShardResponse::Reservation(view) = &output.response else { return None };
    let payment = view.payment.as_ref().filter(|payment| payment.error.is_none() && !output.replayed)?;
    Some((view.id, payment.attempt))
}

/// Returns the outcome of `attempt`, given the reservation's `latest` one, or `None` while it is open.
fn outcome_of(latest: &PaymentView, attempt: u8, has_required_action: bool) -> Option<PaymentOutcome> {
    if latest.attempt > attempt {
        return Some(PaymentOutcome::Declined);
    }
    match latest.error {
        None => (latest.status == PaymentStatus::Authorized).then_some(PaymentOutcome::Authorized),
        // A request for 3-D Secure already tells a card tester that the card exists, so giving up on it counts too.
        Some(PaymentError::Declined(_) | PaymentError::Cancelled) => Some(PaymentOutcome::Declined),
        Some(PaymentError::TimedOut) if has_required_action => Some(PaymentOutcome::Declined),
        Some(PaymentError::TimedOut | PaymentError::RequestFailed(_) | PaymentError::CaptureFailed(_)) => {
            Some(PaymentOutcome::Neutral)
        }
    }
}
