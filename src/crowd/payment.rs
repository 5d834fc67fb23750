//! A simulated buyer's payment flow, including card authentication and retries with other cards.

use std::time::{Duration, Instant};

use serde::Deserialize;
use tokio::time::sleep;

use super::buyer::Visit;
use super::connection::Answer;
use super::crowd::Crowd;
use super::hold::End;
use super::wallet::{Card, Wallet};

/// Interval between polls of the payment's status.
const LOOK_EVERY: Duration = Duration::from_millis(60);
/// How long a buyer polls, which is longer than the cluster takes to resolve a payment.
const PATIENCE: Duration = Duration::from_secs(100);

/// The reservation fields that a buyer reads.
#[derive(Debug, Deserialize)]
struct Seen {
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
enum Tried {
    /// The card was declined, and another may be tried.
    Declined,
    /// The hold has ended.
    Ended(End),
}

/// A buyer who is paying for a hold.
pub(super) struct Payer<'c> {
    pub(super) crowd: &'c Crowd,
    pub(super) visit: Visit,
    pub(super) buyer: &'c str,
    pub(super) reservation: &'c str,
    /// Time spent on the card authentication page.
    pub(super) dwells: Duration,
}

impl Payer<'_> {
    /// Tries each card in turn. Returns `None` if all are declined and the hold is still active.
    pub(super) async fn pay(&self, wallet: Wallet) -> Option<End> {
        for (number, card) in (1..).zip(wallet) {
            self.crowd.progress.paying.add(1);
            let tried = self.attempt(number, card).await;
            self.crowd.progress.paying.add(-1);
            if let Tried::Ended(end) = tried {
                return Some(end);
            }
            self.crowd.books.borrow_mut().declined += 1;
        }
        None
    }

    async fn attempt(&self, number: u8, card: Card) -> Tried {
        let errand = self.crowd.errands.pay(self.visit, self.buyer, self.reservation, number, card);
        match self.crowd.till.settle(&errand).await.outcome {
            Ok(answer) if answer.status == 202 => self.watch(card).await,
            other => Tried::Ended(super::shop::end_of(other.ok())),
        }
    }

    /// Polls the payment until it resolves, completing card authentication when required.
    async fn watch(&self, card: Card) -> Tried {
        let (began, mut asked) = (Instant::now(), None);
        while began.elapsed() < PATIENCE {
            sleep(LOOK_EVERY).await;
            let Some(seen) = self.look().await else { continue };
            match (seen.status.as_str(), seen.payment) {
                ("paid", _) => {
                    return Tried::Ended(End::Paid { order: seen.order_id.unwrap_or_default() });
                }
                ("held", _) => return Tried::Declined,
                ("expired", _) => return Tried::Ended(End::TooLate),
                ("paying", Some(Payment { status, next_action: Some(action) }))
                    if status == "requires_action" =>
                {
                    let Some(Redirect { url }) = action.redirect_to_url else { continue };
                    if asked.as_ref() != Some(&url) {
                        self.answer_the_bank(&url, card).await;
                        asked = Some(url);
                    }
                }
                _ => {}
            }
        }
        Tried::Ended(End::Unknown)
    }

    async fn look(&self) -> Option<Seen> {
        let errand = self.crowd.errands.look(self.buyer, self.reservation);
        let answer: Answer = self.crowd.till.settle(&errand).await.outcome.ok()?;
        serde_json::from_slice(&answer.body).ok()
    }

    async fn answer_the_bank(&self, url: &str, card: Card) {
        sleep(self.dwells).await;
        let form = self.crowd.bank.post(url).header("Content-Type", "application/x-www-form-urlencoded");
        if let Err(error) = form.body(card.says()).send().await {
            tracing::warn!(%error, "cannot submit the card authentication form");
        }
    }
}
