//! Starts the threads that serve HTTP connections alongside the node's main thread. Also installs the panic
//! hook for the whole process.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io;
use std::thread::{Builder, JoinHandle};

use node::base::handover;
use tokio::runtime::{self, Handle};
use tokio_util::sync::CancellationToken;

use crate::logging;

/// Worker threads, each with its own runtime. Dropping this stops and joins them.
#[derive(Default)]
pub(super) struct HttpWorkerThreads {
    stop_token: CancellationToken,
    threads: Vec<JoinHandle<()>>,
    runtime_handles: Vec<Handle>,
}

impl HttpWorkerThreads {
    /// Starts `count` threads, which may be zero.
    pub(super) fn start(count: usize, main: &Handle) -> io::Result<HttpWorkerThreads> {
        let mut workers = HttpWorkerThreads::default();
        for number in 1..=count {
            let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
            workers.runtime_handles.push(runtime.handle().clone());
            let stop = workers.stop_token.clone();
            let main = main.clone();
            let run = move || {
                handover::start(runtime.handle(), &main);
                runtime.block_on(stop.cancelled());
            };
            workers.threads.push(Builder::new().name(format!("http-{number}")).spawn(run)?);
        }
        Ok(workers)
    }

    pub(super) fn runtime_handles(&self) -> Vec<Handle> {
        self.runtime_handles.clone()
    }
}

impl Drop for HttpWorkerThreads {
    fn drop(&mut self) {
        self.stop_token.cancel();
        for thread in self.threads.drain(..) {
            // Ignore the result: it cannot be an error, because a panic on a worker thread aborts the
            // process.
            let _result = thread.join();
        }
    }
}

/// Installs a hook that aborts the process on any panic outside a tokio task.
///
/// Such a panic, for example on the Raft log's writer thread, would leave a partly working node that its
/// peers still count towards a quorum.
///
/// Panics inside tasks are already handled. An HTTP handler returns an error response, and a critical task
/// such as a shard actor exits the process. Other tasks rebuild their index or reopen their connection.
pub(super) fn install_abort_hook() {
    std::panic::set_hook(Box::new(|panic| {
        // The default hook writes to standard error itself, which can block.
        let thread = std::thread::current();
        let mut report = format!("thread '{}' {panic}", thread.name().unwrap_or("<unnamed>"));
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            report += &format!("\nstack backtrace:\n{backtrace}");
        }
        logging::print_line(&report);

        if tokio::task::try_id().is_none() {
            logging::flush();
            std::process::abort();
        }
    }));
}
