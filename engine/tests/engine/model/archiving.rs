//! The part of the model-based test that archives orders and erases buyers. It builds the commands that a
//! node would send, and compares the shard's resulting state with the reference model.

use std::collections::{BTreeMap, BTreeSet};

use engine::archive::{ArchivedOrder, RestoreOrder};
use engine::view::{CaptureStatus, OrderStatus, OrderView, RefundStatus};
use engine::{BuyerId, Command, ProductAudit, ProductId, Query, SalesStats, Shard, ShardResponse, codec};
use proptest::prelude::*;

use super::fixtures;
use super::reference::ModelShard;
use super::replicas::{CheckResult, check_eq};
use super::steps::nth_newest_index;
use crate::archive_files::FakeArchiveFiles;
use crate::fixtures::snapshot_contains;

/// An archiving or erasure action. A `u8` selects the order, file or buyer to act on. Each command carries
/// the archive's generation (its count of changes). A `u64` is subtracted from it to make the command stale.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ArchivingAction {
    /// Groups the orders that can be archived now into files, and archives one of those files.
    Archive(u8, u64),
    /// Archives the previous `Archive` action's orders again, with their old contents but the current
    /// generation.
    RetryArchive,
    Restore(u8),
    /// Restores an order from a file version and position that were seen earlier and may be outdated.
    RestoreFromEarlier(u8),
    Rewrite(u8, u64),
    /// Erases a buyer. `None` targets the placeholder id that replaces the ids of erased buyers.
    Erase(Option<u8>),
}

pub(crate) fn archiving_action_strategy() -> impl Strategy<Value = ArchivingAction> {
    let generation_lag = || prop_oneof![3 => Just(0), 1 => Just(1_u64)];
    prop_oneof![
        8 => (any::<u8>(), generation_lag()).prop_map(|(nth, lag)| ArchivingAction::Archive(nth, lag)),
        2 => Just(ArchivingAction::RetryArchive),
        4 => any::<u8>().prop_map(ArchivingAction::Restore),
        2 => any::<u8>().prop_map(ArchivingAction::RestoreFromEarlier),
        2 => (any::<u8>(), generation_lag()).prop_map(|(nth, lag)| ArchivingAction::Rewrite(nth, lag)),
        4 => prop::option::weighted(0.95, 0..4_u8).prop_map(ArchivingAction::Erase),
    ]
}

#[derive(Default)]
pub(crate) struct ArchivingDriver {
    files: FakeArchiveFiles,
    last_written_orders: Vec<ArchivedOrder>,
    earlier_restore_commands: Vec<RestoreOrder>,
    /// The latest statistics that the shard reported for each product.
    sales_stats: BTreeMap<ProductId, SalesStats>,
}

impl ArchivingDriver {
    /// Builds the command for an action, or returns `None` if it has no target.
    pub(crate) fn build_command(
        &mut self,
        action: ArchivingAction,
        model: &mut ModelShard,
        shard: &Shard,
    ) -> Option<Command> {
        let generation = shard.archive_manifest().generation();
        let restore = |restore_commands: &[RestoreOrder], nth| {
            Some(Command::RestoreOrder(Box::new(
                restore_commands[nth_newest_index(restore_commands.len(), nth)?].clone(),
            )))
        };
        match action {
            ArchivingAction::Archive(nth, lag) => {
                let mut plan = plan_archive_files(shard);
                self.last_written_orders = plan.swap_remove(nth_newest_index(plan.len(), nth)?);
                let command = self.files.write(generation.wrapping_sub(lag), &self.last_written_orders);
                if let Command::ArchiveOrders(command) = &command {
                    model
                        .archive
                        .order_descriptions_by_digest
                        .insert(command.digest, model.describe_orders(&command.orders));
                }
                Some(command)
            }
            ArchivingAction::RetryArchive => (!self.last_written_orders.is_empty())
                .then(|| self.files.write(generation, &self.last_written_orders)),
            ArchivingAction::Restore(nth) => {
                let restore_commands = self.files.restore_commands(shard);
                self.earlier_restore_commands.extend(restore_commands.iter().cloned());
                restore(&restore_commands, nth)
            }
            ArchivingAction::RestoreFromEarlier(nth) => restore(&self.earlier_restore_commands, nth),
            ArchivingAction::Rewrite(nth, lag) => {
                let mut files = shard.archive_manifest().files();
                let file = files.nth(nth_newest_index(files.len(), nth)?)?;
                Some(self.files.rewrite(file, generation - lag))
            }
            ArchivingAction::Erase(buyer) => {
                Some(Command::EraseBuyer(buyer.map_or_else(BuyerId::erased, fixtures::buyer_id)))
            }
        }
    }

    /// Compares the shard's archive, buyers, statistics and stock audit with the model. `is_reloaded` means
    /// that `shard` was just loaded from a snapshot, so it reports every product's statistics as changed.
    pub(crate) fn compare_with_model(
        &mut self,
        model: &ModelShard,
        shard: &mut Shard,
        is_reloaded: bool,
    ) -> CheckResult {
        if is_reloaded {
            self.sales_stats.clear();
        }
        self.sales_stats.extend(shard.take_changed_stats());
        check_eq("recomputed and incremental hash", &shard.recompute_state_hash(), &shard.state_hash())?;
        self.compare_archive(model, shard)?;
        compare_archivable_orders(model, shard)?;
        compare_buyers(model, shard)?;
        let in_memory = model.orders.keys().map(|&id| model.order_view(id));
        let orders: Vec<_> =
            in_memory.chain(model.archive.orders.values().map(|archived| archived.view.clone())).collect();
        shard.snapshot().audit_stock(None).iter().try_for_each(|audit| {
            let orders: Vec<_> = orders.iter().filter(|order| order.product == audit.product).collect();
            compare_stats(&self.sales_stats.get(&audit.product).cloned().unwrap_or_default(), &orders)?;
            compare_audit(audit, &orders, model)
        })
    }

    fn compare_archive(&self, model: &ModelShard, shard: &Shard) -> CheckResult {
        let (expected, manifest) = (&model.archive, shard.archive_manifest());
        check_eq("archive generation", &expected.change_count, &manifest.generation())?;
        let files = manifest.files().map(|file| (file.id.number, file.id)).collect();
        check_eq("archive files", &expected.files, &files)?;
        check_eq("orders in memory", &model.orders.len(), &shard.order_count())?;
        let views: Vec<_> = self.files.redacted_orders(shard).iter().map(ArchivedOrder::view).collect();
        check_eq(
            "archived orders",
            &expected.orders.values().map(|archived| archived.view.clone()).collect(),
            &views,
        )
    }
}

/// Checks that `shard` has `order` in memory, and lists the same refunds for it in the same sequence.
pub(crate) fn compare_refund_list(order: &ArchivedOrder, shard: &Shard) -> CheckResult {
    let listed = shard.query(&Query::Refunds { order: order.id(), after: None, limit: 100 });
    check_eq("refunds in memory and in a file", &listed, &Ok(ShardResponse::Refunds(order.refund_views())))
}

/// Returns the orders that can be archived now, grouped by file.
fn plan_archive_files(shard: &Shard) -> Vec<Vec<ArchivedOrder>> {
    shard.snapshot().into_archive_files(shard.now()).collect()
}

fn compare_archivable_orders(model: &ModelShard, shard: &Shard) -> CheckResult {
    let planned = plan_archive_files(shard).concat();
    let should_be_archived = |&id: &_| {
        model.is_state_machine_v2
            && model.is_archivable(id)
            && model.held_units(&model.orders[&id].product) == 0
    };
    let expected: BTreeSet<_> = model.orders.keys().copied().filter(should_be_archived).collect();
    check_eq("orders to archive", &expected, &planned.iter().map(ArchivedOrder::id).collect())?;
    planned.iter().try_for_each(|order| {
        check_eq("order to archive", &model.order_view(order.id()), &order.view())?;
        compare_refund_list(order, shard)
    })
}

/// Compares each buyer's orders with the model. Also checks that the snapshot does not contain the id of a
/// buyer whom no record refers to.
fn compare_buyers(model: &ModelShard, shard: &Shard) -> CheckResult {
    (0..fixtures::BUYER_COUNT).map(fixtures::buyer_id).chain([BuyerId::erased()]).try_for_each(|buyer| {
        let mut expected: Vec<_> =
            model.orders.iter().filter(|(_, order)| order.buyer == buyer).map(|(&id, _)| id).collect();
        let mut listed: Vec<_> =
            shard.orders_of_buyer(&buyer, usize::MAX).into_iter().flatten().map(|order| order.id).collect();
        expected.sort_unstable();
        listed.sort_unstable();
        check_eq("orders of a buyer", &expected, &listed)?;
        // Search for the id with its length prefix, because a short id alone could occur by chance in a hash.
        let is_stored_needlessly =
            !model.references_buyer(&buyer) && snapshot_contains(shard, &codec::encode(&buyer)[1..]);
        if is_stored_needlessly { Err(format!("the snapshot still names {buyer}")) } else { Ok(()) }
    })
}

fn compare_stats(stats: &SalesStats, orders: &[&OrderView]) -> CheckResult {
    use OrderStatus::{Cancelled, Confirmed, PartiallyRefunded, Refunded};
    let statuses = [Confirmed, PartiallyRefunded, Refunded, Cancelled];
    let counts = statuses.map(|status| sum_over_orders(orders, |order| u64::from(order.status == status)));
    check_eq("orders by status", &counts, &statuses.map(|status| stats.order_count(status)))?;
    let uncancelled_orders: Vec<_> =
        orders.iter().copied().filter(|order| order.status != Cancelled).collect();
    let revenue =
        stats.revenues().first().map_or((0, 0), |revenue| (revenue.ordered_amount, revenue.refunded_amount));
    check_eq(
        "revenue",
        &(
            sum_over_orders(&uncancelled_orders, paid_amount),
            sum_over_orders(&uncancelled_orders, |order| order.refunded_amount),
        ),
        &revenue,
    )
}

fn compare_audit(audit: &ProductAudit, orders: &[&OrderView], model: &ModelShard) -> CheckResult {
    let expected = (orders.len() as u64, model.sold_units(&audit.product), true);
    check_eq("audit", &expected, &(audit.order_count, audit.counted_sold, audit.is_consistent()))?;
    let orders_with_capture_status =
        |status| orders.iter().copied().filter(|order| order.capture == status).collect::<Vec<_>>();
    let (captured, failed) = (
        orders_with_capture_status(CaptureStatus::Captured),
        orders_with_capture_status(CaptureStatus::Failed),
    );
    let in_memory_refunds = model.refunds.values().map(|refund| (&model.orders[&refund.order], refund));
    let archived_refunds = model
        .archive
        .orders
        .values()
        .flat_map(|entry| entry.refunds.iter().map(|(_, refund)| (&entry.order, refund)));
    let failed_refunds = in_memory_refunds
        .chain(archived_refunds)
        .filter(|(order, refund)| order.product == audit.product && refund.status == RefundStatus::Failed);
    let payments = &audit.payments;
    let counts = [captured.len(), failed.len(), failed_refunds.count()].map(|count| count as u64);
    check_eq(
        "audited payments",
        &counts,
        &[payments.captured_orders, payments.failed_captures, payments.refunds_failed],
    )?;
    let totals = payments.totals.first().map_or((0, 0), |totals| (totals.captured, totals.refunded));
    check_eq(
        "audited amounts",
        &(sum_over_orders(&captured, paid_amount), sum_over_orders(&captured, |order| order.refunded_amount)),
        &totals,
    )
}

fn paid_amount(order: &OrderView) -> u64 {
    order.price.amount - *order.uncaptured_amount
}

fn sum_over_orders(orders: &[&OrderView], value: impl Fn(&OrderView) -> u64) -> u64 {
    orders.iter().map(|order| value(order)).sum()
}
