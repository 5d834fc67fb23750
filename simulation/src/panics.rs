//! Records panics, so that a panic in a spawned task fails the run instead of going unnoticed.

use std::cell::RefCell;

thread_local! {
    static TOLD: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Installs a panic hook that prints and records each panic.
pub(crate) fn listen() {
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("{panic}");
        TOLD.with_borrow_mut(|told| told.push(panic.to_string()));
    }));
}

/// Returns the panics recorded on this thread since the last call.
pub(crate) fn take() -> Vec<String> {
    TOLD.take()
}
