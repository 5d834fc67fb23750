//! Small sample shards that together contain every kind of record.

use engine::command::{
    AdjustStock, Cancel, Checkout, Confirm, Pay, ProviderEvent, Purchase, Refund, Reserve,
};
use engine::saga::{PaymentParams, ProviderResult, TaskReport};
use engine::{
    AdjustmentId, Command, LogTime, OrderId, PaymentMode, RefundId, ReservationId, SaleTerms, Shard, ShardId,
};

use crate::fixtures::{INIT, START, apply, one_unit, proposal, put_product, sale_terms, text, usd};

pub(crate) const SHARD: ShardId = ShardId(3);

/// Returns a shard with grouped, paused and scheduled products; held, paying and final reservations; orders
/// with and without payment; refunds; an adjustment; and idempotency records for all of these.
pub(crate) fn shard() -> Shard {
    let mut shard = Shard::new(SHARD);
    for (number, command) in (0_u32..).zip(commands()) {
        let now = LogTime(START.0 + 1_000 * u64::from(number));
        apply(&mut shard, now, [proposal((number > 0).then_some(number), command)]).assert_done();
    }
    shard
}

/// Returns [`shard`] plus provider payments in various stages: queued, requiring action, processing,
/// unsettled and retried, authorized, and captured with refunds.
pub(crate) fn shard_with_payments() -> Shard {
    let mut shard = shard();
    for (number, command) in (100_u32..).zip(payment_commands()) {
        let is_client_request = !matches!(command, Command::Report(_) | Command::ProviderEvent(_));
        let now = LogTime(START.0 + 30_000 + 1_000 * u64::from(number));
        apply(&mut shard, now, [proposal(is_client_request.then_some(number), command)]).assert_done();
    }
    shard
}

/// Returns the commands that [`shard_with_payments`] applies on top of [`shard`].
pub(crate) fn payment_commands() -> Vec<Command> {
    let decline_code = || text("insufficient_funds");
    let refund_id = |number| RefundId::new(SHARD, START.0, number);
    let mut commands = vec![put("card", PaymentMode::Provider, START)];
    commands.extend((10..16).map(|number| purchase(&format!("buyer-{number}"), number)));
    let create_intent = |number: u64| {
        let intent = text(&format!("pi-{number}"));
        [report(number, ProviderResult::Started), report(number, ProviderResult::Created(intent))]
    };
    commands.extend((11..16).flat_map(create_intent));
    commands.extend([
        report(11, ProviderResult::ActionRequired(text(r#"{"type":"redirect"}"#))),
        report(12, ProviderResult::Declined(decline_code())),
        pay(12),
        report(12, ProviderResult::Authorized { capture_before: None }),
        report(13, ProviderResult::Processing),
        report(14, ProviderResult::Authorized { capture_before: Some(LogTime(START.0 + 600_000_000)) }),
        report(15, ProviderResult::Captured),
        refund(15, 10, Some(40), false),
        report(15, ProviderResult::RefundCreated(refund_id(10), text("re-10"))),
        report(15, ProviderResult::RefundSucceeded(refund_id(10))),
        refund(15, 11, Some(30), false),
        report(15, ProviderResult::RefundFailed(refund_id(11), decline_code())),
        refund(15, 12, None, true),
        provider_event(13),
    ]);
    commands
}

/// Returns the commands that build [`shard`].
pub(crate) fn commands() -> Vec<Command> {
    vec![
        INIT,
        put("shoe.42", PaymentMode::External, START),
        put("shoe.43", PaymentMode::External, START),
        put("slot", PaymentMode::None, START),
        put("late", PaymentMode::External, LogTime(START.0 + 5_000_000)),
        Command::Reserve(reserve("shoe.42", "alice", 1)),
        Command::Reserve(reserve("shoe.42", "bob", 2)),
        Command::Reserve(reserve("shoe.43", "alice", 3)),
        Command::Reserve(reserve("shoe.43", "carol", 4)),
        Command::Reserve(reserve("slot", "dora", 5)),
        Command::Checkout(Checkout { reservation: reservation(2), buyer: None }),
        confirm(3),
        Command::Cancel(Cancel { reservation: reservation(4), buyer: None }),
        refund(3, 1, Some(40), false),
        refund(5, 2, None, true),
        adjust(),
        Command::PauseProduct(text("shoe.43")),
    ]
}

/// Returns the shard's encoded snapshot.
pub(crate) fn chunks(shard: &Shard) -> Vec<Vec<u8>> {
    shard.snapshot().chunks().collect()
}

fn reservation(number: u64) -> ReservationId {
    ReservationId::new(SHARD, START.0, number)
}

fn put(product: &str, payment: PaymentMode, opens_at: LogTime) -> Command {
    put_product(
        product,
        SaleTerms { max_per_buyer_in_group: Some(6), opens_at, payment, ..sale_terms(20, 4) },
    )
}

fn reserve(product: &str, buyer: &str, number: u64) -> Reserve {
    Reserve {
        reservation: reservation(number),
        order: OrderId::new(SHARD, START.0, number),
        quantity: 2,
        reference: (number % 2 == 1).then(|| text("cart-7")),
        ..one_unit(number, product, buyer)
    }
}

fn payment_params() -> PaymentParams {
    let return_url = Some(text("https://shop.example/cart"));
    PaymentParams { account: text("main"), method: text("pm_card_visa"), return_url }
}

fn purchase(buyer: &str, number: u64) -> Command {
    let reserve = reserve("card", buyer, number);
    Command::Purchase(Box::new(Purchase { reserve, params: payment_params() }))
}

fn pay(number: u64) -> Command {
    let (reservation, order) = (reservation(number), OrderId::new(SHARD, START.0, number));
    Command::Pay(Box::new(Pay { reservation, buyer: None, order, params: payment_params() }))
}

fn report(number: u64, result: ProviderResult) -> Command {
    Command::Report(TaskReport { reservation: reservation(number), attempt: 1, last_seen_event: 1, result })
}

fn provider_event(number: u64) -> Command {
    let (event, intent) = (text("evt-1"), format!("pi-{number}").parse().ok());
    Command::ProviderEvent(ProviderEvent { event, reservation: reservation(number), intent, refund: None })
}

fn confirm(number: u64) -> Command {
    Command::Confirm(Confirm {
        reservation: reservation(number),
        buyer: None,
        order: OrderId::new(SHARD, START.0, number),
        payment: text("pay-1"),
        paid: usd(200),
    })
}

fn refund(order: u64, number: u64, amount: Option<u64>, restock: bool) -> Command {
    let id = RefundId::new(SHARD, START.0, number);
    Command::Refund(Refund { id, order: OrderId::new(SHARD, START.0, order), amount, restock })
}

fn adjust() -> Command {
    let id = AdjustmentId::new(SHARD, START.0, 1);
    let (product, reason) = (text("shoe.42"), text("a box"));
    Command::AdjustStock(AdjustStock { id, product, delta: 5, reason })
}
