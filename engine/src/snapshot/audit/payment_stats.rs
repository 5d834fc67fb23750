//! Counts and sums the payments in a shard snapshot that went through the payment provider.

use bincode::{Decode, Encode};

use crate::snapshot::StateSnapshot;
use crate::state::orders::order::{Order, ProviderPayment};
use crate::state::orders::refund::ProviderRefund;
use crate::types::Currency;
use crate::types::archive::ArchiveFile;
use crate::types::view::{AlarmCounts, CaptureStatus, RefundStatus, ReservationStatus};

/// Counts and totals of the payments made through the provider. Payments that the merchant collects directly
/// are excluded, and so are their refunds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PaymentStats {
    /// Orders that are authorized and await capture.
    pub pending_captures: u64,
    pub captured_orders: u64,
    /// Orders whose capture failed.
    pub failed_captures: u64,
    /// Reservations with a payment in progress.
    pub paying_reservations: u64,
    pub refunds_pending: u64,
    /// Failed refunds, including those that were later retried.
    pub refunds_failed: u64,
    pub alarms: AlarmCounts,
    /// The amounts for each currency that has orders, sorted by currency code.
    pub totals: Vec<PaymentTotals>,
}

impl PaymentStats {
    /// Adds the statistics of another product or shard.
    pub fn add(&mut self, other: &PaymentStats) {
        let counts = [
            (&mut self.pending_captures, other.pending_captures),
            (&mut self.captured_orders, other.captured_orders),
            (&mut self.failed_captures, other.failed_captures),
            (&mut self.paying_reservations, other.paying_reservations),
            (&mut self.refunds_pending, other.refunds_pending),
            (&mut self.refunds_failed, other.refunds_failed),
        ];
        for (count, added) in counts {
            *count = count.saturating_add(added);
        }
        self.alarms = self.alarms.saturating_add(other.alarms);
        for totals in other.totals.iter() {
            totals.add_to(&mut self.totals);
        }
    }

    pub(super) fn of_archive_file(ArchiveFile { totals, currency, .. }: &ArchiveFile) -> PaymentStats {
        let amounts = PaymentTotals {
            currency: *currency,
            pending: 0,
            captured: totals.captured_amount,
            refunded: totals.provider_refunded_amount,
            refunding: 0,
        };
        PaymentStats {
            captured_orders: totals.capture_count,
            failed_captures: totals.failed_captures,
            refunds_failed: totals.failed_refunds,
            totals: (totals.capture_count > 0 || totals.failed_captures > 0)
                .then_some(amounts)
                .into_iter()
                .collect(),
            ..PaymentStats::default()
        }
    }

    fn count_order(&mut self, order: &Order, payment: &ProviderPayment) {
        match payment.capture_status {
            CaptureStatus::Pending => self.pending_captures += 1,
            CaptureStatus::Captured => self.captured_orders += 1,
            CaptureStatus::Failed => self.failed_captures += 1,
            CaptureStatus::External => {}
        }
        PaymentTotals::of_order(order, payment).add_to(&mut self.totals);
    }

    fn count_refund(&mut self, provider_refund: &ProviderRefund) {
        self.alarms.extension.refund_unknown += u64::from(provider_refund.outcome.is_unknown);
        match provider_refund.status {
            RefundStatus::Pending => self.refunds_pending += 1,
            RefundStatus::Failed => self.refunds_failed += 1,
            RefundStatus::Succeeded => {}
        }
    }
}

impl StateSnapshot {
    /// Returns one `PaymentStats` per product. A record refers to its product by a storage index. Those
    /// indexes have no gaps, so they also index the result.
    pub(super) fn recount_payments(&self) -> Vec<PaymentStats> {
        let mut by_product = self.products.iter().map(|_| PaymentStats::default()).collect::<Vec<_>>();
        for (reservation, saga) in self.reservations_with_saga() {
            let payments = &mut by_product[reservation.product_slot as usize];
            payments.paying_reservations += u64::from(reservation.status == ReservationStatus::Paying);
            payments.alarms = payments.alarms.saturating_add(saga.alarms());
        }
        for order in self.orders.iter() {
            if let Some(provider_payment) = &order.provider_payment {
                let payments = &mut by_product[order.product as usize];
                payments.count_order(order, provider_payment);
                payments.alarms.refund_returned += u64::from(order.has_unpaid_refund());
                payments.alarms.disputed.0 += u64::from(order.has_open_dispute());
            }
        }
        for refund in self.refunds.iter() {
            if let Some(provider_refund) = &refund.provider_refund {
                by_product[self.orders.at(refund.order).product as usize].count_refund(provider_refund);
            }
        }
        by_product
    }
}

/// Provider payment totals in one currency, for comparison with the provider's ledger.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PaymentTotals {
    /// The currency. All amounts are in its smallest unit, such as cents.
    pub currency: Currency,
    /// The amount that is authorized and awaits capture.
    pub pending: u64,
    pub captured: u64,
    /// The amount that was successfully refunded.
    pub refunded: u64,
    /// The amount of the refunds that are still pending.
    pub refunding: u64,
}

impl PaymentTotals {
    fn of_order(order: &Order, payment: &ProviderPayment) -> PaymentTotals {
        let amount_if =
            |status: CaptureStatus| if payment.capture_status == status { order.paid_amount() } else { 0 };
        PaymentTotals {
            currency: order.currency,
            pending: amount_if(CaptureStatus::Pending),
            captured: amount_if(CaptureStatus::Captured),
            refunded: order.refunded_amount,
            refunding: payment.pending_refund_amount,
        }
    }

    /// Adds these totals to `sums`, which has one entry per currency, sorted by currency.
    fn add_to(&self, sums: &mut Vec<PaymentTotals>) {
        match sums.binary_search_by_key(&self.currency, |totals| totals.currency) {
            Ok(index) => sums[index].add(self),
            Err(index) => sums.insert(index, self.clone()),
        }
    }

    fn add(&mut self, other: &PaymentTotals) {
        self.pending = self.pending.saturating_add(other.pending);
        self.captured = self.captured.saturating_add(other.captured);
        self.refunded = self.refunded.saturating_add(other.refunded);
        self.refunding = self.refunding.saturating_add(other.refunding);
    }
}
