//! Kills and restarts the leader of the product's shard during the sale. A hold is an unpaid reservation.

use std::time::{Duration, Instant};

use engine::ProductId;
use rustix::process::Signal;

use super::Error;
use super::plan::DemoPlan;
use crate::client::{Api, Call, ClusterStatus};
use crate::loadgen::{LoadProgress, Outage};
use crate::up::LocalCluster;

const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Timeout of each `wait_until` call.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Kills the leader while units are available, holds are active and payments are in progress, and restarts it
/// once the new leader has responded.
///
/// Returns the killed node's id, or `None` if the plan has no kill or the conditions were never met.
pub(super) async fn kill_and_restart(
    plan: &DemoPlan,
    cluster: &mut LocalCluster,
    progress: &LoadProgress,
    outage: &Outage,
) -> Result<Option<u64>, Error> {
    let api = cluster.api()?;
    if !plan.kills_leader || !wait_until(|| progress.granted.get() > 0).await {
        return Ok(None);
    }
    let Some(leader) = find_leader(&api).await? else { return Ok(None) };
    if !wait_until(|| should_kill(plan, progress)).await {
        return Ok(None);
    }
    let Some(node) = cluster.node(leader) else { return Ok(None) };
    outage.record_kill();
    node.signal(Signal::KILL);
    // Fails only if the process was already reaped.
    let _ = node.wait().await;
    outage.record_exit();
    wait_until(|| outage.is_over()).await;
    cluster.restart(leader)?;
    Ok(Some(leader))
}

/// Returns whether at least a third of the stock has been granted, more than a fifth is available, and some
/// but not all holds are being paid for.
fn should_kill(plan: &DemoPlan, progress: &LoadProgress) -> bool {
    // A queue or a draw grants many holds at once, so only a payment in progress is certain to be observed.
    if plan.access.is_some() {
        return progress.paying.get() > 0;
    }
    let stock = i64::from(plan.stock);
    let (granted, paying) = (progress.granted.get(), progress.paying.get());
    granted * 3 >= stock
        && progress.available(plan.stock.into()) * 5 > stock
        && paying > 0
        && progress.held.get() > paying
}

async fn wait_until(condition: impl Fn() -> bool) -> bool {
    let start = Instant::now();
    while !condition() {
        if start.elapsed() > WAIT_TIMEOUT {
            return false;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    true
}

async fn find_leader(api: &Api) -> Result<Option<u64>, Error> {
    let status: ClusterStatus = api.call(Call::get("/v1/cluster")).await?.json()?;
    let product = ProductId::new(DemoPlan::PRODUCT).expect("the product id is valid");
    let shard_count = u16::try_from(status.shards.len()).unwrap_or(u16::MAX);
    let shard = product.shard(shard_count);
    Ok(status.shards.iter().find(|status| status.id == shard.0).and_then(|status| status.leader))
}
