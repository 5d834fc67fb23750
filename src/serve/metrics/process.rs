//! Process resource metrics, under the standard Prometheus `process_*` names.

use std::time::Duration;

use rustix::process::{Resource, getrlimit};

use super::writer::{MetricWriter, WriteResult};

/// Writes the process's resource usage and the main thread's busy time. Omits what cannot be measured.
pub(super) fn write_process_metrics(
    writer: &mut MetricWriter<'_, '_>,
    main_thread_busy_time: Duration,
) -> WriteResult {
    let cpu_count = std::thread::available_parallelism().map_or(0, |cpus| cpus.get() as u64);
    writer.write_gauge("flashsale_cpus", "CPUs available to this process", cpu_count)?;
    let help = "Time that the node's main thread was busy";
    writer.write_counter("flashsale_node_busy_seconds", help, main_thread_busy_time.as_secs_f64())?;
    let help = "Log lines that were dropped because standard error did not take them";
    writer.write_counter("flashsale_stderr_dropped_lines", help, telemetry::log_queue::dropped_count())?;

    let Ok(usage) = platform::current().process_usage() else { return Ok(()) };
    let help = "User and system CPU time of this process";
    writer.write_counter("process_cpu_seconds", help, usage.cpu_time.as_secs_f64())?;
    let help = "Resident memory of this process";
    writer.write_gauge("process_resident_memory_bytes", help, usage.resident_bytes)?;
    for (name, help, count) in [
        ("process_threads", "Number of threads in this process", usage.thread_count),
        ("process_open_fds", "Number of open file descriptors", usage.open_file_count),
        ("process_max_fds", "Maximum number of open file descriptors", getrlimit(Resource::Nofile).current),
    ] {
        count.map_or(Ok(()), |count| writer.write_gauge(name, help, count))?;
    }

    let Some(age) = usage.uptime else { return Ok(()) };
    let help = "Start time of this process, in seconds since the Unix epoch";
    let started_at = telemetry::wall_clock::now().saturating_sub(age);
    writer.write_gauge("process_start_time_seconds", help, started_at.as_secs_f64())
}
