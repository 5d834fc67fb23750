//! Simulates a buyer's checkout for the load generator. The checkout starts with a hold, and ends when the
//! hold is paid, cancelled or expired.

use std::rc::Rc;
use std::time::{Duration, Instant};

use api_model::{PaymentJson, ReservationSummary};
use engine::view::{PaymentStatus, ReservationStatus};
use tokio::time::sleep;

use super::buyer::{BuyerAttempt, CardSequence, HoldAction, TestCard};
use super::connection::RawResponse;
use super::generator::LoadGenerator;
use super::http_request::{RawRequest, RequestFactory};
use super::stats::{HoldOutcome, HoldRecord};
use super::workload::{BuyerBehavior, Workload};

/// Extra wait for an abandoned hold to expire, because the cluster's clock can lag this machine's.
const EXPIRY_MARGIN: Duration = Duration::from_millis(200);
/// Interval between polls of the payment's status.
const PAYMENT_POLL_INTERVAL: Duration = Duration::from_millis(60);
/// How long a buyer polls a payment. It exceeds the time that the cluster takes to resolve a payment.
const PAYMENT_POLL_TIMEOUT: Duration = Duration::from_secs(100);

/// Pays for, cancels or abandons a hold, as the workload determines for this buyer, and records the outcome.
pub(super) async fn run_checkout(
    generator: Rc<LoadGenerator>,
    attempt: BuyerAttempt,
    reservation_id: String,
) {
    let buyer = attempt.buyer_id(&generator.workload);
    let active_hold =
        ActiveHold { generator: &generator, attempt, buyer_id: &buyer, reservation_id: &reservation_id };
    let Workload { behavior, seed, think_time_max, .. } = generator.workload;
    let outcome = match attempt.choose_hold_action(behavior, seed, think_time_max) {
        HoldAction::Abandon => {
            sleep(generator.workload.hold_duration + EXPIRY_MARGIN).await;
            HoldOutcome::Expired
        }
        HoldAction::CancelAtEnd => {
            generator.arrivals_done.cancelled().await;
            active_hold.cancel().await
        }
        HoldAction::Cancel { think_time } => {
            sleep(think_time).await;
            active_hold.cancel().await
        }
        HoldAction::Pay { think_time, auth_time, cards } => {
            sleep(think_time).await;
            active_hold.pay(cards, auth_time).await
        }
    };

    let hold = HoldRecord { reservation: reservation_id, buyer, outcome };
    generator.progress.held_units.add(-1);
    match hold.outcome {
        HoldOutcome::Paid { .. } => {
            generator.progress.sold_units.add(1);
            generator.stats.borrow_mut().last_sale_at = Some(Instant::now());
        }
        // A buyer whose hold expired during checkout tries again.
        HoldOutcome::ExpiredBeforeBuyerActed if generator.workload.behavior == BuyerBehavior::Realistic => {
            generator.returning_buyers.borrow_mut().extend(attempt.next_attempt());
        }
        HoldOutcome::ExpiredBeforeBuyerActed
        | HoldOutcome::Expired
        | HoldOutcome::Cancelled
        | HoldOutcome::Unknown => {}
    }
    generator.stats.borrow_mut().holds.push(hold);
    generator.decrement_in_flight();
}

/// A hold that its buyer has not yet paid or cancelled.
struct ActiveHold<'c> {
    generator: &'c LoadGenerator,
    attempt: BuyerAttempt,
    buyer_id: &'c str,
    reservation_id: &'c str,
}

impl ActiveHold<'_> {
    /// Tries each card in turn, and cancels the hold if all are declined.
    async fn pay(&self, cards: CardSequence, auth_time: Duration) -> HoldOutcome {
        for (try_number, card) in (1..).zip(cards) {
            self.generator.progress.units_in_payment.add(1);
            let build_request = |request_factory: &RequestFactory| {
                request_factory.pay_request(
                    self.attempt,
                    self.buyer_id,
                    self.reservation_id,
                    try_number,
                    card,
                )
            };
            let outcome = match self.send(build_request).await {
                Some(response) if response.status == 202 => self.await_payment(card, auth_time).await,
                response => Some(outcome_of_failure(response)),
            };
            self.generator.progress.units_in_payment.add(-1);

            if let Some(outcome) = outcome {
                return outcome;
            }
            self.generator.stats.borrow_mut().declined_card_count += 1;
        }
        self.cancel().await
    }

    /// Polls the payment until it resolves, completing card authentication when required. Returns `None` if
    /// the card was declined and the hold is still active.
    async fn await_payment(&self, card: TestCard, auth_time: Duration) -> Option<HoldOutcome> {
        let started_at = Instant::now();
        let mut authenticated_url = None;
        while started_at.elapsed() < PAYMENT_POLL_TIMEOUT {
            sleep(PAYMENT_POLL_INTERVAL).await;
            let Some(ReservationSummary { status, order_id, payment, .. }) = self.poll().await else {
                continue;
            };

            match (status.known(), payment) {
                (Some(ReservationStatus::Paid), _) => {
                    return Some(HoldOutcome::Paid { order: order_id.unwrap_or_default() });
                }
                (Some(ReservationStatus::Held), payment) => {
                    if let (TestCard::Good, Some(error)) = (card, payment.and_then(|payment| payment.error)) {
                        let cause = error.decline_code.unwrap_or(error.code);
                        *self.generator.stats.borrow_mut().good_card_failures.entry(cause).or_default() += 1;
                    }
                    return None;
                }
                (Some(ReservationStatus::Expired), _) => return Some(HoldOutcome::ExpiredBeforeBuyerActed),
                (
                    Some(ReservationStatus::Paying),
                    Some(PaymentJson { status, next_action: Some(action), .. }),
                ) if status == PaymentStatus::RequiresAction => {
                    let Some(url) = action["redirect_to_url"]["url"].as_str().map(String::from) else {
                        continue;
                    };
                    if authenticated_url.as_ref() != Some(&url) {
                        sleep(auth_time).await;
                        self.authenticate(&url, card).await;
                        authenticated_url = Some(url);
                    }
                }
                _ => {}
            }
        }
        Some(HoldOutcome::Unknown)
    }

    async fn poll(&self) -> Option<ReservationSummary> {
        let response = self
            .send(|request_factory| {
                request_factory.get_reservation_request(self.buyer_id, self.reservation_id)
            })
            .await?;
        serde_json::from_slice(&response.body).ok()
    }

    async fn authenticate(&self, url: &str, card: TestCard) {
        let form_request = self
            .generator
            .card_auth_client
            .post(url)
            .header("Content-Type", "application/x-www-form-urlencoded");
        if let Err(error) = form_request.body(card.auth_form()).send().await {
            tracing::warn!(%error, "cannot submit the card authentication form");
        }
    }

    async fn cancel(&self) -> HoldOutcome {
        match self
            .send(|request_factory| request_factory.cancel_request(self.buyer_id, self.reservation_id))
            .await
        {
            Some(response) if response.status == 200 => match response.str_field("status") {
                Some("expired") => HoldOutcome::Expired,
                _ => HoldOutcome::Cancelled,
            },
            response => outcome_of_failure(response),
        }
    }

    /// Sends a request, and retries after a 429, a 503 or any failure that leaves its outcome unknown.
    /// Returns `None` if the retries time out.
    async fn send(&self, build: impl FnOnce(&RequestFactory) -> RawRequest) -> Option<RawResponse> {
        self.generator.checkout_pool.send(|| build(&self.generator.request_factory), true).await.response.ok()
    }
}

/// Returns a hold's outcome after a payment or cancellation request failed.
fn outcome_of_failure(response: Option<RawResponse>) -> HoldOutcome {
    match response {
        None => HoldOutcome::Unknown,
        Some(response) if response.str_field("code") == Some("reservation_expired") => {
            HoldOutcome::ExpiredBeforeBuyerActed
        }
        Some(response) if response.str_field("current_status") == Some("expired") => {
            HoldOutcome::ExpiredBeforeBuyerActed
        }
        Some(response) => {
            tracing::warn!(status = response.status, body = ?response.body, "checkout request was unexpectedly refused");
            HoldOutcome::Unknown
        }
    }
}
