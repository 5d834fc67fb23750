//! Records panics, so that a panic in a spawned task fails the run instead of going unnoticed.

use std::cell::RefCell;

thread_local! {
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Installs a panic hook that prints and records each panic.
pub(crate) fn install_hook() {
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("{panic}");
        PANICS.with_borrow_mut(|panics| panics.push(panic.to_string()));
    }));
}

/// Returns the panics recorded on this thread since the last call.
pub(crate) fn take() -> Vec<String> {
    PANICS.take()
}
