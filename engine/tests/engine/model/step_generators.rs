//! Generates random sequences of test steps. Each step is an optional wait followed by a command.

use engine::command::{StatusChange, StockChange};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use super::archiving::archiving_action_strategy;
use super::fixtures;
use super::payment_syncs::sync_spec;
use super::reservation_edits::edit_spec;
use super::steps::{
    Action, Caller, DeadlineKind, ExistingObjectChoice, IdChoice, IdempotencyKeyChoice, PaidAmount,
    PastRequestChoice, ProviderResultChoice, RefundAmount, ReserveSpec, TermsChange, TestStep, TimeChange,
    TimePace,
};

/// Generates sequences of `average_len` steps on average.
pub(crate) fn steps(average_len: usize, pace: TimePace) -> impl Strategy<Value = Vec<TestStep>> {
    prop::collection::vec(step_strategy(time_change(pace), action(pace)), 1..2 * average_len)
}

/// Generates a sale with many orders and refunds, followed by weeks of simulated time. In those weeks,
/// products and orders are archived, orders are restored from the archive, and buyers' personal data is
/// erased. Jumps of whole days end most payments in progress, so [`steps`] makes them far less often.
pub(crate) fn archiving_steps() -> impl Strategy<Value = Vec<TestStep>> {
    let purchase =
        || reserve_spec().prop_map(|spec| Action::Reserve(ReserveSpec { order_immediately: true, ..spec }));
    let refund = || {
        (target_choice(), refund_amount(), prop::bool::weighted(0.3))
            .prop_map(|(target, amount, restock)| Action::Refund(target, IdChoice::Fresh, amount, restock))
    };
    let confirm = Action::Confirm(
        ExistingObjectChoice::Preferred(0),
        Caller::Service,
        IdChoice::Fresh,
        0,
        PaidAmount::Exact,
    );
    let sale_action =
        prop_oneof![12 => action(TimePace::Slow).boxed(), 2 => purchase(), 1 => Just(confirm), 1 => refund()];
    let post_sale_action = prop_oneof![
        12 => archiving_action_strategy().prop_map(Action::Archiving),
        8 => action(TimePace::Slow).boxed(),
        2 => purchase(),
        2 => refund(),
        2 => product_number().prop_map(Action::Archive),
    ];
    let days = select(vec![1, 1, 31]).prop_map(|days| TimeChange::Millis(days * 86_400_000));
    let long_wait = prop_oneof![12 => time_change(TimePace::Fast), 1 => days];
    // Boxed, because generating the nested choices would overflow the stack.
    let phases = (
        prop::collection::vec(step_strategy(time_change(TimePace::Slow), sale_action.boxed()), 1..200),
        prop::collection::vec(step_strategy(long_wait.boxed(), post_sale_action.boxed()), 1..250),
    );
    phases.prop_map(|(sale, afterwards)| [sale, afterwards].concat())
}

/// A restore from a backup, and the operator's later attempt to resume the shard.
#[derive(Clone, Debug)]
pub(crate) struct Restore {
    position: Index,
    restore: TestStep,
    steps_until_resume: usize,
    resume: TestStep,
}

impl Restore {
    pub(crate) fn insert_into(self, steps: &mut Vec<TestStep>) {
        let position = self.position.index(steps.len() + 1);
        steps.insert(steps.len().min(position + self.steps_until_resume), self.resume);
        steps.insert(position, self.restore);
    }
}

pub(crate) fn restore() -> impl Strategy<Value = Restore> {
    let downtime =
        || select(vec![1, 1_000, 30_000, 900_000, 3_600_000, 86_400_000]).prop_map(TimeChange::Millis);
    let action = prop::bool::weighted(0.8).prop_map(|is_paused| Action::RestoreBackup { is_paused });
    let wait = prop_oneof![3 => Just(TimeChange::None), 1 => downtime()];
    let resume = step_strategy(wait, Just(Action::ResumeShard));
    (any::<Index>(), step_strategy(downtime(), action), 0..50_usize, resume).prop_map(
        |(position, restore, steps_until_resume, resume)| Restore {
            position,
            restore,
            steps_until_resume,
            resume,
        },
    )
}

pub(crate) fn step_strategy(
    wait: impl Strategy<Value = TimeChange>,
    action: impl Strategy<Value = Action>,
) -> impl Strategy<Value = TestStep> {
    let idempotency_key = prop_oneof![5 => (0..4_u8).prop_map(IdempotencyKeyChoice::Own), 3 => (0..6_u8).prop_map(IdempotencyKeyChoice::Shared)];
    let deadline_ms = option::weighted(0.06, select(vec![-1, 0, 1]));
    let version_override = prop_oneof![100 => Just(None), 1 => (0..4_u16).prop_map(Some)];
    let flags = (prop::bool::weighted(0.2), prop::bool::weighted(0.1));
    (wait, action, option::weighted(0.45, idempotency_key), deadline_ms, version_override, flags).prop_map(
        |(
            time_change,
            action,
            idempotency_key,
            deadline_ms,
            state_machine_version,
            (ends_batch, reloads_replica),
        )| {
            TestStep {
                time_change,
                action,
                idempotency_key,
                deadline_ms,
                state_machine_version,
                ends_batch,
                reloads_replica,
            }
        },
    )
}

pub(crate) fn time_change(pace: TimePace) -> impl Strategy<Value = TimeChange> {
    let no_wait_weight = match pace {
        TimePace::Fast => 1,
        TimePace::Slow => 6,
    };
    let offset = || select(vec![0, 0, -1, 1]);
    let minutes = select(vec![1, 2, 10, 15, 25]).prop_map(|minutes| TimeChange::Millis(minutes * 60_000));
    let days = select(vec![86_399_999, 86_400_000, 86_400_001, 20 * 86_400_000, 31 * 86_400_000]);
    let nth = || prop_oneof![2 => Just(0), 1 => 0..4_u8];
    let until = move |kind: DeadlineKind| {
        (nth(), offset()).prop_map(move |(nth, offset_ms)| TimeChange::Until(kind, nth, offset_ms))
    };
    prop_oneof![
        1_200 * no_wait_weight => Just(TimeChange::None),
        200 => (1..2_000_u64).prop_map(TimeChange::Millis),
        70 => until(DeadlineKind::Timeout),
        25 => until(DeadlineKind::AuthorizationDeadline),
        30 => until(DeadlineKind::SaleWindow),
        8 => until(DeadlineKind::IdempotencyKeyExpiry),
        5 => until(DeadlineKind::ReservationPurge),
        10 => minutes,
        3 => days.prop_map(TimeChange::Millis),
        20 => (1..10_000_u64).prop_map(TimeChange::BackdateMillis),
    ]
}

pub(crate) fn action(pace: TimePace) -> impl Strategy<Value = Action> {
    let provider_action_weight = match pace {
        TimePace::Fast => 75,
        TimePace::Slow => 200,
    };
    let hold_actions = prop_oneof![
        6 => (target_choice(), caller()).prop_map(|(target, sender)| Action::Cancel(target, sender)),
        7 => (target_choice(), caller()).prop_map(|(target, sender)| Action::Checkout(target, sender)),
        5 => (target_choice(), caller()).prop_map(|(target, sender)| Action::AbandonCheckout(target, sender)),
        9 => (target_choice(), caller(), id_choice(), 0..3_u8, paid_amount())
            .prop_map(|(target, sender, order, payment, paid_amount)| Action::Confirm(target, sender, order, payment, paid_amount)),
        14 => (target_choice(), caller(), payment_order_id(), payment_params_choice())
            .prop_map(|(target, sender, order, card)| Action::Pay(target, sender, order, card)),
        12 => (target_choice(), id_choice(), refund_amount(), prop::bool::weighted(0.4))
            .prop_map(|(target, refund, amount, restock)| Action::Refund(target, refund, amount, restock)),
    ];
    let provider_actions = prop_oneof![
        24 => (target_choice(), option::weighted(0.2, 0..8_u8), prop_oneof![2 => Just(u64::MAX), 1 => 0..3_u64], result_choice())
            .prop_map(|(target, attempt, last_seen_event, result)| Action::ReportPayment(target, attempt, last_seen_event, result)),
        3 => (target_choice(), 0..8_u8, prop::bool::weighted(0.9))
            .prop_map(|(target, result, has_correct_attempt)| Action::ReportRefund(target, result, has_correct_attempt)),
        1 => (target_choice(), 0..24_u8, option::of(any::<bool>()))
            .prop_map(|(target, event_number, names_known_intent)| Action::ProviderEvent(target, event_number, names_known_intent)),
        1 => (target_choice(), 0..24_u8, prop::bool::weighted(0.8))
            .prop_map(|(target, event_number, has_correct_reservation)| Action::RefundEvent(target, event_number, has_correct_reservation)),
    ];
    let past_request = prop_oneof![
        2 => prop_oneof![0..4_u8, any::<u8>()].prop_map(PastRequestChoice::Sent),
        1 => prop_oneof![3 => Just(0), 1 => any::<u8>()].prop_map(PastRequestChoice::Recorded),
    ];
    prop_oneof![
        30 => reserve_spec().prop_map(Action::Reserve),
        53 => hold_actions,
        provider_action_weight => provider_actions,
        36 => state_machine_v2_action(),
        2 => select(vec![Action::UpgradeStateMachine(2), Action::UpgradeStateMachine(6), Action::ResumeShard]),
        9 => admin_action(),
        5 => catalog_edit(),
        16 => (past_request, any::<bool>()).prop_map(|(past, keeps_ids)| Action::Resend(past, keeps_ids)),
    ]
}

/// Generates commands that need state machine version 2. Most of them act on reservations and orders.
fn state_machine_v2_action() -> impl Strategy<Value = Action> {
    prop_oneof![
        12 => (target_choice(), caller(), edit_spec()).prop_map(|(target, sender, spec)| Action::EditReservation(target, sender, spec)),
        6 => (target_choice(), caller()).prop_map(|(target, sender)| Action::AbandonPayment(target, sender)),
        4 => (target_choice(), select(vec![0, 1, 1, 1, 2, 3])).prop_map(|(target, quantity)| Action::ReturnUnits(target, quantity)),
        3 => target_choice().prop_map(Action::SyncOrderPayment),
        4 => (target_choice(), 0..6_u8).prop_map(|(target, event_number)| Action::PaymentChanged(target, event_number)),
        10 => (target_choice(), sync_spec()).prop_map(|(target, spec)| Action::ReportPaymentSync(target, spec)),
        1 => (select(vec!["eu", "us"]), 0..100_000_u64).prop_map(|(account, age_ms)| Action::AdvanceProviderCursor(account, age_ms)),
        1 => (any::<u8>(), select(vec![0, 1, 1, 2])).prop_map(|(byte, version_increment)| Action::SetCasRegister(byte, version_increment)),
    ]
}

/// Picks a number that selects the payment parameters. 0 and 1 select plain cards. 2 sets every optional
/// field, including the correct expected total. 3 sets a wrong expected total.
fn payment_params_choice() -> impl Strategy<Value = u8> {
    prop_oneof![16 => 0..2_u8, 2 => Just(2), 1 => Just(3)]
}

fn admin_action() -> impl Strategy<Value = Action> {
    let delta = prop_oneof![
        8 => -4..12_i64,
        1 => select(vec![i64::MIN, i64::MAX, 999_999_999, 1_000_000_001, -1_000_000_000]),
    ];
    prop_oneof![
        12 => (product_number(), terms_change(), option::weighted(0.2, prop::bool::weighted(0.6)))
            .prop_map(|(product, change, revision)| Action::PutProduct(product, change, revision)),
        3 => product_number().prop_map(Action::Pause),
        9 => product_number().prop_map(Action::Resume),
        1 => product_number().prop_map(Action::Archive),
        9 => (product_number(), delta).prop_map(|(product, delta)| Action::AdjustStock(product, delta)),
        1 => Just(Action::InitShard),
        // The models in `restocks` and `clearances` cover what rules 8 do differently.
        1 => select(Vec::from_iter((0..=7).chain([engine::MAX_STATE_MACHINE_VERSION + 1]))).prop_map(Action::UpgradeStateMachine),
    ]
}

fn catalog_edit() -> impl Strategy<Value = Action> {
    let precondition = || option::weighted(0.4, prop::bool::weighted(0.7));
    let paused = || option::of(prop::bool::weighted(0.15));
    let status = prop_oneof![2 => Just(StatusChange::Pause), 9 => Just(StatusChange::Resume), 1 => Just(StatusChange::Archive)];
    let units = || prop_oneof![8 => 0..20_u64, 1 => select(vec![1_000_000_000, 1_000_000_001, u64::MAX])];
    let stock = prop_oneof![
        (-4..12_i64).prop_map(StockChange::Delta),
        units().prop_map(StockChange::Total),
        units().prop_map(StockChange::OnHand)
    ];
    let closes = option::of(option::weighted(0.3, -9_000..60_000_i64));
    prop_oneof![
        3 => (product_number(), terms_change(), precondition(), 0..3_u8, paused())
            .prop_map(|(id, change, revision, details, paused)| Action::SaveProduct(id, change, revision, details, paused)),
        1 => (product_number(), status, any::<bool>()).prop_map(|(id, change, is_current)| Action::ChangeStatus(id, change, is_current)),
        2 => (product_number(), paused(), option::of(-5_000..2_000_i64), closes)
            .prop_map(|(id, paused, opens, closes)| Action::ChangeGroup(id, paused, opens, closes)),
        3 => (product_number(), stock, precondition(), precondition())
            .prop_map(|(id, change, sold, revision)| Action::ChangeStock(id, change, sold, revision)),
    ]
}

pub(crate) fn reserve_spec() -> impl Strategy<Value = ReserveSpec> {
    let quantity = prop_oneof![
        30 => 1..4_u32,
        1 => select(vec![0, 1_000_000, 1_000_001, u32::MAX]),
    ];
    let payment = (prop::bool::weighted(0.15), option::weighted(0.45, payment_params_choice()));
    let metadata = prop_oneof![7 => Just(0), 1 => 1..3_u8];
    (
        product_to_reserve(),
        0..4_u8,
        quantity,
        id_choice(),
        payment_order_id(),
        payment,
        prop::bool::weighted(0.2),
        metadata,
    )
        .prop_map(
            |(
                product,
                buyer,
                quantity,
                reservation_id,
                order_id,
                (order_immediately, card),
                has_shop_reference,
                metadata_key_count,
            )| {
                ReserveSpec {
                    product,
                    buyer,
                    quantity,
                    reservation_id,
                    order_id,
                    order_immediately,
                    card,
                    has_shop_reference,
                    metadata_key_count,
                }
            },
        )
}

/// Picks a product number. Most numbers select a product that is paid through the payment provider, and a few
/// select an unknown product.
fn product_number() -> impl Strategy<Value = u8> {
    select(vec![0, 0, 1, 1, 1, 2, 2, 2, 3, 4, 4, 4, 4, 5])
}

fn product_to_reserve() -> impl Strategy<Value = u8> {
    prop_oneof![3 => product_number(), 2 => fixtures::LARGE_GROUP_PRODUCTS]
}

pub(crate) fn terms_change() -> impl Strategy<Value = TermsChange> {
    let time_offset_ms = || prop_oneof![-5_000..20_000_i64, 20_000..200_000_i64, Just(0), Just(1)];
    prop_oneof![
        2 => Just(TermsChange::Nothing),
        2 => select(vec![0, 100, 250, 5_000_000_000, 5_000_000_001]).prop_map(TermsChange::Price),
        1 => select(vec![7, 1_000_000_000, u64::MAX]).prop_map(TermsChange::Stock),
        5 => prop_oneof![0..7_u32, Just(40)].prop_map(TermsChange::MaxPerBuyer),
        5 => option::weighted(0.6, prop_oneof![0..9_u32, Just(40)]).prop_map(TermsChange::MaxPerBuyerInGroup),
        4 => select(vec![999, 1_000, 10_000, 60_000, 600_000, 86_400_000, 86_400_001, 1_209_600_000, 1_209_600_001]).prop_map(TermsChange::HoldDuration),
        5 => time_offset_ms().prop_map(TermsChange::Opens),
        7 => option::weighted(0.4, time_offset_ms()).prop_map(TermsChange::Closes),
        4 => (0..3_u8).prop_map(TermsChange::PaymentMode),
        1 => select(vec![0, 1, 65]).prop_map(TermsChange::StockLaneCount),
    ]
}

pub(crate) fn target_choice() -> impl Strategy<Value = ExistingObjectChoice> {
    let nth = || prop_oneof![5 => Just(0), 4 => 0..4_u8, 2 => any::<u8>()];
    prop_oneof![30 => nth().prop_map(ExistingObjectChoice::Preferred), 20 => nth().prop_map(ExistingObjectChoice::Any), 1 => Just(ExistingObjectChoice::Unknown)]
}

fn id_choice() -> impl Strategy<Value = IdChoice> {
    prop_oneof![12 => Just(IdChoice::Fresh), 1 => (0..6_u8).prop_map(IdChoice::Reused)]
}

/// Picks the id of the order that a payment creates. It reuses ids more often than [`id_choice`] does, so
/// that two payments sometimes compete for one order id.
fn payment_order_id() -> impl Strategy<Value = IdChoice> {
    prop_oneof![5 => Just(IdChoice::Fresh), 2 => (0..4_u8).prop_map(IdChoice::Reused)]
}

fn caller() -> impl Strategy<Value = Caller> {
    prop_oneof![12 => Just(Caller::Service), 5 => Just(Caller::Owner), 1 => Just(Caller::OtherBuyer)]
}

fn paid_amount() -> impl Strategy<Value = PaidAmount> {
    prop_oneof![20 => Just(PaidAmount::Exact), 1 => Just(PaidAmount::TooLittle), 1 => Just(PaidAmount::OtherCurrency)]
}

fn refund_amount() -> impl Strategy<Value = RefundAmount> {
    prop_oneof![
        4 => Just(RefundAmount::All),
        2 => Just(RefundAmount::Remainder),
        6 => select(vec![0, 1, 1, 50, 50, 100, 200, u64::MAX]).prop_map(RefundAmount::Fixed),
    ]
}

fn result_choice() -> impl Strategy<Value = ProviderResultChoice> {
    let advancing = prop_oneof![4 => Just(0), 2 => 0..3_u8, 2 => any::<u8>()];
    prop_oneof![3 => advancing.prop_map(ProviderResultChoice::Advancing), 2 => any::<u8>().prop_map(ProviderResultChoice::Any)]
}
