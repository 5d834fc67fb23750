//! Sampled distributed tracing. A separate crate, so that `gateway`, `raft` and `payment` can add to one
//! trace without depending on each other or on an exporter.
//!
//! Tracing is off until [`set_sample_interval`] is called. While it is off, requesting a span costs one
//! atomic load.

mod parent;
mod span;

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};

pub use parent::Carried;
pub use span::{Span, during};

/// One in this many requests is traced. 0 disables tracing.
static ONE_IN: AtomicU64 = AtomicU64::new(0);

/// Traces one in `interval` requests, plus those that a trusted caller marks as sampled. 0 disables tracing.
/// Spans go to the global `opentelemetry` tracer provider.
pub fn choose(one_in: u64) {
    ONE_IN.store(one_in, Ordering::Relaxed);
}

fn is_on() -> bool {
    ONE_IN.load(Ordering::Relaxed) != 0
}

/// Counts a request on this thread and returns whether it is sampled.
fn is_next() -> bool {
    thread_local! {
        static PASSED: Cell<u64> = const { Cell::new(0) };
    }
    let one_in = ONE_IN.load(Ordering::Relaxed);
    let passed = PASSED.replace(PASSED.get().wrapping_add(1));
    one_in != 0 && passed.is_multiple_of(one_in)
}

/// Returns whether an id with these random bits is sampled. Nodes with the same interval agree.
fn is_chosen(random: u64) -> bool {
    let one_in = ONE_IN.load(Ordering::Relaxed);
    one_in != 0 && random.is_multiple_of(one_in)
}
