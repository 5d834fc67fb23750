//! The `SCHED_BATCH` CPU scheduling policy.

use rustix::process::getpriority_process;
use thread_priority::{
    Error, NormalThreadSchedulePolicy, ThreadPriority, ThreadPriorityValue, ThreadSchedulePolicy,
    set_thread_priority_and_policy, thread_native_id, thread_schedule_policy,
};

const DEFAULT_POLICY: ThreadSchedulePolicy = ThreadSchedulePolicy::Normal(NormalThreadSchedulePolicy::Other);
const BATCH_POLICY: ThreadSchedulePolicy = ThreadSchedulePolicy::Normal(NormalThreadSchedulePolicy::Batch);

/// Switches the current thread to `SCHED_BATCH`. Threads and processes that it spawns later inherit the
/// policy. If the user has already chosen a non-default policy, that policy is kept.
///
/// Under `SCHED_BATCH`, a woken thread does not preempt the running thread. It waits until that thread blocks
/// or uses up its time slice. If another CPU is idle, the woken thread does not have to wait. See
/// docs/adr/0019-threads.md.
pub(super) fn use_batch_policy() -> Result<(), Error> {
    if thread_schedule_policy()? != DEFAULT_POLICY {
        return Ok(());
    }
    // When the `thread_priority` crate sets a policy, it also sets the nice value, which it derives from a
    // priority on its own scale. Find the priority that leaves the nice value unchanged.
    let niceness = getpriority_process(None).map_err(|error| Error::OS(error.raw_os_error()))?;
    let values = (0..100_u8).filter_map(|value| ThreadPriorityValue::try_from(value).ok());
    let keeps_niceness =
        |priority: &ThreadPriority| priority.to_posix(BATCH_POLICY).is_ok_and(|value| value == niceness);
    let priority = values.map(ThreadPriority::Crossplatform).find(keeps_niceness);
    let priority = priority.ok_or(Error::Priority("no priority maps to the process's nice value"))?;
    set_thread_priority_and_policy(thread_native_id(), priority, BATCH_POLICY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_policy_preserves_niceness() {
        // Use a separate thread, so that the policy does not affect other tests.
        let thread = std::thread::spawn(|| {
            let before = getpriority_process(None);
            use_batch_policy().expect("set the policy");
            use_batch_policy().expect("keep the policy");
            (thread_schedule_policy(), before == getpriority_process(None))
        });
        let (policy, has_same_niceness) = thread.join().expect("the thread does not panic");
        assert!(matches!(policy, Ok(BATCH_POLICY)) && has_same_niceness, "{policy:?}");
    }
}
