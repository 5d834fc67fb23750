//! Small sample shards that together contain every kind of record.

use engine::archive::RestoreOrder;
use engine::command::{
    AbandonPayment, Acknowledge, AdjustStock, Cancel, Checkout, Confirm, Pay, PaymentChanged, ProviderEvent,
    Purchase, Refund, Replay, Reserve, ReturnUnits, SaveProduct,
};
use engine::saga::{
    ObservedPayment, ObservedRefund, PaymentOptions, PaymentParams, ProviderResult, TaskReport,
};
use engine::view::{Dispute, RefundStatus};
use engine::{
    AdjustmentId, AmountLimits, ChargeKind, ChargeLine, Command, Details, EditReservation, Extension,
    LogDuration, LogTime, Metadata, MetadataPatch, OrderId, PaymentMode, RefundId, ReservationId, ReturnId,
    SaleTerms, Shard, ShardId,
};

use crate::archive_files::ArchiveFiles;
use crate::fixtures::{
    ACTIVATE_RULES_2, INIT, START, apply, one_unit, proposal, put_product, sale_terms, text, usd,
};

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

/// Returns [`shard`] under rules (state machine) version 2, plus edited holds, a return, a partial capture, a
/// reduced refund and a dispute. It also has a refund made directly at the provider, a pending read of a
/// payment, and a position in the provider's event list.
pub(crate) fn shard_with_checkout() -> Shard {
    let mut shard = shard();
    for (number, command) in (200_u32..).zip([ACTIVATE_RULES_2].into_iter().chain(checkout_commands())) {
        apply(&mut shard, LogTime(START.0 + 60_000), [proposal(Some(number), command)]).assert_done();
    }
    shard
}

/// Returns the commands that [`shard_with_checkout`] applies after it activates rules version 2.
pub(crate) fn checkout_commands() -> Vec<Command> {
    let order = OrderId::new(SHARD, START.0, 20);
    let options = Extension(PaymentOptions {
        is_confirmation_token: true,
        customer: Some(text("cus-1")),
        receipt_email: Some(text("a@b.example")),
        expected_amount: Some(395),
    });
    let pay_with_options = |number| {
        let (order, params) = (
            OrderId::new(SHARD, START.0, number),
            PaymentParams { options: options.clone(), ..payment_params() },
        );
        Command::Pay(Box::new(Pay { reservation: reservation(number), buyer: None, order, params }))
    };
    let changed =
        PaymentChanged { event: text("evt-1"), reservation: reservation(20), intent: text("pi-20") };
    let mut commands = vec![put("edited", PaymentMode::Provider, START)];
    for number in 20..24 {
        commands.extend([
            Command::Reserve(reserve("edited", &format!("buyer-{number}"), number)),
            edit(number),
            pay_with_options(number),
            report(number, ProviderResult::StartedWithWindow(LogDuration(300_000))),
            report(number, ProviderResult::Created(text(&format!("pi-{number}")))),
        ]);
    }
    commands.extend([
        report(20, ProviderResult::PartiallyCaptured(300)),
        refund(20, 20, None, true),
        report(20, ProviderResult::RefundReduced(RefundId::new(SHARD, START.0, 20), 250)),
        report(20, ProviderResult::Synced(Box::new(observed_payment(order)))),
        Command::PaymentChanged(Box::new(changed)),
        Command::SyncOrder(order),
        Command::ReturnUnits(ReturnUnits { id: ReturnId::new(SHARD, START.0, 1), order, quantity: 1 }),
        report(21, ProviderResult::ActionRequired(text("{}"))),
        Command::AbandonPayment(AbandonPayment { reservation: reservation(21), buyer: None }),
        report(22, ProviderResult::RequestFailed(text("account_invalid"))),
        Command::AdvanceProviderCursor(text("main"), START),
    ]);
    commands
}

/// Returns [`shard`] plus a consumer with unacknowledged events and an archived product, under rules version
/// 1.
pub(crate) fn shard_with_outbox() -> Shard {
    let mut shard = shard();
    let commands = [Command::Subscribe(text("shop")), adjust(), Command::ArchiveProduct(text("slot"))];
    apply(&mut shard, LogTime(START.0 + 60_000), commands.map(|command| proposal(None, command)))
        .assert_done();
    shard
}

/// A shard with archive files, a restored order, an erased buyer and an event consumer whose cursor was moved
/// back.
pub(crate) struct History {
    /// `take_event_blocks` has not been called on it.
    pub(crate) shard: Shard,
    /// One command of each kind that archives, restores, erases or replays.
    pub(crate) commands: Vec<Command>,
    /// The orders that are still archived.
    pub(crate) archived: Vec<RestoreOrder>,
}

pub(crate) fn history() -> History {
    let (mut shard, mut files, mut commands) = (shard(), ArchiveFiles::default(), Vec::new());
    let mut send = |shard: &mut Shard, now: u64, command: Command| {
        apply(shard, LogTime(START.0 + now), [proposal(None, command.clone())]).assert_done();
        commands.push(command);
    };
    sales_to_archive().into_iter().for_each(|command| send(&mut shard, 60_000, command));
    let later = 40 * 86_400_000;
    send(&mut shard, later, Command::EraseBuyer(text("dora")));
    for orders in shard.snapshot().into_archive_files(shard.now()) {
        let command = files.write(shard.archive().generation(), &orders);
        send(&mut shard, later, command);
    }
    for is_rewritten in [true, false] {
        let restore = files
            .entries(&shard)
            .into_iter()
            .find(|at| at.order.reference().is_none() && at.order.payment().is_some());
        let restore = restore.expect("two such orders are archived");
        send(&mut shard, later, Command::RestoreOrder(Box::new(restore.clone())));
        if let Some(file) = shard.archive().file(restore.file.number).filter(|_| is_rewritten) {
            let command = files.rewrite(file, shard.archive().generation());
            send(&mut shard, later, command);
        }
    }
    send(&mut shard, later, Command::Replay(Replay { consumer: text("shop"), sequence: 1 }));
    let acknowledge = Acknowledge { consumer: text("shop"), replay_count: Extension(1), sequence: 2 };
    send(&mut shard, later, Command::Acknowledge(acknowledge));
    commands.drain(..sales_to_archive().len());
    History { archived: files.entries(&shard), shard, commands }
}

/// Sells a product through the provider. Order 31 gets metadata, a SKU, charges, refunds, a return and a
/// dispute.
fn sales_to_archive() -> Vec<Command> {
    let (order, refund_id) = (OrderId::new(SHARD, START.0, 31), RefundId::new(SHARD, START.0, 31));
    let metadata = Metadata::new([("seat".to_owned(), "12A".to_owned())].into()).expect("valid metadata");
    let Command::PutProduct(put) = put("card", PaymentMode::Provider, START) else {
        unreachable!("it is a put")
    };
    let details = Details { sku: Some(text("A-1")), ..Default::default() };
    let mut commands = vec![
        ACTIVATE_RULES_2,
        Command::Subscribe(text("shop")),
        Command::SaveProduct(Box::new(SaveProduct { put: *put, details, paused: None })),
    ];
    for number in 30..33 {
        let reserve = reserve("card", &format!("buyer-{number}"), number);
        commands.push(Command::Reserve(Reserve { metadata: Extension(metadata.clone()), ..reserve }));
        commands.push(Command::EditReservation(Box::new(EditReservation {
            reservation: reservation(number),
            charges: Some(Some(vec![ChargeLine { kind: ChargeKind::Shipping, amount: 100 }])),
            ..EditReservation::default()
        })));
        let intent = text(&format!("pi-{number}"));
        let results = [
            ProviderResult::Started,
            ProviderResult::Created(intent),
            ProviderResult::Authorized { capture_before: None },
            ProviderResult::Captured,
        ];
        commands.extend([pay(number)].into_iter().chain(results.map(|result| report(number, result))));
    }
    let mut payment = observed_payment(order);
    payment.disputes[0].status = text("won");
    commands.extend([
        refund(31, 31, Some(40), false),
        report(31, ProviderResult::RefundCreated(refund_id, text("re-31"))),
        report(31, ProviderResult::RefundSucceeded(refund_id)),
        Command::SyncOrder(order),
        report(31, ProviderResult::Synced(Box::new(payment))),
        Command::ReturnUnits(ReturnUnits { id: ReturnId::new(SHARD, START.0, 1), order, quantity: 1 }),
    ]);
    commands.extend(["card", "shoe.43", "slot"].map(|product| Command::ArchiveProduct(text(product))));
    commands
}

fn edit(number: u64) -> Command {
    Command::EditReservation(Box::new(EditReservation {
        reservation: reservation(number),
        quantity: Some(3),
        metadata: Some(MetadataPatch::Clear),
        expires_at: Some(LogTime(START.0 + 900_000)),
        charges: Some(Some(vec![ChargeLine { kind: ChargeKind::Shipping, amount: 95 }])),
        provider_limits: Some(AmountLimits { min: 50, max: 99_999_999, step: 1 }),
        ..EditReservation::default()
    }))
}

fn observed_payment(order: OrderId) -> ObservedPayment {
    let status = RefundStatus::Succeeded;
    let refund = ObservedRefund { id: text("re-20"), requested_as: None, amount: 50, status, error: None };
    let dispute = Dispute {
        id: text("dp-1"),
        status: text("needs_response"),
        reason: text("fraudulent"),
        amount: 250,
        evidence_due_by: Some(LogTime(START.0 + 600_000_000)),
        created_at: START,
    };
    ObservedPayment { order, captured: 300, refunds: vec![refund], disputes: vec![dispute] }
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
    PaymentParams { return_url, ..crate::fixtures::payment_params("main", "pm_card_visa") }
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
