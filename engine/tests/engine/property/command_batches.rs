//! Generates batches of random commands over a small id space, so that commands often interact.

use engine::command::{
    AbandonCheckout, AbandonPayment, AdjustStock, Cancel, Checkout, Confirm, Pay, PaymentChanged,
    ProviderEvent, Purchase, PutProduct, Refund, Reserve, ReturnUnits, SaveProduct, UpgradeStateMachine,
};
use engine::saga::{ObservedPayment, ObservedRefund, PaymentParams, PaymentTaskReport, ProviderResult};
use engine::view::RefundStatus;
use engine::{
    BuyerId, Command, DurationMillis, EditReservation, ExtraChargeKind, ExtraChargeLine, Money, OrderId,
    PaymentMode, ProductDetails, ProductId, ReservationId, SaleTerms, UnixMillis, limits,
};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use crate::fixtures::{
    START_TIME, adjustment_id, order_id, parse_valid, refund_id, reservation_id, return_id, sale_terms,
};

/// A batch of commands, and the time at which it is applied.
#[derive(Clone, Debug)]
pub(crate) struct TestBatch {
    pub(crate) now: UnixMillis,
    pub(crate) requests: Vec<TestRequest>,
    /// Whether the test reloads one of its replicas from a snapshot before it applies this batch.
    pub(crate) should_reload_from_snapshot: bool,
}

/// A command with its idempotency key and deadline.
#[derive(Clone, Debug)]
pub(crate) struct TestRequest {
    pub(crate) command: Command,
    pub(crate) idempotency_key: Option<u8>,
    pub(crate) not_after: UnixMillis,
}

/// Generates fewer than `max_len` batches. Time usually advances a little between batches. Sometimes it goes
/// backwards, or jumps by a reservation's lifetime or by a day.
pub(crate) fn batches_strategy(max_len: usize) -> impl Strategy<Value = Vec<TestBatch>> {
    let time_step_ms = prop_oneof![
        4 => Just(0_i64),
        4 => 0..2_000_i64,
        2 => select(vec![9_999, 10_000, 10_001, 900_000, 910_000]),
        1 => select(vec![-5_000, 43_200_000, 86_400_000]),
    ];
    let batch = (time_step_ms, prop::collection::vec(request_strategy(), 0..6), prop::bool::weighted(0.1));
    prop::collection::vec(batch, 1..max_len).prop_map(|batches| {
        let mut now = START_TIME.0;
        batches
            .into_iter()
            .map(|(step, requests, should_reload_from_snapshot)| {
                now = now.saturating_add_signed(step);
                let requests = requests.into_iter().map(|(command, idempotency_key, timeout)| {
                    let not_after =
                        timeout.map_or(UnixMillis::NEVER, |timeout| UnixMillis(now + timeout - 1));
                    TestRequest { command, idempotency_key, not_after }
                });
                TestBatch { now: UnixMillis(now), requests: requests.collect(), should_reload_from_snapshot }
            })
            .collect()
    })
}

fn request_strategy() -> impl Strategy<Value = (Command, Option<u8>, Option<u64>)> {
    (command_strategy(), option::of(0..6_u8), option::weighted(0.1, 0..3_u64))
}

fn command_strategy() -> impl Strategy<Value = Command> {
    prop_oneof![
        20 => reserve_strategy().prop_map(Command::Reserve),
        12 => (reserve_strategy(), payment_params_strategy()).prop_map(|(reserve, params)| Command::Purchase(Box::new(Purchase { reserve, params }))),
        5 => pay_strategy(),
        60 => task_report_strategy(),
        3 => provider_event_strategy(),
        4 => (reservation_id_strategy(), optional_buyer_strategy()).prop_map(|(reservation, buyer)| Command::Cancel(Cancel { reservation, buyer })),
        5 => (reservation_id_strategy(), optional_buyer_strategy())
            .prop_map(|(reservation, buyer)| Command::Checkout(Checkout { reservation, buyer })),
        4 => (reservation_id_strategy(), optional_buyer_strategy()).prop_map(|(reservation, buyer)| Command::AbandonCheckout(AbandonCheckout { reservation, buyer })),
        8 => confirm_strategy(),
        5 => refund_strategy(),
        3 => adjust_stock_strategy(),
        5 => put_product_strategy(),
        1 => product_id_strategy().prop_map(Command::PauseProduct),
        2 => product_id_strategy().prop_map(Command::ResumeProduct),
        1 => Just(Command::ArchiveProduct(parse_valid("shoe.44"))),
        6 => select(vec![0, 1, 2, 2, 2]).prop_map(|version| Command::UpgradeStateMachine(UpgradeStateMachine { version })),
        14 => edit_reservation_strategy(),
        2 => (small_reservation_id_strategy(), optional_buyer_strategy())
            .prop_map(|(reservation, buyer)| Command::AbandonPayment(AbandonPayment { reservation, buyer })),
        8 => (0..20_u64, order_id_strategy(), 0..3_u32)
            .prop_map(|(id, order, quantity)| Command::ReturnUnits(ReturnUnits { id: return_id(id), order, quantity, product: Default::default(), extension: Default::default(),})),
        2 => order_id_strategy().prop_map(Command::SyncOrder),
        2 => (small_reservation_id_strategy(), 0..4_u8).prop_map(|(reservation, event)| {
            let (event, intent) = (parse_valid(&format!("evt-{event}")), parse_valid("pi-0"));
            Command::PaymentChanged(Box::new(PaymentChanged { event, reservation, marks: Default::default(), intent }))
        }),
        1 => (0..9_u64).prop_map(|time| Command::AdvanceProviderCursor(parse_valid("main"), UnixMillis(time))),
    ]
}

fn edit_reservation_strategy() -> impl Strategy<Value = Command> {
    let charge = select(vec![
        (ExtraChargeKind::Shipping, 100),
        (ExtraChargeKind::Discount, -100),
        (ExtraChargeKind::Tax, i64::MAX),
    ])
    .prop_map(|(kind, amount)| ExtraChargeLine { kind, amount });
    let charges = option::weighted(0.4, option::weighted(0.8, prop::collection::vec(charge, 0..3)));
    let expires_at =
        option::weighted(0.2, (0..2_000_000_u64).prop_map(|millis| UnixMillis(START_TIME.0 + millis)));
    (small_reservation_id_strategy(), optional_buyer_strategy(), option::of(0..6_u32), charges, expires_at)
        .prop_map(|(reservation, buyer, quantity, charges, expires_at)| {
            let is_from_buyer = buyer.is_some();
            let edit = EditReservation {
                reservation,
                buyer,
                is_from_buyer,
                quantity,
                expires_at,
                charges,
                ..Default::default()
            };
            Command::EditReservation(Box::new(edit))
        })
}

fn reserve_strategy() -> impl Strategy<Value = Reserve> {
    let quantity = prop_oneof![9 => 1..4_u32, 1 => select(vec![0, limits::QUANTITY_MAX, u32::MAX])];
    let reference = option::weighted(0.2, Just(parse_valid("cart-7")));
    let id = prop_oneof![0..12_u64, 0..60_u64];
    (id, 0..60_u64, product_id_strategy(), 0..4_usize, quantity, reference, prop::bool::weighted(0.1))
        .prop_map(|(reservation, order, product, buyer, quantity, reference, order_immediately)| Reserve {
            reservation: reservation_id(reservation),
            order: order_id(order),
            product,
            buyer: buyer_ids()[buyer].clone(),
            quantity,
            metadata: Default::default(),
            reference,
            order_immediately,
            extras: Default::default(),
        })
}

fn payment_params_strategy() -> impl Strategy<Value = PaymentParams> {
    (select(vec!["visa", "mastercard"]), option::weighted(0.15, select(vec![100, 200]))).prop_map(
        |(method, expected_amount)| {
            let mut params = crate::fixtures::payment_params("main", method);
            params.options.0.expected_amount = expected_amount;
            params
        },
    )
}

fn pay_strategy() -> impl Strategy<Value = Command> {
    (reservation_id_strategy(), optional_buyer_strategy(), order_id_strategy(), payment_params_strategy())
        .prop_map(|(reservation, buyer, order, params)| {
            Command::Pay(Box::new(Pay { reservation, buyer, order, params }))
        })
}

/// Generates commands that report the result of a call to the payment provider, whether or not the result
/// fits the payment's current stage. Most are successes for the first payment attempt.
fn task_report_strategy() -> impl Strategy<Value = Command> {
    let decline_code = || parse_valid("no");
    let provider_refund = || parse_valid("re-1");
    let refund = (0..20_u64).prop_map(refund_id);
    let result = prop_oneof![
        8 => Just(ProviderResult::Started),
        8 => (0..2_u8).prop_map(|n| ProviderResult::Created(parse_valid(&format!("pi-{n}")))),
        1 => Just(ProviderResult::Rejected(decline_code())),
        2 => Just(ProviderResult::ActionRequired(parse_valid("{}"))),
        2 => Just(ProviderResult::Processing),
        8 => Just(ProviderResult::Authorized { capture_before: None }),
        2 => Just(ProviderResult::Declined(decline_code())),
        2 => Just(ProviderResult::Cancelled),
        6 => Just(ProviderResult::Captured),
        1 => Just(ProviderResult::CaptureFailed(decline_code())),
        1 => Just(ProviderResult::CompensationCreated(provider_refund())),
        1 => Just(ProviderResult::Compensated),
        1 => Just(ProviderResult::CompensationFailed(decline_code())),
        2 => refund.prop_flat_map(move |refund| select(vec![
            ProviderResult::RefundCreated(refund, provider_refund()),
            ProviderResult::RefundSucceeded(refund),
            ProviderResult::RefundFailed(refund, decline_code()),
            ProviderResult::RefundUnchanged(refund),
            ProviderResult::RefundReduced(refund, 50),
        ])),
        1 => Just(ProviderResult::Unchanged),
        4 => Just(ProviderResult::StartedWithWindow(DurationMillis(5_000))),
        1 => Just(ProviderResult::RequestFailed(decline_code())),
        1 => Just(ProviderResult::TimedOut),
        2 => select(vec![0, 50, u64::MAX]).prop_map(ProviderResult::PartiallyCaptured),
        3 => (order_id_strategy(), select(vec![0, 50, 100, u64::MAX])).prop_map(move |(order, amount)| {
            let status = RefundStatus::Succeeded;
            let refunds = vec![ObservedRefund { id: parse_valid("re-outside"), own_refund_id: None, amount, status, error: None }];
            ProviderResult::PaymentObserved(Box::new(ObservedPayment { order, captured_amount: 100, refunds, disputes: Vec::new() }))
        }),
    ];
    let attempt = prop_oneof![1 => Just(0), 12 => Just(1), 4 => Just(2), 1 => Just(3)];
    (small_reservation_id_strategy(), attempt, 0..4_u64, result).prop_map(
        |(reservation, attempt, last_seen_event, result)| {
            Command::ReportTask(PaymentTaskReport {
                reservation,
                attempt,
                marks: Default::default(),
                last_seen_event,
                result,
            })
        },
    )
}

fn provider_event_strategy() -> impl Strategy<Value = Command> {
    let intent = option::of((0..2_u8).prop_map(|n| parse_valid(&format!("pi-{n}"))));
    let refund = option::weighted(0.3, (0..20_u64).prop_map(refund_id));
    (0..4_u8, reservation_id_strategy(), intent, refund).prop_map(|(event, reservation, intent, refund)| {
        let event = parse_valid(&format!("evt-{event}"));
        Command::ProviderEvent(ProviderEvent { event, reservation, intent, refund })
    })
}

fn confirm_strategy() -> impl Strategy<Value = Command> {
    let amount =
        prop_oneof![8 => (1..4_u64).prop_map(|units| units * 100), 1 => Just(0), 1 => Just(u64::MAX)];
    let currency = prop_oneof![9 => Just("usd"), 1 => Just("eur")];
    (reservation_id_strategy(), optional_buyer_strategy(), order_id_strategy(), 0..3_u8, amount, currency)
        .prop_map(|(reservation, buyer, order, payment, amount, currency)| {
            Command::Confirm(Confirm {
                reservation,
                buyer,
                order,
                payment: parse_valid(&format!("pay-{payment}")),
                paid: Money { amount, currency: parse_valid(currency) },
                options: Default::default(),
            })
        })
}

fn refund_strategy() -> impl Strategy<Value = Command> {
    let amount = option::of(select(vec![0, 1, 50, 100, 200, u64::MAX]));
    (0..20_u64, order_id_strategy(), amount, any::<bool>()).prop_map(|(refund, order, amount, restock)| {
        let id = refund_id(refund);
        Command::Refund(Refund {
            id,
            order,
            amount,
            restock,
            lines: Default::default(),
            extension: Default::default(),
        })
    })
}

fn adjust_stock_strategy() -> impl Strategy<Value = Command> {
    let delta =
        prop_oneof![8 => -4..8_i64, 1 => select(vec![i64::MIN, i64::MAX, 1_000_000_000, -1_000_000_000])];
    (product_id_strategy(), delta).prop_map(|(product, delta)| {
        let id = adjustment_id(1);
        let reason = parse_valid("counted");
        Command::AdjustStock(AdjustStock { id, product, delta, reason })
    })
}

fn put_product_strategy() -> impl Strategy<Value = Command> {
    let sale_window = (option::weighted(0.2, 0..20_000_u64), option::weighted(0.2, 1..40_000_u64));
    let purchase_limits = (0..8_u32, option::weighted(0.5, 0..8_u32));
    let remaining_inputs =
        (select(vec![0, 999, 10_000, 86_400_001]), 0..12_u8, option::weighted(0.1, 0..4_u64));
    (product_id_strategy(), sale_window, purchase_limits, remaining_inputs).prop_map(
        |(product, (opens, closes), (limit, group_limit), (hold_ms, special_case, if_revision))| {
            let terms = SaleTerms {
                max_per_buyer_in_group: group_limit,
                hold_duration: DurationMillis(if hold_ms == 0 { 10_000 } else { hold_ms }),
                opens_at: UnixMillis(opens.map_or(0, |opens| START_TIME.0 + opens)),
                closes_at: closes.map(|closes| UnixMillis(START_TIME.0 + closes * 20)),
                payment_mode: match &*product {
                    "slot" => PaymentMode::None,
                    "card" if special_case != 2 => PaymentMode::Provider,
                    _ => PaymentMode::External,
                },
                lane_count: if special_case == 1 { 65 } else { 1 },
                ..sale_terms(if special_case == 0 { u64::MAX } else { 12 }, limit)
            };
            let put = PutProduct { product, terms, if_revision };
            if special_case < 8 {
                return Command::PutProduct(Box::new(put));
            }
            let details = ProductDetails {
                buyer_can_edit: true,
                require_charges: special_case == 8,
                ..ProductDetails::default()
            };
            Command::SaveProduct(Box::new(SaveProduct {
                put,
                details,
                inherited: Default::default(),
                paused: None,
            }))
        },
    )
}

fn product_id_strategy() -> impl Strategy<Value = ProductId> {
    select(
        ["shoe.42", "shoe.43", "shoe.44", "slot", "card", "card", "missing"]
            .map(parse_valid::<ProductId>)
            .to_vec(),
    )
}

fn reservation_id_strategy() -> impl Strategy<Value = ReservationId> {
    prop_oneof![0..12_u64, 0..60_u64].prop_map(reservation_id)
}

/// Picks a reservation from a small range of ids, so that some payments run to completion.
fn small_reservation_id_strategy() -> impl Strategy<Value = ReservationId> {
    (0..12_u64).prop_map(reservation_id)
}

fn order_id_strategy() -> impl Strategy<Value = OrderId> {
    (0..60_u64).prop_map(order_id)
}

fn optional_buyer_strategy() -> impl Strategy<Value = Option<BuyerId>> {
    option::weighted(0.3, select(buyer_ids()))
}

fn buyer_ids() -> Vec<BuyerId> {
    ["alice", "bob", "carol", "dora"].map(parse_valid::<BuyerId>).to_vec()
}
