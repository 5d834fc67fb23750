//! Small sample shards that together contain every kind of record.

use engine::archive::RestoreOrder;
use engine::command::{
    AbandonPayment, AcknowledgeEvents, AdjustStock, Cancel, Checkout, Confirm, Pay, PaymentChanged,
    ProviderEvent, Purchase, Refund, ReplayEvents, Reserve, ReturnUnits, SaveProduct,
};
use engine::saga::{
    ObservedPayment, ObservedRefund, PaymentOptions, PaymentParams, PaymentTaskReport, ProviderResult,
};
use engine::view::{Dispute, RefundStatus};
use engine::{
    AdjustmentId, AmountLimits, Command, DurationMillis, EditReservation, ExtraChargeKind, ExtraChargeLine,
    Metadata, MetadataPatch, OmittedIfDefault, OrderId, PaymentMode, ProductDetails, RefundId, ReservationId,
    ReturnId, SaleTerms, Shard, ShardId, UnixMillis,
};

use crate::archive_files::FakeArchiveFiles;
use crate::fixtures::{
    INIT_SHARD, START_TIME, UPGRADE_STATE_MACHINE_TO_V2, apply, parse_valid, proposal, put_product,
    reserve_one_unit, sale_terms, usd,
};

pub(crate) const SHARD: ShardId = ShardId(3);

/// Returns a shard that contains:
/// - products that share a purchase limit, a paused product and a product whose sale has not opened;
/// - reservations that are held, being paid or finished;
/// - orders with and without a payment, refunds and a stock adjustment;
/// - idempotency records for all of these.
pub(crate) fn base_shard() -> Shard {
    let mut shard = Shard::new(SHARD);
    for (number, command) in (0_u32..).zip(base_commands()) {
        let now = UnixMillis(START_TIME.0 + 1_000 * u64::from(number));
        apply(&mut shard, now, [proposal((number > 0).then_some(number), command)]).assert_all_succeeded();
    }
    shard
}

/// Returns [`base_shard`] plus card payments in various stages: queued, requiring action, processing, retried
/// while the first attempt awaits cancellation, authorized, and captured with refunds.
pub(crate) fn shard_with_payments() -> Shard {
    let mut shard = base_shard();
    for (number, command) in (100_u32..).zip(payment_commands()) {
        let is_client_request = !matches!(command, Command::ReportTask(_) | Command::ProviderEvent(_));
        let now = UnixMillis(START_TIME.0 + 30_000 + 1_000 * u64::from(number));
        apply(&mut shard, now, [proposal(is_client_request.then_some(number), command)])
            .assert_all_succeeded();
    }
    shard
}

/// Returns the commands that [`shard_with_payments`] applies on top of [`base_shard`].
pub(crate) fn payment_commands() -> Vec<Command> {
    let decline_code = || parse_valid("insufficient_funds");
    let refund_id = |number| RefundId::new(SHARD, START_TIME.0, number);
    let mut commands = vec![put_sample_product("card", PaymentMode::Provider, START_TIME)];
    commands.extend((10..16).map(|number| purchase(&format!("buyer-{number}"), number)));
    let create_intent = |number: u64| {
        let intent = parse_valid(&format!("pi-{number}"));
        [
            report_provider_result(number, ProviderResult::Started),
            report_provider_result(number, ProviderResult::Created(intent)),
        ]
    };
    commands.extend((11..16).flat_map(create_intent));
    commands.extend([
        report_provider_result(11, ProviderResult::ActionRequired(parse_valid(r#"{"type":"redirect"}"#))),
        report_provider_result(12, ProviderResult::Declined(decline_code())),
        pay(12),
        report_provider_result(12, ProviderResult::Authorized { capture_before: None }),
        report_provider_result(13, ProviderResult::Processing),
        report_provider_result(
            14,
            ProviderResult::Authorized { capture_before: Some(UnixMillis(START_TIME.0 + 600_000_000)) },
        ),
        report_provider_result(15, ProviderResult::Captured),
        refund(15, 10, Some(40), false),
        report_provider_result(15, ProviderResult::RefundCreated(refund_id(10), parse_valid("re-10"))),
        report_provider_result(15, ProviderResult::RefundSucceeded(refund_id(10))),
        refund(15, 11, Some(30), false),
        report_provider_result(15, ProviderResult::RefundFailed(refund_id(11), decline_code())),
        refund(15, 12, None, true),
        provider_event(13),
    ]);
    commands
}

/// Returns [`base_shard`] upgraded to state machine version 2, plus edited reservations, returned units, a
/// partial capture, a reduced refund and a dispute. It also has a refund made directly at the payment
/// provider, a pending request to re-read a payment, and a cursor into the provider's event list.
pub(crate) fn shard_with_checkout() -> Shard {
    let mut shard = base_shard();
    for (number, command) in
        (200_u32..).zip([UPGRADE_STATE_MACHINE_TO_V2].into_iter().chain(checkout_commands()))
    {
        apply(&mut shard, UnixMillis(START_TIME.0 + 60_000), [proposal(Some(number), command)])
            .assert_all_succeeded();
    }
    shard
}

/// Returns the commands that [`shard_with_checkout`] applies after it activates state machine version 2.
pub(crate) fn checkout_commands() -> Vec<Command> {
    let order = OrderId::new(SHARD, START_TIME.0, 20);
    let options = OmittedIfDefault(PaymentOptions {
        is_confirmation_token: true,
        customer: Some(parse_valid("cus-1")),
        receipt_email: Some(parse_valid("a@b.example")),
        expected_amount: Some(395),
    });
    let pay_with_options = |number| {
        let (order, params) = (
            OrderId::new(SHARD, START_TIME.0, number),
            PaymentParams { options: options.clone(), ..payment_params() },
        );
        Command::Pay(Box::new(Pay { reservation: reservation_id(number), buyer: None, order, params }))
    };
    let payment_changed = PaymentChanged {
        event: parse_valid("evt-1"),
        reservation: reservation_id(20),
        marks: Default::default(),
        intent: parse_valid("pi-20"),
    };
    let mut commands = vec![put_sample_product("edited", PaymentMode::Provider, START_TIME)];
    for number in 20..24 {
        commands.extend([
            Command::Reserve(reserve("edited", &format!("buyer-{number}"), number)),
            edit_reservation(number),
            pay_with_options(number),
            report_provider_result(number, ProviderResult::StartedWithWindow(DurationMillis(300_000))),
            report_provider_result(number, ProviderResult::Created(parse_valid(&format!("pi-{number}")))),
        ]);
    }
    commands.extend([
        report_provider_result(20, ProviderResult::PartiallyCaptured(300)),
        refund(20, 20, None, true),
        report_provider_result(
            20,
            ProviderResult::RefundReduced(RefundId::new(SHARD, START_TIME.0, 20), 250),
        ),
        report_provider_result(20, ProviderResult::PaymentObserved(Box::new(observed_payment(order)))),
        Command::PaymentChanged(Box::new(payment_changed)),
        Command::SyncOrder(order),
        Command::ReturnUnits(ReturnUnits {
            id: ReturnId::new(SHARD, START_TIME.0, 1),
            order,
            quantity: 1,
            product: Default::default(),
            extension: Default::default(),
        }),
        report_provider_result(21, ProviderResult::ActionRequired(parse_valid("{}"))),
        Command::AbandonPayment(AbandonPayment { reservation: reservation_id(21), buyer: None }),
        report_provider_result(22, ProviderResult::RequestFailed(parse_valid("account_invalid"))),
        Command::AdvanceProviderCursor(parse_valid("main"), START_TIME),
    ]);
    commands
}

/// Returns [`base_shard`] plus an archived product and an event consumer with unacknowledged events. The
/// shard stays at state machine version 1.
pub(crate) fn shard_with_outbox() -> Shard {
    let mut shard = base_shard();
    let commands = [
        Command::Subscribe(parse_valid("shop")),
        adjust_stock(),
        Command::ArchiveProduct(parse_valid("slot")),
    ];
    apply(&mut shard, UnixMillis(START_TIME.0 + 60_000), commands.map(|command| proposal(None, command)))
        .assert_all_succeeded();
    shard
}

/// A shard that has moved old orders to archive files and restored some of them to memory. It also has a
/// buyer whose data was erased, and an event consumer whose cursor was moved back.
pub(crate) struct ArchivedSample {
    /// The shard still has its events, because `take_event_blocks` has not been called.
    pub(crate) shard: Shard,
    /// The applied commands that archive or restore orders, erase a buyer or replay events.
    pub(crate) commands: Vec<Command>,
    /// A restore command for each order that is still archived.
    pub(crate) archived_orders: Vec<RestoreOrder>,
}

pub(crate) fn archived_sample() -> ArchivedSample {
    let (mut shard, mut archive_files, mut commands) =
        (base_shard(), FakeArchiveFiles::default(), Vec::new());
    let mut apply_and_record = |shard: &mut Shard, elapsed_ms: u64, command: Command| {
        apply(shard, UnixMillis(START_TIME.0 + elapsed_ms), [proposal(None, command.clone())])
            .assert_all_succeeded();
        commands.push(command);
    };
    sales_to_archive().into_iter().for_each(|command| apply_and_record(&mut shard, 60_000, command));
    let later_elapsed_ms = 40 * 86_400_000;
    apply_and_record(&mut shard, later_elapsed_ms, Command::EraseBuyer(parse_valid("dora")));
    for orders in shard.snapshot().into_archive_files(shard.now()) {
        let command = archive_files.write(shard.archive_manifest().generation(), &orders);
        apply_and_record(&mut shard, later_elapsed_ms, command);
    }
    for should_rewrite_file in [true, false] {
        let restore = archive_files
            .restore_commands(&shard)
            .into_iter()
            .find(|entry| entry.order.reference().is_none() && entry.order.provider_payment_ids().is_some());
        let restore = restore.expect("two such orders are archived");
        apply_and_record(&mut shard, later_elapsed_ms, Command::RestoreOrder(Box::new(restore.clone())));
        if let Some(file) = shard.archive_manifest().file(restore.file.number).filter(|_| should_rewrite_file)
        {
            let command = archive_files.rewrite(file, shard.archive_manifest().generation());
            apply_and_record(&mut shard, later_elapsed_ms, command);
        }
    }
    apply_and_record(
        &mut shard,
        later_elapsed_ms,
        Command::ReplayEvents(ReplayEvents { consumer: parse_valid("shop"), sequence: 1 }),
    );
    let acknowledge =
        AcknowledgeEvents { consumer: parse_valid("shop"), replay_count: OmittedIfDefault(1), sequence: 2 };
    apply_and_record(&mut shard, later_elapsed_ms, Command::AcknowledgeEvents(acknowledge));
    commands.drain(..sales_to_archive().len());
    ArchivedSample { archived_orders: archive_files.restore_commands(&shard), shard, commands }
}

/// Returns commands that sell a product by card and then archive three products. Order 31 gets metadata, a
/// SKU, a shipping charge, refunds, a returned unit and a dispute.
fn sales_to_archive() -> Vec<Command> {
    let (order, refund_id) = (OrderId::new(SHARD, START_TIME.0, 31), RefundId::new(SHARD, START_TIME.0, 31));
    let metadata = Metadata::new([("seat".to_owned(), "12A".to_owned())].into()).expect("valid metadata");
    let Command::PutProduct(put) = put_sample_product("card", PaymentMode::Provider, START_TIME) else {
        unreachable!("it is a put")
    };
    let details = ProductDetails { sku: Some(parse_valid("A-1")), ..Default::default() };
    let mut commands = vec![
        UPGRADE_STATE_MACHINE_TO_V2,
        Command::Subscribe(parse_valid("shop")),
        Command::SaveProduct(Box::new(SaveProduct {
            put: *put,
            details,
            inherited: Default::default(),
            paused: None,
        })),
    ];
    for number in 30..33 {
        let reserve = reserve("card", &format!("buyer-{number}"), number);
        commands.push(Command::Reserve(Reserve { metadata: OmittedIfDefault(metadata.clone()), ..reserve }));
        commands.push(Command::EditReservation(Box::new(EditReservation {
            reservation: reservation_id(number),
            charges: Some(Some(vec![ExtraChargeLine { kind: ExtraChargeKind::Shipping, amount: 100 }])),
            ..EditReservation::default()
        })));
        let intent = parse_valid(&format!("pi-{number}"));
        let results = [
            ProviderResult::Started,
            ProviderResult::Created(intent),
            ProviderResult::Authorized { capture_before: None },
            ProviderResult::Captured,
        ];
        commands.extend(
            [pay(number)].into_iter().chain(results.map(|result| report_provider_result(number, result))),
        );
    }
    let mut payment = observed_payment(order);
    payment.disputes[0].status = parse_valid("won");
    commands.extend([
        refund(31, 31, Some(40), false),
        report_provider_result(31, ProviderResult::RefundCreated(refund_id, parse_valid("re-31"))),
        report_provider_result(31, ProviderResult::RefundSucceeded(refund_id)),
        Command::SyncOrder(order),
        report_provider_result(31, ProviderResult::PaymentObserved(Box::new(payment))),
        Command::ReturnUnits(ReturnUnits {
            id: ReturnId::new(SHARD, START_TIME.0, 1),
            order,
            quantity: 1,
            product: Default::default(),
            extension: Default::default(),
        }),
    ]);
    commands.extend(["card", "shoe.43", "slot"].map(|product| Command::ArchiveProduct(parse_valid(product))));
    commands
}

fn edit_reservation(number: u64) -> Command {
    Command::EditReservation(Box::new(EditReservation {
        reservation: reservation_id(number),
        quantity: Some(3),
        metadata: Some(MetadataPatch::Clear),
        expires_at: Some(UnixMillis(START_TIME.0 + 900_000)),
        charges: Some(Some(vec![ExtraChargeLine { kind: ExtraChargeKind::Shipping, amount: 95 }])),
        provider_limits: Some(AmountLimits { min: 50, max: 99_999_999, step: 1 }),
        ..EditReservation::default()
    }))
}

fn observed_payment(order: OrderId) -> ObservedPayment {
    let status = RefundStatus::Succeeded;
    let refund =
        ObservedRefund { id: parse_valid("re-20"), own_refund_id: None, amount: 50, status, error: None };
    let dispute = Dispute {
        id: parse_valid("dp-1"),
        status: parse_valid("needs_response"),
        reason: parse_valid("fraudulent"),
        amount: 250,
        evidence_due_by: Some(UnixMillis(START_TIME.0 + 600_000_000)),
        created_at: START_TIME,
    };
    ObservedPayment { order, captured_amount: 300, refunds: vec![refund], disputes: vec![dispute] }
}

/// Returns the commands that build [`base_shard`].
pub(crate) fn base_commands() -> Vec<Command> {
    vec![
        INIT_SHARD,
        put_sample_product("shoe.42", PaymentMode::External, START_TIME),
        put_sample_product("shoe.43", PaymentMode::External, START_TIME),
        put_sample_product("slot", PaymentMode::None, START_TIME),
        put_sample_product("late", PaymentMode::External, UnixMillis(START_TIME.0 + 5_000_000)),
        Command::Reserve(reserve("shoe.42", "alice", 1)),
        Command::Reserve(reserve("shoe.42", "bob", 2)),
        Command::Reserve(reserve("shoe.43", "alice", 3)),
        Command::Reserve(reserve("shoe.43", "carol", 4)),
        Command::Reserve(reserve("slot", "dora", 5)),
        Command::Checkout(Checkout { reservation: reservation_id(2), buyer: None }),
        confirm(3),
        Command::Cancel(Cancel { reservation: reservation_id(4), buyer: None }),
        refund(3, 1, Some(40), false),
        refund(5, 2, None, true),
        adjust_stock(),
        Command::PauseProduct(parse_valid("shoe.43")),
    ]
}

/// Returns the shard's encoded snapshot.
pub(crate) fn snapshot_chunks(shard: &Shard) -> Vec<Vec<u8>> {
    shard.snapshot().chunks().collect()
}

fn reservation_id(number: u64) -> ReservationId {
    ReservationId::new(SHARD, START_TIME.0, number)
}

fn put_sample_product(product: &str, payment_mode: PaymentMode, opens_at: UnixMillis) -> Command {
    put_product(
        product,
        SaleTerms { max_per_buyer_in_group: Some(6), opens_at, payment_mode, ..sale_terms(20, 4) },
    )
}

fn reserve(product: &str, buyer: &str, number: u64) -> Reserve {
    Reserve {
        reservation: reservation_id(number),
        order: OrderId::new(SHARD, START_TIME.0, number),
        quantity: 2,
        reference: (number % 2 == 1).then(|| parse_valid("cart-7")),
        ..reserve_one_unit(number, product, buyer)
    }
}

fn payment_params() -> PaymentParams {
    let return_url = Some(parse_valid("https://shop.example/cart"));
    PaymentParams { return_url, ..crate::fixtures::payment_params("main", "pm_card_visa") }
}

fn purchase(buyer: &str, number: u64) -> Command {
    let reserve = reserve("card", buyer, number);
    Command::Purchase(Box::new(Purchase { reserve, params: payment_params() }))
}

fn pay(number: u64) -> Command {
    let (reservation, order) = (reservation_id(number), OrderId::new(SHARD, START_TIME.0, number));
    Command::Pay(Box::new(Pay { reservation, buyer: None, order, params: payment_params() }))
}

fn report_provider_result(reservation_number: u64, result: ProviderResult) -> Command {
    Command::ReportTask(PaymentTaskReport {
        reservation: reservation_id(reservation_number),
        attempt: 1,
        marks: Default::default(),
        last_seen_event: 1,
        result,
    })
}

fn provider_event(number: u64) -> Command {
    let (event, intent) = (parse_valid("evt-1"), format!("pi-{number}").parse().ok());
    Command::ProviderEvent(ProviderEvent { event, reservation: reservation_id(number), intent, refund: None })
}

fn confirm(number: u64) -> Command {
    Command::Confirm(Confirm {
        reservation: reservation_id(number),
        buyer: None,
        order: OrderId::new(SHARD, START_TIME.0, number),
        payment: parse_valid("pay-1"),
        paid: usd(200),
        options: Default::default(),
    })
}

fn refund(order_number: u64, refund_number: u64, amount: Option<u64>, restock: bool) -> Command {
    let id = RefundId::new(SHARD, START_TIME.0, refund_number);
    Command::Refund(Refund {
        id,
        order: OrderId::new(SHARD, START_TIME.0, order_number),
        amount,
        restock,
        lines: Default::default(),
        extension: Default::default(),
    })
}

fn adjust_stock() -> Command {
    let id = AdjustmentId::new(SHARD, START_TIME.0, 1);
    let (product, reason) = (parse_valid("shoe.42"), parse_valid("a box"));
    Command::AdjustStock(AdjustStock { id, product, delta: 5, reason })
}
