//! Keeps this node's mail within its share of the configured rate, and lets urgent mail go first.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use gateway::Rate;
use tokio::time::{Instant, sleep};

/// The part of the burst that each priority leaves for the more urgent ones, so that those need not wait at all.
const RESERVES: [f64; 3] = [0.0, 0.25, 0.5];
/// The share can change meanwhile.
const SLEEP_MAX_SECS: f64 = 1.0;

/// A token bucket with priorities, of which 0 is the most urgent.
pub(super) struct Pacer {
    rate: Rate,
    /// The tokens that are missing from a full bucket, and when they were counted.
    used: Mutex<(f64, Instant)>,
    waiting: [AtomicUsize; RESERVES.len()],
}

struct Waiting<'a>(&'a AtomicUsize);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Pacer {
    pub(super) fn new(rate: Rate) -> Pacer {
        Pacer { rate, used: Mutex::new((0.0, Instant::now())), waiting: Default::default() }
    }

    /// Waits until one mail may be sent. `share` returns this node's part of the rate, which must be positive.
    pub(super) async fn wait(&self, priority: usize, share: impl Fn() -> f64) {
        self.waiting[priority].fetch_add(1, Ordering::Relaxed);
        let _waiting = Waiting(&self.waiting[priority]);
        while let Some(secs) = self.take_or_wait_secs(priority, share()) {
            sleep(Duration::from_secs_f64(secs.clamp(0.001, SLEEP_MAX_SECS))).await;
        }
    }

    fn take_or_wait_secs(&self, priority: usize, share: f64) -> Option<f64> {
        let per_second = share / self.rate.token_refill_period().as_secs_f64();
        let burst = (share * f64::from(self.rate.burst())).max(1.0);
        let mut state = self.used.lock().unwrap_or_else(PoisonError::into_inner);
        let (used, counted_at) = &mut *state;
        *used = (*used - std::mem::replace(counted_at, Instant::now()).elapsed().as_secs_f64() * per_second)
            .max(0.0);
        let excess = *used + 1.0 - (burst * (1.0 - RESERVES[priority])).max(1.0);
        if self.waiting[..priority].iter().any(|count| count.load(Ordering::Relaxed) > 0) {
            return Some(excess.max(1.0) / per_second);
        }
        if excess > 1e-9 {
            return Some(excess / per_second);
        }
        *used += 1.0;
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn bulk_mail_keeps_the_rate_and_leaves_room_for_urgent_mail() {
        let (pacer, start) = (Pacer::new("20/s".parse().expect("a rate")), Instant::now());
        for _ in 0..105 {
            pacer.wait(2, || 0.5).await;
        }
        let elapsed = start.elapsed();
        assert_eq!(elapsed.as_millis() / 100, 100, "five at once, then ten a second");
        for _ in 0..5 {
            pacer.wait(0, || 0.5).await;
        }
        assert_eq!(start.elapsed(), elapsed);
    }

    #[tokio::test(start_paused = true)]
    async fn urgent_mail_overtakes_without_a_burst() {
        let (pacer, order) = (Pacer::new("1/s".parse().expect("a rate")), Mutex::new(Vec::new()));
        let send = async |priority| {
            pacer.wait(priority, || 1.0).await;
            order.lock().expect("a lock").push(priority);
        };
        send(2).await;
        tokio::join!(send(2), send(1), send(0));
        assert_eq!(*order.lock().expect("a lock"), [2, 0, 1, 2]);
    }
}
