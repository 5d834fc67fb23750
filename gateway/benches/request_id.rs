//! Measures the per-request cost of request ids.
//!
//! Prints the CPU time in nanoseconds to generate an id, run a future with it as the current request id, and
//! set the response header. Run with `cargo bench -p gateway --bench request_id`.

#![allow(clippy::print_stdout, clippy::unwrap_used)]

use std::future::ready;
use std::hint::black_box;
use std::time::Duration;

use axum::http::HeaderMap;
use futures_util::FutureExt;
use gateway::RequestId;
use rustix::time::{ClockId, clock_gettime};

const REQUEST_COUNT: u32 = 1_000_000;

fn main() {
    let now = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap();
    let (request_headers, mut response_headers) = (HeaderMap::new(), HeaderMap::with_capacity(8));
    let started_at = now();
    for _ in 0..REQUEST_COUNT {
        let id = RequestId::from_headers(black_box(&request_headers));
        id.scope(ready(())).now_or_never().unwrap();
        id.set_header(&mut response_headers);
    }
    println!("{:.0} ns", (now() - started_at).as_secs_f64() * 1e9 / f64::from(REQUEST_COUNT));
}
