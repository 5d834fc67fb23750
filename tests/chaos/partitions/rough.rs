//! Wires that are slow, lose, and break.

use std::time::Duration;

use super::sale::Sale;
use cluster::{Weather, until};

/// Heartbeats alone are thousands of pieces in this time.
const HARMED_WITHIN: Duration = Duration::from_secs(60);

#[tokio::test]
async fn delay_loss_and_resets_cost_time_and_nothing_else() {
    let mut sale = Sale::open().await;
    // Each with how many pieces must have been late by its end, and how many connections broken.
    for (weather, least_late, least_broken) in [
        (Weather::Slow(Duration::from_millis(60)), 0, 0),
        (Weather::Rough { lost_percent: 30, reset_permille: 0 }, 100, 0),
        (Weather::Rough { lost_percent: 5, reset_permille: 10 }, 100, 1),
    ] {
        sale.cluster.weather_everywhere(weather);
        sale.goes_on().await;
        sale.goes_on().await;
        // Harm comes by chance, and forty units may be sold without any.
        let is_harmed = || async {
            let (late, broken) = sale.cluster.harm();
            late >= least_late && broken >= least_broken
        };
        until(&format!("{weather:?} does harm"), HARMED_WITHIN, is_harmed).await;
        sale.heal().await;
    }
    sale.close(Vec::new()).await;
}
