//! Sales metrics. They cover only the shards that this node leads, so that one node reports each product.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use api_model::ApiEnum;
use engine::view::{OrderStatus, ProductView, ReservationStatus};
use engine::{ProductId, ProductStatus, Revenue, SalesStats, ShardId, Stock};
use node::Node;
use node::replica::product_cache::ProductCache;

use super::writer::{MetricWriter, WriteResult};

/// Maximum number of products, or of product groups, that get their own label on a node. The rest are summed
/// under one shared label.
pub(super) const DISTINCT_LABELS_MAX: usize = 100;
/// Products read from the cache at a time. Each read holds a lock that blocks writers.
const PAGE_SIZE: usize = 1_000;

/// The values for one product, or the sum over all products that get no label of their own.
#[derive(Debug, Default)]
struct ProductMetrics {
    product: String,
    stock: Stock,
    stats: SalesStats,
}

/// Writes stock, reservation, order and revenue metrics.
pub(super) fn write(writer: &mut MetricWriter<'_, '_>, node: &Node) -> WriteResult {
    let statuses = node.replicas.raft_group_statuses();
    let led_shards = statuses.filter(|(_, group)| group.is_leader).map(|(shard, _)| shard).collect();
    let rows = collect_product_metrics(
        &node.product_cache,
        &led_shards,
        node.config.shard_count,
        overflow_label(node),
    );
    let label = |row: &ProductMetrics, name, value: &str| {
        [("product", row.product.clone()), (name, value.to_owned())]
    };
    let units = rows.iter().flat_map(|row| {
        let Stock { available, held, sold, .. } = row.stock;
        [("available", available), ("held", held), ("sold", sold)]
            .map(|(state, units)| (label(row, "state", state), units))
    });
    writer.write_labeled_gauge(
        "flashsale_stock_units",
        "Units of a product by state: available, held or sold",
        units,
    )?;
    let reservations = rows.iter().flat_map(|row| {
        ReservationStatus::ALL.iter().map(move |&status| {
            (label(row, "status", status.api_name()), row.stats.reservation_count(status))
        })
    });
    let help = "Reservations by status; finished ones are counted for one day";
    writer.write_labeled_gauge("flashsale_reservations", help, reservations)?;
    let orders = rows.iter().flat_map(|row| {
        OrderStatus::ALL
            .iter()
            .map(move |&status| (label(row, "status", status.api_name()), row.stats.order_count(status)))
    });
    writer.write_labeled_gauge("flashsale_orders", "Orders by status", orders)?;
    let revenue_series = |amount: fn(&Revenue) -> u64| {
        rows.iter().flat_map(move |row| {
            let revenues = row.stats.revenues().iter();
            revenues
                .map(move |revenue| (label(row, "currency", &revenue.currency.to_string()), amount(revenue)))
        })
    };
    let help = "Total amount of all uncancelled orders, in minor currency units";
    writer.write_labeled_gauge(
        "flashsale_revenue_minor_units",
        help,
        revenue_series(|revenue| revenue.ordered_amount),
    )?;
    let help = "Refunded part of the revenue, in minor currency units";
    writer.write_labeled_gauge(
        "flashsale_refunds_minor_units",
        help,
        revenue_series(|revenue| revenue.refunded_amount),
    )
}

/// Returns the shared label of the products beyond `DISTINCT_LABELS_MAX`. It cannot collide with a product id
/// or with another node's shared label, so sums across nodes stay correct.
pub(super) fn overflow_label(node: &Node) -> String {
    format!("other (node {})", node.config.node)
}

fn collect_product_metrics(
    cache: &ProductCache,
    led_shards: &BTreeSet<ShardId>,
    shard_count: u16,
    overflow_label: String,
) -> Vec<ProductMetrics> {
    let (labeled, others) =
        split_labeled_from_overflow(products_of_led_shards(cache, led_shards, shard_count));
    let stats = |view: &ProductView| cache.sales_stats(&view.id).unwrap_or_default();
    let row = |view: &Arc<ProductView>| ProductMetrics {
        product: view.id.to_string(),
        stock: view.stock,
        stats: stats(view),
    };
    let mut rows: Vec<ProductMetrics> = labeled.iter().map(row).collect();
    if !others.is_empty() {
        let mut sum = ProductMetrics { product: overflow_label, ..ProductMetrics::default() };
        for view in others {
            sum.stock.available += view.stock.available;
            sum.stock.held += view.stock.held;
            sum.stock.sold += view.stock.sold;
            sum.stats.add(&stats(&view));
        }
        rows.push(sum);
    }
    rows
}

fn products_of_led_shards(
    cache: &ProductCache,
    led_shards: &BTreeSet<ShardId>,
    shard_count: u16,
) -> Vec<Arc<ProductView>> {
    let mut products = Vec::new();
    let mut after: Option<ProductId> = None;
    loop {
        let page = cache.products(after.as_ref(), PAGE_SIZE);
        let Some(last) = page.last() else { return products };
        after = Some(last.id.clone());
        products.extend(page.into_iter().filter(|view| led_shards.contains(&view.id.shard(shard_count))));
    }
}

/// Splits products into those that get their own label, sorted by id, and the rest.
///
/// Products on sale rank first, then those with the most stock changes, so that a product keeps its label
/// while its sale is active.
fn split_labeled_from_overflow(
    mut products: Vec<Arc<ProductView>>,
) -> (Vec<Arc<ProductView>>, Vec<Arc<ProductView>>) {
    let rank = |view: &Arc<ProductView>| {
        let is_on_sale = !matches!(
            view.status,
            ProductStatus::Scheduled | ProductStatus::Closed | ProductStatus::Archived
        );
        Reverse((is_on_sale, view.stock.version))
    };
    products.sort_by(|one, other| rank(one).cmp(&rank(other)).then_with(|| one.id.cmp(&other.id)));
    let others = products.split_off(products.len().min(DISTINCT_LABELS_MAX));
    products.sort_by(|one, other| one.id.cmp(&other.id));
    (products, others)
}

#[cfg(test)]
mod tests {
    use engine::UnixMillis;

    use super::*;
    use crate::test_node::sample_sale_terms;

    fn product(id: &str, status: ProductStatus, version: u64) -> Arc<ProductView> {
        let stock = Stock { total: 10, available: 10, version, ..Stock::default() };
        let id = id.parse().expect("an id");
        Arc::new(ProductView {
            id,
            terms: sample_sale_terms(),
            details: Default::default(),
            revision: 1,
            lane: Default::default(),
            status,
            quota_room: Default::default(),
            stock,
            created_at: UnixMillis(0),
        })
    }

    #[test]
    fn most_active_products_get_labels() {
        let busy = (1..).take(DISTINCT_LABELS_MAX).map(|version| (format!("p-{version:03}"), version));
        let mut products: Vec<_> =
            busy.map(|(id, version)| product(&id, ProductStatus::SoldOut, version)).collect();
        products.push(product("closed", ProductStatus::Closed, 1_000_000));
        products.push(product("hot", ProductStatus::Open, 2_000));
        let (labeled, others) = split_labeled_from_overflow(products);
        let ids =
            |views: &[Arc<ProductView>]| views.iter().map(|view| view.id.to_string()).collect::<Vec<_>>();
        assert_eq!(
            (labeled.len(), ids(&labeled[..2])),
            (DISTINCT_LABELS_MAX, vec!["hot".to_owned(), "p-002".to_owned()])
        );
        assert_eq!(ids(&others), ["p-001", "closed"]);
    }
}
