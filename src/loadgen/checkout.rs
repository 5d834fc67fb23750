//! Follows a granted hold to its end: payment, cancellation or expiry.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::sleep;

use super::buyer::{HoldAction, Visit};
use super::connection::RawResponse;
use super::generator::LoadGenerator;
use super::hold::{HoldOutcome, HoldRecord};
use super::payment::Payer;
use super::wallet::Wallet;
use super::workload::BuyerBehavior;

/// Extra wait after an abandoned hold's duration, because log time can lag the wall clock.
const EXPIRY_MARGIN: Duration = Duration::from_millis(200);

/// Performs the buyer's action on a hold and records the outcome.
pub(super) async fn run(generator: Rc<LoadGenerator>, visit: Visit, reservation: String) {
    let buyer = visit.id(&generator.workload);
    let active = ActiveHold { generator: &generator, visit, buyer: &buyer, reservation: &reservation };
    let outcome = match visit.hold_action(generator.workload.behavior, generator.workload.seed) {
        HoldAction::Abandon => {
            sleep(generator.workload.hold + EXPIRY_MARGIN).await;
            HoldOutcome::Expired
        }
        HoldAction::CancelAtEnd => {
            generator.arrivals_done.cancelled().await;
            active.cancel().await
        }
        HoldAction::Cancel { think_time } => {
            sleep(think_time).await;
            active.cancel().await
        }
        HoldAction::Pay { think_time, auth_time, wallet } => {
            sleep(think_time).await;
            active.buy(auth_time, wallet).await
        }
    };
    let hold = HoldRecord { reservation, buyer, outcome };
    generator.progress.held.add(-1);
    match hold.outcome {
        HoldOutcome::Paid { .. } => generator.progress.sold.add(1),
        // A buyer whose hold expired during checkout tries again.
        HoldOutcome::TooLate if generator.workload.behavior == BuyerBehavior::Realistic => {
            generator.waitlist.borrow_mut().extend(visit.next_visit());
        }
        HoldOutcome::TooLate | HoldOutcome::Expired | HoldOutcome::Cancelled | HoldOutcome::Unknown => {}
    }
    generator.stats.borrow_mut().holds.push(hold);
    generator.task_finished();
}

/// A hold that its buyer has not yet paid or cancelled.
struct ActiveHold<'c> {
    generator: &'c LoadGenerator,
    visit: Visit,
    buyer: &'c str,
    reservation: &'c str,
}

impl ActiveHold<'_> {
    /// Pays for the hold, or cancels it if every card is declined.
    async fn buy(&self, auth_time: Duration, wallet: Wallet) -> HoldOutcome {
        let ActiveHold { generator, visit, buyer, reservation } = *self;
        let payer = Payer { generator, visit, buyer, reservation, auth_time };
        match payer.pay(wallet).await {
            Some(outcome) => outcome,
            None => self.cancel().await,
        }
    }

    async fn cancel(&self) -> HoldOutcome {
        let request = self.generator.requests.cancel(self.buyer, self.reservation);
        match self.generator.checkout_pool.send(&request).await.outcome {
            Ok(response) if response.status == 200 => match response.str_field("status") {
                Some("expired") => HoldOutcome::Expired,
                _ => HoldOutcome::Cancelled,
            },
            other => outcome_of_failure(other.ok()),
        }
    }
}

/// Returns a hold's outcome after a payment or cancellation request failed.
pub(super) fn outcome_of_failure(response: Option<RawResponse>) -> HoldOutcome {
    match response {
        None => HoldOutcome::Unknown,
        Some(response) if response.str_field("code") == Some("reservation_expired") => HoldOutcome::TooLate,
        Some(response) if response.str_field("current_status") == Some("expired") => HoldOutcome::TooLate,
        Some(response) => {
            tracing::warn!(status = response.status, body = ?response.body, "checkout request was unexpectedly refused");
            HoldOutcome::Unknown
        }
    }
}
