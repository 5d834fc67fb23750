//! Runs the demo's sale when buyers must go through a waiting queue or a draw.
//!
//! A draw is decided by a random value that a public beacon publishes at a fixed time (a round). Before that
//! time, the cluster must publish a commitment: a hash of the draw's entries and of the stock.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api_model::DrawJson;
use api_model::request::AccessModeBody;
use cli::admin_client::{ApiClient, ApiRequest};
use engine::access::{AccessModeKind, DrawPhase};
use jiff::Timestamp;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Error;
use super::sale_plan::{AccessMode, DemoPlan};
use super::watch_pace::WatchPace;
use crate::loadgen::{self, BuyerAttempt, BuyerRation, LoadGenerator, QueueOrDrawBuyer};

/// Interval between the reservation requests of buyers who ignore the queue or draw.
const BYPASS_ATTEMPT_INTERVAL: Duration = Duration::from_millis(20);
/// The time from the close of entries until the beacon publishes its random value. The demo fails if the
/// cluster does not publish its commitment within this time.
const DRAW_DELAY_SECONDS: u64 = 4;

/// Returns the API path of the product group that contains the demo's product, followed by `suffix`.
pub(super) fn product_group_path(suffix: &str) -> String {
    format!("/v1/groups/{}{suffix}", DemoPlan::PRODUCT_ID)
}

/// Configures the demo's product group to sell through a queue or a draw. The buyers get time to join before
/// the queue starts admitting them or the draw closes.
pub(super) async fn set_access_mode(plan: &DemoPlan, mode: AccessMode, api: &ApiClient) -> Result<(), Error> {
    let buyer_count = u64::from(plan.buyer_count);
    let join_period = Duration::from_millis(3_000 + buyer_count) + plan.watch_delay(WatchPace::join_period);
    let join_deadline = format!("{:.3}", Timestamp::now() + join_period);
    let max_admitted_buyers = plan.stock / if plan.watch_pace.is_some() { 4 } else { 2 };
    let access_settings = match mode {
        // An admitted buyer has `admission_seconds` to reserve, and waiting buyers poll three times in that
        // period. The period grows with the number of buyers, so that the total poll rate stays bounded.
        AccessMode::Queue => AccessModeBody {
            mode: AccessModeKind::Queue.into(),
            opens_at: Some(Some(join_deadline)),
            max_active: Some(max_admitted_buyers),
            admission_seconds: Some(3 + buyer_count / 500),
            ..AccessModeBody::default()
        },
        AccessMode::Draw => AccessModeBody {
            mode: AccessModeKind::Draw.into(),
            closes_at: Some(join_deadline),
            draw_delay_seconds: Some(DRAW_DELAY_SECONDS),
            // By default, a winner who walks away would keep the unit for twelve hours.
            offer_seconds: Some(plan.hold_duration().as_secs()),
            ..AccessModeBody::default()
        },
    };
    api.call(ApiRequest::put(product_group_path("/access"), access_settings)).await?;
    Ok(())
}

/// Runs the buyers until the stock is sold, no buyers are left or the sale times out.
pub(super) async fn run_buyers(
    plan: DemoPlan,
    mode: AccessMode,
    api: &ApiClient,
    ration: &Arc<BuyerRation>,
    generator: &Rc<LoadGenerator>,
) {
    let draw_done = CancellationToken::new();
    let mut buyers = JoinSet::new();
    for number in 0..plan.buyer_count {
        let buyer = QueueOrDrawBuyer::new(generator, ration, BuyerAttempt::first(number.into()));
        let delay = plan.watch_delay(WatchPace::join_period) * number / plan.buyer_count;
        let draw_done = draw_done.clone();
        buyers.spawn_local(async move {
            sleep(delay).await;
            match mode {
                AccessMode::Queue => buyer.buy_via_queue().await,
                AccessMode::Draw => buyer.buy_via_draw(draw_done.cancelled_owned()).await,
            }
        });
    }

    let started_at = generator.stats.borrow().started_at;
    let has_time_left = || started_at.elapsed() < plan.sale_timeout();
    // These extra buyers bypass the queue or draw, and must all be refused. The demo also uses their requests
    // to measure how long the cluster is unavailable after its leader is killed.
    for bypassing_buyer in u64::from(plan.buyer_count).. {
        loadgen::reserve(generator, BuyerAttempt::first(bypassing_buyer)).await;
        if mode == AccessMode::Draw && !draw_done.is_cancelled() && is_draw_done(api, generator).await {
            draw_done.cancel();
        }
        while buyers.try_join_next().is_some() {}
        let is_sold_out = generator.progress.sold_units.get() >= plan.stock.into();
        if is_sold_out || (buyers.is_empty() && generator.is_idle()) || !has_time_left() {
            break;
        }
        sleep(BYPASS_ATTEMPT_INTERVAL).await;
    }

    generator.sale_ended.cancel();
    draw_done.cancel();
    buyers.join_all().await;
    while !generator.is_idle() && has_time_left() {
        sleep(BYPASS_ATTEMPT_INTERVAL).await;
    }
}

/// Returns whether the draw is done. Also saves the draw's commitment, but only while the beacon's random
/// value is still unknown. A saved commitment thus proves that the cluster published it in time.
async fn is_draw_done(api: &ApiClient, generator: &LoadGenerator) -> bool {
    let Ok(draw) = api
        .call(ApiRequest::get(product_group_path("/draw")))
        .await
        .and_then(|reply| reply.json::<DrawJson>())
    else {
        return false;
    };
    if draw.commitment.is_some()
        && draw.round_due_at.parse().is_ok_and(|due_at: Timestamp| Timestamp::now() < due_at)
    {
        generator.stats.borrow_mut().queue_or_draw_stats.entries_hash = draw.commitment;
    }
    draw.status == DrawPhase::Done
}
