//! Sends a reservation attempt and records its result.

use std::rc::Rc;
use std::time::Instant;

use super::buyer::Visit;
use super::connection::Answer;
use super::crowd::Crowd;
use super::lines::{Settled, Unsettled};
use super::sale::Manners;
use super::shop;

/// Spawns a task that sends the visit's reservation attempt.
pub(crate) fn enter(crowd: &Rc<Crowd>, visit: Visit) {
    crowd.begin();
    let crowd = Rc::clone(crowd);
    tokio::task::spawn_local(async move {
        let mut seat = crowd.door.seat().await;
        let errand = crowd.errands.attempt(visit, &visit.id(&crowd.sale));
        let settled = seat.settle(&errand, crowd.sale.manners == Manners::Human).await;
        drop(seat);
        take(&crowd, visit, &settled);
        crowd.end();
    });
}

/// Records an attempt that the load generator dropped because its own queue was full.
pub(crate) fn turn_away(crowd: &Crowd) {
    crowd.progress.attempts.add(1);
    crowd.books.borrow_mut().attempts += 1;
    refused(crowd, "not_sent");
}

fn take(crowd: &Rc<Crowd>, visit: Visit, settled: &Settled) {
    let done = Instant::now();
    crowd.progress.attempts.add(1);
    crowd.books.borrow_mut().time(visit.due.unwrap_or(settled.sent), done, &crowd.outage);
    match &settled.outcome {
        Err(Unsettled::Unknown) => crowd.books.borrow_mut().unknown += 1,
        Err(Unsettled::Refused) => refused(crowd, "unavailable"),
        Ok(answer) => {
            crowd.outage.saw_answer(settled.sent_last, done);
            match answer.status {
                201 => granted(crowd, visit, answer, done),
                status => {
                    let code = answer.word("code").map_or_else(|| format!("http_{status}"), str::to_owned);
                    refused(crowd, &code);
                    if code == "sold_out" && answer.is_true("may_return") {
                        wait(crowd, visit);
                    }
                }
            }
        }
    }
}

fn granted(crowd: &Rc<Crowd>, visit: Visit, answer: &Answer, done: Instant) {
    crowd.books.borrow_mut().grant(done, &crowd.outage);
    crowd.progress.granted.add(1);
    crowd.progress.held.add(1);
    crowd.begin();
    let reservation = answer.word("id").unwrap_or_default().to_owned();
    tokio::task::spawn_local(shop::see_to(Rc::clone(crowd), visit, reservation));
}

fn refused(crowd: &Crowd, code: &str) {
    crowd.progress.refused.add(1);
    crowd.books.borrow_mut().refuse(code);
}

/// Adds the buyer to the waitlist, unless the list is full or the buyer has no returns left.
fn wait(crowd: &Crowd, visit: Visit) {
    let many = usize::try_from(crowd.sale.stock).unwrap_or(usize::MAX).saturating_mul(4);
    let mut waiting = crowd.waiting.borrow_mut();
    if crowd.sale.manners == Manners::Human
        && waiting.len() < many.max(1_000)
        && let Some(next) = visit.again()
    {
        waiting.push_back(next);
    }
}
