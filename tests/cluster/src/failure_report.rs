//! Collects what a failed test prints: the timeline of its actions, invariant violations and the panic
//! message.

use std::cell::RefCell;
use std::sync::{Arc, Mutex, Once};
use std::time::Instant;

const VIOLATIONS_PRINTED_MAX: usize = 10;
/// Maximum number of characters recorded of a panic message.
const MESSAGE_CHARS_MAX: usize = 2_000;

thread_local! {
    /// The last panic message. It is thread-local because other tests may fail concurrently.
    static LAST_PANIC: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Timestamped record of a test's actions. Clones share state.
#[derive(Clone, Debug)]
pub struct Timeline {
    started_at: Instant,
    lines: Arc<Mutex<Vec<String>>>,
}

impl Timeline {
    /// Creates an empty timeline that starts now.
    pub(crate) fn start() -> Timeline {
        Timeline { started_at: Instant::now(), lines: Arc::default() }
    }

    /// Records an event, and also prints it if the environment variable `FLASHSALE_STORY` is set.
    pub fn record(&self, event: impl AsRef<str>) {
        let line = format!("{:8.3} s  {}", self.started_at.elapsed().as_secs_f64(), event.as_ref());
        if std::env::var_os("FLASHSALE_STORY").is_some() {
            eprintln!("{line}");
        }
        self.lines.lock().expect("lock is not poisoned").push(line);
    }

    pub(crate) fn render(&self) -> String {
        self.lines.lock().expect("lock is not poisoned").join("\n")
    }
}

#[track_caller]
pub fn assert_no_violations(violations: &[String]) {
    let printed = &violations[..violations.len().min(VIOLATIONS_PRINTED_MAX)];
    assert!(printed.is_empty(), "{} violations: {printed:#?}", violations.len());
}

/// Installs a panic hook that records each message, so that a long failure report can repeat the message at
/// its end. Only the first call installs the hook.
pub(crate) fn record_panics() {
    static INSTALL_HOOK: Once = Once::new();
    INSTALL_HOOK.call_once(|| {
        let previous_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            LAST_PANIC.set(panic.to_string().chars().take(MESSAGE_CHARS_MAX).collect());
            previous_hook(panic);
        }));
    });
}

/// Returns the last panic message of this thread.
pub(crate) fn last_panic() -> String {
    LAST_PANIC.with_borrow(Clone::clone)
}
