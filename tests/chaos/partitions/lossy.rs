//! Links with delay, packet loss and connection resets.

use std::time::Duration;

use cluster::{LinkState, until};

use super::sale::PartitionSale;

/// Heartbeats alone produce thousands of chunks in this time.
const FAULT_TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test]
async fn invariants_hold_under_delay_loss_and_resets() {
    let mut sale = PartitionSale::start().await;
    // Each state is listed with the minimum cumulative counts of delayed chunks and reset connections.
    for (link_state, delayed_min, resets_min) in [
        (LinkState::Delayed(Duration::from_millis(60)), 0, 0),
        (LinkState::Lossy { lost_percent: 30, reset_permille: 0 }, 100, 0),
        (LinkState::Lossy { lost_percent: 5, reset_permille: 10 }, 100, 1),
    ] {
        sale.cluster.set_all_links(link_state);
        sale.wait_for_progress().await;
        sale.wait_for_progress().await;
        // Faults are random, and forty units may sell without any.
        let has_enough_faults = || async {
            let (delayed, resets) = sale.cluster.link_fault_counts();
            delayed >= delayed_min && resets >= resets_min
        };
        until(&format!("{link_state:?} has injected enough faults"), FAULT_TIMEOUT, has_enough_faults).await;
        sale.heal().await;
    }
    sale.finish(Vec::new()).await;
}
