//! Links with delay, packet loss and connection resets.

use std::time::Duration;

use super::sale::Sale;
use cluster::{Weather, until};

/// Heartbeats alone produce thousands of chunks in this time.
const HARMED_WITHIN: Duration = Duration::from_secs(60);

#[tokio::test]
async fn delay_loss_and_resets_cost_time_and_nothing_else() {
    let mut sale = Sale::open().await;
    // Each state is listed with the minimum cumulative counts of delayed chunks and reset connections.
    for (weather, least_late, least_broken) in [
        (Weather::Slow(Duration::from_millis(60)), 0, 0),
        (Weather::Rough { lost_percent: 30, reset_permille: 0 }, 100, 0),
        (Weather::Rough { lost_percent: 5, reset_permille: 10 }, 100, 1),
    ] {
        sale.cluster.weather_everywhere(weather);
        sale.goes_on().await;
        sale.goes_on().await;
        // Faults are random, and forty units may sell without any.
        let is_harmed = || async {
            let (late, broken) = sale.cluster.harm();
            late >= least_late && broken >= least_broken
        };
        until(&format!("{weather:?} has injected enough faults"), HARMED_WITHIN, is_harmed).await;
        sale.heal().await;
    }
    sale.close(Vec::new()).await;
}
