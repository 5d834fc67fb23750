//! An order's record, and what its payments, refunds and returns add up to.

use bincode::{Decode, Encode};

use super::payment_provider_events::{ProviderEventCounter, RecentEventHashes};
use crate::codec::{AlsoOmitted, OmittedIfDefault};
use crate::containers::StorageSlot;
use crate::state::optional_fields::{LineRefunds, OptionalFields, SaleRecord};
use crate::state::products::product::Product;
use crate::state::state_hash::{DigestKind, DigestMixer};
use crate::types::cart::{self, Line, LineTotals};
use crate::types::marks::{Clearance, OrderMarks, PaymentMarks, reasons_not_to_ship};
use crate::types::money::share;
use crate::types::report::{TaxRateTotal, TaxTotal};
use crate::types::sale::whole_tax;
use crate::types::view::{CaptureStatus, Dispute, OrderStatus, OrderView, OrderViewExtension};
use crate::types::{
    AccountName, BuyerId, Currency, Feature, IntentId, Money, OrderId, PaymentReference, ProductId,
    ReservationId, Sku, UnixMillis,
};

/// An order's payment through the payment provider.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ProviderPayment {
    pub(crate) account: AccountName,
    pub(crate) marks: PaymentMarks,
    pub(crate) intent: IntentId,
    /// The number of the payment attempt that was authorized.
    pub(crate) attempt_number: u8,
    /// Boxed because it is `None` for most payments.
    pub(crate) changes_at_provider: OmittedIfDefault<Option<Box<ChangesAtProvider>>>,
    pub(crate) capture_status: CaptureStatus,
    /// The amount in pending refunds, in minor units.
    pub(crate) pending_refund_amount: u64,
    /// Whether an operator asked for the units to go back on sale after the order is fully refunded.
    pub(crate) wants_restock: bool,
}

/// Changes to a payment that were made in the provider's dashboard or by the buyer's bank. Refunds made in
/// the dashboard are not included, because they are stored as ordinary refund records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ChangesAtProvider {
    /// The part of the total that a partial capture left uncollected.
    pub(crate) uncaptured_amount: u64,
    /// The disputes, oldest first.
    pub(crate) disputes: Vec<Dispute>,
    /// Counts the requests to re-read the payment from the provider, and how many were fulfilled.
    pub(crate) sync_requests: ProviderEventCounter,
    /// The provider's latest webhook events for this payment, kept to recognize duplicates.
    pub(crate) seen_events: RecentEventHashes,
}

impl ProviderPayment {
    pub(crate) fn changes_at_provider_mut(&mut self) -> &mut ChangesAtProvider {
        self.changes_at_provider.0.get_or_insert_default()
    }

    pub(crate) fn set_capture(&mut self, capture: CaptureStatus, uncaptured_amount: u64) {
        self.capture_status = capture;
        if uncaptured_amount > 0 {
            self.changes_at_provider_mut().uncaptured_amount = uncaptured_amount;
        }
    }
}

#[derive(Clone)]
pub(crate) struct Order {
    pub(crate) id: OrderId,
    pub(crate) reservation: ReservationId,
    /// The product's SKU when the order was created.
    pub(crate) sku: Option<Sku>,
    pub(crate) optional: OptionalFields,
    pub(crate) payment_reference: Option<PaymentReference>,
    pub(crate) created_at: UnixMillis,
    /// The total price, in minor units.
    pub(crate) amount: u64,
    /// The total of the refunds that have succeeded.
    pub(crate) refunded_amount: u64,
    pub(crate) product: StorageSlot,
    pub(crate) buyer: StorageSlot,
    pub(crate) quantity: u32,
    /// The units that the buyer returned.
    pub(crate) returned_units: u32,
    pub(crate) currency: Currency,
    pub(crate) status: OrderStatus,
    /// Whether the order's units went back on sale after a refund or a failed capture. Units that the buyer
    /// returned are counted separately, in `returned_units`.
    pub(crate) restocked: bool,
    /// `None` for free orders and for payments that the merchant collected. Boxed to keep those orders small.
    pub(crate) provider_payment: Option<Box<ProviderPayment>>,
}

impl Order {
    pub(crate) fn price(&self) -> Money {
        Money { amount: self.amount, currency: self.currency }
    }

    /// Returns the units of the first line that the buyer still has. They count as sold, and against the buyer's
    /// limits.
    pub(crate) fn sold_units(&self) -> u32 {
        // The audit reports an order with more returns than units, so reading one must not panic.
        if self.restocked { 0 } else { self.quantity.saturating_sub(self.returned_units) }
    }

    /// Iterates over the lines after the first. Restocked units count as returned.
    pub(crate) fn more_lines(&self) -> impl Iterator<Item = Line> {
        self.optional.more_lines().iter().map(|line| Line {
            returned_units: if self.restocked { line.quantity } else { line.returned_units },
            ..line.clone()
        })
    }

    /// Iterates over the exchanged units that have not come back. They count as sold, but not against the buyer's limits.
    pub(crate) fn awaited_units(&self) -> impl Iterator<Item = (&ProductId, u32)> {
        let units =
            self.optional.exchanges().iter().map(|exchange| (&exchange.from, exchange.awaited_units()));
        units.filter(|&(_, units)| units > 0)
    }

    /// Iterates over the parts that the awaited units and each line after the first have in the order. The first line has
    /// the rest.
    pub(crate) fn line_totals(&self) -> impl Iterator<Item = (ProductId, LineTotals)> {
        let awaited = self.awaited_units().map(|(product, units)| {
            (product.clone(), LineTotals { sold_units: units.into(), ..LineTotals::default() })
        });
        let lines = (1..).zip(self.more_lines()).map(|(index, line)| {
            let subtotal = cart::subtotal(self.amount, self.optional.charges());
            let part = if self.status == OrderStatus::Cancelled { 0 } else { line.amount() };
            let ordered_amount = share(self.paid_amount(), part, subtotal);
            // Refunds count against the refunded units first, and beyond their share against the other units.
            let prices = self.prices_of_refunded_units(subtotal);
            let all = prices.iter().copied().fold(0, u64::saturating_add);
            let own = prices.get(index).copied().unwrap_or(0).min(part);
            let for_units = self.refunded_amount.min(share(self.paid_amount(), all, subtotal));
            let refunded_amount = share(for_units, own, all)
                + share(self.refunded_amount - for_units, part - own, subtotal.saturating_sub(all));
            let sold_units = line.sold_units().into();
            (line.product, LineTotals { sold_units, ordered_amount, refunded_amount })
        });
        lines.chain(awaited)
    }

    /// Returns the price of each line's refunded units, unless all money is refunded.
    fn prices_of_refunded_units(&self, subtotal: u64) -> Vec<u64> {
        let Some(refunds) = self.line_refunds().filter(|_| self.refunded_amount < self.paid_amount()) else {
            return Vec::new();
        };
        let more = self.optional.more_lines();
        let first = more.iter().map(Line::amount).fold(subtotal, u64::saturating_sub)
            / u64::from(self.quantity.max(1));
        let unit_prices = [first].into_iter().chain(more.iter().map(|line| line.unit_amount));
        unit_prices.zip(&refunds.units).map(|(price, &units)| price.saturating_mul(units.into())).collect()
    }

    /// Returns `None` unless a refund has named lines.
    pub(crate) fn line_refunds(&self) -> Option<&LineRefunds> {
        Some(&*self.optional.history()?.line_refunds).filter(|refunds| !refunds.units.is_empty())
    }

    pub(crate) fn has_units_after_refunds(&self) -> bool {
        self.line_refunds().is_some_and(|refunds| refunds.leaves_units)
    }

    /// Records that units of the line at `index` went back on sale.
    pub(crate) fn add_returned_units(&mut self, index: usize, units: u32) {
        match index {
            0 => self.returned_units += units,
            _ => self
                .optional
                .change_details(|details| details.more_lines.0[index - 1].returned_units += units),
        }
    }

    /// Returns the tax within the total, and the part of it that refunds have returned.
    pub(crate) fn tax_total(&self) -> TaxTotal {
        let tax = whole_tax(self.optional.charges(), self.optional.sale().tax);
        let tax_in = |part: u64| match self.status {
            _ if tax == 0 => 0,
            OrderStatus::Cancelled => 0,
            _ => share(tax, part, self.amount),
        };
        TaxTotal {
            currency: self.currency,
            amount: tax_in(self.paid_amount()),
            refunded_amount: tax_in(self.refunded_amount),
        }
    }

    /// Returns the order's part in the totals of its country and rate, if it records them.
    pub(crate) fn tax_rate_total(&self) -> Option<TaxRateTotal> {
        let tax = self.optional.sale().tax.filter(|tax| tax.extension.country.is_recorded())?;
        let TaxTotal { currency, amount: tax_amount, refunded_amount: refunded_tax_amount } =
            self.tax_total();
        let if_collected = |amount| if self.status == OrderStatus::Cancelled { 0 } else { amount };
        Some(TaxRateTotal {
            currency,
            country: tax.extension.country,
            rate: tax.rate,
            amount: if_collected(self.paid_amount()),
            refunded_amount: if_collected(self.refunded_amount),
            tax_amount,
            refunded_tax_amount,
        })
    }

    pub(crate) fn has_sold_units(&self) -> bool {
        self.sold_units() > 0 || self.more_lines().any(|line| line.sold_units() > 0)
    }

    pub(crate) fn can_be_withdrawn(&self) -> bool {
        matches!(self.status, OrderStatus::Confirmed | OrderStatus::PartiallyRefunded)
    }

    pub(crate) fn capture_status(&self) -> CaptureStatus {
        self.provider_payment.as_ref().map_or(CaptureStatus::External, |payment| payment.capture_status)
    }

    pub(crate) fn changes_at_provider(&self) -> Option<&ChangesAtProvider> {
        self.provider_payment.as_ref()?.changes_at_provider.as_deref()
    }

    /// Returns the amount that the buyer pays: the total, or less after a partial capture or a waiver.
    pub(crate) fn paid_amount(&self) -> u64 {
        if self.is_waived() {
            return self.refunded_amount;
        }
        self.amount.saturating_sub(self.changes_at_provider().map_or(0, |changes| changes.uncaptured_amount))
    }

    pub(crate) fn is_waived(&self) -> bool {
        self.optional.history().is_some_and(|history| *history.is_waived)
    }

    /// Returns what is left of the price of an order without a payment.
    pub(crate) fn uncollected_amount(&self) -> u64 {
        if self.provider_payment.is_none() && self.payment_reference.is_none() {
            self.refundable_amount()
        } else {
            0
        }
    }

    /// Returns the number of the latest request to re-read the payment from the provider, unless that request
    /// has been fulfilled. A payment whose capture failed is never re-read.
    pub(crate) fn pending_sync_request(&self) -> Option<u64> {
        self.changes_at_provider()?
            .sync_requests
            .pending_event()
            .filter(|_| self.capture_status() != CaptureStatus::Failed)
    }

    pub(crate) fn disputes(&self) -> &[Dispute] {
        self.changes_at_provider().map_or(&[], |changes| &changes.disputes)
    }

    pub(crate) fn has_open_dispute(&self) -> bool {
        self.disputes().iter().any(Dispute::is_open)
    }

    /// Returns the amount that is neither refunded nor in a pending refund.
    pub(crate) fn refundable_amount(&self) -> u64 {
        let refunding = self.provider_payment.as_ref().map_or(0, |payment| payment.pending_refund_amount);
        self.paid_amount().saturating_sub(self.refunded_amount).saturating_sub(refunding)
    }

    pub(crate) fn marks(&self, state_machine_version: u16) -> OrderMarks {
        // A node of an older release could not decode a view with marks.
        let is_active = Feature::OrderMarks.is_in(state_machine_version);
        let Some(payment) = self.provider_payment.as_ref().filter(|_| is_active) else {
            return OrderMarks::default();
        };

        let is_fully_refunding = payment.pending_refund_amount > 0
            && self.refundable_amount() == 0
            && !self.has_units_after_refunds();
        OrderMarks {
            is_test_mode: payment.marks.is_test_mode,
            is_in_review: payment.marks.open_review.is_some(),
            has_fraud_warning: payment.marks.has_fraud_warning
                && !payment.marks.shipping().is_warning_cleared,
            // A cancelled sale has nothing to ship, so its refunds need not cause another event for each order.
            is_refund_pending: is_fully_refunding && !self.is_sale_cancelled(),
        }
    }

    fn is_sale_cancelled(&self) -> bool {
        self.optional.history().is_some_and(|history| history.is_cancellation_announced)
    }

    /// Returns the amount that failed refunds were meant to pay, and that the buyer has not received in another way.
    pub(crate) fn unpaid_refund_amount(&self) -> u64 {
        let Some(payment) = &self.provider_payment else { return 0 };
        // Earlier rules record no amount, and show a failure only by the units that the refund has restocked.
        let amount = match payment.marks.shipping().failed_refund_amount {
            Some(amount) => amount,
            None if self.has_restock_without_refund() => u64::MAX,
            None => return 0,
        };
        let shop_has_money = payment.capture_status == CaptureStatus::Captured
            && !self.disputes().iter().any(Dispute::is_lost);
        if shop_has_money { amount.min(self.refundable_amount()) } else { 0 }
    }

    pub(crate) fn has_unpaid_refund(&self) -> bool {
        self.unpaid_refund_amount() > 0
    }

    fn has_restock_without_refund(&self) -> bool {
        let has_unrefunded_restock = |refunds: &LineRefunds| {
            refunds
                .restocked_units
                .iter()
                .zip(&refunds.units)
                .any(|(restocked, refunded)| restocked > refunded)
        };
        self.restocked || self.line_refunds().is_some_and(has_unrefunded_restock)
    }

    /// A view must stay the same under earlier rules, so it shows only the failures that rules 8 have recorded.
    pub(crate) fn is_refund_failed(&self) -> bool {
        let payment = self.provider_payment.as_ref();
        payment.is_some_and(|payment| payment.marks.shipping().failed_refund_amount.is_some())
            && self.has_unpaid_refund()
    }

    /// Returns whether the order is valid, and has no reason not to ship it.
    pub(crate) fn is_free_to_ship(&self) -> bool {
        let marks = self.marks(Feature::Clearances.version());
        let mut reasons =
            reasons_not_to_ship(marks, self.is_refund_failed(), self.shown_dispute(), self.capture_status());
        self.can_be_withdrawn() && !self.is_sale_cancelled() && reasons.next().is_none()
    }

    fn shown_dispute(&self) -> Option<&Dispute> {
        self.disputes().iter().max_by_key(|dispute| dispute.is_open())
    }

    fn clearance(&self) -> Clearance {
        let clearance = self.provider_payment.as_ref().map(|payment| payment.marks.shipping().clearance);
        clearance.filter(|clearance| clearance.time().is_some() && self.is_free_to_ship()).unwrap_or_default()
    }

    /// Sets the refunded total and updates the status to match.
    pub(crate) fn set_refunded_amount(&mut self, refunded: u64) {
        self.refunded_amount = refunded;
        self.status = match refunded {
            _ if refunded >= self.paid_amount() && !self.has_units_after_refunds() => OrderStatus::Refunded,
            0 => OrderStatus::Confirmed,
            _ => OrderStatus::PartiallyRefunded,
        };
    }

    pub(crate) fn view(&self, product: &Product, buyer: &BuyerId, state_machine_version: u16) -> OrderView {
        self.view_with_product_id(&product.id, product.details.sku.as_ref(), buyer, state_machine_version)
    }

    /// Like [`Order::view`], for callers that have no product record.
    pub(crate) fn view_with_product_id(
        &self,
        product: &ProductId,
        product_sku: Option<&Sku>,
        buyer: &BuyerId,
        state_machine_version: u16,
    ) -> OrderView {
        let &Order {
            id,
            reservation,
            ref sku,
            ref optional,
            ref payment_reference,
            created_at,
            amount,
            refunded_amount,
            product: _,
            buyer: _,
            quantity,
            returned_units: _,
            currency: _,
            status,
            restocked: _,
            ref provider_payment,
        } = self;

        // Under state machine version 1, report 0 returned units. Some replicas may then run an older release
        // without this field, and all replicas must encode identical events, which embed this view.
        let returned =
            if Feature::Returns.is_in(state_machine_version) { quantity - self.sold_units() } else { 0 };
        let SaleRecord {
            tax,
            withdrawal_requested_at,
            is_email_trusted: _,
            card: _,
            replacement: _,
            extension: _,
            code: _,
        } = optional.sale();

        OrderView {
            id,
            reservation,
            sku: OmittedIfDefault(sku.as_ref().or(product_sku).cloned()),
            product: product.clone(),
            more_lines: OmittedIfDefault(self.more_lines().collect()),
            buyer: buyer.clone(),
            charges: OmittedIfDefault(optional.charges().map(<[_]>::to_vec)),
            quantity,
            returned_units: OmittedIfDefault(returned),
            refunded_units: AlsoOmitted(self.line_refunds().map(|it| it.units.clone()).unwrap_or_default()),
            extension: OrderViewExtension {
                written_off_units: self
                    .line_refunds()
                    .map(|it| it.extension.written_off_units.clone())
                    .unwrap_or_default(),
                marks: self.marks(state_machine_version),
                is_refund_failed: self.is_refund_failed(),
                clearance: self.clearance(),
                exchanges: optional.exchanges().to_vec(),
            },
            price: self.price(),
            metadata: OmittedIfDefault(optional.metadata()),
            reference: optional.reference().cloned(),
            payment: match provider_payment {
                Some(payment) => Some(PaymentReference::from(&payment.intent)),
                None => payment_reference.clone(),
            },
            tax: OmittedIfDefault(tax),
            withdrawal_requested_at: OmittedIfDefault(withdrawal_requested_at),
            status,
            uncaptured_amount: OmittedIfDefault(amount - self.paid_amount()),
            capture: self.capture_status(),
            dispute: OmittedIfDefault(self.shown_dispute().cloned().map(Box::new)),
            refunded_amount,
            code_set: AlsoOmitted(optional.history().and_then(|it| it.code_set.0.clone())),
            is_sale_cancelled: OmittedIfDefault(self.is_sale_cancelled()),
            created_at,
        }
    }

    pub(crate) fn digest(&self, product_hash: u64, buyer_hash: u64) -> u64 {
        let &Order {
            id,
            reservation,
            ref sku,
            ref optional,
            ref payment_reference,
            created_at,
            amount,
            refunded_amount,
            product: _,
            buyer: _,
            quantity,
            returned_units,
            currency,
            status,
            restocked,
            ref provider_payment,
        } = self;

        let [a, b, c] = *currency.as_bytes();
        let flags = (status as u32) << 1 | u32::from(restocked);
        let mixer = DigestMixer::new(DigestKind::Order)
            .mix_id(id.0)
            .mix_id(reservation.0)
            .mix_u64(created_at.0)
            .mix_u64(amount)
            .mix_u64(refunded_amount)
            .mix_u32_pair(u32::from_le_bytes([a, b, c, 0]), flags)
            .mix_u32_pair(returned_units, quantity)
            .mix_u64(product_hash)
            .mix_u64(buyer_hash);
        let mixer = optional.mix_into(mixer).mix_text(payment_reference.as_deref());
        let mixer = sku.as_deref().map_or(mixer, |sku| mixer.mix_text(Some(sku)));
        let mixer = self.changes_at_provider().map_or(mixer, |changes| mixer.mix_encoded(changes));
        let mixer = match provider_payment {
            Some(payment) if payment.marks != PaymentMarks::default() => mixer.mix_encoded(&payment.marks),
            _ => mixer,
        };

        match provider_payment {
            None => mixer.finish(),
            Some(payment) => mixer
                .mix_text(Some(&payment.account))
                .mix_text(Some(&payment.intent))
                .mix_u32_pair(u32::from(payment.attempt_number), payment.capture_status as u32)
                .mix_u32_pair(0, u32::from(payment.wants_restock))
                .mix_u64(payment.pending_refund_amount)
                .finish(),
        }
    }
}
