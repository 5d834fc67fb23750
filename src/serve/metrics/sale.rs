//! Sales metrics. They cover only the shards that this node leads, so that one node reports each product.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use api_model::ApiEnum;
use engine::view::{OrderStatus, ProductView, ReservationStatus};
use engine::{ProductId, ProductStatus, Revenue, SalesStats, ShardId, Stock};
use node::Node;
use node::replica::product_cache::ProductCache;

use super::writer::{MetricWriter, WriteResult};

/// Maximum number of products, or of product groups, that get their own label on a node. The rest are summed
/// under one shared label.
pub(super) const DISTINCT_LABELS_MAX: usize = 100;

/// The values for one product, or the sum over all products that get no label of their own.
#[derive(Debug, Default)]
struct ProductMetrics {
    product: String,
    stock: Stock,
    /// The shortfall, until the product's sale has ended.
    active_shortfall: u64,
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
    let shortfalls = rows.iter().map(|row| ([("product", row.product.clone())], row.stock.shortfall()));
    let help = "Held and sold units that a count has not found";
    writer.write_labeled_gauge("flashsale_stock_shortfall_units", help, shortfalls)?;

    let shortfalls = rows.iter().map(|row| ([("product", row.product.clone())], row.active_shortfall));
    let help = "The shortfall, or 0 once the product is closed or archived and has no holds";
    writer.write_labeled_gauge("flashsale_stock_active_shortfall_units", help, shortfalls)?;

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
    let mut ranking = Ranking::default();
    cache.for_each_product(|view, stats| {
        if led_shards.contains(&view.id.shard(shard_count)) {
            ranking.add(&view, stats.unwrap_or_default());
        }
    });
    ranking.into_rows(overflow_label)
}

/// Products on sale rank first, then those with the most stock changes, so that a product keeps its label
/// while its sale is active.
type Rank = (Reverse<(bool, u64)>, ProductId);

/// Keeps the products that get their own label, and sums up the rest.
#[derive(Default)]
struct Ranking {
    labeled: BTreeMap<Rank, ProductMetrics>,
    others: Option<ProductMetrics>,
}

impl Ranking {
    fn add(&mut self, view: &ProductView, stats: SalesStats) {
        let is_on_sale = !matches!(
            view.status,
            ProductStatus::Scheduled | ProductStatus::Draft | ProductStatus::Closed | ProductStatus::Archived
        );
        let rank = (Reverse((is_on_sale, view.stock.version)), view.id.clone());

        // A hold can still be paid after the close.
        let has_ended =
            matches!(view.status, ProductStatus::Closed | ProductStatus::Archived) && view.stock.held == 0;
        let active_shortfall = if has_ended { 0 } else { view.stock.shortfall() };
        let row = ProductMetrics { product: String::new(), stock: view.stock, active_shortfall, stats };

        if self.labeled.len() == DISTINCT_LABELS_MAX {
            let Some(last) = self.labeled.last_entry().filter(|last| rank < *last.key()) else {
                return self.add_to_others(&row);
            };
            let displaced = last.remove();
            self.add_to_others(&displaced);
        }
        self.labeled.insert(rank, row);
    }

    fn add_to_others(&mut self, ProductMetrics { stock, active_shortfall, stats, .. }: &ProductMetrics) {
        let sum = self.others.get_or_insert_default();
        sum.stock.available += stock.available;
        sum.stock.held += stock.held;
        sum.stock.sold += stock.sold;
        sum.stock.extension.shortfall += stock.shortfall();
        sum.active_shortfall += active_shortfall;
        sum.stats.add(stats);
    }

    /// Returns the labeled products by id, and then the sum.
    fn into_rows(self, overflow_label: String) -> Vec<ProductMetrics> {
        let labeled = self.labeled.into_iter();
        let mut rows: Vec<_> =
            labeled.map(|((_, id), row)| ProductMetrics { product: id.to_string(), ..row }).collect();
        rows.sort_by(|one, other| one.product.cmp(&other.product));
        rows.extend(self.others.map(|sum| ProductMetrics { product: overflow_label, ..sum }));
        rows
    }
}

#[cfg(test)]
mod tests {
    use engine::UnixMillis;

    use super::*;
    use crate::test_node::sample_sale_terms;

    fn product(id: &str, status: ProductStatus, version: u64) -> ProductView {
        let stock = Stock { total: 10, available: 10, version, ..Stock::default() };
        let id = id.parse().expect("an id");
        ProductView {
            id,
            terms: sample_sale_terms(),
            details: Default::default(),
            revision: 1,
            lane: Default::default(),
            status,
            quota_room: Default::default(),
            stock,
            own_terms: Default::default(),
            created_at: UnixMillis(0),
        }
    }

    #[test]
    fn most_active_products_get_labels() {
        let busy = (1..).take(DISTINCT_LABELS_MAX).map(|version| (format!("p-{version:03}"), version));
        let mut products: Vec<_> =
            busy.map(|(id, version)| product(&id, ProductStatus::SoldOut, version)).collect();
        products.push(product("closed", ProductStatus::Closed, 1_000_000));
        products.push(product("hot", ProductStatus::Open, 2_000));
        let mut ranking = Ranking::default();
        for view in &products {
            ranking.add(view, SalesStats::default());
        }

        let rows = ranking.into_rows("other".to_owned());
        let samples =
            [0, 1, DISTINCT_LABELS_MAX].map(|index| (&*rows[index].product, rows[index].stock.available));
        assert_eq!(samples, [("hot", 10), ("p-002", 10), ("other", 20)]);
    }
}
