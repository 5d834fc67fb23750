//! Measures the cost of applying each kind of command.
//!
//! A shard with 100,000 unpaid reservations applies batches of 1,000 commands of one kind. Each batch
//! operates on the reservations left by the previous batch. Commands are measured with and without
//! idempotency keys, except that payments through the payment provider are measured only without keys.

use engine::command::{AbandonCheckout, AdjustStock, Cancel, Checkout, Confirm, Pay, ProviderEvent, Refund};
use engine::saga::{PaymentParams, PaymentTaskReport, ProviderResult};
use engine::{AdjustmentId, ApplyOutcome, Command, PaymentMode, Proposal, RefundId};

use crate::fixture::{fingerprint, order_id, parse_text, reservation_id, splitmix64, usd};
use crate::{BATCH_SIZE, DAY, Options, ROUND_COUNT, Reporter, SHARD_ID, ShardFixture, Timing};

/// A kind of command to measure. `build_command` creates the command for the reservation with the given
/// number.
struct CommandKind {
    name: &'static str,
    build_command: fn(&ShardFixture, u64) -> Command,
    /// Whether the command is expected to be executed, rather than refused or replayed.
    succeeds: bool,
}

const fn succeeding_kind(
    name: &'static str,
    build_command: fn(&ShardFixture, u64) -> Command,
) -> CommandKind {
    CommandKind { name, build_command, succeeds: true }
}

/// The commands measured for a product whose payment the merchant collects itself.
const EXTERNAL_PAYMENT_COMMANDS: [CommandKind; 9] = [
    succeeding_kind("reserve", |fixture, number| fixture.reserve_command(number, number)),
    succeeding_kind("checkout", |_, number| {
        Command::Checkout(Checkout { reservation: reservation_id(number), buyer: None })
    }),
    succeeding_kind("release", |_, number| {
        Command::AbandonCheckout(AbandonCheckout { reservation: reservation_id(number), buyer: None })
    }),
    succeeding_kind("confirm", |_, number| confirm_command(number)),
    succeeding_kind("refund", |_, number| refund_command(number)),
    CommandKind {
        name: "cancel, refused",
        build_command: |_, number| cancel_command(number),
        succeeds: false,
    },
    succeeding_kind("reserve to cancel", |fixture, number| {
        fixture.reserve_command(BATCH_SIZE + number, number)
    }),
    succeeding_kind("cancel", |_, number| cancel_command(BATCH_SIZE + number)),
    succeeding_kind("adjust stock", adjust_stock_command),
];

/// The commands of a successful payment through the payment provider, in order.
const PROVIDER_PAYMENT_COMMANDS: [CommandKind; 7] = [
    succeeding_kind("reserve, provider mode", |fixture, number| fixture.reserve_command(number, number)),
    succeeding_kind("pay", |_, number| pay_command(number)),
    succeeding_kind("report started", |_, number| task_report_command(number, ProviderResult::Started)),
    succeeding_kind("report created", |_, number| {
        task_report_command(number, ProviderResult::Created(parse_text(&format!("pi_{number:024}"))))
    }),
    succeeding_kind("report authorized", |_, number| {
        task_report_command(number, ProviderResult::Authorized { capture_before: None })
    }),
    succeeding_kind("provider event", |_, number| provider_event_command(number)),
    succeeding_kind("report captured", |_, number| task_report_command(number, ProviderResult::Captured)),
];

const NO_PAYMENT_COMMANDS: [CommandKind; 1] =
    [succeeding_kind("reserve, immediate order", |fixture, number| fixture.reserve_command(number, number))];

pub(crate) fn run(reporter: &Reporter, options: Options) {
    for with_idempotency_keys in [false, true] {
        measure_commands(
            reporter,
            options,
            PaymentMode::External,
            &EXTERNAL_PAYMENT_COMMANDS,
            with_idempotency_keys,
        );
        measure_commands(reporter, options, PaymentMode::None, &NO_PAYMENT_COMMANDS, with_idempotency_keys);
    }
    measure_commands(reporter, options, PaymentMode::Provider, &PROVIDER_PAYMENT_COMMANDS, false);
}

fn measure_commands(
    reporter: &Reporter,
    options: Options,
    payment_mode: PaymentMode,
    kinds: &[CommandKind],
    with_idempotency_keys: bool,
) {
    let live_hold_count = options.scaled(100_000);
    let mut fixture = ShardFixture::with_terms(engine::limits::STOCK_MAX / 2, DAY, payment_mode);
    fixture.fill_with_holds(live_hold_count, false);
    let mut timings = kinds.iter().map(|_| Vec::new()).collect::<Vec<_>>();
    for round in 0..ROUND_COUNT as u64 {
        for (index, (kind, samples)) in (0_u64..).zip(kinds.iter().zip(&mut timings)) {
            let key_salt = with_idempotency_keys.then_some(index << 32);
            samples.push(time_batch(&mut fixture, kind, live_hold_count + round * 2 * BATCH_SIZE, key_salt));
        }
    }
    let key_label = if with_idempotency_keys { "with keys" } else { "without keys" };
    for (kind, samples) in kinds.iter().zip(&timings) {
        reporter.print_median_per_item(&format!("{}, {key_label}", kind.name), samples, BATCH_SIZE);
    }
}

/// Applies one batch of `kind`, starting at reservation number `first`. If `key_salt` is set, the commands
/// get idempotency keys. The salt keeps the keys of different command kinds distinct.
fn time_batch(fixture: &mut ShardFixture, kind: &CommandKind, first: u64, key_salt: Option<u64>) -> Timing {
    fixture.now.0 += 1;
    let proposals = (first..first + BATCH_SIZE).map(|number| Proposal {
        key_fingerprint: key_salt.map(|key_salt| fingerprint(key_salt | number)),
        ..Proposal::new((kind.build_command)(fixture, number))
    });
    let batch = fixture.build_batch(proposals.collect());
    let timing = fixture.apply(&batch);
    let is_done = |outcome: &ApplyOutcome| matches!(outcome, ApplyOutcome::Done(_));
    let unexpected_outcome = fixture.outcomes.iter().find(|outcome| is_done(outcome) != kind.succeeds);
    assert!(unexpected_outcome.is_none(), "{}: {unexpected_outcome:?}", kind.name);
    timing
}

fn cancel_command(number: u64) -> Command {
    Command::Cancel(Cancel { reservation: reservation_id(number), buyer: None })
}

fn confirm_command(number: u64) -> Command {
    Command::Confirm(Confirm {
        reservation: reservation_id(number),
        buyer: None,
        order: order_id(number),
        payment: parse_text(&format!("payment-{number:08}")),
        paid: usd(100),
        options: Default::default(),
    })
}

fn pay_command(number: u64) -> Command {
    let params = PaymentParams {
        account: parse_text("main"),
        options: Default::default(),
        method: parse_text("pm_card_visa"),
        return_url: None,
    };
    Command::Pay(Box::new(Pay {
        reservation: reservation_id(number),
        buyer: None,
        order: order_id(number),
        params,
    }))
}

fn task_report_command(number: u64, result: ProviderResult) -> Command {
    Command::ReportTask(PaymentTaskReport {
        reservation: reservation_id(number),
        attempt: 1,
        marks: Default::default(),
        last_seen_event: 0,
        result,
    })
}

fn provider_event_command(number: u64) -> Command {
    let event = parse_text(&format!("evt_{number:024}"));
    Command::ProviderEvent(ProviderEvent {
        event,
        reservation: reservation_id(number),
        intent: None,
        refund: None,
    })
}

fn refund_command(number: u64) -> Command {
    let id = RefundId::new(SHARD_ID, 0, splitmix64(number));
    Command::Refund(Refund {
        id,
        order: order_id(number),
        amount: None,
        restock: true,
        lines: Default::default(),
        extension: Default::default(),
    })
}

fn adjust_stock_command(fixture: &ShardFixture, number: u64) -> Command {
    let (id, product) =
        (AdjustmentId::new(SHARD_ID, 0, splitmix64(number)), fixture.product_id(number).clone());
    Command::AdjustStock(AdjustStock { id, product, delta: 1, reason: parse_text("counted") })
}
