//! Order archiving in the reference model that tests compare the engine with. An archived order is removed
//! from `ModelShard::orders`, so commands no longer find it. Its units still count as sold.

use std::collections::BTreeMap;

use engine::archive::{ArchiveFileId, ArchiveOrders, RestoreOrder};
use engine::view::{CaptureStatus, OrderView, RefundStatus};
use engine::{ConflictingStatus, OrderId, ProductId, RefundId, Refusal};

use super::model_shard::ModelShard;
use super::records::{DAY_MS, Order, REFUND_RECHECK_PERIOD_MS, Refund, add_millis};
use super::refusals::Refusals;

const STALE_ARCHIVE_REFUSAL: Refusal = Refusal::Conflict(ConflictingStatus::ArchiveChanged);

#[derive(Default)]
pub(crate) struct Archive {
    pub(crate) change_count: u64,
    /// The current version of each archive file, by file number. A file without orders is not listed.
    pub(crate) files: BTreeMap<u64, ArchiveFileId>,
    /// The orders by file number and position.
    pub(crate) orders: BTreeMap<(u64, u16), ModelArchivedOrder>,
    /// Maps the digest of each `ArchiveOrders` command to a description of its orders, taken when the test
    /// built the command. The model refuses the command if the orders have changed since then.
    pub(crate) order_descriptions_by_digest: BTreeMap<u64, String>,
}

pub(crate) struct ModelArchivedOrder {
    pub(crate) order: Order,
    pub(crate) refunds: Vec<(RefundId, Refund)>,
    pub(crate) view: OrderView,
    /// Whether the order counts against its product group's per-buyer limit. This is decided when the order
    /// is archived. It counts if any product in the group has such a limit, or is not archived and so may get
    /// one.
    pub(crate) counts_toward_group_limit: bool,
}

impl ModelShard {
    /// Returns whether an order can be archived: nothing about it is in progress or needs an operator.
    pub(crate) fn is_archivable(&self, id: OrderId) -> bool {
        let Some(order) = self.orders.get(&id) else { return false };
        let is_finished = |refund: &Refund| {
            let is_polled = !refund.is_made_at_provider && refund.provider_refund_id.is_some();
            let is_rechecked = refund.status == RefundStatus::Succeeded
                && self.now < add_millis(refund.created_at, REFUND_RECHECK_PERIOD_MS);
            refund.status != RefundStatus::Pending
                && add_millis(refund.created_at, DAY_MS) <= self.now
                && !(is_polled && (is_rechecked || refund.received_event_count > refund.handled_event_count))
        };
        self.products[&order.product].is_archived
            && !self.reservations.contains_key(&order.reservation)
            && order.capture_status() != CaptureStatus::Pending
            && self.pending_syncs().iter().all(|&(order, _)| order != id)
            && order.newest_open_dispute().is_none()
            && !self.is_restocked_without_full_refund(id)
            && self.refunds.values().filter(|refund| refund.order == id).all(is_finished)
    }

    /// Returns everything that the model knows about the orders and their refunds.
    pub(crate) fn describe_orders(&self, ids: &[OrderId]) -> String {
        let orders: Vec<_> = ids.iter().map(|id| self.orders.get(id)).collect();
        let refunds: Vec<_> = self.refunds.iter().filter(|(_, refund)| ids.contains(&refund.order)).collect();
        format!("{orders:?} {refunds:?}")
    }

    pub(crate) fn products_in_same_group(&self, product: &ProductId) -> impl Iterator<Item = &ProductId> {
        self.products.keys().filter(move |member| member.group() == product.group())
    }

    pub(crate) fn check_archive_orders(&self, command: &ArchiveOrders, refusals: &mut Refusals) {
        let is_current = command.file.number == self.archive.change_count
            && command.orders.iter().all(|&id| self.is_archivable(id))
            && self.archive.order_descriptions_by_digest.get(&command.digest)
                == Some(&self.describe_orders(&command.orders));
        refusals.add_if(!is_current, STALE_ARCHIVE_REFUSAL);
    }

    pub(crate) fn archive_orders(&mut self, command: &ArchiveOrders) {
        for (position, &id) in (0..).zip(&command.orders) {
            let view = self.order_view(id);
            let counts_toward_group_limit = self
                .products_in_same_group(&view.product)
                .map(|member| &self.products[member])
                .any(|member| !member.is_archived || member.terms.max_per_buyer_in_group.is_some());
            let order = self.orders.remove(&id).expect("existence was checked earlier");
            let refunds: Vec<_> = self.refunds.extract_if(.., |_, refund| refund.order == id).collect();
            self.edge_cases.push(format!("archived order is {:?}", view.status));
            self.edge_cases.push(format!("archived payment is {:?}", view.capture));
            self.edge_cases.push(format!("archived order has {} refunds", refunds.len()));
            let archived = ModelArchivedOrder { order, refunds, view, counts_toward_group_limit };
            self.archive.orders.insert((command.file.number, position), archived);
        }
        self.archive.files.insert(command.file.number, command.file);
        self.archive.change_count += 1;
    }

    pub(crate) fn check_restore_order(&self, command: &RestoreOrder, refusals: &mut Refusals) {
        let has_unused_ids = |archived: &ModelArchivedOrder| {
            !self.orders.contains_key(&archived.view.id)
                && archived.refunds.iter().all(|(id, _)| !self.refunds.contains_key(id))
        };
        let is_current = self.archive.files.get(&command.file.number) == Some(&command.file)
            && self.archive.orders.get(&(command.file.number, command.position)).is_some_and(has_unused_ids);
        refusals.add_if(!is_current, STALE_ARCHIVE_REFUSAL);
    }

    pub(crate) fn restore_order(&mut self, command: &RestoreOrder) {
        let number = command.file.number;
        let ModelArchivedOrder { order, refunds, view, .. } =
            self.archive.orders.remove(&(number, command.position)).expect("existence was checked earlier");
        if order.buyer != *command.order.buyer() {
            self.edge_cases.push("order is redacted as it is restored".into());
        }
        self.orders.insert(view.id, order);
        self.refunds.extend(refunds);
        if self.archive.orders.keys().all(|&(file, _)| file != number) {
            self.archive.files.remove(&number);
            self.edge_cases.push("last order of a file is restored".into());
        }
        self.archive.change_count += 1;
    }

    pub(crate) fn check_rewrite_archive_file(&self, file: &ArchiveFileId, refusals: &mut Refusals) {
        let is_current =
            self.archive.files.contains_key(&file.number) && file.version == self.archive.change_count;
        refusals.add_if(!is_current, STALE_ARCHIVE_REFUSAL);
    }

    pub(crate) fn rewrite_archive_file(&mut self, file: ArchiveFileId) {
        self.archive.files.insert(file.number, file);
        self.archive.change_count += 1;
    }
}
