//! The CPU scheduling policy of a local cluster's nodes.

use rustix::process::getpriority_process;
use thread_priority::{
    Error, NormalThreadSchedulePolicy, ThreadPriority, ThreadPriorityValue, ThreadSchedulePolicy,
    set_thread_priority_and_policy, thread_native_id, thread_schedule_policy,
};

const USUAL: ThreadSchedulePolicy = ThreadSchedulePolicy::Normal(NormalThreadSchedulePolicy::Other);
const BATCH: ThreadSchedulePolicy = ThreadSchedulePolicy::Normal(NormalThreadSchedulePolicy::Batch);

/// Switches the current thread, and the threads and processes that it spawns, to `SCHED_BATCH` (ADR 29).
///
/// A woken thread then waits for the running one to block or use up its time slice, instead of preempting it.
/// This has no effect while a CPU is idle. A non-default policy chosen by the user is kept.
pub(super) fn interrupt_nobody() {
    if let Err(error) = set_batch() {
        tracing::warn!(%error, "cannot set the scheduling policy; nodes will preempt each other and use more CPU time");
    }
}

fn set_batch() -> Result<(), Error> {
    if thread_schedule_policy()? != USUAL {
        return Ok(());
    }
    // The crate also sets the nice value, on its own scale. Find the priority that leaves it unchanged.
    let niceness = getpriority_process(None).map_err(|error| Error::OS(error.raw_os_error()))?;
    let values = (0..100_u8).filter_map(|value| ThreadPriorityValue::try_from(value).ok());
    let is_kept = |priority: &ThreadPriority| priority.to_posix(BATCH).is_ok_and(|own| own == niceness);
    let kept = values.map(ThreadPriority::Crossplatform).find(is_kept);
    let kept = kept.ok_or(Error::Priority("no priority maps to the process's nice value"))?;
    set_thread_priority_and_policy(thread_native_id(), kept, BATCH)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_waits_and_is_as_nice_as_before() {
        // Use a separate thread, so that the policy does not affect other tests.
        let thread = std::thread::spawn(|| {
            let before = getpriority_process(None);
            interrupt_nobody();
            interrupt_nobody();
            (thread_schedule_policy(), before == getpriority_process(None))
        });
        let (policy, is_as_nice) = thread.join().expect("the thread does not panic");
        assert!(matches!(policy, Ok(BATCH)) && is_as_nice, "{policy:?}");
    }
}
