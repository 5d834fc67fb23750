//! Reads the CPU time of processes from procfs, grouped by thread purpose.

use std::collections::BTreeMap;

use procfs::process::Process;

/// CPU time in nanoseconds per thread group.
pub type Spent = BTreeMap<&'static str, u64>;

/// Returns a process's CPU time so far. Threads that have exited count as `rest`, with a resolution of 10 ms.
pub fn by(process: i32) -> Spent {
    let mut spent = Spent::new();
    let process = Process::new(process).unwrap();
    for task in process.tasks().unwrap().flatten() {
        // The thread may have exited since it was listed.
        if let (Ok(stat), Ok(times)) = (task.stat(), task.schedstat()) {
            *spent.entry(part(&stat.comm)).or_default() += times.sum_exec_runtime;
        }
    }
    let stat = process.stat().unwrap();
    let all = (stat.utime + stat.stime) * 1_000_000_000 / procfs::ticks_per_second();
    *spent.entry("rest").or_default() += all.saturating_sub(spent.values().sum());
    spent
}

/// Returns a process's total CPU time so far, in nanoseconds.
pub fn total(process: i32) -> u64 {
    by(process).into_values().sum()
}

fn part(thread: &str) -> &'static str {
    match thread {
        "flashsale" => "node",
        name if name.starts_with("http") || name == "tokio-rt-worker" => "workers",
        name if name.starts_with("log") => "log",
        name if name.starts_with("redis") || name == "postgres" => "store",
        _ => "rest",
    }
}
