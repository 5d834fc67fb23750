//! The demo's arrival schedule: a slow warm-up, a ramp to the peak rate, and finally buyers from the
//! waitlist.

use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::time::{MissedTickBehavior, interval};

use super::plan::Plan;
use crate::crowd::{Crowd, Visit, enter};

/// Interval between batches of arrivals.
const TICK: Duration = Duration::from_millis(1);
/// Duration of the ramp from the warm-up rate to the peak rate.
const RAMP_SECONDS: f64 = 0.6;
/// Peak arrivals per second. On a slower machine, backpressure limits the rate.
const PEAK: f64 = 60_000.0;
/// Duration of the warm-up if no leader is killed.
const CALM: Duration = Duration::from_millis(500);
/// Maximum duration of the warm-up while waiting for the kill.
const CALM_MAX: Duration = Duration::from_secs(10);
/// Interval between checks for available units, once only the waitlist is left.
const LOOK: Duration = Duration::from_millis(20);

/// Maximum attempts waiting for a connection. Arrivals slow down while the queue is full.
const ROOM: usize = 256;

/// Sends buyers until the stock is sold, no buyers are left or the sale times out.
pub(super) async fn let_in(plan: Plan, crowd: &Rc<Crowd>) {
    let began = crowd.books.borrow().began;
    newcomers(&plan, crowd, began).await;
    while crowd.door.waiting() > 0 {
        tokio::time::sleep(TICK).await;
    }
    crowd.books.borrow_mut().end_rush();
    returners(crowd, began).await;
}

async fn newcomers(plan: &Plan, crowd: &Rc<Crowd>, began: Instant) {
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut pace, mut last, mut buyer) = (Pace::new(plan.stock), began, 0);
    let mut calm = true;
    while buyer < plan.buyers {
        ticks.tick().await;
        let now = Instant::now();
        calm = calm && is_calm(plan, crowd, began);
        // Pause arrivals while checkout is backlogged, or holds would expire before they are paid.
        let room = if crowd.is_overrun() { 0 } else { room(crowd) };
        let due = pace.due(now - last, calm).min(room);
        last = now;
        for _ in 0..due {
            if buyer < plan.buyers {
                crowd.progress.arrived.add(1);
                enter(crowd, Visit::first(buyer.into()));
                buyer += 1;
            }
        }
    }
}

/// Returns whether the warm-up continues.
///
/// It lasts until the kill, so that the kill happens with units available, holds active and payments in
/// progress. It also ends after a timeout, or when the stock is nearly gone.
fn is_calm(plan: &Plan, crowd: &Crowd, began: Instant) -> bool {
    let longest = if plan.kill { CALM_MAX } else { CALM };
    let plenty = crowd.progress.free(crowd.sale.stock) * 5 > i64::from(plan.stock);
    plenty && !crowd.outage.has_begun() && began.elapsed() < longest
}

/// Sends buyers from the waitlist, two for each available unit.
async fn returners(crowd: &Rc<Crowd>, began: Instant) {
    while began.elapsed() < Plan::SALE_MAX {
        tokio::time::sleep(LOOK).await;
        let sold_out = crowd.progress.sold.get().unsigned_abs() >= crowd.sale.stock;
        let nobody_left = crowd.waiting.borrow().is_empty();
        if crowd.is_idle() && (sold_out || nobody_left) {
            return;
        }
        let free = crowd.progress.free(crowd.sale.stock);
        let wanted = usize::try_from(free.max(0) * 2).unwrap_or(0).min(room(crowd));
        let back: Vec<Visit> = {
            let mut waiting = crowd.waiting.borrow_mut();
            let count = wanted.min(waiting.len());
            waiting.drain(..count).collect()
        };
        back.into_iter().for_each(|visit| enter(crowd, visit));
    }
}

/// Returns the number of free slots in the attempt queue.
fn room(crowd: &Crowd) -> usize {
    ROOM.saturating_sub(crowd.door.waiting())
}

/// Converts elapsed time into a number of arrivals.
struct Pace {
    calm: f64,
    /// Seconds since the ramp started.
    rushing: f64,
    /// The fractional arrival carried over from the last tick.
    part: f64,
}

impl Pace {
    /// Sets the warm-up rate to twice the stock per second, clamped to 20..=10,000.
    fn new(stock: u32) -> Pace {
        Pace { calm: f64::from(stock.clamp(10, 5_000) * 2), rushing: 0.0, part: 0.0 }
    }

    fn due(&mut self, time: Duration, calm: bool) -> usize {
        let seconds = time.as_secs_f64();
        if !calm {
            self.rushing += seconds;
        }
        let grown = (self.rushing / RAMP_SECONDS).min(1.0);
        let rate = self.calm + (PEAK - self.calm).max(0.0) * grown * grown;
        let due = self.part + rate * seconds;
        self.part = due.fract();
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the value is small and non-negative"
        )]
        let whole = due as usize;
        whole
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pace_is_two_stocks_a_second_and_then_grows_to_the_peak() {
        let mut pace = Pace::new(100);
        let second = |pace: &mut Pace, calm| (0..1_000).map(|_| pace.due(TICK, calm)).sum::<usize>();
        assert!((199..=201).contains(&second(&mut pace, true)));
        assert!((30_000..40_000).contains(&second(&mut pace, false)));
        assert!((59_000..=60_000).contains(&second(&mut pace, false)));
    }
}
