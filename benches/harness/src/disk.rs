//! How fast the disk is that the servers write to: figures of holds mean little without it.

use std::os::unix::fs::FileExt;
use std::time::Instant;

const PAGE: usize = 4_096;
const PAGES: usize = 256;

/// The median of the microseconds that it takes to write a page of a file anew and `fdatasync` it.
pub fn sync_micros() -> f64 {
    let file = tempfile::tempfile().unwrap();
    let write_all = |byte| {
        let timed = |page| {
            let began = Instant::now();
            file.write_all_at(&[byte; PAGE], (page * PAGE) as u64).unwrap();
            file.sync_data().unwrap();
            began.elapsed()
        };
        (0..PAGES).map(timed).collect::<Vec<_>>()
    };
    // As a segment of the log, the file has its blocks before it counts.
    write_all(0);
    crate::spread(&write_all(1), |took| took.as_secs_f64() * 1e6)[1]
}
