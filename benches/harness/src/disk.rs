//! Measures disk sync latency, which is needed to interpret hold throughput.

use std::os::unix::fs::FileExt;
use std::time::Instant;

const PAGE: usize = 4_096;
const PAGES: usize = 256;

/// Returns the median time in microseconds to overwrite one page of a file and `fdatasync` it.
pub fn sync_micros() -> f64 {
    let file = tempfile::tempfile().unwrap();
    let write_all = |byte| {
        let timed = |page| {
            let started_at = Instant::now();
            file.write_all_at(&[byte; PAGE], (page * PAGE) as u64).unwrap();
            file.sync_data().unwrap();
            started_at.elapsed()
        };
        (0..PAGES).map(timed).collect::<Vec<_>>()
    };
    // Allocate the file's blocks before measuring, as the log does for its segments.
    write_all(0);
    crate::min_median_max(&write_all(1), |elapsed| elapsed.as_secs_f64() * 1e6)[1]
}
