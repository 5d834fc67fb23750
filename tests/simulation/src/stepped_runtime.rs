//! A current-thread tokio runtime whose time advances only when the simulation steps it.

use std::time::Duration;

use tokio::runtime::{Builder, Runtime};
use tokio::task::LocalSet;
use tokio::time::{Instant, advance, sleep_until};

/// A runtime that advances one millisecond per step.
pub(crate) struct SteppedRuntime {
    // This field is declared before `runtime`, so that the tasks are dropped before the runtime.
    local_tasks: LocalSet,
    runtime: Runtime,
    started_at: Instant,
    elapsed_ms: u64,
}

impl SteppedRuntime {
    pub(crate) fn new() -> SteppedRuntime {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .expect("a current-thread runtime without IO needs no system resources");
        let started_at = runtime.block_on(async { Instant::now() });
        SteppedRuntime { local_tasks: LocalSet::new(), runtime, started_at, elapsed_ms: 0 }
    }

    /// Spawns a task, which first runs in the next step.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.local_tasks.spawn_local(task);
    }

    /// Advances time by one millisecond and runs all tasks that are due.
    pub(crate) fn step(&mut self) {
        self.elapsed_ms += 1;
        let until = self.started_at + Duration::from_millis(self.elapsed_ms);
        self.runtime.block_on(self.local_tasks.run_until(async { sleep_until(until).await }));
    }

    /// Skips `millis` at once, as if the process had been paused. Timers that expired meanwhile fire late.
    pub(crate) fn resume_after(&mut self, millis: u64) {
        self.elapsed_ms += millis;
        let skip_pause = async { advance(Duration::from_millis(millis)).await };
        self.runtime.block_on(self.local_tasks.run_until(skip_pause));
    }

    /// Drops all tasks without running them further.
    pub(crate) fn shutdown(self) {
        let SteppedRuntime { local_tasks, runtime, .. } = self;
        let runtime_guard = runtime.enter();
        drop(local_tasks);
        drop(runtime_guard);
    }
}
