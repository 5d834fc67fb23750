//! Hooks that replace clocks, blocking threads, disk latency and process exit, so that a whole cluster can
//! run on one thread under virtual time. Not part of release builds.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

/// The simulated machine that a node runs on.
pub trait SimulatedHost {
    /// Returns the time since the machine booted, in milliseconds.
    fn ms_since_boot(&self) -> u64;

    /// Returns the wall clock time, in Unix milliseconds.
    fn wall_clock_ms(&self) -> u64;

    /// Returns the duration of the next blocking task.
    fn blocking_delay(&self) -> Duration;

    /// Returns the latency of the next log write, from request to completed sync.
    fn sync_delay(&self) -> Duration;

    /// Terminates the node's simulated process. Anything that the node does afterwards has no effect.
    fn terminate(&self);
}

thread_local! {
    static HOST: RefCell<Option<Rc<dyn SimulatedHost>>> = const { RefCell::new(None) };
}

/// Makes `host` the current thread's host until the returned guard is dropped.
#[must_use]
pub fn enter(host: Rc<dyn SimulatedHost>) -> HostGuard {
    HostGuard { previous: HOST.replace(Some(host)) }
}

pub struct HostGuard {
    previous: Option<Rc<dyn SimulatedHost>>,
}

impl Drop for HostGuard {
    fn drop(&mut self) {
        HOST.set(self.previous.take());
    }
}

/// Returns the current thread's host, or `None` outside a simulation.
pub fn current_host() -> Option<Rc<dyn SimulatedHost>> {
    HOST.with_borrow(Clone::clone)
}

pub(crate) fn blocking_delay() -> Option<Duration> {
    current_host().map(|host| host.blocking_delay())
}

pub(crate) fn sync_delay() -> Option<Duration> {
    current_host().map(|host| host.sync_delay())
}
