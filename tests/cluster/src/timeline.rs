//! Timestamped record of a test's actions, printed on failure.

use std::fmt::Write as _;
use std::sync::{Arc, Mutex};
use std::time::Instant;

/// A test's timeline. Clones share state.
#[derive(Clone, Debug)]
pub struct Timeline {
    started_at: Instant,
    seed: u64,
    lines: Arc<Mutex<Vec<String>>>,
}

impl Timeline {
    /// Creates an empty timeline that starts now.
    pub fn new(seed: u64) -> Timeline {
        Timeline { started_at: Instant::now(), seed, lines: Arc::default() }
    }

    /// Records an event, and also prints it if `FLASHSALE_STORY` is set.
    pub fn record(&self, event: impl AsRef<str>) {
        let line = format!("{:8.3} s  {}", self.started_at.elapsed().as_secs_f64(), event.as_ref());
        if std::env::var_os("FLASHSALE_STORY").is_some() {
            eprintln!("{line}");
        }
        self.lines.lock().expect("lock is not poisoned").push(line);
    }

    /// Formats the seed and all events.
    pub fn render(&self) -> String {
        let mut text = format!("FLASHSALE_SEED={}\n", self.seed);
        for line in self.lines.lock().expect("lock is not poisoned").iter() {
            writeln!(text, "{line}").expect("writing to a String cannot fail");
        }
        text
    }
}
