//! A simulated buyer's payment flow, including card authentication and retries with other cards.

use std::time::{Duration, Instant};

use serde::Deserialize;
use tokio::time::sleep;

use super::buyer::Visit;
use super::connection::RawResponse;
use super::generator::LoadGenerator;
use super::hold::HoldOutcome;
use super::wallet::{Card, Wallet};

/// Interval between polls of the payment's status.
const POLL_INTERVAL: Duration = Duration::from_millis(60);
/// How long a buyer polls, which is longer than the cluster takes to resolve a payment.
const POLL_TIMEOUT: Duration = Duration::from_secs(100);

/// The reservation fields that a buyer reads.
#[derive(Debug, Deserialize)]
struct PolledReservation {
    status: String,
    order_id: Option<String>,
    payment: Option<Payment>,
}

#[derive(Debug, Deserialize)]
struct Payment {
    status: String,
    next_action: Option<NextAction>,
}

#[derive(Debug, Deserialize)]
struct NextAction {
    redirect_to_url: Option<Redirect>,
}

#[derive(Debug, Deserialize)]
struct Redirect {
    url: String,
}

/// The result of paying with one card.
enum CardResult {
    /// The card was declined, and another may be tried.
    Declined,
    /// The hold has ended.
    Ended(HoldOutcome),
}

/// A buyer who is paying for a hold.
pub(super) struct Payer<'c> {
    pub(super) generator: &'c LoadGenerator,
    pub(super) visit: Visit,
    pub(super) buyer: &'c str,
    pub(super) reservation: &'c str,
    /// Time spent on the card authentication page.
    pub(super) auth_time: Duration,
}

impl Payer<'_> {
    /// Tries each card in turn. Returns `None` if all are declined and the hold is still active.
    pub(super) async fn pay(&self, wallet: Wallet) -> Option<HoldOutcome> {
        for (number, card) in (1..).zip(wallet) {
            self.generator.progress.paying.add(1);
            let result = self.try_card(number, card).await;
            self.generator.progress.paying.add(-1);
            if let CardResult::Ended(outcome) = result {
                return Some(outcome);
            }
            self.generator.stats.borrow_mut().declined += 1;
        }
        None
    }

    async fn try_card(&self, number: u8, card: Card) -> CardResult {
        let request = self.generator.requests.pay(self.visit, self.buyer, self.reservation, number, card);
        match self.generator.checkout_pool.send(&request).await.outcome {
            Ok(response) if response.status == 202 => self.await_result(card).await,
            other => CardResult::Ended(super::checkout::outcome_of_failure(other.ok())),
        }
    }

    /// Polls the payment until it resolves, completing card authentication when required.
    async fn await_result(&self, card: Card) -> CardResult {
        let (started_at, mut authenticated_url) = (Instant::now(), None);
        while started_at.elapsed() < POLL_TIMEOUT {
            sleep(POLL_INTERVAL).await;
            let Some(reservation) = self.get_reservation().await else { continue };
            match (reservation.status.as_str(), reservation.payment) {
                ("paid", _) => {
                    return CardResult::Ended(HoldOutcome::Paid {
                        order: reservation.order_id.unwrap_or_default(),
                    });
                }
                ("held", _) => return CardResult::Declined,
                ("expired", _) => return CardResult::Ended(HoldOutcome::TooLate),
                ("paying", Some(Payment { status, next_action: Some(action) }))
                    if status == "requires_action" =>
                {
                    let Some(Redirect { url }) = action.redirect_to_url else { continue };
                    if authenticated_url.as_ref() != Some(&url) {
                        self.authenticate(&url, card).await;
                        authenticated_url = Some(url);
                    }
                }
                _ => {}
            }
        }
        CardResult::Ended(HoldOutcome::Unknown)
    }

    async fn get_reservation(&self) -> Option<PolledReservation> {
        let request = self.generator.requests.get_reservation(self.buyer, self.reservation);
        let response: RawResponse = self.generator.checkout_pool.send(&request).await.outcome.ok()?;
        serde_json::from_slice(&response.body).ok()
    }

    async fn authenticate(&self, url: &str, card: Card) {
        sleep(self.auth_time).await;
        let form =
            self.generator.auth_client.post(url).header("Content-Type", "application/x-www-form-urlencoded");
        if let Err(error) = form.body(card.auth_form()).send().await {
            tracing::warn!(%error, "cannot submit the card authentication form");
        }
    }
}
