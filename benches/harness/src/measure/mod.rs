//! Records the results of a benchmark run, summarizes repeated rounds, and measures the disk's sync latency.

pub(crate) mod comparison;
mod cpu_profile;
pub(crate) mod cpu_time;
pub(crate) mod server_under_load;

use std::cell::RefCell;
use std::os::unix::fs::FileExt;
use std::rc::Rc;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use rustix::time::{ClockId, clock_gettime};

const PAGE_BYTES: usize = 4_096;
const SYNC_PROBE_PAGES: usize = 256;

pub(crate) struct LoadResult {
    /// Number of reservation requests with the expected result.
    pub(crate) expected_count: u64,
    /// Number of reservation requests with any other result.
    pub(crate) unexpected_count: u64,
    pub(crate) elapsed: Duration,
    /// CPU time of the thread that runs the benchmark clients, in nanoseconds.
    pub(crate) client_cpu_nanos: u64,
    /// Latency per HTTP request, in microseconds.
    pub(crate) latency_us: Histogram<u64>,
}

impl LoadResult {
    /// Calls `run` with an empty result in which to record its requests. Returns that result, with the
    /// elapsed time and this thread's CPU time filled in.
    pub(crate) fn measure(run: impl FnOnce(Rc<RefCell<LoadResult>>)) -> LoadResult {
        let (cpu_before, started_at) = (thread_cpu_nanos(), Instant::now());
        let (elapsed, latency_us) = (Duration::ZERO, Histogram::new(3).unwrap());
        let result =
            LoadResult { expected_count: 0, unexpected_count: 0, elapsed, client_cpu_nanos: 0, latency_us };
        let shared = Rc::new(RefCell::new(result));
        run(Rc::clone(&shared));
        let result = Rc::into_inner(shared).unwrap().into_inner();
        LoadResult {
            elapsed: started_at.elapsed(),
            client_cpu_nanos: thread_cpu_nanos() - cpu_before,
            ..result
        }
    }

    /// Records a call that has just completed, and the results of the reservation requests in it.
    pub(crate) fn record(&mut self, sent_at: Instant, expected_count: u64, unexpected_count: u64) {
        self.expected_count += expected_count;
        self.unexpected_count += unexpected_count;
        self.latency_us.record(u64::try_from(sent_at.elapsed().as_micros()).unwrap()).unwrap();
    }

    /// Returns the number of expected results per second.
    pub(crate) fn expected_per_second(&self) -> f64 {
        self.expected_count as f64 / self.elapsed.as_secs_f64()
    }

    pub(crate) fn latency_ms(&self, quantile: f64) -> f64 {
        self.latency_us.value_at_quantile(quantile) as f64 / 1e3
    }

    /// Converts a CPU time to microseconds per expected result.
    pub(crate) fn micros_per_request(&self, nanos: u64) -> f64 {
        nanos as f64 / 1e3 / self.expected_count as f64
    }
}

fn thread_cpu_nanos() -> u64 {
    let cpu_time = clock_gettime(ClockId::ThreadCPUTime);
    u64::try_from(cpu_time.tv_sec * 1_000_000_000 + cpu_time.tv_nsec).unwrap()
}

pub(crate) fn min_median_max<R>(rounds: &[R], metric: impl Fn(&R) -> f64) -> [f64; 3] {
    let mut values: Vec<f64> = rounds.iter().map(metric).collect();
    values.sort_by(f64::total_cmp);
    [values[0], values[values.len() / 2], values[values.len() - 1]]
}

/// Returns the minimum, median and maximum of the ratios between `metric` in `rounds` and in `baseline`.
///
/// The machine's speed drifts, so each round is compared only with the baseline round of the same index,
/// which ran at about the same time.
pub(crate) fn ratio_min_median_max<R>(rounds: &[R], baseline: &[R], metric: impl Fn(&R) -> f64) -> [f64; 3] {
    let pairs: Vec<_> = rounds.iter().zip(baseline).collect();
    min_median_max(&pairs, |(round, baseline)| metric(round) / metric(baseline))
}

/// Returns the median time in microseconds to overwrite one page of a file and `fdatasync` it. The server
/// syncs its log before it grants a reservation, so this latency limits the reservation rate.
pub(crate) fn measure_fdatasync_micros() -> f64 {
    let file = tempfile::tempfile().unwrap();
    let write_pages = |byte| {
        let write_page = |page| {
            let started_at = Instant::now();
            file.write_all_at(&[byte; PAGE_BYTES], (page * PAGE_BYTES) as u64).unwrap();
            file.sync_data().unwrap();
            started_at.elapsed()
        };
        (0..SYNC_PROBE_PAGES).map(write_page).collect::<Vec<_>>()
    };
    // Allocate the file's blocks before measuring, because the server also preallocates its log files.
    write_pages(0);
    min_median_max(&write_pages(1), |elapsed| elapsed.as_secs_f64() * 1e6)[1]
}
