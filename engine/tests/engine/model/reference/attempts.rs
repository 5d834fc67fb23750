//! Reservation requests ("attempts"), with or without a payment.

use engine::command::Reserve;
use engine::view::ReservationStatus;
use engine::{ConflictState, Done, Field, Money, PaymentMode, ProductId, Refusal};

use super::holds::check_order_id_unused;
use super::records::{OrderPayment, PaymentAttempt, Reservation, add_millis};
use super::refusals::Refusals;
use super::shop::Shop;

impl Shop {
    /// Collects every refusal that applies to a reservation request.
    pub(crate) fn check_attempt(
        &self,
        reserve: &Reserve,
        has_payment_params: bool,
        has_key: bool,
        refusals: &mut Refusals,
    ) {
        let is_at_key_limit = has_key && !self.is_below_key_limit(&reserve.buyer);
        refusals.add_if(is_at_key_limit, Refusal::TooManyKeys);
        let is_invalid = reserve.quantity == 0 || reserve.quantity > 1_000_000;
        refusals.add_if(is_invalid, Refusal::Invalid(Field::Quantity));
        let Some(product) = self.products.get(&reserve.product) else {
            return refusals.add(Refusal::NotFound);
        };
        let mode = product.terms.payment;
        let lacks_payment_params =
            reserve.order_immediately && !has_payment_params && mode == PaymentMode::Provider;
        refusals.add_if(lacks_payment_params, Refusal::Invalid(Field::PaymentMethod));
        self.check_window(&reserve.product, refusals);
        self.check_limits(reserve, refusals);
        let available = self.available(&reserve.product);
        let may_return = self.held(&reserve.product) > 0;
        let is_sold_out = available < u64::from(reserve.quantity);
        refusals.add_if(is_sold_out, Refusal::SoldOut { available, may_return });
        self.check_state(reserve, has_payment_params, refusals);
    }

    fn check_window(&self, id: &ProductId, refusals: &mut Refusals) {
        let product = &self.products[id];
        let opens_at = product.terms.opens_at;
        let is_closed = product.terms.closes_at.is_some_and(|closes_at| self.now >= closes_at);
        refusals.add_if(self.now < opens_at, Refusal::SaleNotStarted { opens_at });
        refusals.add_if(product.is_paused, Refusal::SalePaused);
        refusals.add_if(product.is_archived || is_closed, Refusal::SaleEnded);
    }

    fn check_limits(&self, reserve: &Reserve, refusals: &mut Refusals) {
        let terms = &self.products[&reserve.product].terms;
        let is_same_product = |id: &ProductId| *id == reserve.product;
        let is_in_group = |id: &ProductId| id.group() == reserve.product.group();
        let exceeds = |limit: u32, units: u64| units + u64::from(reserve.quantity) > u64::from(limit);
        let limit = terms.max_per_buyer;
        if exceeds(limit, self.buyer_units(&reserve.buyer, is_same_product)) {
            let live = self.live_reservations(&reserve.buyer, is_same_product);
            refusals.add(Refusal::LimitReached { limit, in_group: false, live });
        }
        if let Some(limit) = terms.max_per_buyer_in_group
            && exceeds(limit, self.buyer_units(&reserve.buyer, is_in_group))
        {
            let live = self.live_reservations(&reserve.buyer, is_in_group);
            refusals.add(Refusal::LimitReached { limit, in_group: true, live });
        }
    }

    fn check_state(&self, reserve: &Reserve, has_payment_params: bool, refusals: &mut Refusals) {
        let mode = self.products[&reserve.product].terms.payment;
        let wants_order = reserve.order_immediately || has_payment_params;
        let gets_order = mode == PaymentMode::None || (mode == PaymentMode::Provider && has_payment_params);
        if wants_order && !gets_order {
            let status = self.product_status(&reserve.product);
            refusals.add(Refusal::Conflict(ConflictState::PaymentModeMismatch(status, mode)));
        }
        if let Some(existing) = self.reservations.get(&reserve.reservation) {
            refusals.add(Refusal::Conflict(ConflictState::Reservation(existing.status)));
        }
        if gets_order {
            check_order_id_unused(self, reserve.order, refusals);
        }
    }

    /// Holds the units, then starts the payment if there is one. A product without payment is ordered
    /// immediately.
    pub(crate) fn reserve(&mut self, reserve: &Reserve, has_payment_params: bool) -> Done {
        let id = reserve.reservation;
        let terms = &self.products[&reserve.product].terms;
        let (mode, hold) = (terms.payment, terms.hold);
        let price = terms.price;
        let amount = price.amount * u64::from(reserve.quantity);
        let reservation = Reservation {
            product: reserve.product.clone(),
            buyer: reserve.buyer.clone(),
            quantity: reserve.quantity,
            price: Money { amount, ..price },
            metadata: reserve.metadata.0.clone(),
            reference: reserve.reference.clone(),
            status: ReservationStatus::Held,
            created_at: self.now,
            expires_at: add_millis(self.now, hold.0),
            order: None,
            attempts: Vec::new(),
            seen_events: Vec::new(),
            retained_until: self.now,
        };
        self.reservations.insert(id, reservation);
        if self.product_count(&reserve.buyer) > 8 {
            self.edge_cases.push("buyer has more than eight products".into());
        }
        if mode == PaymentMode::None {
            self.create_order(id, reserve.order, OrderPayment::Free);
            return Done::Ordered(id);
        }
        if !has_payment_params {
            return Done::Reserved(id);
        }
        self.start_payment(id, PaymentAttempt::new(reserve.order))
    }
}
