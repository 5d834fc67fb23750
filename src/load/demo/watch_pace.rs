//! Timing for `flashsale demo --watch`, which slows the sale down so that a person can follow it in the web
//! console.

use std::time::Duration;

const SALE_DURATION_MIN: Duration = Duration::from_secs(2);
const SALE_DURATION_MAX: Duration = Duration::from_secs(30 * 60);
/// The fraction of the sale's duration after which the stock should be sold out. The remaining buyers then
/// arrive in one wave.
const SOLD_OUT_TIME_FRACTION: f64 = 0.65;
/// The average number of buyers needed to sell one unit, given that a quarter abandon or cancel their
/// reservation.
const BUYERS_PER_UNIT_SOLD: f64 = 1.3;

/// The pace of the sale, given as the duration over which buyers arrive. The other delays are derived from
/// it.
#[derive(Clone, Copy, Debug)]
pub(super) struct WatchPace(Duration);

impl WatchPace {
    /// Parses a duration with a unit, or a number of seconds.
    pub(super) fn parse(text: &str) -> Result<WatchPace, &'static str> {
        let duration = text.parse().ok().map(Duration::from_secs).or_else(|| api_model::parse_duration(text));
        let duration = duration.filter(|duration| (SALE_DURATION_MIN..=SALE_DURATION_MAX).contains(duration));
        duration.map(WatchPace).ok_or("expected a duration from 2s to 30m, like 90s or 2m")
    }

    pub(super) fn duration(self) -> Duration {
        self.0
    }

    /// Returns the delay before the sale starts. It is used when there is no terminal on which the user could
    /// start the sale by pressing Enter.
    pub(super) fn countdown(self) -> Duration {
        Duration::from_secs((self.0.as_secs() / 10).min(5))
    }

    /// Returns the time over which buyers join a queue or enter a draw.
    pub(super) fn join_period(self) -> Duration {
        self.0 / 3
    }

    /// Returns the longest time that a buyer waits between reserving and paying.
    pub(super) fn think_time_max(self) -> Duration {
        self.0 / 6
    }

    /// Returns how long the demo waits before it restarts the Raft leader that it killed.
    pub(super) fn leader_downtime(self) -> Duration {
        self.0 / 8
    }

    /// Returns the request rate that the payment provider must allow so that `stock` units can be paid for
    /// without queueing.
    pub(super) fn provider_requests_per_sec(self, stock: u32) -> u32 {
        u32::try_from(u64::from(stock) * 10 / self.0.as_secs()).unwrap_or(u32::MAX)
    }

    /// Returns the number of buyers who have arrived after `elapsed`. The rate rises steadily until the units
    /// are gone. The other buyers then come in one wave.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "from 0 to `buyers`")]
    pub(super) fn arrivals_by(self, elapsed: Duration, stock: u32, buyer_count: u32) -> usize {
        let elapsed_fraction = elapsed.div_duration_f64(self.0);
        let early_buyer_count = f64::from(stock) * BUYERS_PER_UNIT_SOLD;
        let ramp_fraction = (elapsed_fraction / SOLD_OUT_TIME_FRACTION).min(1.0).powi(2);
        let wave_fraction =
            ((elapsed_fraction - SOLD_OUT_TIME_FRACTION) / (1.0 - SOLD_OUT_TIME_FRACTION)).clamp(0.0, 1.0);
        let smoothed_wave_fraction = wave_fraction * wave_fraction * (3.0 - 2.0 * wave_fraction);
        (early_buyer_count * ramp_fraction
            + (f64::from(buyer_count) - early_buyer_count) * smoothed_wave_fraction)
            .ceil() as usize
    }
}
