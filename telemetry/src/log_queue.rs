//! Writes a node's log to standard error from a thread of its own. A write blocks while a pipe is full or a disk hangs,
//! and would otherwise stop the requests and heartbeats of the thread that logs.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const QUEUED_BYTES_MAX: usize = 4 << 20;
/// How much of the log a node still tries to write if the reader is too slow for all of it.
const LAST_LINES_BYTES_MAX: usize = 32 << 10;
/// How much the other threads can still log while the process exits. More would displace the cause of the exit.
const LATE_BYTES_MAX: usize = LAST_LINES_BYTES_MAX / 4;
/// How long [`flush`] waits for all lines, and then again for the last ones.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

static QUEUE: Mutex<Queue> = Mutex::new(Queue::new());
static LINE_ADDED: Condvar = Condvar::new();
static ALL_WRITTEN: Condvar = Condvar::new();

struct Queue {
    is_started: bool,
    /// Whether a line is queued or being written.
    is_busy: bool,
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The bytes that were logged since the process began to exit, if it has.
    late_bytes: Option<usize>,
    dropped_count: u64,
}

impl Queue {
    const fn new() -> Queue {
        Queue {
            is_started: false,
            is_busy: false,
            lines: VecDeque::new(),
            bytes: 0,
            late_bytes: None,
            dropped_count: 0,
        }
    }

    fn push(&mut self, line: &[u8]) {
        if let Some(late_bytes) = &mut self.late_bytes {
            *late_bytes += line.len();
            if *late_bytes > LATE_BYTES_MAX {
                self.dropped_count += 1;
                return;
            }
        }

        self.bytes += line.len();
        self.lines.push_back(line.to_vec());
        self.trim(QUEUED_BYTES_MAX);
    }

    fn pop(&mut self) -> Option<Vec<u8>> {
        let line = self.lines.pop_front()?;
        self.bytes -= line.len();
        Some(line)
    }

    /// Drops the oldest lines. The newest always stays, because it may say why the node exits.
    fn trim(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max && self.lines.len() > 1 {
            self.pop();
            self.dropped_count += 1;
        }
    }
}

/// Standard error, through the queue once [`start`] has been called. Each write must be whole lines.
pub struct Stderr;

impl Write for Stderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut queue = lock();
        if !queue.is_started {
            drop(queue);
            return io::stderr().write(line);
        }

        queue.push(line);
        if !std::mem::replace(&mut queue.is_busy, true) {
            LINE_ADDED.notify_one();
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Starts the thread. From then on, the process must call [`flush`] before it exits.
///
/// # Errors
/// Fails if no thread can be started.
pub fn start() -> io::Result<()> {
    std::thread::Builder::new().name("stderr".to_owned()).spawn(write_lines)?;
    lock().is_started = true;
    Ok(())
}

/// Waits until the queued lines are written, before the process exits. The wait is limited, because a failed node must
/// exit even if nothing reads its log.
pub fn flush() {
    lock().late_bytes.get_or_insert(0);
    for bytes_max in [QUEUED_BYTES_MAX, LAST_LINES_BYTES_MAX] {
        let mut queue = lock();
        queue.trim(bytes_max);
        drop(ALL_WRITTEN.wait_timeout_while(queue, FLUSH_TIMEOUT, |queue| queue.is_busy));
    }
}

/// Returns how many lines were dropped because standard error was too slow, or failed.
pub fn dropped_count() -> u64 {
    lock().dropped_count
}

fn write_lines() {
    let mut reported_count = 0;
    loop {
        let is_written = io::stderr().write_all(&next_line()).is_ok();

        let mut queue = lock();
        queue.dropped_count += u64::from(!is_written);
        // Report a gap only once the reader has caught up. The report could otherwise be dropped, and cause the next.
        if is_written && queue.lines.is_empty() && queue.dropped_count > reported_count {
            let lines = queue.dropped_count - reported_count;
            reported_count = queue.dropped_count;
            drop(queue);
            tracing::warn!(
                lines,
                "dropped log lines, because standard error did not take them; check its reader"
            );
        }
    }
}

fn next_line() -> Vec<u8> {
    let mut queue = lock();
    loop {
        if let Some(line) = queue.pop() {
            return line;
        }

        queue.is_busy = false;
        ALL_WRITTEN.notify_all();
        queue = LINE_ADDED.wait(queue).unwrap_or_else(PoisonError::into_inner);
    }
}

fn lock() -> MutexGuard<'static, Queue> {
    QUEUE.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_queue_keeps_the_newest_lines() {
        let mut queue = Queue::new();
        for byte in 0..6 {
            queue.push(&vec![byte; QUEUED_BYTES_MAX / 4]);
        }
        assert_eq!((queue.dropped_count, queue.lines[0][0]), (2, 2));

        queue.trim(LAST_LINES_BYTES_MAX);
        assert_eq!((queue.dropped_count, queue.lines[0][0]), (5, 5));
    }

    #[test]
    fn cause_of_an_exit_outlasts_earlier_and_later_lines() {
        let flood = |queue: &mut Queue| {
            for _ in 0..10_000 {
                queue.push(&[b'x'; 1_000]);
            }
        };
        let mut queue = Queue::new();
        flood(&mut queue);
        queue.push(b"cause");
        queue.late_bytes = Some(0);
        flood(&mut queue);

        queue.trim(LAST_LINES_BYTES_MAX);
        assert!(queue.lines.iter().any(|line| line == b"cause"));
    }
}
