//! Plays the node's part in archiving orders and erasing buyers: builds those commands, and compares the
//! resulting state with the model. "History" in this module's names means archiving and erasure.

use std::collections::{BTreeMap, BTreeSet};

use engine::archive::{ArchivedOrder, RestoreOrder};
use engine::view::{CaptureStatus, OrderStatus, OrderView, RefundStatus};
use engine::{BuyerId, Command, ProductAudit, ProductId, Query, SalesStats, Shard, ShardResponse, codec};
use proptest::prelude::*;

use super::fixtures;
use super::moves::nth_newest;
use super::reference::Shop;
use super::replicas::{CheckResult, check_eq};
use crate::archive_files::ArchiveFiles;
use crate::fixtures::snapshot_contains;

/// An archiving or erasure action. The `u8` selects the target. The `u64` is the number of archive
/// generations (changes to the archive) by which the command is out of date.
#[derive(Clone, Copy, Debug)]
pub(crate) enum HistoryAction {
    /// Groups the orders that can be archived now into files, and archives one of those files.
    Archive(u8, u64),
    /// Archives the orders of the previous `Archive` as they were then, in the current generation.
    RetryArchive,
    Restore(u8),
    /// Restores an order from a file version and position that were seen earlier and may be outdated.
    RestoreFromEarlier(u8),
    Rewrite(u8, u64),
    /// Erases a buyer, or for `None`, the placeholder that stands for all erased buyers.
    Erase(Option<u8>),
}

pub(crate) fn history_action() -> impl Strategy<Value = HistoryAction> {
    let lag = || prop_oneof![3 => Just(0), 1 => Just(1_u64)];
    prop_oneof![
        8 => (any::<u8>(), lag()).prop_map(|(nth, lag)| HistoryAction::Archive(nth, lag)),
        2 => Just(HistoryAction::RetryArchive),
        4 => any::<u8>().prop_map(HistoryAction::Restore),
        2 => any::<u8>().prop_map(HistoryAction::RestoreFromEarlier),
        2 => (any::<u8>(), lag()).prop_map(|(nth, lag)| HistoryAction::Rewrite(nth, lag)),
        4 => prop::option::weighted(0.95, 0..4_u8).prop_map(HistoryAction::Erase),
    ]
}

#[derive(Default)]
pub(crate) struct History {
    files: ArchiveFiles,
    last_written: Vec<ArchivedOrder>,
    earlier_locations: Vec<RestoreOrder>,
    /// The latest statistics that the shard reported for each product.
    stats: BTreeMap<ProductId, SalesStats>,
}

impl History {
    /// Builds the command for an action, or returns `None` if it has no target.
    pub(crate) fn command(
        &mut self,
        action: HistoryAction,
        shop: &mut Shop,
        shard: &Shard,
    ) -> Option<Command> {
        let generation = shard.archive().generation();
        let restore = |entries: &[RestoreOrder], nth| {
            Some(Command::RestoreOrder(Box::new(entries[nth_newest(entries.len(), nth)?].clone())))
        };
        match action {
            HistoryAction::Archive(nth, lag) => {
                let mut plan = plan(shard);
                self.last_written = plan.swap_remove(nth_newest(plan.len(), nth)?);
                let command = self.files.write(generation.wrapping_sub(lag), &self.last_written);
                if let Command::ArchiveOrders(command) = &command {
                    shop.archive.prepared.insert(command.digest, shop.describe_orders(&command.orders));
                }
                Some(command)
            }
            HistoryAction::RetryArchive => {
                (!self.last_written.is_empty()).then(|| self.files.write(generation, &self.last_written))
            }
            HistoryAction::Restore(nth) => {
                let entries = self.files.entries(shard);
                self.earlier_locations.extend(entries.iter().cloned());
                restore(&entries, nth)
            }
            HistoryAction::RestoreFromEarlier(nth) => restore(&self.earlier_locations, nth),
            HistoryAction::Rewrite(nth, lag) => {
                let mut files = shard.archive().files();
                let file = files.nth(nth_newest(files.len(), nth)?)?;
                Some(self.files.rewrite(file, generation - lag))
            }
            HistoryAction::Erase(buyer) => {
                Some(Command::EraseBuyer(buyer.map_or_else(BuyerId::erased, fixtures::buyer)))
            }
        }
    }

    /// Compares the archive, buyers, statistics and audit with the model. `is_reloaded` says whether `shard`
    /// was just loaded from a snapshot, and so reports all statistics again.
    pub(crate) fn compare(&mut self, shop: &Shop, shard: &mut Shard, is_reloaded: bool) -> CheckResult {
        if is_reloaded {
            self.stats.clear();
        }
        self.stats.extend(shard.take_changed_stats());
        check_eq("recomputed and incremental hash", &shard.recomputed_hash(), &shard.hash())?;
        self.compare_archive(shop, shard)?;
        compare_plan(shop, shard)?;
        compare_buyers(shop, shard)?;
        let in_memory = shop.orders.keys().map(|&id| shop.order_view(id));
        let orders: Vec<_> =
            in_memory.chain(shop.archive.orders.values().map(|at| at.view.clone())).collect();
        shard.snapshot().audit(None).iter().try_for_each(|audit| {
            let orders: Vec<_> = orders.iter().filter(|order| order.product == audit.product).collect();
            compare_stats(&self.stats.get(&audit.product).cloned().unwrap_or_default(), &orders)?;
            compare_audit(audit, &orders, shop)
        })
    }

    fn compare_archive(&self, shop: &Shop, shard: &Shard) -> CheckResult {
        let (expected, manifest) = (&shop.archive, shard.archive());
        check_eq("archive generation", &expected.generation, &manifest.generation())?;
        let files = manifest.files().map(|file| (file.id.number, file.id)).collect();
        check_eq("archive files", &expected.files, &files)?;
        check_eq("orders in memory", &shop.orders.len(), &shard.order_count())?;
        let views: Vec<_> = self.files.read(shard).iter().map(ArchivedOrder::view).collect();
        check_eq("archived orders", &expected.orders.values().map(|at| at.view.clone()).collect(), &views)
    }
}

/// Checks that `order` is in memory, with the same refunds in the same sequence.
pub(crate) fn compare_refund_list(order: &ArchivedOrder, shard: &Shard) -> CheckResult {
    let listed = shard.query(&Query::Refunds { order: order.id(), after: None, limit: 100 });
    check_eq("refunds in memory and in a file", &listed, &Ok(ShardResponse::Refunds(order.refund_views())))
}

/// Returns the orders that can be archived now, grouped by file.
fn plan(shard: &Shard) -> Vec<Vec<ArchivedOrder>> {
    shard.snapshot().into_archive_files(shard.now()).collect()
}

fn compare_plan(shop: &Shop, shard: &Shard) -> CheckResult {
    let planned = plan(shard).concat();
    let is_due =
        |&id: &_| shop.is_upgraded && shop.is_archivable(id) && shop.held(&shop.orders[&id].product) == 0;
    let expected: BTreeSet<_> = shop.orders.keys().copied().filter(is_due).collect();
    check_eq("orders to archive", &expected, &planned.iter().map(ArchivedOrder::id).collect())?;
    planned.iter().try_for_each(|order| {
        check_eq("order to archive", &shop.order_view(order.id()), &order.view())?;
        compare_refund_list(order, shard)
    })
}

/// Compares each buyer's orders. Also searches the snapshot, which lists every stored buyer, to detect a
/// buyer who is still stored although no record refers to them.
fn compare_buyers(shop: &Shop, shard: &Shard) -> CheckResult {
    (0..fixtures::BUYER_COUNT).map(fixtures::buyer).chain([BuyerId::erased()]).try_for_each(|buyer| {
        let mut expected: Vec<_> =
            shop.orders.iter().filter(|(_, order)| order.buyer == buyer).map(|(&id, _)| id).collect();
        let mut listed: Vec<_> =
            shard.orders_of_buyer(&buyer, usize::MAX).into_iter().flatten().map(|order| order.id).collect();
        expected.sort_unstable();
        listed.sort_unstable();
        check_eq("orders of a buyer", &expected, &listed)?;
        // With its length prefix, a short id is unlikely to occur in a hash.
        let is_stored = !shop.knows(&buyer) && snapshot_contains(shard, &codec::encode(&buyer)[1..]);
        if is_stored { Err(format!("the snapshot still names {buyer}")) } else { Ok(()) }
    })
}

fn compare_stats(stats: &SalesStats, orders: &[&OrderView]) -> CheckResult {
    use OrderStatus::{Cancelled, Confirmed, PartiallyRefunded, Refunded};
    let statuses = [Confirmed, PartiallyRefunded, Refunded, Cancelled];
    let counts = statuses.map(|status| sum(orders, |order| u64::from(order.status == status)));
    check_eq("orders by status", &counts, &statuses.map(|status| stats.orders(status)))?;
    let active: Vec<_> = orders.iter().copied().filter(|order| order.status != Cancelled).collect();
    let revenue = stats.revenues().first().map_or((0, 0), |revenue| (revenue.ordered, revenue.refunded));
    check_eq("revenue", &(sum(&active, paid), sum(&active, |order| order.refunded)), &revenue)
}

fn compare_audit(audit: &ProductAudit, orders: &[&OrderView], shop: &Shop) -> CheckResult {
    let expected = (orders.len() as u64, shop.sold(&audit.product), true);
    check_eq("audit", &expected, &(audit.orders, audit.counted_sold, audit.is_consistent()))?;
    let with_capture =
        |status| orders.iter().copied().filter(|order| order.capture == status).collect::<Vec<_>>();
    let (captured, failed) = (with_capture(CaptureStatus::Captured), with_capture(CaptureStatus::Failed));
    let in_memory = shop.refunds.values().map(|refund| (&shop.orders[&refund.order], refund));
    let archived =
        shop.archive.orders.values().flat_map(|at| at.refunds.iter().map(|(_, refund)| (&at.order, refund)));
    let failed_refunds = in_memory
        .chain(archived)
        .filter(|(order, refund)| order.product == audit.product && refund.status == RefundStatus::Failed);
    let payments = &audit.payments;
    let counts = [captured.len(), failed.len(), failed_refunds.count()].map(|count| count as u64);
    check_eq("audited payments", &counts, &[payments.captured, payments.failed, payments.refunds_failed])?;
    let totals = payments.totals.first().map_or((0, 0), |totals| (totals.captured, totals.refunded));
    check_eq("audited amounts", &(sum(&captured, paid), sum(&captured, |order| order.refunded)), &totals)
}

fn paid(order: &OrderView) -> u64 {
    order.price.amount - *order.uncaptured
}

fn sum(orders: &[&OrderView], value: impl Fn(&OrderView) -> u64) -> u64 {
    orders.iter().map(|order| value(order)).sum()
}
