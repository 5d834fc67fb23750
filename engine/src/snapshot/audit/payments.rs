//! Recounts provider payments by status and amount.

use bincode::{Decode, Encode};

use super::Takings;
use crate::snapshot::Capture;
use crate::state::order::{Charge, Order};
use crate::state::refund::Payout;
use crate::vocabulary::view::{self, Alarms, RefundStatus, ReservationStatus};

/// Counts and totals of provider payments. External payments and their refunds are excluded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Payments {
    /// Orders that are authorized and await capture.
    pub pending: u64,
    /// Captured orders.
    pub captured: u64,
    /// Orders whose capture failed.
    pub failed: u64,
    /// Reservations with a payment in progress.
    pub paying: u64,
    /// Pending refunds.
    pub refunds_pending: u64,
    /// Failed refunds, including those that were retried since.
    pub refunds_failed: u64,
    /// The alarm counts.
    pub alarms: Alarms,
    /// The amounts for each currency that has orders, sorted by currency code.
    pub takings: Vec<Takings>,
}

impl Payments {
    /// Adds the statistics of another product or shard.
    pub fn add(&mut self, others: &Payments) {
        let counts = [
            (&mut self.pending, others.pending),
            (&mut self.captured, others.captured),
            (&mut self.failed, others.failed),
            (&mut self.paying, others.paying),
            (&mut self.refunds_pending, others.refunds_pending),
            (&mut self.refunds_failed, others.refunds_failed),
        ];
        counts.into_iter().for_each(|(count, more)| *count = count.saturating_add(more));
        self.alarms = self.alarms.and(others.alarms);
        others.takings.iter().for_each(|takings| takings.add_to(&mut self.takings));
    }

    fn count_order(&mut self, order: &Order, charge: &Charge) {
        match charge.capture {
            view::Capture::Pending => self.pending += 1,
            view::Capture::Captured => self.captured += 1,
            view::Capture::Failed => self.failed += 1,
            view::Capture::External => {}
        }
        Takings::of(order, charge).add_to(&mut self.takings);
    }

    fn count_refund(&mut self, payout: &Payout) {
        match payout.status {
            RefundStatus::Pending => self.refunds_pending += 1,
            RefundStatus::Failed => self.refunds_failed += 1,
            RefundStatus::Succeeded => {}
        }
    }
}

impl Capture {
    /// Returns each product's statistics, indexed by slot. Product slots have no gaps.
    pub(super) fn recount_payments(&self) -> Vec<Payments> {
        let mut all = self.products.iter().map(|_| Payments::default()).collect::<Vec<_>>();
        for (reservation, saga) in self.paid_by_provider() {
            let payments = &mut all[reservation.product as usize];
            payments.paying += u64::from(reservation.status == ReservationStatus::Paying);
            payments.alarms = payments.alarms.and(saga.alarms());
        }
        for order in self.orders.iter() {
            if let Some(charge) = &order.charge {
                let payments = &mut all[order.product as usize];
                payments.count_order(order, charge);
                payments.alarms.refund_returned += u64::from(order.refund_returned());
            }
        }
        for refund in self.refunds.iter() {
            if let Some(payout) = &refund.payout {
                all[self.orders.at(refund.order).product as usize].count_refund(payout);
            }
        }
        all
    }
}
