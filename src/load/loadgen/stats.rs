//! Results and latencies as observed by the load generator's clients.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use api_model::Word;
use engine::view::ReservationStatus;
use hdrhistogram::Histogram;

use super::browser::BrowserReport;
use super::leader_outage::LeaderOutageTracker;
use super::queue_or_draw::QueueOrDrawStats;
use super::schedule::RateReport;
use super::timeline::Silences;

/// Upper bound of the latency histogram. Longer latencies are clamped to it.
const LATENCY_MAX_MICROS: u64 = 60_000_000;
/// The refusal code of an attempt that the load generator dropped.
pub(super) const NOT_SENT: &str = "not_sent";

/// The responses that the clients received during a run.
#[derive(Debug)]
pub(crate) struct ClientStats {
    /// Number of completed reservation requests. A request and its retries count once.
    pub(super) attempt_count: u64,
    pub(super) grants_before_leader_kill: u64,
    pub(super) grants_after_leader_kill: u64,
    /// Reservation requests completed in each second since the start.
    attempts_by_second: Vec<u64>,
    /// Refusal counts by the error code in the response.
    pub(super) refusals_by_code: BTreeMap<String, u64>,
    /// The `not_found` refusals from a listener that has no route for attempts.
    pub(super) no_route_count: u64,
    pub(super) unknown_outcome_count: u64,
    /// Reservation requests that were not sent, or that ended with no response, a 429 or a 5xx.
    pub(super) unserved_attempt_count: u64,
    /// Number of batch requests sent, including retries. A batch request carries many reservation requests.
    pub(super) batch_count: u64,
    /// The offered and achieved request rates. Set only if buyers arrived on a fixed schedule, once that
    /// schedule ends.
    pub(super) rate_report: Option<RateReport>,
    /// Latencies of reservation requests in microseconds.
    pub(super) latency_histogram: Histogram<u64>,
    /// Latencies that are left out of `latency_histogram` because they overlapped the outage that
    /// follows when the demo kills the shard leader.
    pub(super) outage_latency_histogram: Histogram<u64>,
    pub(super) holds: Vec<HoldRecord>,
    pub(super) declined_card_count: u64,
    /// Failed payments with a card that should succeed, by decline code, or else by error code.
    pub(super) good_card_failures: BTreeMap<String, u64>,
    pub(super) silences: Silences,
    /// When an attempt was first refused with `sold_out`.
    pub(super) first_sold_out_at: Option<Instant>,
    /// When a buyer last learned of their order.
    pub(super) last_sale_at: Option<Instant>,
    /// Results of the buyers who go through a queue, a waitlist or a draw.
    pub(crate) queue_or_draw_stats: QueueOrDrawStats,
    pub(crate) browsers: Option<BrowserReport>,
    pub(crate) started_at: Instant,
    /// When new buyers stopped arriving: the number of reservation requests completed by then, and the time.
    pub(super) arrival_phase_end: Option<(u64, Instant)>,
    pub(super) finished_at: Instant,
}

impl ClientStats {
    pub(super) fn new() -> ClientStats {
        let histogram = Histogram::new_with_bounds(1, LATENCY_MAX_MICROS, 3)
            .expect("the histogram bounds and precision are valid");
        ClientStats {
            attempt_count: 0,
            grants_before_leader_kill: 0,
            grants_after_leader_kill: 0,
            attempts_by_second: Vec::new(),
            refusals_by_code: BTreeMap::new(),
            no_route_count: 0,
            unknown_outcome_count: 0,
            unserved_attempt_count: 0,
            batch_count: 0,
            rate_report: None,
            latency_histogram: histogram.clone(),
            outage_latency_histogram: histogram,
            holds: Vec::new(),
            declined_card_count: 0,
            good_card_failures: BTreeMap::new(),
            silences: Silences::default(),
            first_sold_out_at: None,
            last_sale_at: None,
            queue_or_draw_stats: QueueOrDrawStats::default(),
            browsers: None,
            started_at: Instant::now(),
            arrival_phase_end: None,
            finished_at: Instant::now(),
        }
    }

    /// Counts a completed reservation request, and records its latency.
    pub(super) fn record_attempt(
        &mut self,
        sent_at: Instant,
        done_at: Instant,
        outage_tracker: &LeaderOutageTracker,
    ) {
        self.attempt_count += 1;
        self.count_by_second(done_at);

        let micros = u64::try_from((done_at - sent_at).as_micros()).unwrap_or(u64::MAX);
        if outage_tracker.overlaps(sent_at, done_at) {
            self.outage_latency_histogram.saturating_record(micros);
        } else {
            self.latency_histogram.saturating_record(micros);
        }
    }

    /// Returns the latencies of all attempts. One that was never sent counts as the longest latency, or else an overloaded
    /// run would look better for dropping it.
    pub(super) fn all_latencies(&self) -> Histogram<u64> {
        let mut latencies = self.latency_histogram.clone() + &self.outage_latency_histogram;
        if let Some(&count) = self.refusals_by_code.get(NOT_SENT) {
            latencies.saturating_record_n(LATENCY_MAX_MICROS, count);
        }
        latencies
    }

    fn count_by_second(&mut self, done_at: Instant) {
        let second = usize::try_from((done_at - self.started_at).as_secs()).unwrap_or(usize::MAX);
        self.attempts_by_second.resize(self.attempts_by_second.len().max(second + 1), 0);
        self.attempts_by_second[second] += 1;
    }

    /// Returns the highest number of reservation requests completed in one second.
    pub(super) fn peak_attempts_per_second(&self) -> u64 {
        self.attempts_by_second.iter().copied().max().unwrap_or(0)
    }

    pub(super) fn record_grant(&mut self, done_at: Instant, outage_tracker: &LeaderOutageTracker) {
        match outage_tracker.started_before(done_at) {
            true => self.grants_after_leader_kill += 1,
            false => self.grants_before_leader_kill += 1,
        }
    }

    /// Returns the numbers of holds that were granted before and after the leader was killed.
    pub(crate) fn grants_around_kill(&self) -> (u64, u64) {
        (self.grants_before_leader_kill, self.grants_after_leader_kill)
    }

    pub(super) fn record_refusal(&mut self, code: &str) {
        if let Some(count) = self.refusals_by_code.get_mut(code) {
            *count += 1;
            return;
        }

        self.refusals_by_code.insert(code.to_owned(), 1);
        if code == "sold_out" {
            self.first_sold_out_at = Some(Instant::now());
        }
    }

    /// Returns the buyer of each reservation that the cluster granted.
    pub(crate) fn buyers_with_holds(&self) -> impl Iterator<Item = &str> {
        self.holds.iter().map(|hold| hold.buyer.as_str())
    }

    /// Marks the end of the arrival phase, in which new buyers arrive.
    pub(crate) fn end_arrival_phase(&mut self) {
        self.arrival_phase_end = Some((self.attempt_count, Instant::now()));
    }

    /// Returns the number of reservation requests and the duration of the arrival phase. Later requests by
    /// returning buyers are excluded.
    pub(super) fn arrival_phase_totals(&self) -> (u64, Duration) {
        let (attempts, ended_at) = self.arrival_phase_end.unwrap_or((self.attempt_count, self.finished_at));
        (attempts, ended_at - self.started_at)
    }
}

/// A hold that the cluster granted, and how it ended.
#[derive(Clone, Debug)]
pub(super) struct HoldRecord {
    pub(super) reservation: String,
    pub(super) buyer: String,
    pub(super) outcome: HoldOutcome,
}

/// The outcome of a hold, as observed by its client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum HoldOutcome {
    /// The buyer abandoned the hold, and it expired.
    Expired,
    Cancelled,
    /// The hold became this order.
    Paid {
        order: String,
    },
    /// The hold expired before the buyer could pay or cancel.
    ExpiredBeforeBuyerActed,
    /// A request or the payment timed out, or a request was unexpectedly refused.
    Unknown,
}

impl HoldOutcome {
    /// Returns whether the `status` and `order` reported by the cluster are consistent with this outcome.
    pub(super) fn is_consistent_with(&self, status: &Word<ReservationStatus>, order: Option<&str>) -> bool {
        match self {
            HoldOutcome::Expired | HoldOutcome::ExpiredBeforeBuyerActed => {
                *status == ReservationStatus::Expired && order.is_none()
            }
            HoldOutcome::Cancelled => *status == ReservationStatus::Cancelled && order.is_none(),
            HoldOutcome::Paid { order: expected } => {
                *status == ReservationStatus::Paid && order == Some(expected)
            }
            HoldOutcome::Unknown => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_that_were_not_sent_are_the_slowest_of_all() {
        let mut stats = ClientStats::new();
        let now = Instant::now();
        stats.record_attempt(now, now, &LeaderOutageTracker::default());
        stats.record_refusal(NOT_SENT);
        stats.record_refusal(NOT_SENT);

        assert_eq!(stats.all_latencies().len(), 3);
        assert!(stats.all_latencies().value_at_quantile(0.5) >= LATENCY_MAX_MICROS);
    }
}
