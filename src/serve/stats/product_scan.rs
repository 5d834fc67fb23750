//! Computes stock and sales totals from the node's in-memory cache of products. A scan takes time in
//! proportion to the number of products, so it must run on a blocking thread.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;

use engine::access::AccessView;
use engine::view::ProductView;
use engine::{GroupId, ProductFilter, ProductStatus, SalesStats};
use gateway::backend_api::{ProductGroupTotals, SaleTotals, add_stock, status_rank};
use node::replica::product_cache::ProductCache;

const LISTED_GROUPS_MAX: usize = 100;
/// Products read from the cache at a time. It is small because the shards cannot update the cache during a
/// read.
const PAGE_SIZE: usize = 256;

/// Sums one group's products, and adds the counts of the group's queue, waitlists and draw.
pub(super) fn sum_group(
    cache: &ProductCache,
    group: GroupId,
    access_view: Option<&AccessView>,
) -> SaleTotals {
    let mut totals = sum_products(cache, Some(group), |_, _| {});
    if let Some(view) = access_view {
        totals.add_access(view);
    }
    totals
}

pub(super) struct GroupScan {
    pub(super) totals: SaleTotals,
    /// In no particular order.
    pub(super) groups: Vec<ProductGroupTotals>,
}

/// Sums `group`, or every group. `access_views` has one slice per shard, with the state of that shard's queues,
/// waitlists and draws.
pub(super) fn scan_groups(
    cache: &ProductCache,
    group: Option<GroupId>,
    access_views: &[Arc<[AccessView]>],
) -> GroupScan {
    let now = super::now();
    let mut groups = HashMap::new();
    let mut totals = sum_products(cache, group, |product, sales| {
        // The group id is the part of the product id before the first dot. If that part is empty, the product has
        // no group.
        if let Ok(id) = GroupId::new(product.id.group()) {
            let group =
                groups.entry(id).or_insert_with_key(|id| ProductGroupTotals::new(id.clone(), product));
            group.add(product, sales, now);
        }
    });

    for view in access_views.iter().flat_map(|views| views.iter()) {
        totals.add_access(view);
        if let Some(group) = groups.get_mut(&view.group) {
            group.access = Some(Box::new(view.clone()));
        }
    }
    GroupScan { totals, groups: groups.into_values().collect() }
}

/// Sums the products of `group`, or all products, and passes each to `visit`.
fn sum_products(
    cache: &ProductCache,
    group: Option<GroupId>,
    mut visit: impl FnMut(&ProductView, Option<&SalesStats>),
) -> SaleTotals {
    let mut totals = SaleTotals { read_at: super::now(), ..SaleTotals::default() };
    let filter = ProductFilter { sku: None, group };
    let mut last_product_id = None;
    loop {
        let page = cache.search(&filter, last_product_id.as_ref(), PAGE_SIZE);
        let Some(last) = page.last() else { return totals };
        last_product_id = Some(last.id.clone());
        for product in page {
            totals.product_count += 1;
            add_stock(&mut totals.stock, product.stock);
            let sales = cache.sales_stats(&product.id);
            if let Some(sales) = &sales {
                totals.sales.add(sales);
            }
            visit(&product, sales.as_ref());
        }
    }
}

/// Returns the first [`LISTED_GROUPS_MAX`] groups in this order: on sale, scheduled, closed, archived. Within
/// each class, groups with more stock changes come first.
pub(super) fn most_active_groups(mut groups: Vec<ProductGroupTotals>) -> Vec<ProductGroupTotals> {
    let sort_key = |group: &ProductGroupTotals| {
        // The statuses up to `SoldOut` have the same rank, so that a group keeps its place when it sells out
        // or pauses.
        let status_class = status_rank(group.status).max(status_rank(ProductStatus::SoldOut));
        // `version` sums the products' change counters. Each counter starts at 1, so subtract the product
        // count.
        (status_class, Reverse(group.stock.version.saturating_sub(group.product_count)))
    };
    let compare_groups = |one: &ProductGroupTotals, other: &ProductGroupTotals| {
        (sort_key(one), &one.group).cmp(&(sort_key(other), &other.group))
    };
    if groups.len() > LISTED_GROUPS_MAX {
        groups.select_nth_unstable_by(LISTED_GROUPS_MAX, compare_groups);
        groups.truncate(LISTED_GROUPS_MAX);
    }
    groups.sort_unstable_by(compare_groups);
    groups
}
