//! Records the panic message so that it can be repeated at the end of a long failure report.

use std::cell::RefCell;
use std::sync::Once;

/// Maximum number of characters recorded.
const MESSAGE_CHARS_MAX: usize = 2_000;

thread_local! {
    /// Thread-local because other tests may fail concurrently.
    static LAST: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Installs the panic hook that records messages. Later calls do nothing.
pub(super) fn install_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let previous_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            LAST.set(panic.to_string().chars().take(MESSAGE_CHARS_MAX).collect());
            previous_hook(panic);
        }));
    });
}

/// Returns the last panic message of this thread.
pub(super) fn message() -> String {
    LAST.with_borrow(Clone::clone)
}
