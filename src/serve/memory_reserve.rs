//! Touches memory before a sale opens, and frees it as fast as the sale grows, so that holds cause few page
//! faults. See `docs/adr/0007-pages.md`.
//!
//! The reserve must stay allocated until it is needed, because mimalloc returns all free memory to the OS once a
//! second.

use std::collections::VecDeque;
use std::time::Duration;

use engine::view::ProductView;
use engine::{ProductId, ProductStatus, ShardId, lanes};
use node::Node;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use crate::memory::{PAGE_BYTES, address_space_limit};

const RESERVE_BYTES_MAX: u64 = 256 << 20;
/// The reserve takes at most one in this many bytes of the memory limit.
pub(super) const LIMIT_DIVISOR: u64 = 16;
/// The reserve grows and shrinks in steps of this size.
const STEP_BYTES: usize = 1 << 20;
/// About what a plain hold takes. Freeing too much is worse than too little: the surplus goes back to the OS, and
/// leaves untouched gaps that the allocator fills first.
const HOLD_BYTES: u64 = 320;
/// How long before and after an opening, and how long after a burst, a burst is expected.
const EXPECTATION_WINDOW: Duration = Duration::from_secs(600);
/// Interval between decisions on the reserve's size.
const PERIOD: Duration = Duration::from_millis(500);
const RELEASE_INTERVAL: Duration = Duration::from_millis(10);
/// Events in a period that make it a burst. A refill would then compete with the sale for the CPU and for the
/// memory that was just freed.
const BURST_EVENT_COUNT: u64 = 1_000;
const PRODUCTS_PER_PERIOD: usize = 1_000;

/// Blocks of one page each. mimalloc can reuse the space of small blocks for larger ones, but not the reverse.
type Step = Vec<Vec<u8>>;

pub(super) struct MemoryReserve {
    /// Freed in the order of allocation, so that the free space is contiguous.
    steps: VecDeque<Step>,
    /// The sale's growth for which no step has been freed yet.
    owed_bytes: u64,
    size_gauge: Gauge,
}

impl MemoryReserve {
    pub(super) fn new(size_gauge: Gauge) -> MemoryReserve {
        MemoryReserve { steps: VecDeque::new(), owed_bytes: 0, size_gauge }
    }

    /// Maintains the reserve until cancelled.
    pub(super) async fn run(mut self, node: &Node, limit_bytes: impl Fn() -> u64) {
        let address_space_bytes = address_space_limit();
        let mut scan = StockScan::default();
        let mut last_burst_at = None::<Instant>;
        let mut is_burst = false;

        loop {
            scan.advance(node, last_burst_at.is_some_and(|at| at.elapsed() < EXPECTATION_WINDOW));
            let resident_bytes = platform::current().memory_used().unwrap_or(u64::MAX);
            let used_bytes = resident_bytes.saturating_sub((self.steps.len() * STEP_BYTES) as u64);
            let step_count =
                wanted_step_count(scan.units, used_bytes, limit_bytes().min(address_space_bytes));

            self.steps.truncate(step_count);
            self.publish_size();
            // By itself, mimalloc returns memory only after many allocations, which an idle node may never make.
            mimalloc::collect(false);

            let shards = (0..node.config.shard_count).map(ShardId);
            let sequences =
                Vec::from_iter(shards.filter_map(|shard| node.replicas.watch_event_sequence(shard)));
            is_burst = self.run_period(&sequences, if is_burst { 0 } else { step_count }).await;
            if is_burst {
                last_burst_at = Some(Instant::now());
            }
        }
    }

    /// Frees memory for the shards' new events, and refills up to `step_count` unless a burst starts. Returns
    /// whether one did.
    async fn run_period(&mut self, sequences: &[watch::Receiver<u64>], step_count: usize) -> bool {
        let ends_at = Instant::now() + PERIOD;
        let total = || sequences.iter().map(|sequence| *sequence.borrow()).fold(0, u64::saturating_add);
        let total_at_start = total();
        let mut event_count = 0;

        while Instant::now() < ends_at {
            if event_count < BURST_EVENT_COUNT && self.steps.len() < step_count {
                self.steps.extend(tokio::task::spawn_blocking(touch_step).await);
            } else if self.steps.is_empty() {
                sleep_until(ends_at).await;
            } else {
                sleep(RELEASE_INTERVAL).await;
            }

            let new_count = total().saturating_sub(total_at_start + event_count);
            event_count += new_count;
            self.release(new_count.saturating_mul(HOLD_BYTES));
        }
        event_count >= BURST_EVENT_COUNT
    }

    fn release(&mut self, bytes: u64) {
        let owed_bytes = self.owed_bytes.saturating_add(bytes);
        self.steps.drain(..whole_steps(owed_bytes).min(self.steps.len()));
        self.owed_bytes = owed_bytes % STEP_BYTES as u64;
        self.publish_size();
    }

    fn publish_size(&self) {
        self.size_gauge.set(i64::try_from(self.steps.len() * STEP_BYTES).expect("the reserve is bounded"));
    }
}

fn touch_step() -> Step {
    (0..STEP_BYTES / PAGE_BYTES).map(|_| vec![1; PAGE_BYTES]).collect()
}

fn whole_steps(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX) / STEP_BYTES
}

/// Sizes the reserve for `units`. It is gone once the node uses half of its limit, long before a shortage.
fn wanted_step_count(units: u64, used_bytes: u64, limit_bytes: u64) -> usize {
    let spare_bytes = (limit_bytes / 2).saturating_sub(used_bytes).min(limit_bytes / LIMIT_DIVISOR);
    whole_steps(units.saturating_mul(HOLD_BYTES).min(spare_bytes).min(RESERVE_BYTES_MAX))
}

/// Adds up the units that this node's replicas may soon sell. It reads a page at a time, so that a large catalog
/// costs no more than a small one.
#[derive(Default)]
struct StockScan {
    /// The result of the last complete pass.
    units: u64,
    cursor: Option<ProductId>,
    units_before_cursor: u64,
    /// The last group with a quota, and the units counted for its quotas.
    quota_units: (String, u64),
}

impl StockScan {
    fn advance(&mut self, node: &Node, had_recent_burst: bool) {
        let now = telemetry::wall_clock::now();
        let page = node.product_cache.products(self.cursor.as_ref(), PRODUCTS_PER_PERIOD);
        for product in &page {
            let opens_at = Duration::from_millis(product.terms.opens_at.max(product.created_at).0);
            if expects_burst(product.status, now.abs_diff(opens_at), had_recent_burst) {
                let mut units = local_units(node, product);
                if let Some(room) = *product.quota_room {
                    units = self.limit_to_quota(product.id.group(), room.available, units);
                }
                self.units_before_cursor = self.units_before_cursor.saturating_add(units);
            }
        }

        self.cursor = page.get(PRODUCTS_PER_PERIOD - 1).map(|product| product.id.clone());
        if self.cursor.is_none() {
            self.units = std::mem::take(&mut self.units_before_cursor);
            self.quota_units = Default::default();
        }
    }

    /// A view does not name its quotas, so a group's products count as sharing the largest.
    fn limit_to_quota(&mut self, group: &str, room: u64, units: u64) -> u64 {
        if self.quota_units.0 != group {
            self.quota_units = (group.to_owned(), 0);
        }

        let units = units.min(room.saturating_sub(self.quota_units.1));
        self.quota_units.1 += units;
        units
    }
}

fn expects_burst(status: ProductStatus, time_from_opening: Duration, had_recent_burst: bool) -> bool {
    let is_near_opening = time_from_opening < EXPECTATION_WINDOW;
    match status {
        ProductStatus::Open => is_near_opening || had_recent_burst,
        ProductStatus::Scheduled | ProductStatus::Paused => is_near_opening,
        ProductStatus::SoldOut
        | ProductStatus::Draft
        | ProductStatus::Frozen
        | ProductStatus::Closed
        | ProductStatus::Archived => false,
    }
}

/// Returns the share of the available units whose lanes have a replica on this node.
fn local_units(node: &Node, product: &ProductView) -> u64 {
    let lane_count = product.terms.lane_count.max(1);
    let shards = (0..lane_count).map(|lane| lanes::lane_shard(&product.id, lane, node.config.shard_count));
    let local_count = shards.filter(|&shard| node.replicas.watch_event_sequence(shard).is_some()).count();
    product.room().available / u64::from(lane_count) * local_count as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_follows_the_stock_within_the_limits() {
        for (units, used_mib, limit_mib, expected_mib) in [
            (100, 50, 8_192, 0),
            (100_000, 50, 8_192, 30),
            (u64::MAX, 50, 8_192, 256),
            (u64::MAX, 50, 1_024, 64),
            (u64::MAX, 500, 1_024, 12),
            (u64::MAX, 900, 1_024, 0),
        ] {
            assert_eq!(wanted_step_count(units, used_mib << 20, limit_mib << 20), expected_mib);
        }
    }

    #[test]
    fn shared_quota_counts_once() {
        let mut scan = StockScan::default();
        assert_eq!(["a", "a", "a", "b"].map(|group| scan.limit_to_quota(group, 100, 60)), [60, 40, 0, 60]);
    }

    #[test]
    fn burst_is_expected_only_near_an_opening_or_after_another_burst() {
        let statuses = [ProductStatus::Scheduled, ProductStatus::Open, ProductStatus::Closed];
        let expected = |seconds, had_burst| {
            statuses.map(|status| expects_burst(status, Duration::from_secs(seconds), had_burst))
        };

        assert_eq!(expected(599, false), [true, true, false]);
        assert_eq!(expected(600, false), [false, false, false]);
        assert_eq!(expected(600, true), [false, true, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn burst_uses_the_reserve_and_a_lull_refills_it() {
        let gauge = Gauge::default();
        let mut reserve = MemoryReserve::new(gauge.clone());
        let sequence = watch::Sender::new(1_000_000);
        let sequences = [sequence.subscribe()];
        let burst = async {
            for _ in 0..5 {
                sleep(2 * RELEASE_INTERVAL).await;
                sequence.send_modify(|sequence| *sequence += 2_000);
            }
        };

        let (is_burst, ()) = tokio::join!(reserve.run_period(&sequences, 8), burst);
        assert!(is_burst);
        assert_eq!(gauge.get(), 5 << 20);

        assert!(!reserve.run_period(&sequences, 8).await);
        assert_eq!(gauge.get(), 8 << 20);
    }
}
