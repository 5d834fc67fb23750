//! Kills and restarts the leader of the demo product's shard during the demo sale.

use std::time::{Duration, Instant};

use api_model::ClusterStatus;
use cli::admin_client::{ApiClient, ApiRequest};
use cli::up::{Fault, LocalCluster};
use engine::{ProductId, ShardId};
use futures_util::future::join;

use super::Error;
use super::sale_plan::{AccessMode, DemoPlan};
use super::watch_pace::WatchPace;
use crate::loadgen::{BuyerRation, EventKind, LeaderOutageTracker, LoadProgress, TimelineRecorder};

const CONDITION_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Interval between requests for the leader's id.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout of each wait. If the demo is slowed down for viewers, the sale's duration is added.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the first buyers get to reserve their part of the stock. A large stock would take longer.
const WARM_UP_DURATION_MAX: Duration = Duration::from_secs(10);
/// How long a fault waits for a payment to interrupt. A small stock leaves some faults without one.
pub(super) const PAYMENT_WAIT: Duration = Duration::from_secs(1);

/// Kills the leader while holds are active and payments are in progress, and then lifts `ration`. Restarts the
/// node once the new leader has responded. `spared_node` serves the web console, so it is never killed.
///
/// Returns the killed node's id, or `None` if no hold was granted or no node led in time.
pub(super) async fn kill_and_restart(
    plan: &DemoPlan,
    cluster: &mut LocalCluster,
    progress: &LoadProgress,
    ration: &BuyerRation,
    outage_tracker: &LeaderOutageTracker,
    timeline: &TimelineRecorder,
    spared_node: Option<u64>,
) -> Result<Option<u64>, Error> {
    let _lift_on_failure = ration.lifted.clone().drop_guard();
    let api = cluster.api_client()?;
    let timeout = WAIT_TIMEOUT + plan.watch_delay(WatchPace::duration);

    if !wait_until(timeout, || progress.granted_holds.get() > 0).await {
        return Ok(None);
    }
    let warm_up = WARM_UP_DURATION_MAX + plan.watch_delay(WatchPace::duration);
    wait_until(warm_up, || progress.granted_holds.get() >= holds_before_kill(plan)).await;
    let payment_wait = PAYMENT_WAIT + plan.watch_delay(WatchPace::think_time_max);
    wait_until(payment_wait, || progress.units_in_payment.get() > 0).await;

    // An election can happen by itself at any time, so nothing may wait between this lookup and the kill.
    let Some(leader) = wait_for_leader(&api, spared_node).await? else { return Ok(None) };
    timeline.record(EventKind::Fault, Some(leader), Fault::Kill.describe(leader));
    outage_tracker.record_kill();
    // The crowd starts after the signal but before the exit, so that its latencies include the whole outage.
    let (killed, ()) = join(cluster.inject(Fault::Kill, leader), async { ration.lifted.cancel() }).await;
    killed?;
    outage_tracker.record_exit();

    wait_until(timeout, || outage_tracker.is_over()).await;
    tokio::time::sleep(plan.watch_delay(WatchPace::leader_downtime)).await;
    if let Some(text) = cluster.undo(leader)? {
        timeline.record(EventKind::FaultEnded, Some(leader), text);
    }
    Ok(Some(leader))
}

/// Returns how many buyers may go for a unit before the kill. Each takes one, so a third of the stock is left.
pub(super) fn buyers_before_kill(plan: &DemoPlan) -> u32 {
    plan.stock * 2 / 3
}

/// Returns how many holds the kill waits for. It is less than [`buyers_before_kill`], so that buyers are still arriving.
fn holds_before_kill(plan: &DemoPlan) -> i64 {
    let stock = i64::from(plan.stock);
    match (plan.access_mode, plan.watch_pace) {
        // These grant many holds at once.
        (Some(AccessMode::Draw), _) | (Some(AccessMode::Queue), None) => 1,
        (_, Some(_)) => stock / 2,
        (None, None) => stock / 3,
    }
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
pub(super) async fn wait_for_leader(api: &ApiClient, spared_node: Option<u64>) -> Result<Option<u64>, Error> {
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
