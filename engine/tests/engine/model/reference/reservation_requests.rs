//! Checks and applies reservation requests in the reference model, a simple reimplementation of a shard that
//! tests compare with the real one.

use engine::command::Reserve;
use engine::saga::PaymentParams;
use engine::view::ReservationStatus;
use engine::{
    BuyerId, CommandSuccess, ConflictingStatus, InvalidField, Money, PaymentMode, ProductId, Refusal,
};

use super::holds::{check_expected_amount, check_order_id_unused};
use super::model_shard::ModelShard;
use super::records::{OrderPayment, PaymentAttempt, Reservation, add_millis};
use super::refusals::Refusals;

impl ModelShard {
    /// Collects every refusal that applies to a reservation request.
    pub(crate) fn check_reservation_request(
        &self,
        reserve: &Reserve,
        payment_params: Option<&PaymentParams>,
        has_idempotency_key: bool,
        refusals: &mut Refusals,
    ) {
        let has_payment_params = payment_params.is_some();
        let is_at_idempotency_key_limit = has_idempotency_key && !self.is_below_key_limit(&reserve.buyer);
        refusals.add_if(is_at_idempotency_key_limit, Refusal::TooManyKeys);
        let is_quantity_invalid = reserve.quantity == 0 || reserve.quantity > 1_000_000;
        refusals.add_if(is_quantity_invalid, Refusal::Invalid(InvalidField::Quantity));
        let Some(product) = self.products.get(&reserve.product) else {
            return refusals.add(Refusal::NotFound);
        };
        let payment_mode = product.terms.payment_mode;
        let lacks_payment_params =
            reserve.order_immediately && !has_payment_params && payment_mode == PaymentMode::Provider;
        refusals.add_if(lacks_payment_params, Refusal::Invalid(InvalidField::PaymentMethod));
        if let Some(params) = payment_params {
            let total = product.terms.price.amount.saturating_mul(u64::from(reserve.quantity));
            check_expected_amount(params, total, refusals);
        }
        self.check_can_take_units(&reserve.product, &reserve.buyer, reserve.quantity, refusals);
        self.check_reservation_conflicts(reserve, has_payment_params, refusals);
    }

    /// Collects the reasons why the buyer cannot take `quantity` more units now.
    pub(crate) fn check_can_take_units(
        &self,
        product: &ProductId,
        buyer: &BuyerId,
        quantity: u32,
        refusals: &mut Refusals,
    ) {
        self.check_admitted(product, buyer, refusals);
        self.check_sale_window(product, refusals);
        self.check_buyer_limits(product, buyer, quantity, refusals);
        let (available, may_become_available) = (self.available_units(product), self.held_units(product) > 0);
        refusals
            .add_if(available < u64::from(quantity), Refusal::SoldOut { available, may_become_available });
    }

    /// Collects the refusals for a sale that has not started, is paused or has ended.
    pub(crate) fn check_sale_window(&self, id: &ProductId, refusals: &mut Refusals) {
        let product = &self.products[id];
        let opens_at = product.terms.opens_at;
        let is_closed = product.terms.closes_at.is_some_and(|closes_at| self.now >= closes_at);
        refusals.add_if(self.now < opens_at, Refusal::SaleNotStarted { opens_at });
        refusals.add_if(product.is_paused || self.is_paused, Refusal::SalePaused);
        refusals.add_if(product.is_archived || is_closed, Refusal::SaleEnded);
    }

    pub(crate) fn check_buyer_limits(
        &self,
        product: &ProductId,
        buyer: &BuyerId,
        quantity: u32,
        refusals: &mut Refusals,
    ) {
        let terms = &self.products[product].terms;
        let is_same_product = |id: &ProductId| id == product;
        let is_in_product_group = |id: &ProductId| id.group() == product.group();
        let exceeds = |limit: u32, units: u64| units + u64::from(quantity) > u64::from(limit);
        let limit = terms.max_per_buyer;
        if exceeds(limit, self.buyer_units(buyer, is_same_product)) {
            let live_reservations = self.live_reservations(buyer, is_same_product);
            refusals.add(Refusal::LimitReached {
                limit,
                is_group_limit: false,
                live_reservations,
                is_article_limit: Default::default(),
            });
        }
        if let Some(limit) = terms.max_per_buyer_in_group
            && exceeds(limit, self.buyer_units(buyer, is_in_product_group))
        {
            let live_reservations = self.live_reservations(buyer, is_in_product_group);
            refusals.add(Refusal::LimitReached {
                limit,
                is_group_limit: true,
                live_reservations,
                is_article_limit: Default::default(),
            });
        }
    }

    fn check_reservation_conflicts(
        &self,
        reserve: &Reserve,
        has_payment_params: bool,
        refusals: &mut Refusals,
    ) {
        let payment_mode = self.products[&reserve.product].terms.payment_mode;
        let wants_order = reserve.order_immediately || has_payment_params;
        let gets_order = payment_mode == PaymentMode::None
            || (payment_mode == PaymentMode::Provider && has_payment_params);
        if wants_order && !gets_order {
            let status = self.product_status(&reserve.product);
            refusals.add(Refusal::Conflict(ConflictingStatus::PaymentModeMismatch(status, payment_mode)));
        }
        let needs_extra_charges = self.products[&reserve.product].details.require_charges;
        let starts_payment = payment_mode == PaymentMode::Provider && has_payment_params;
        refusals.add_if(
            needs_extra_charges && starts_payment,
            Refusal::Conflict(ConflictingStatus::ChargesRequired),
        );
        if let Some(existing) = self.reservations.get(&reserve.reservation) {
            refusals.add(Refusal::Conflict(ConflictingStatus::Reservation(existing.status)));
        }
        if gets_order {
            check_order_id_unused(self, reserve.order, refusals);
        }
    }

    /// Reserves the units, then starts the payment if the request has payment parameters. If the product
    /// needs no payment, the reservation becomes an order immediately.
    pub(crate) fn reserve(&mut self, reserve: &Reserve, has_payment_params: bool) -> CommandSuccess {
        let id = reserve.reservation;
        let terms = &self.products[&reserve.product].terms;
        let (payment_mode, hold_duration) = (terms.payment_mode, terms.hold_duration);
        let price = terms.price;
        let amount = price.amount * u64::from(reserve.quantity);
        let reservation = Reservation {
            product: reserve.product.clone(),
            buyer: reserve.buyer.clone(),
            quantity: reserve.quantity,
            unit_price: price.amount,
            extra_charges: None,
            price: Money { amount, ..price },
            is_edited: false,
            metadata: reserve.metadata.0.clone(),
            reference: reserve.reference.clone(),
            status: ReservationStatus::Held,
            created_at: self.now,
            expires_at: add_millis(self.now, hold_duration.0),
            order: None,
            payment_attempts: Vec::new(),
            was_paying: false,
            recent_webhook_event_ids: Vec::new(),
            retained_until: self.now,
        };
        self.reservations.insert(id, reservation);
        self.reports_started_at = self.reports_started_at.or(self.is_state_machine_v3.then_some(self.now));
        self.count_in_funnel(id, |funnel| &mut funnel.held);
        if self.buyer_product_count(&reserve.buyer) > 8 {
            self.edge_cases.push("buyer has more than eight products".into());
        }
        if payment_mode == PaymentMode::None {
            self.create_order(id, reserve.order, OrderPayment::Free);
            return CommandSuccess::Ordered(id);
        }
        if !has_payment_params {
            return CommandSuccess::Reserved(id);
        }
        self.start_payment(id, PaymentAttempt::new(reserve.order))
    }
}
