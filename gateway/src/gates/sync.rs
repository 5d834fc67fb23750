//! Keeps a node's copies of the gates current, and reports activity and stock to their shards.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engine::access::AccessCommand;
use engine::types::gate::{GateAction, GateReport, GateReportExtension, GateStock, VISITS_PER_REPORT};
use engine::types::quota::units_over_quota;
use engine::view::ProductView;
use engine::{Command, GroupId, ProductFilter, ProductId, ProductStatus, Query, ShardId, ShardResponse};
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep};

use super::local::{LocalGate, LocalGates};
use crate::handler::context::{HandlerContext, with_deadline};
use crate::http::problem::ErrorCode;

const INTERVAL: Duration = Duration::from_secs(1);
/// How often a node looks for gates that it has no copy of. A request also loads a gate, but cannot do so
/// during an outage, so the node needs its copy beforehand.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(2);
/// The most products of a group whose stock a gate follows. It bounds the work of each round, and the stock
/// of further products is ignored.
const FOLLOWED_PRODUCTS_MAX: usize = 10_000;

/// Runs until it is dropped. Each gate has its own loop, so that a shard without a quorum delays no other.
pub(crate) async fn follow_gates(context: &HandlerContext, gates: &LocalGates) {
    let discovery = async {
        loop {
            join_all(
                (0..context.backend.shard_client.shard_count())
                    .map(|shard| discover(context, gates, ShardId(shard))),
            )
            .await;
            sleep(DISCOVERY_INTERVAL).await;
        }
    };
    let following = async {
        let mut followed = BTreeSet::new();
        let mut loops = FuturesUnordered::new();
        loop {
            let new = gates.names().into_iter().filter(|name| followed.insert(name.clone()));
            loops.extend(new.map(|name| follow(context, gates, name)));
            tokio::select! {
                Some(name) = loops.next() => drop(followed.remove(&name)),
                () = sleep(INTERVAL) => {}
            }
        }
    };
    tokio::join!(discovery, following);
}

fn deadline() -> std::time::Instant {
    (Instant::now() + TIMEOUT).into_std()
}

async fn discover(context: &HandlerContext, gates: &LocalGates, shard: ShardId) {
    if let Some(ShardResponse::Gates(views)) = local_query(context, shard, Query::Gates).await {
        for view in views {
            _ = gates.gate(context, &view.name, deadline()).await;
        }
    }
}

async fn local_query(context: &HandlerContext, shard: ShardId, query: Query) -> Option<ShardResponse> {
    with_deadline(deadline(), context.backend.access.local_query(shard, query)).await??.ok()
}

/// Returns `name` once the shard has forgotten the gate.
async fn follow(context: &HandlerContext, gates: &LocalGates, name: GroupId) -> GroupId {
    while gates.get(&name).is_some() {
        let round = async {
            if let Ok(gate) = gates.read_gate(context, &name, deadline()).await {
                context.metrics.set_gate_visitors(&gate.view);
                gate.usage.history.record(&gate.view);
                report(context, &gate).await;
            }
        };
        // The pause runs during the round, so that a slow round does not delay the next one further.
        tokio::join!(round, sleep(INTERVAL));
    }
    name
}

async fn report(context: &HandlerContext, gate: &LocalGate) {
    let submit = |report| {
        let command = AccessCommand::Gate(gate.view.name.clone(), GateAction::Report(report));
        context.submit(gate.shard, Command::Access(Box::new(command)), None, deadline())
    };

    // Take the activity even if the gate is deleted, so that the tables do not keep it.
    let visits = gate.take_visits();
    let polls = gate.usage.take_polls();
    if gate.view.is_deleted {
        return;
    }

    // A failed report is repeated even if it may have been applied. That is harmless, whereas a lost one
    // could end the pass or the place of an active visitor.
    let reporting_visits = join_all(visits.chunks(VISITS_PER_REPORT).map(|part| async {
        let visits = part.iter().map(|(_, visit)| visit.clone()).collect();
        if submit(GateReport { visits, ..GateReport::default() }).await.is_err() {
            gate.put_back(part);
        }
    }));
    let reporting_polls = join_all(polls.chunks(VISITS_PER_REPORT).map(|part| async {
        let polls = part.iter().map(|&(id, presence)| (id.into(), presence)).collect();
        if submit(GateReport { extension: GateReportExtension { polls }, ..GateReport::default() })
            .await
            .is_err()
        {
            for &(id, presence) in part.iter() {
                gate.usage.record_poll(id, presence);
            }
        }
    }));
    tokio::join!(reporting_visits, reporting_polls);

    // Report the stock only if it has changed, or every node would write a log entry in every round.
    let known = gate.view.stock.as_ref().map(|stock| (stock.units, stock.is_sold_out));
    let stock =
        read_stock(context, gate).await.filter(|stock| Some((stock.units, stock.is_sold_out)) != known);

    // The shard adds this count to a total, so it is reported again only if the report certainly had no
    // effect.
    let failed_open_count = gate.usage.unreported_failed_open.swap(0, Ordering::Relaxed);
    if (stock.is_some() || failed_open_count > 0)
        && let Err(problem) = submit(GateReport { stock, failed_open_count, ..GateReport::default() }).await
        && problem.code() != ErrorCode::OutcomeUnknown
    {
        gate.usage.unreported_failed_open.fetch_add(failed_open_count, Ordering::Relaxed);
    }
}

/// Returns `None` if the gate follows no group, or this node's knowledge of the group may be old.
async fn read_stock(context: &HandlerContext, gate: &LocalGate) -> Option<GateStock> {
    let group = gate.view.settings.group.clone()?;
    let shard = context.shard_of(&ProductId::from(&group));
    let ShardResponse::Quotas(quotas) = local_query(context, shard, Query::Quotas(group.clone())).await?
    else {
        return None;
    };
    let filter = ProductFilter { sku: None, group: Some(group.clone()) };
    let mut products = context.backend.shard_client.cached_products(&filter, None, FOLLOWED_PRODUCTS_MAX);

    // The version lets the shard ignore a node whose cache lags. It is summed before products are filtered
    // out, so that it does not fall when one closes.
    let version = products.iter().map(|product| product.stock.version).reduce(u64::saturating_add)?;
    products.retain(|it| {
        it.details.is_public() && !matches!(it.status, ProductStatus::Closed | ProductStatus::Archived)
    });

    let on_sale = |product: &ProductView| {
        if product.status == ProductStatus::Open { product.stock.available } else { 0 }
    };
    let on_sale_of = |id: &ProductId| {
        products.binary_search_by(|it| it.id.cmp(id)).map_or(0, |index| on_sale(&products[index]))
    };
    let units =
        products.iter().map(|product| on_sale(product)).sum::<u64>() - units_over_quota(&quotas, &on_sale_of);
    let is_sold_out = products.iter().all(|product| product.room().unsold == 0);
    Some(GateStock { group, units, is_sold_out, version })
}
