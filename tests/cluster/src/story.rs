//! Timestamped record of a test's actions, printed on failure.

use std::fmt::Write as _;
use std::sync::{Arc, Mutex};
use std::time::Instant;

/// A test's timeline. Clones share state.
#[derive(Clone, Debug)]
pub struct Story {
    start: Instant,
    seed: u64,
    lines: Arc<Mutex<Vec<String>>>,
}

impl Story {
    /// Creates an empty timeline that starts now.
    pub fn begin(seed: u64) -> Story {
        Story { start: Instant::now(), seed, lines: Arc::default() }
    }

    /// Records an event, and also prints it if `FLASHSALE_STORY` is set.
    pub fn tell(&self, what: impl AsRef<str>) {
        let line = format!("{:8.3} s  {}", self.start.elapsed().as_secs_f64(), what.as_ref());
        if std::env::var_os("FLASHSALE_STORY").is_some() {
            eprintln!("{line}");
        }
        self.lines.lock().expect("lock is not poisoned").push(line);
    }

    /// Formats the seed and all events.
    pub fn text(&self) -> String {
        let mut text = format!("FLASHSALE_SEED={}\n", self.seed);
        for line in self.lines.lock().expect("lock is not poisoned").iter() {
            writeln!(text, "{line}").expect("writing to a String cannot fail");
        }
        text
    }
}
