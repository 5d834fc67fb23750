//! Results and latencies as observed by the clients.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;

use super::hold::Hold;
use super::outage::Outage;

/// Upper bound of the latency histogram. Longer latencies are clamped to it.
const LATENCY_MAX: u64 = 60_000_000;

/// The responses that the clients received during a run.
#[derive(Debug)]
pub(crate) struct Books {
    pub(super) attempts: u64,
    pub(super) grants_before_kill: u64,
    pub(super) grants_after_kill: u64,
    /// Attempts completed in each second since the start.
    seconds: Vec<u64>,
    /// Refusal counts by problem code.
    pub(super) refused: BTreeMap<String, u64>,
    pub(super) unknown: u64,
    /// Attempt latencies in microseconds.
    pub(super) latency: Histogram<u64>,
    pub(super) excluded: u64,
    pub(super) holds: Vec<Hold>,
    /// The number of declined cards.
    pub(super) declined: u64,
    /// The start of the run.
    pub(crate) began: Instant,
    /// The attempt count and time at the end of the arrival phase.
    pub(super) rush: Option<(u64, Instant)>,
    /// The end of the run.
    pub(super) ended: Instant,
}

impl Books {
    pub(super) fn new() -> Books {
        Books {
            attempts: 0,
            grants_before_kill: 0,
            grants_after_kill: 0,
            seconds: Vec::new(),
            refused: BTreeMap::new(),
            unknown: 0,
            latency: Histogram::new_with_bounds(1, LATENCY_MAX, 3)
                .expect("the histogram bounds and precision are valid"),
            excluded: 0,
            holds: Vec::new(),
            declined: 0,
            began: Instant::now(),
            rush: None,
            ended: Instant::now(),
        }
    }

    /// Counts a completed attempt, and records its latency unless it overlapped the outage.
    pub(super) fn time(&mut self, since: Instant, done: Instant, outage: &Outage) {
        self.attempts += 1;
        self.count_second(done);
        if outage.touches(since, done) {
            self.excluded += 1;
        } else {
            let micros = u64::try_from((done - since).as_micros()).unwrap_or(u64::MAX);
            self.latency.saturating_record(micros);
        }
    }

    fn count_second(&mut self, done: Instant) {
        let second = usize::try_from((done - self.began).as_secs()).unwrap_or(usize::MAX);
        while self.seconds.len() <= second {
            self.seconds.push(0);
        }
        self.seconds[second] += 1;
    }

    /// Returns the highest number of attempts completed in one second.
    pub(super) fn best_second(&self) -> u64 {
        self.seconds.iter().copied().max().unwrap_or(0)
    }

    pub(super) fn grant(&mut self, done: Instant, outage: &Outage) {
        match outage.began_before(done) {
            true => self.grants_after_kill += 1,
            false => self.grants_before_kill += 1,
        }
    }

    pub(super) fn refuse(&mut self, code: &str) {
        match self.refused.get_mut(code) {
            Some(count) => *count += 1,
            None => drop(self.refused.insert(code.to_owned(), 1)),
        }
    }

    /// Marks the end of the arrival phase, in which new buyers arrive.
    pub(crate) fn end_rush(&mut self) {
        self.rush = Some((self.attempts, Instant::now()));
    }

    /// Returns the attempt count and duration of the arrival phase. Later attempts by returning buyers are
    /// excluded.
    pub(super) fn rush(&self) -> (u64, Duration) {
        let (attempts, ended) = self.rush.unwrap_or((self.attempts, self.ended));
        (attempts, ended - self.began)
    }
}
