//! Process resource metrics, under the standard Prometheus `process_*` names.

use std::time::Duration;

use procfs::ProcResult;
use procfs::process::{LimitValue, Process};
use rustix::time::{ClockId, clock_gettime};

use super::sheet::{Sheet, Written};

/// Resource usage read from `/proc`.
struct Taken {
    cpu_seconds: f64,
    resident_bytes: u64,
    threads: i64,
    open_fds: usize,
    /// `None` if unlimited.
    fds_max: Option<u64>,
    started_at: f64,
}

/// Writes resource usage and the main thread's `busy` time. If `/proc` is unreadable, its metrics are omitted
/// and the scrape still succeeds.
pub(super) fn write(sheet: &mut Sheet<'_, '_>, busy: Duration) -> Written {
    let cpus = std::thread::available_parallelism().map_or(0, |cpus| cpus.get() as u64);
    sheet.gauge("flashsale_cpus", "CPUs available to this process", cpus)?;
    let help = "Time that the node's main thread was busy";
    sheet.counter("flashsale_node_busy_seconds", help, busy.as_secs_f64())?;
    let Ok(taken) = Taken::by_this_process() else { return Ok(()) };
    let help = "User and system CPU time of this process";
    sheet.counter("process_cpu_seconds", help, taken.cpu_seconds)?;
    let help = "Resident memory of this process";
    sheet.gauge("process_resident_memory_bytes", help, taken.resident_bytes)?;
    sheet.gauge("process_threads", "Number of threads in this process", taken.threads)?;
    sheet.gauge("process_open_fds", "Number of open file descriptors", taken.open_fds as u64)?;
    if let Some(fds_max) = taken.fds_max {
        sheet.gauge("process_max_fds", "Maximum number of open file descriptors", fds_max)?;
    }
    let help = "Start time of this process, in seconds since the Unix epoch";
    sheet.gauge("process_start_time_seconds", help, taken.started_at)
}

/// Returns seconds since boot. Avoids `/proc/stat`, which a sandboxed service may not be able to read.
#[expect(clippy::cast_precision_loss, reason = "f64 is precise enough for a metric")]
fn uptime() -> f64 {
    let time = clock_gettime(ClockId::Boottime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

impl Taken {
    #[expect(clippy::cast_precision_loss, reason = "f64 is precise enough for a metric")]
    fn by_this_process() -> ProcResult<Taken> {
        let process = Process::myself()?;
        let stat = process.stat()?;
        let ticks = procfs::ticks_per_second() as f64;
        let fds_max = match process.limits()?.max_open_files.soft_limit {
            LimitValue::Value(most) => Some(most),
            LimitValue::Unlimited => None,
        };
        Ok(Taken {
            cpu_seconds: (stat.utime + stat.stime) as f64 / ticks,
            resident_bytes: stat.rss * procfs::page_size(),
            threads: stat.num_threads,
            open_fds: process.fd_count()?,
            fds_max,
            started_at: wall_clock::now().as_secs_f64() - (uptime() - stat.starttime as f64 / ticks),
        })
    }
}
