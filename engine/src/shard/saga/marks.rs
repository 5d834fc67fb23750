//! Tells event consumers when an order's [marks](crate::types::marks) change.

use crate::containers::StorageSlot;
use crate::shard::Shard;
use crate::shard::context::ApplyContext;
use crate::types::marks::OrderMarks;

impl Shard {
    /// Returns the order's marks, and whether a refund has failed.
    pub(in crate::shard) fn order_marks(&self, order: StorageSlot) -> (OrderMarks, bool) {
        let order = self.orders.at(order);
        (order.marks(self.state_machine_version), order.is_refund_failed())
    }
}

impl ApplyContext<'_> {
    /// Runs `change`, and emits a correction unless the order's last event has its new marks. Every command that can
    /// change the marks or the pending refunds of an order must do so through this method.
    pub(in crate::shard) fn announcing_marks<T>(
        &mut self,
        order: StorageSlot,
        change: impl FnOnce(&mut Self) -> T,
    ) -> T {
        self.announced_marks = self.shard.order_marks(order);
        let result = change(self);
        if self.shard.order_marks(order) != self.announced_marks {
            self.emit_line_change(order);
        }
        result
    }

    /// Announces the marks that appear when the rules are activated, because those refunds were pending already.
    pub(in crate::shard) fn announce_pending_refunds(&mut self) {
        let shard = &*self.shard;
        let tasks = &shard.pending_payment_tasks;
        let refunds = tasks.reservations_with_tasks(None).flat_map(|id| tasks.open_refunds(id));
        let mut orders = Vec::from_iter(refunds.map(|refund| shard.refunds.at(refund).order));
        orders.retain(|&order| shard.orders.at(order).marks(shard.state_machine_version).is_refund_pending);
        // Storage slots can differ between replicas.
        orders.sort_unstable_by_key(|&order| shard.orders.at(order).id);
        orders.dedup();

        for order in orders {
            self.emit_line_change(order);
        }
    }
}
