//! Follows a granted hold to its end: payment, cancellation or expiry.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::sleep;

use super::buyer::{Fate, Visit};
use super::connection::Answer;
use super::crowd::Crowd;
use super::hold::{End, Hold};
use super::payment::Payer;
use super::sale::Manners;
use super::wallet::Wallet;

/// Extra wait after an abandoned hold's duration, because log time can lag the wall clock.
const LATE: Duration = Duration::from_millis(200);

/// Performs the buyer's action on a hold and records the outcome.
pub(super) async fn see_to(crowd: Rc<Crowd>, visit: Visit, reservation: String) {
    let buyer = visit.id(&crowd.sale);
    let held = Held { crowd: &crowd, visit, buyer: &buyer, reservation: &reservation };
    let end = match visit.fate(crowd.sale.manners, crowd.sale.seed) {
        Fate::Abandons => {
            sleep(crowd.sale.hold + LATE).await;
            End::Expired
        }
        Fate::Returns => {
            crowd.closing.cancelled().await;
            held.cancel().await
        }
        Fate::GivesBack { thinks } => {
            sleep(thinks).await;
            held.cancel().await
        }
        Fate::Buys { thinks, dwells, wallet } => {
            sleep(thinks).await;
            held.buy(dwells, wallet).await
        }
    };
    let hold = Hold { reservation, buyer, end };
    crowd.progress.held.add(-1);
    match hold.end {
        End::Paid { .. } => crowd.progress.sold.add(1),
        // A buyer whose hold expired during checkout tries again.
        End::TooLate if crowd.sale.manners == Manners::Human => {
            crowd.waiting.borrow_mut().extend(visit.again());
        }
        End::TooLate | End::Expired | End::Cancelled | End::Unknown => {}
    }
    crowd.books.borrow_mut().holds.push(hold);
    crowd.end();
}

/// A hold that its buyer has not yet paid or cancelled.
struct Held<'c> {
    crowd: &'c Crowd,
    visit: Visit,
    buyer: &'c str,
    reservation: &'c str,
}

impl Held<'_> {
    /// Pays for the hold, or cancels it if every card is declined.
    async fn buy(&self, dwells: Duration, wallet: Wallet) -> End {
        let Held { crowd, visit, buyer, reservation } = *self;
        let payer = Payer { crowd, visit, buyer, reservation, dwells };
        match payer.pay(wallet).await {
            Some(end) => end,
            None => self.cancel().await,
        }
    }

    async fn cancel(&self) -> End {
        let errand = self.crowd.errands.cancel(self.buyer, self.reservation);
        match self.crowd.till.settle(&errand).await.outcome {
            Ok(answer) if answer.status == 200 => match answer.word("status") {
                Some("expired") => End::Expired,
                _ => End::Cancelled,
            },
            other => end_of(other.ok()),
        }
    }
}

/// Returns a hold's outcome after a payment or cancellation request failed.
pub(super) fn end_of(answer: Option<Answer>) -> End {
    match answer {
        None => End::Unknown,
        Some(answer) if answer.word("code") == Some("reservation_expired") => End::TooLate,
        Some(answer) if answer.word("current_status") == Some("expired") => End::TooLate,
        Some(answer) => {
            tracing::warn!(status = answer.status, body = ?answer.body, "checkout request was unexpectedly refused");
            End::Unknown
        }
    }
}
