//! Sampled distributed tracing. Lets `gateway`, `node` and `payment` add to one
//! trace without depending on each other or on an exporter.
//!
//! Tracing is off until [`set_sample_interval`] is called. While it is off, requesting a span costs one
//! atomic load.

mod parent;
mod span;

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};

pub use parent::TraceParent;
pub use span::{Span, in_span};

/// One in this many requests is traced. 0 disables tracing.
static SAMPLE_INTERVAL: AtomicU64 = AtomicU64::new(0);

/// Traces one in `interval` requests, plus those that a trusted caller marks as sampled. 0 disables tracing.
/// Spans go to the global `opentelemetry` tracer provider.
pub fn set_sample_interval(interval: u64) {
    SAMPLE_INTERVAL.store(interval, Ordering::Relaxed);
}

fn is_enabled() -> bool {
    SAMPLE_INTERVAL.load(Ordering::Relaxed) != 0
}

/// Counts a request on this thread and returns whether it is sampled.
fn sample_next_request() -> bool {
    thread_local! {
        static REQUEST_COUNT: Cell<u64> = const { Cell::new(0) };
    }
    let interval = SAMPLE_INTERVAL.load(Ordering::Relaxed);
    let count = REQUEST_COUNT.replace(REQUEST_COUNT.get().wrapping_add(1));
    interval != 0 && count.is_multiple_of(interval)
}

/// Returns whether an id with these random bits is sampled. Nodes with the same interval agree.
fn is_id_sampled(random: u64) -> bool {
    let interval = SAMPLE_INTERVAL.load(Ordering::Relaxed);
    interval != 0 && random.is_multiple_of(interval)
}
