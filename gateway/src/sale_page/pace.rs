//! Decides how often sale pages poll, from the state of the sale and the number of open pages.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use engine::access::{AccessModeKind, AccessView, DrawPhase};
use engine::view::ProductView;
use engine::{ProductStatus, UnixMillis};

use crate::handler::queue_progress::secs_between_polls_max;

/// The interval while buyers can buy, if the crowd is small.
const LIVE_SECS: u64 = 2;
const CROWDED_LIVE_SECS_MAX: u64 = 20;
/// The interval while nothing is about to happen.
const QUIET_SECS: u64 = 45;
/// The rate that a node aims for while buyers can buy.
const POLLS_PER_SEC: u64 = 5_000;
/// The period over which polls are averaged.
const CROWD_WINDOW_MS: u64 = 30_000;

/// Estimates the number of pages that poll this node. Each poll stands for its page until the next poll, so the
/// estimate does not depend on the pace, and is known before a sale opens.
#[derive(Default)]
pub(super) struct Crowd {
    /// The sum of the intervals that were handed out since the last estimate.
    new_secs: AtomicU64,
    estimate: Mutex<(UnixMillis, u64)>,
}

impl Crowd {
    /// Ignores the polls of quiet sales. Each would stand for a page for so long that a single eager client could
    /// slow the sales that are live.
    pub(super) fn record_poll(&self, interval_secs: u64) {
        if interval_secs < QUIET_SECS {
            self.new_secs.fetch_add(interval_secs, Ordering::Relaxed);
        }
    }

    pub(super) fn page_count(&self, now: UnixMillis) -> u64 {
        let (estimated_at, pages) = &mut *self.estimate.lock().unwrap_or_else(PoisonError::into_inner);
        let kept_ms = CROWD_WINDOW_MS.saturating_sub(now.since(*estimated_at).0);
        *pages = (*pages * kept_ms + self.new_secs.swap(0, Ordering::Relaxed) * 1_000) / CROWD_WINDOW_MS;
        *estimated_at = now;
        *pages
    }
}

/// Returns the seconds until the next poll of a page whose buyer has neither a turn nor a hold.
pub(super) fn poll_after_secs(
    access: &AccessView,
    products: &[Arc<ProductView>],
    page_count: u64,
    now: UnixMillis,
) -> u64 {
    // Polls that a cache answers are not counted, but their buyers' entries are.
    let waiting = access.queue.as_ref().map(|queue| queue.waiting_count);
    let entry_count = waiting.max(access.draw.as_ref().map(|draw| draw.entry_count)).unwrap_or(0);
    let live = (page_count.max(entry_count.into()) / POLLS_PER_SEC).clamp(LIVE_SECS, CROWDED_LIVE_SECS_MAX);
    // A page opens by its own clock, and polls only to correct that clock and to notice a new time.
    let approaching = |time: UnixMillis| (time.since(now).0 / 3_000).clamp(live, QUIET_SECS);

    match (access.mode, &access.queue, &access.draw) {
        (AccessModeKind::Queue, Some(queue), _) => {
            let opening = queue.settings.opens_at.filter(|&time| time > now);
            opening.map_or(QUIET_SECS, approaching).min(secs_between_polls_max(queue))
        }
        (AccessModeKind::Draw, _, Some(draw)) if draw.progress.phase < DrawPhase::Done => {
            approaching(match draw.progress.phase {
                DrawPhase::Scheduled => draw.settings.opens_at.unwrap_or(now),
                DrawPhase::Open => draw.settings.closes_at,
                _ => draw.settings.beacon_round.due_at,
            })
        }
        _ => {
            let interval = |product: &Arc<ProductView>| match product.status {
                ProductStatus::Open | ProductStatus::Scheduled | ProductStatus::Paused => {
                    approaching(product.terms.opens_at)
                }
                _ => QUIET_SECS,
            };
            products.iter().map(interval).min().unwrap_or(QUIET_SECS)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crowd_estimate_is_the_same_at_any_pace_ignores_quiet_sales_and_decays() {
        for interval_secs in [2, 40] {
            let (crowd, mut pages) = (Crowd::default(), 0);
            for tenth in 0..2_000 {
                (0..10_000 / interval_secs).for_each(|_| crowd.record_poll(interval_secs));
                (0..1_000).for_each(|_| crowd.record_poll(QUIET_SECS));
                pages = crowd.page_count(UnixMillis(tenth * 100));
            }
            assert!((98_000..=100_000).contains(&pages), "{pages}");
            assert_eq!(crowd.page_count(UnixMillis(300_000)), 0);
        }
    }
}
