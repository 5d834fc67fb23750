//! Simulated buyers and an operator of a sale with carts, quotas and a product that needs an access code.

use std::cell::Cell;
use std::rc::Rc;

use engine::access_code::{CodeAction, CodeCommand, CodeTerms};
use engine::cart::{Line, ReserveExtras};
use engine::command::{Reserve, SaveProduct};
use engine::quota::{QuotaTerms, SetQuota};
use engine::sale::{SaleSettings, SetSale};
use engine::view::ReservationView;
use engine::{
    Command, CommandResult, EditExtension, EditReservation, GroupId, OmittedIfDefault, OrderId,
    ProductDetails, Refusal, ReservationId, ScopedIdempotencyKey,
};
use node::replica::shard::request::ShardOp;

use super::buyer::Buyer;
use super::catalog::{SimProduct, random_product};
use super::client::{SimClient, into_reservation};
use crate::rng::SimRng;

pub(super) const BUYER_COUNT: u64 = 8;
pub(crate) const CART_GROUP: &str = "hall";
pub(crate) const HIDDEN_PRODUCT: &str = "hall.vip";
/// Each code has one use.
const CODE_COUNT: u8 = 4;

pub(crate) struct CartSale {
    pub(super) products: [SimProduct; 3],
    is_created: Cell<bool>,
}

impl CartSale {
    pub(crate) fn random(rng: &SimRng, shard_count: u16, has_payment_provider: bool) -> Rc<CartSale> {
        let mut products = ["hall.a", "hall.b", HIDDEN_PRODUCT]
            .map(|id| random_product(id, rng, shard_count, has_payment_provider));
        let payment_mode = products[0].put_command.terms.payment_mode;
        products.iter_mut().for_each(|product| product.put_command.terms.payment_mode = payment_mode);
        Rc::new(CartSale { products, is_created: Cell::new(false) })
    }

    fn set_quota(&self, rng: &SimRng, name: &str, product_count: usize) -> Command {
        let products = self.products[..product_count].iter().map(|product| product.id.clone()).collect();
        let terms = Some(QuotaTerms { capacity: rng.in_range(4..=24), products });
        Command::SetQuota(Box::new(SetQuota {
            group: group(),
            name: name.parse().expect("valid name"),
            terms,
        }))
    }
}

fn group() -> GroupId {
    CART_GROUP.parse().expect("valid group id")
}

fn save_product(product: &SimProduct, requires_code: bool) -> Command {
    let details = ProductDetails {
        requires_code: OmittedIfDefault(requires_code),
        buyer_can_edit: true,
        ..ProductDetails::default()
    };
    Command::SaveProduct(Box::new(SaveProduct {
        put: product.put_command.clone(),
        details,
        inherited: Default::default(),
        paused: None,
    }))
}

fn code_command(action: CodeAction) -> Command {
    Command::Code(Box::new(CodeCommand { group: group(), action }))
}

/// Sets the sale up once the shard's rules allow it, and then changes its quotas, revokes codes and hides a product.
pub(super) async fn run_operator(client: SimClient, sale: Rc<CartSale>) {
    let operator = Buyer { id: "hall-operator".parse().expect("valid buyer id"), client };
    let client = &operator.client;
    let (rng, shard, name) = (&client.rng, sale.products[0].shard, || "fans".parse().expect("valid name"));
    let save = |product: &SimProduct| save_product(product, &*product.id == HIDDEN_PRODUCT);
    let settings = SaleSettings { allows_carts: true, ..SaleSettings::default() };
    let terms =
        CodeTerms { max_uses: Some(1), unlocks: vec![sale.products[2].id.clone()], ..CodeTerms::default() };
    let set_up = sale.products.iter().map(save).chain([
        Command::SetSale(Box::new(SetSale { group: group(), settings, if_revision: 0 })),
        sale.set_quota(rng, "room", 3),
        code_command(CodeAction::PutSet(name(), terms)),
        code_command(CodeAction::Add(name(), (0..CODE_COUNT).map(|code| [code; 16]).collect())),
    ]);
    for command in set_up.collect::<Vec<_>>() {
        while let None | Some(CommandResult::Refused(Refusal::NotReady)) =
            client.submit(shard, command.clone(), None).await
        {
            if !client.may_start_work() {
                return;
            }
            client.sleep_random_ms(200, 600).await;
        }
    }
    sale.is_created.set(true);
    while client.may_start_work() {
        client.sleep_random_ms(500, 3_000).await;
        let command = match rng.below(10) {
            0 => code_command(CodeAction::Revoke(vec![[0; 16]])),
            1..=3 => sale.set_quota(rng, "stalls", 2),
            _ => sale.set_quota(rng, "room", 3),
        };
        client.submit(shard, command, None).await;

        if rng.percent_chance(50) {
            hide_briefly(&operator, &sale).await;
        }
    }
}

/// Hides a product, and asks for it as soon as it is visible again, which a follower may not know yet.
async fn hide_briefly(operator: &Buyer, sale: &CartSale) {
    let client = &operator.client;
    let [other, product, _] = &sale.products;
    for requires_code in [true, false] {
        client.sleep_random_ms(20, 60).await;
        client.submit(product.shard, save_product(product, requires_code), None).await;
    }
    client.send(product.shard, &ShardOp::Query(engine::Query::Product(product.id.clone()))).await;

    client.sleep_random_ms(1, 2).await;
    let more_lines = client.rng.percent_chance(50).then(|| vec![(other.id.clone(), 1)]);
    operator.probe(product, more_lines).await;
}

pub(super) async fn run_buyer(client: SimClient, sale: Rc<CartSale>, number: u64) {
    let buyer = Buyer { id: format!("{CART_GROUP}-{number}").parse().expect("valid buyer id"), client };
    let (client, mut purchase_count) = (&buyer.client, 0);
    while client.may_start_work() {
        client.sleep_random_ms(50, 900).await;
        if !sale.is_created.get() {
            continue;
        }
        if client.rng.percent_chance(30) {
            client.wait_for_next_second().await;
        }
        purchase_count += 1;
        if client.rng.percent_chance(10) {
            buyer.probe(&sale.products[2], None).await;
        }
        if client.rng.percent_chance(35) {
            buyer.buy(client.rng.choose(&sale.products[..2]), purchase_count).await;
        } else {
            buy_cart(&buyer, &sale, purchase_count).await;
        }
    }
}

async fn buy_cart(buyer: &Buyer, sale: &CartSale, purchase_number: u64) {
    let (client, rng) = (&buyer.client, &buyer.client.rng);
    let order = *rng.choose::<&[usize]>(&[&[0, 1], &[1, 0], &[2], &[0, 2], &[2, 1, 0]]);
    let (first, quantity) = (&sale.products[order[0]], *rng.choose(&[1, 2]));
    let more = order[1..].iter().map(|&index| (sale.products[index].id.clone(), *rng.choose(&[1, 2])));
    // The last code is unknown.
    let code = [*rng.choose(&Vec::from_iter(0..=CODE_COUNT)); 16];
    let more_lines = (order.len() > 1).then(|| more.collect());
    let extras = ReserveExtras { more_lines, code: Some(code), ..ReserveExtras::default() };
    let key = ScopedIdempotencyKey {
        principal: buyer.id.to_string(),
        route: format!("POST /v1/groups/{CART_GROUP}/reservations"),
        key: purchase_number.to_string(),
    };
    let make_op = || {
        let (millis, random) = (client.unix_millis(), rng.next_u64());
        let reserve = Reserve {
            reservation: ReservationId::new(first.shard, millis, random),
            order: OrderId::new(first.shard, millis, random),
            product: first.id.clone(),
            buyer: buyer.id.clone(),
            quantity,
            metadata: Default::default(),
            reference: None,
            extras: OmittedIfDefault(Some(Box::new(extras.clone()))),
            order_immediately: false,
        };
        ShardOp::Command(Command::Reserve(reserve), Some(key.clone()))
    };
    if let Some(view) = client.send_with_retry(first.shard, make_op).await.and_then(into_reservation) {
        let edited = if rng.percent_chance(30) { lower_lines(client, &view).await } else { None };
        buyer.pay_cancel_or_abandon(first, edited.as_ref().unwrap_or(&view)).await;
    }
}

/// Returns the cart if the edit is known to have succeeded. It is refused if it keeps no unit.
async fn lower_lines(client: &SimClient, cart: &ReservationView) -> Option<Box<ReservationView>> {
    let lower = |line: Line| (line.product, line.quantity.min(*client.rng.choose(&[0, 1, 2])));
    let edit = EditReservation {
        reservation: cart.id,
        buyer: Some(cart.buyer.clone()),
        extension: EditExtension { lines: cart.lines().into_iter().map(lower).collect() },
        is_from_buyer: true,
        ..EditReservation::default()
    };
    let key = ScopedIdempotencyKey {
        principal: cart.buyer.to_string(),
        route: format!("PATCH /v1/reservations/{}", cart.id),
        key: "lines".to_owned(),
    };
    into_reservation(
        client.submit(cart.id.shard(), Command::EditReservation(Box::new(edit)), Some(key)).await?,
    )
}
