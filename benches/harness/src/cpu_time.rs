//! Reads the CPU time of processes from procfs, grouped by thread purpose.

use std::collections::BTreeMap;

use procfs::process::Process;

/// CPU time in nanoseconds per thread group.
pub type CpuTimes = BTreeMap<&'static str, u64>;

/// Returns a process's CPU time so far. Threads that have exited count as `rest`, with a resolution of 10 ms.
pub fn by_thread_group(pid: i32) -> CpuTimes {
    let mut cpu_times = CpuTimes::new();
    let process = Process::new(pid).unwrap();
    for task in process.tasks().unwrap().flatten() {
        // The thread may have exited since it was listed.
        if let (Ok(stat), Ok(times)) = (task.stat(), task.schedstat()) {
            *cpu_times.entry(thread_group(&stat.comm)).or_default() += times.sum_exec_runtime;
        }
    }
    let stat = process.stat().unwrap();
    let process_total = (stat.utime + stat.stime) * 1_000_000_000 / procfs::ticks_per_second();
    *cpu_times.entry("rest").or_default() += process_total.saturating_sub(cpu_times.values().sum());
    cpu_times
}

/// Returns a process's total CPU time so far, in nanoseconds.
pub fn total(pid: i32) -> u64 {
    by_thread_group(pid).into_values().sum()
}

fn thread_group(thread_name: &str) -> &'static str {
    match thread_name {
        "flashsale" => "node",
        name if name.starts_with("http") || name == "tokio-rt-worker" => "workers",
        name if name.starts_with("log") => "log",
        name if name.starts_with("redis") || name == "postgres" => "store",
        _ => "rest",
    }
}
