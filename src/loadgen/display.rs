//! The live progress bar, drawn on stderr if it is a terminal.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};

use super::outage::Outage;
use super::progress::LoadProgress;

const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

/// Draws the progress bar until the future is dropped. `total` is the expected number of arrivals.
pub(crate) async fn show_progress(total: u64, progress: &LoadProgress, outage: &Outage) -> Infallible {
    let bar = ProgressBar::new(total);
    let style = ProgressStyle::with_template("{bar:32} {pos}/{len} buyers  {msg}");
    bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    let (mut last_tick, mut last_attempts) = (Instant::now(), 0);
    loop {
        tokio::time::sleep(REFRESH_INTERVAL).await;
        let attempts = progress.attempts.get();
        let rate = per_second(attempts - last_attempts, last_tick.elapsed());
        (last_tick, last_attempts) = (Instant::now(), attempts);
        bar.set_position(progress.arrived.get().unsigned_abs());
        bar.set_message(message(progress, outage, rate));
    }
}

fn message(progress: &LoadProgress, outage: &Outage, rate: u64) -> String {
    let leader = match (outage.has_started(), outage.duration()) {
        (false, _) => String::new(),
        (true, None) => "  leader killed".to_owned(),
        (true, Some(length)) => format!("  leader killed, back after {} ms", length.as_millis()),
    };
    format!(
        "{rate}/s  held {} (paying {})  sold {}  refused {}{leader}",
        progress.held.get(),
        progress.paying.get(),
        progress.sold.get(),
        progress.refused.get()
    )
}

/// Returns `count / elapsed` as a rate per second.
pub(super) fn per_second(count: i64, elapsed: Duration) -> u64 {
    let micros = elapsed.as_micros().max(1);
    u64::try_from(u128::from(count.max(0).unsigned_abs()) * 1_000_000 / micros).unwrap_or(u64::MAX)
}
