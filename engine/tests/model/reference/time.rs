//! Timeouts and retention.

use engine::view::{PaymentError, ReservationStatus};
use engine::{LogTime, ReservationId};

use super::shop::Shop;
use super::spans::{DAY, WATCH, later};
use super::tries::{Stage, Try};

impl Shop {
    /// Advances time to `now`, never backwards. Everything due by then takes effect at the new time.
    pub(crate) fn pass(&mut self, now: LogTime) {
        self.now = self.now.max(now);
        self.forget();
        while let Some((at, id)) = self.next_end().filter(|&(at, _)| at <= self.now) {
            self.time_is_up(at, id);
        }
    }

    /// Returns the earliest hold or payment timeout and its reservation.
    pub(crate) fn next_end(&self) -> Option<(LogTime, ReservationId)> {
        self.reservations.iter().filter_map(|(&id, one)| Some((one.ends_at()?, id))).min()
    }

    /// Returns the future opening and closing times of all sales.
    pub(crate) fn windows(&self) -> impl Iterator<Item = LogTime> {
        let on_sale = self.products.values().filter(|product| !product.archived);
        let moments = on_sale.flat_map(|product| {
            [Some(product.description.opens_at), product.description.closes_at].into_iter().flatten()
        });
        moments.filter(|&at| at > self.now)
    }

    fn forget(&mut self) {
        let now = self.now;
        if self.remembered.iter().any(|remembered| remembered.ends_at() == now) {
            self.used.push("idempotency record expires exactly on time".into());
        }
        self.remembered.retain(|remembered| remembered.ends_at() > now);
        self.reservations.retain(|_, one| {
            if one.status.is_live() || one.kept_until > now {
                return true;
            }
            let is_wanted = one.tries.iter().any(|tried| is_wanted(tried, now));
            let when = if one.kept_until == now { " exactly on time" } else { "" };
            self.used.push(format!("reservation is {}{when}", if is_wanted { "retained" } else { "purged" }));
            one.kept_until = later(now, DAY);
            is_wanted
        });
    }

    fn time_is_up(&mut self, at: LogTime, id: ReservationId) {
        let one = self.reservations.get_mut(&id).expect("existence was checked earlier");
        let release_by = one.release_by();
        let is_last_call = one.status == ReservationStatus::Held || at >= release_by;
        let (rule, expected) = (format!("{:?}, {}", one.status, name(one.tries.last())), one.ends_at());
        self.used.push(format!("timeout: {rule}{}", if is_last_call { ", final" } else { "" }));
        if at == self.now {
            self.used.push("timeout fires exactly on time".into());
        }
        assert_eq!(expected, Some(at), "the timeout should match the reservation's deadline");
        if one.status == ReservationStatus::Paying
            && let Some(last) = one.tries.last_mut()
        {
            run_out_of_time(last, is_last_call);
        }
        if is_last_call {
            return self.finish(id, ReservationStatus::Expired);
        }
        let attempt = u8::try_from(one.tries.len()).expect("at most three payment attempts");
        if one.tries.last().is_some_and(|last| last.stage == Stage::Dead) {
            self.leave_payment(id, attempt);
        }
    }
}

/// Returns whether a payment attempt can still change, which keeps its reservation from being purged.
fn is_wanted(one: &Try, now: LogTime) -> bool {
    let may_return = one.compensation.is_some() && now < later(one.back_since, WATCH);
    match one.stage {
        Stage::Captured => false,
        Stage::Dead => (one.noticed > one.settled && one.intent.is_some()) || may_return,
        _ => true,
    }
}

/// Times out the last attempt. Without an intent it is dead. With one it is cancelling, or unsettled at the
/// final deadline.
fn run_out_of_time(last: &mut Try, is_last_call: bool) {
    let undone = if is_last_call { Stage::Unsettled } else { Stage::Cancelling };
    if last.stage.is_active() {
        last.blame(PaymentError::TimedOut);
        last.go(if last.intent.is_some() { undone } else { Stage::Dead });
    } else if last.stage == Stage::Cancelling {
        last.go(undone);
    }
}

fn name(last: Option<&Try>) -> String {
    last.map_or("no attempt".into(), |last| format!("{:?}", last.stage))
}
