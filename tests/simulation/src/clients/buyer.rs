//! A simulated buyer that reserves units and may edit the reservation. The buyer then pays for, cancels,
//! polls or abandons the reservation.

use engine::command::{Cancel, Confirm, ConfirmOptions, Purchase, Reserve};
use engine::saga::PaymentParams;
use engine::view::{ReservationStatus, ReservationView};
use engine::{
    BuyerId, Command, CommandResult, Metadata, OmittedIfDefault, OrderId, Query, Refusal, ReservationId,
    ScopedIdempotencyKey,
};
use futures_util::future::join;
use node::replica::shard::request::ShardOp;

use super::catalog::{SimProduct, unit_price};
use super::client::{SimClient, into_reservation};
use super::hold_editor;
use super::payer::Payer;
use crate::machine::ClientResult;

/// Runs a buyer until the clients are stopped.
pub(super) async fn run(client: SimClient, buyer_number: u64) {
    let buyer = Buyer { id: format!("b{buyer_number}").parse().expect("valid buyer id"), client };
    buyer.client.sleep_random_ms(0, 500).await;
    let mut purchase_count = 0;
    while buyer.client.may_start_work() {
        if buyer.client.env.catalog.is_created.get() {
            purchase_count += 1;
            buyer.try_purchase(purchase_count).await;
        }
        buyer.client.sleep_random_ms(50, 900).await;
    }
}

pub(super) struct Buyer {
    pub(super) id: BuyerId,
    pub(super) client: SimClient,
}

impl Buyer {
    async fn try_purchase(&self, purchase_number: u64) {
        let env = &self.client.env;
        // Create contention: some buyers wait for the next whole second and all request the same product.
        let joins_rush = self.client.rng.percent_chance(30);
        let product = if joins_rush {
            self.client.wait_for_next_second().await;
            &env.catalog.products[0]
        } else {
            self.client.rng.choose(&env.catalog.products)
        };
        if self.client.rng.percent_chance(15) {
            let query = ShardOp::Query(Query::Product(product.id.clone()));
            self.client.send(product.shard, &query).await;
            return;
        }
        self.buy(product, purchase_number).await;
    }

    /// Reserves units, then pays, cancels or gives up. The idempotency key is derived from `purchase_number`.
    pub(super) async fn buy(&self, product: &SimProduct, purchase_number: u64) {
        if let Some(view) = self.reserve(product, purchase_number).await {
            self.pay_cancel_or_abandon(product, &view).await;
        }
    }

    /// Pays for, cancels, polls or abandons a reservation.
    pub(super) async fn pay_cancel_or_abandon(&self, product: &SimProduct, view: &ReservationView) {
        let reservation = view.id;
        if let Some(payer) = self.payer(product) {
            let can_pay =
                view.status == ReservationStatus::Held || payer.poll_whether_declined(reservation).await;
            if can_pay && self.client.rng.percent_chance(80) {
                return payer.pay(view).await;
            }
        }
        if view.status != ReservationStatus::Held {
            return;
        }
        match self.client.rng.below(10) {
            0..=3 => self.confirm(product, view).await,
            4..=5 => self.cancel(product, reservation).await,
            6..=7 => self.poll_reservation(product, reservation).await,
            _ => {}
        }
    }

    async fn reserve(&self, product: &SimProduct, purchase_number: u64) -> Option<ReservationView> {
        let rng = &self.client.rng;
        let quantity = u32::try_from(rng.in_range(1..=3)).expect("the quantity fits in u32");
        let has_idempotency_key = rng.percent_chance(85);
        let scoped_key =
            has_idempotency_key.then(|| self.idempotency_key_for_reservation(product, purchase_number));
        // Some requests reserve and pay in one step.
        let payment_params =
            self.payer(product).filter(|_| rng.percent_chance(30)).map(|payer| payer.payment_params());
        let build_op = |quantity| {
            ShardOp::Command(
                self.reserve_command(product, quantity, payment_params.as_ref()),
                scoped_key.clone(),
            )
        };
        let result = if scoped_key.is_none() {
            match self.send_while_reading_reservation(product, &build_op(quantity)).await {
                ClientResult::Answered(result) => result,
                // Give up: without an idempotency key, the buyer cannot retry safely or learn the outcome.
                _ => return None,
            }
        } else if rng.percent_chance(15) {
            let make_op = || build_op(quantity);
            let duplicates = join(
                self.client.send_with_retry(product.shard, make_op),
                self.client.send_with_retry(product.shard, make_op),
            );
            let (first, second) = duplicates.await;
            first.or(second)?
        } else {
            self.client.send_with_retry(product.shard, || build_op(quantity)).await?
        };
        let mut view = into_reservation(result).map(|view| *view);
        let hold_to_edit =
            view.as_mut().filter(|view| view.status == ReservationStatus::Held && rng.percent_chance(30));
        let replay_percent = if hold_to_edit.is_some() { 50 } else { 10 };
        if let Some(hold) = hold_to_edit {
            *hold = hold_editor::edit_hold(&self.client, hold).await;
        }
        if has_idempotency_key && rng.percent_chance(replay_percent) {
            let changes_body = rng.percent_chance(40);
            self.client.send_with_retry(product.shard, || build_op(quantity + u32::from(changes_body))).await;
        }
        view
    }

    /// Asks once for more units than any buyer may have. The refusal shows the sale's state without changing it.
    pub(super) async fn probe(
        &self,
        product: &SimProduct,
        more_lines: Option<Vec<(engine::ProductId, u32)>>,
    ) {
        let key = self.idempotency_key_for_reservation(product, self.client.rng.next_u64());
        let mut command = self.reserve_command(product, product.put_command.terms.max_per_buyer + 1, None);
        if let Command::Reserve(reserve) = &mut command
            && more_lines.is_some()
        {
            reserve.extras.0.get_or_insert_default().more_lines = more_lines;
        }

        self.client.send(product.shard, &ShardOp::Command(command, Some(key))).await;
    }

    /// Makes the buyer's only reservation, of `quantity` units.
    pub(super) async fn reserve_exactly(&self, product: &SimProduct, quantity: u32) -> Option<ReservationId> {
        let (command, scoped_key) =
            (self.reserve_command(product, quantity, None), self.idempotency_key_for_reservation(product, 0));
        Some(into_reservation(self.client.submit(product.shard, command, Some(scoped_key)).await?)?.id)
    }

    fn idempotency_key_for_reservation(
        &self,
        product: &SimProduct,
        purchase_number: u64,
    ) -> ScopedIdempotencyKey {
        ScopedIdempotencyKey {
            principal: self.id.to_string(),
            route: format!("POST /v1/products/{}/reservations", product.id),
            key: format!("{}-{purchase_number}", self.id),
        }
    }

    /// Sends `op` once while concurrently reading the reservation that it would create.
    async fn send_while_reading_reservation(&self, product: &SimProduct, op: &ShardOp) -> ClientResult {
        let ShardOp::Command(command, _) = op else { return self.client.send(product.shard, op).await };
        let reservation = command.reservation_attempt().map(|attempt| attempt.reserve.reservation);
        let reads = async {
            for _ in 0..self.client.rng.below(4) {
                self.client.sleep_random_ms(0, 20).await;
                if let Some(id) = reservation {
                    self.read_reservation(product, id).await;
                }
            }
        };
        let (result, ()) = join(self.client.send(product.shard, op), reads).await;
        result
    }

    /// Returns a payer for this buyer, if `product` is paid through the payment provider.
    fn payer(&self, product: &SimProduct) -> Option<Payer<'_>> {
        let provider =
            self.client.env.payment_provider.as_ref().filter(|_| product.uses_payment_provider())?;
        Some(Payer { client: &self.client, provider, buyer: &self.id, shard: product.shard })
    }

    fn reserve_command(
        &self,
        product: &SimProduct,
        quantity: u32,
        payment_params: Option<&PaymentParams>,
    ) -> Command {
        let (millis, random) = (self.client.unix_millis(), self.client.rng.next_u64());
        // The metadata depends only on the quantity, so that every retry has the same body.
        let address = (quantity == 3).then(|| ("address".to_owned(), self.id.to_string()));
        let reserve = Reserve {
            reservation: ReservationId::new(product.shard, millis, random),
            order: OrderId::new(product.shard, millis, random),
            product: product.id.clone(),
            buyer: self.id.clone(),
            quantity,
            metadata: OmittedIfDefault(
                Metadata::new(address.into_iter().collect()).expect("one short entry is valid metadata"),
            ),
            reference: None,
            order_immediately: false,
            extras: Default::default(),
        };
        match payment_params {
            Some(params) => Command::Purchase(Box::new(Purchase { reserve, params: params.clone() })),
            None => Command::Reserve(reserve),
        }
    }

    async fn confirm(&self, product: &SimProduct, hold: &ReservationView) {
        self.client.sleep_random_ms(0, 3_000).await;
        let (rng, reservation) = (&self.client.rng, hold.id);
        let paid_price = if rng.percent_chance(40) { hold.price } else { unit_price() };
        let order = OrderId::new(product.shard, self.client.unix_millis(), rng.next_u64());
        // Some shops give every payment the same reference.
        let is_cash = order.random_bits().is_multiple_of(3);
        let reference = if is_cash { "cash".to_owned() } else { format!("pay-{reservation}") };
        let payment_reference = reference.parse().expect("valid payment reference");
        let confirm = Confirm {
            reservation,
            buyer: None,
            order,
            payment: payment_reference,
            paid: paid_price,
            options: Default::default(),
        };
        let mut result = self.client.submit(product.shard, Command::Confirm(confirm.clone()), None).await;
        if result == Some(CommandResult::Refused(Refusal::ReservationExpired)) {
            let options = ConfirmOptions { replacement: Some(ReservationId(order.0)), ..Default::default() };
            let late = Confirm { options: OmittedIfDefault(Some(Box::new(options))), ..confirm };
            result = self.client.submit(product.shard, Command::Confirm(late), None).await;
        }
        if let Some(view) = result.and_then(into_reservation) {
            self.client.share_order(&view);
        }
    }

    pub(super) async fn cancel(&self, product: &SimProduct, reservation: ReservationId) {
        self.client.sleep_random_ms(0, 2_000).await;
        let cancel = Cancel { reservation, buyer: Some(self.id.clone()) };
        self.client.submit(product.shard, Command::Cancel(cancel), None).await;
    }

    async fn poll_reservation(&self, product: &SimProduct, reservation: ReservationId) {
        for _ in 0..3 {
            self.client.sleep_random_ms(0, 2_500).await;
            self.read_reservation(product, reservation).await;
        }
    }

    async fn read_reservation(&self, product: &SimProduct, reservation: ReservationId) {
        let query = ShardOp::Query(Query::Reservation(reservation, Some(self.id.clone())));
        self.client.send(product.shard, &query).await;
    }
}
