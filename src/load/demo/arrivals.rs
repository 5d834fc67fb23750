//! Schedules the arrival of simulated buyers in the demo. A slow warm-up comes first, then a ramp to the peak
//! rate. Finally, the buyers who got no unit return and try again.
//!
//! With `--watch`, a slower schedule ([`super::watch_pace`]) replaces the warm-up and the ramp. With
//! `--rate`, arrivals at a fixed rate replace the ramp. With `--faults`, a steady trickle comes before all of that.

use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use super::sale_plan::DemoPlan;
use crate::loadgen::{
    ArrivalSchedule, BuyerAttempt, BuyerRation, LoadGenerator, LoadProgress, start_reservation,
};

/// Interval between groups of arrivals.
const TICK_INTERVAL: Duration = Duration::from_millis(1);
/// Duration of the ramp from the warm-up rate to the peak rate.
const RAMP_SECONDS: f64 = 0.6;
/// Peak arrivals per second. On a slower machine, backpressure limits the rate.
const PEAK_ARRIVALS_PER_SEC: f64 = 60_000.0;
const BATCHED_PEAK_ARRIVALS_PER_SEC: f64 = 250_000.0;
/// Duration of the warm-up if the demo does not kill a Raft leader to show a failover.
const WARM_UP_DURATION: Duration = Duration::from_millis(500);
/// Interval between the arrivals before the last of several faults.
const TRICKLE_INTERVAL: Duration = Duration::from_millis(20);
/// Interval between checks for available units, once only returning buyers are left.
const STOCK_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Maximum number of reservation requests that wait for a connection. If requests are sent in batches, the
/// batch size is added to this limit. Arrivals slow down while the queue is full.
const QUEUED_REQUESTS_MAX: usize = 256;

/// Sends buyers until the stock is sold, no buyers are left or the sale times out.
pub(super) async fn run_buyers(plan: DemoPlan, ration: &BuyerRation, generator: &Rc<LoadGenerator>) {
    if plan.arrivals_per_sec.is_some() && plan.batch_size.is_none() {
        generator.reservation_pool.connect_all().await;
        generator.stats.borrow_mut().started_at = Instant::now();
    }

    let rationed_count =
        if plan.kills_leader { 0 } else { send_rationed_buyers(&plan, ration, generator).await };
    let started_at = Instant::now();
    let arrived_count = send_new_buyers(&plan, ration, generator, rationed_count, started_at).await;
    if let Some(rate) = plan.arrivals_per_sec {
        let attempt_count = (plan.buyer_count - arrived_count).into();
        let buyer_numbers = arrived_count.into()..plan.buyer_count.into();
        let schedule = ArrivalSchedule {
            attempts_per_sec: rate.into(),
            attempt_count,
            buyer_numbers,
            stop: CancellationToken::new(),
        };
        schedule.run_arrivals(generator).await;
    } else {
        // Wait for the outstanding requests before ending the arrival phase, or the measured rate would omit
        // them. If requests are sent in batches, thousands can be in flight.
        let LoadProgress { arrived_buyers, completed_requests, .. } = &*generator.progress;
        while generator.waiting_request_count() > 0
            || (plan.batch_size.is_some() && completed_requests.get() < arrived_buyers.get())
        {
            tokio::time::sleep(TICK_INTERVAL).await;
        }
        generator.stats.borrow_mut().end_arrival_phase();
    }

    send_returning_buyers(generator, started_at + plan.sale_timeout()).await;
}

/// Sends the buyers that `ration` allows until it is lifted, and returns their number. Between them come further ones who
/// buy nothing, so that every fault meets attempts.
async fn send_rationed_buyers(plan: &DemoPlan, ration: &BuyerRation, generator: &Rc<LoadGenerator>) -> u32 {
    let mut ticks = interval(TRICKLE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut next_buyer = 0;
    let mut next_passer_by = u64::from(plan.buyer_count);

    while ration.lifted.run_until_cancelled(ticks.tick()).await.is_some() {
        if generator.is_checkout_backlogged() || free_request_queue_slots(generator) == 0 {
            continue;
        }

        generator.progress.arrived_buyers.add(1);
        if ration.try_take() {
            start_reservation(generator, BuyerAttempt::first(next_buyer.into()));
            next_buyer += 1;
        } else {
            start_reservation(generator, BuyerAttempt::passing_by(next_passer_by));
            next_passer_by += 1;
        }
    }
    next_buyer
}

/// Sends first-time buyers from `first_buyer` on, and returns the number of the next. With `--rate`, it sends buyers only
/// during the warm-up. Otherwise it sends all buyers.
async fn send_new_buyers(
    plan: &DemoPlan,
    ration: &BuyerRation,
    generator: &Rc<LoadGenerator>,
    first_buyer: u32,
    started_at: Instant,
) -> u32 {
    let peak_rate =
        if plan.batch_size.is_some() { BATCHED_PEAK_ARRIVALS_PER_SEC } else { PEAK_ARRIVALS_PER_SEC };
    let mut ticks = interval(TICK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut rate = ArrivalRate::new(plan.stock, peak_rate);
    let mut last_tick = started_at;
    let mut next_buyer = first_buyer;
    let mut warming_up = true;

    while next_buyer < plan.buyer_count {
        ticks.tick().await;
        let now = Instant::now();
        warming_up = warming_up && is_warming_up(plan, ration, generator, started_at);
        // With `--rate`, the warm-up runs only to give the demo time to kill the leader.
        if plan.arrivals_per_sec.is_some() && !(warming_up && plan.kills_leader) {
            break;
        }

        // Pause arrivals while checkout requests are backlogged. Otherwise reservations would expire before
        // they are paid.
        let capacity =
            if generator.is_checkout_backlogged() { 0 } else { free_request_queue_slots(generator) };
        let due_arrivals = match plan.watch_pace {
            Some(pace) => pace
                .arrivals_by(now - started_at, plan.stock, plan.buyer_count)
                .saturating_sub((next_buyer - first_buyer) as usize),
            None => rate.arrivals_in(now - last_tick, warming_up),
        };
        last_tick = now;

        for _ in 0..due_arrivals.min(capacity) {
            if next_buyer < plan.buyer_count && ration.try_take() {
                generator.progress.arrived_buyers.add(1);
                start_reservation(generator, BuyerAttempt::first(next_buyer.into()));
                next_buyer += 1;
            }
        }
    }
    next_buyer
}

/// Returns whether the warm-up continues.
///
/// It lasts until the demo has killed the leader. Without that kill, it ends after a fixed time, or when only a fifth of
/// the stock is available.
fn is_warming_up(
    plan: &DemoPlan,
    ration: &BuyerRation,
    generator: &LoadGenerator,
    started_at: Instant,
) -> bool {
    if plan.kills_leader {
        return !ration.lifted.is_cancelled();
    }

    let available = generator.progress.available_units(generator.workload.initial_stock);
    available * 5 > i64::from(plan.stock) && started_at.elapsed() < WARM_UP_DURATION
}

/// Lets buyers who got no unit try again. Sends two such buyers for each available unit.
async fn send_returning_buyers(generator: &Rc<LoadGenerator>, deadline: Instant) {
    while Instant::now() < deadline {
        tokio::time::sleep(STOCK_POLL_INTERVAL).await;
        let is_sold_out =
            generator.progress.sold_units.get().unsigned_abs() >= generator.workload.initial_stock;
        let has_no_buyers = generator.returning_buyers.borrow().is_empty();
        if generator.is_idle() && (is_sold_out || has_no_buyers) {
            return;
        }

        let available = generator.progress.available_units(generator.workload.initial_stock);
        let limit =
            usize::try_from(available.max(0) * 2).unwrap_or(0).min(free_request_queue_slots(generator));
        let returning: Vec<BuyerAttempt> = {
            let mut queued = generator.returning_buyers.borrow_mut();
            let count = limit.min(queued.len());
            queued.drain(..count).collect()
        };
        for attempt in returning {
            start_reservation(generator, attempt);
        }
    }
}

/// Returns how many more reservation requests may wait for a connection.
fn free_request_queue_slots(generator: &LoadGenerator) -> usize {
    let limit = if generator.is_request_queue_full() {
        0
    } else {
        QUEUED_REQUESTS_MAX + generator.workload.batch_size_max.unwrap_or(0)
    };
    limit.saturating_sub(generator.waiting_request_count())
}

/// Converts elapsed time into a number of arrivals.
struct ArrivalRate {
    warm_up_rate: f64,
    peak_rate: f64,
    /// Seconds since the ramp started.
    ramp_secs: f64,
    /// The fractional arrival carried over from the last tick.
    fractional_arrivals: f64,
}

impl ArrivalRate {
    /// Sets the warm-up rate to `2 * stock` arrivals per second, clamped to 20..=10,000.
    fn new(stock: u32, peak_rate: f64) -> ArrivalRate {
        ArrivalRate {
            warm_up_rate: f64::from(stock.clamp(10, 5_000) * 2),
            peak_rate,
            ramp_secs: 0.0,
            fractional_arrivals: 0.0,
        }
    }

    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "small and non-negative")]
    fn arrivals_in(&mut self, elapsed: Duration, warming_up: bool) -> usize {
        let seconds = elapsed.as_secs_f64();
        if !warming_up {
            self.ramp_secs += seconds;
        }
        let ramp_fraction = (self.ramp_secs / RAMP_SECONDS).min(1.0);
        let rate =
            self.warm_up_rate + (self.peak_rate - self.warm_up_rate).max(0.0) * ramp_fraction * ramp_fraction;
        let due = self.fractional_arrivals + rate * seconds;
        self.fractional_arrivals = due.fract();
        due as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_ramps_from_warm_up_to_peak() {
        let mut rate = ArrivalRate::new(100, PEAK_ARRIVALS_PER_SEC);
        let one_second_total = |rate: &mut ArrivalRate, warming_up| {
            (0..1_000).map(|_| rate.arrivals_in(TICK_INTERVAL, warming_up)).sum::<usize>()
        };
        assert!((199..=201).contains(&one_second_total(&mut rate, true)));
        assert!((30_000..40_000).contains(&one_second_total(&mut rate, false)));
        assert!((59_000..=60_000).contains(&one_second_total(&mut rate, false)));
    }
}
