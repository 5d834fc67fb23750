//! Kills and restarts the leader of the demo product's shard during the demo sale.

use std::time::{Duration, Instant};

use api_model::ClusterStatus;
use cli::admin_client::{ApiClient, ApiRequest};
use cli::up::{Fault, LocalCluster};
use engine::{ProductId, ShardId};

use super::Error;
use super::sale_plan::{AccessMode, DemoPlan};
use super::watch_pace::WatchPace;
use crate::loadgen::{EventKind, LeaderOutageTracker, LoadProgress, TimelineRecorder};

const CONDITION_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Interval between requests for the leader's id.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout of each wait. If the demo is slowed down for viewers, the sale's duration is added.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Kills the leader while units are available, holds are active and payments are in progress. Restarts the
/// node once the new leader has responded. `spared_node` serves the web console, so it is never killed.
///
/// Returns the killed node's id, or `None` if `plan` has no kill or the conditions were never met.
pub(super) async fn kill_and_restart(
    plan: &DemoPlan,
    cluster: &mut LocalCluster,
    progress: &LoadProgress,
    outage_tracker: &LeaderOutageTracker,
    timeline: &TimelineRecorder,
    spared_node: Option<u64>,
) -> Result<Option<u64>, Error> {
    let api = cluster.api_client()?;
    let timeout = WAIT_TIMEOUT + plan.watch_delay(WatchPace::duration);

    // At full speed, look up the leader early, because the right moment for the kill can pass during the
    // lookup. In a slowed-down demo, look it up just before the kill, because an early result could be stale
    // by then.
    let is_time_to_find_leader = || {
        if plan.watch_pace.is_some() { should_kill(plan, progress) } else { progress.granted_holds.get() > 0 }
    };
    if !plan.kills_leader || !wait_until(timeout, is_time_to_find_leader).await {
        return Ok(None);
    }
    let Some(leader) = wait_for_leader(&api, spared_node).await? else { return Ok(None) };
    if !wait_until(timeout, || should_kill(plan, progress)).await {
        return Ok(None);
    }

    timeline.record(EventKind::Fault, Some(leader), Fault::Kill.describe(leader));
    outage_tracker.record_kill();
    cluster.inject(Fault::Kill, leader).await?;
    outage_tracker.record_exit();

    wait_until(timeout, || outage_tracker.is_over()).await;
    tokio::time::sleep(plan.watch_delay(WatchPace::leader_downtime)).await;
    if let Some(text) = cluster.undo(leader)? {
        timeline.record(EventKind::FaultEnded, Some(leader), text);
    }
    Ok(Some(leader))
}

/// Returns whether the sale has reached the moment to kill the leader.
///
/// At full speed without a queue or draw, a third of the stock must have been reserved, more than a fifth
/// must be available, and some but not all holds must be in payment. If a busy machine has missed that moment,
/// any unpaid hold will do, because its units can still be granted again. In a slowed-down demo without a draw,
/// half of the stock must have been reserved.
fn should_kill(plan: &DemoPlan, progress: &LoadProgress) -> bool {
    if plan.watch_pace.is_some() && plan.access_mode != Some(AccessMode::Draw) {
        return progress.granted_holds.get() * 2 >= i64::from(plan.stock);
    }
    // With a queue or a draw, wait only for a payment in progress. Both create many holds at once, so polling
    // could miss the stock levels that the code below requires.
    if plan.access_mode.is_some() {
        return progress.units_in_payment.get() > 0;
    }
    let stock = i64::from(plan.stock);
    let granted = progress.granted_holds.get();
    let paying = progress.units_in_payment.get();
    let has_missed_moment = progress.available_units(plan.stock.into()) * 5 <= stock;
    granted * 3 >= stock && progress.held_units.get() > paying && (paying > 0 || has_missed_moment)
}

/// Returns whether `condition` held within `timeout`.
pub(super) async fn wait_until(timeout: Duration, condition: impl Fn() -> bool) -> bool {
    let start = Instant::now();
    while !condition() {
        if start.elapsed() > timeout {
            return false;
        }
        tokio::time::sleep(CONDITION_POLL_INTERVAL).await;
    }
    true
}

/// Waits for a leader other than `spared_node`. The spared node leads only temporarily, because the cluster
/// moves leadership back to the shard's preferred leader, which is another node.
async fn wait_for_leader(api: &ApiClient, spared_node: Option<u64>) -> Result<Option<u64>, Error> {
    let start = Instant::now();
    while start.elapsed() < WAIT_TIMEOUT {
        match find_leader(api).await? {
            (_, Some(leader)) if Some(leader) != spared_node => return Ok(Some(leader)),
            _ => tokio::time::sleep(LEADER_POLL_INTERVAL).await,
        }
    }
    Ok(None)
}

pub(super) async fn find_leader(api: &ApiClient) -> Result<(ShardId, Option<u64>), Error> {
    Ok(leader_of_sale(&api.call(ApiRequest::get("/v1/cluster")).await?.json()?))
}

/// Returns the demo product's shard and that shard's leader.
pub(super) fn leader_of_sale(status: &ClusterStatus) -> (ShardId, Option<u64>) {
    let product = ProductId::new(DemoPlan::PRODUCT_ID).expect("the product id is valid");
    let shard_count = u16::try_from(status.shards.len()).unwrap_or(u16::MAX);
    let shard = product.shard(shard_count);
    (shard, status.shards.iter().find(|status| status.id == shard.0).and_then(|status| status.leader))
}
