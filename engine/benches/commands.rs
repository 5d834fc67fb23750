//! Measures the cost of applying each kind of command.
//!
//! A shard with 10^5 live holds (unpaid reservations) applies batches of 1,000 commands of one kind, with and
//! without idempotency keys. Each batch operates on the reservations left by the previous batch. The provider
//! payment sequence runs without keys only.

mod harness;

use engine::command::{AdjustStock, Cancel, Checkout, Confirm, Pay, ProviderEvent, Refund, Release};
use engine::saga::{PaymentParams, ProviderResult, TaskReport};
use engine::{AdjustmentId, Command, Outcome, PaymentMode, Proposal, RefundId};
use harness::shop::{fingerprint, order, price, reservation, scatter, text};
use harness::{BATCH, DAY, Options, ROUNDS, Report, SHARD, Shop, Timing};

/// The same allocator as the server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A kind of command, built from a reservation number.
struct CommandKind {
    name: &'static str,
    command: fn(&Shop, u64) -> Command,
    /// Whether the command is expected to be executed, rather than refused or replayed.
    succeeds: bool,
}

const fn succeeding(name: &'static str, command: fn(&Shop, u64) -> Command) -> CommandKind {
    CommandKind { name, command, succeeds: true }
}

/// The commands measured for a product whose payment the shop collects itself.
const EXTERNAL_PAYMENT: [CommandKind; 9] = [
    succeeding("reserve", |shop, number| shop.attempt(number, number)),
    succeeding("checkout", |_, number| {
        Command::Checkout(Checkout { reservation: reservation(number), buyer: None })
    }),
    succeeding("release", |_, number| {
        Command::Release(Release { reservation: reservation(number), buyer: None })
    }),
    succeeding("confirm", |_, number| confirm(number)),
    succeeding("refund", |_, number| refund(number)),
    CommandKind { name: "cancel, refused", command: |_, number| cancel(number), succeeds: false },
    succeeding("reserve to cancel", |shop, number| shop.attempt(BATCH + number, number)),
    succeeding("cancel", |_, number| cancel(BATCH + number)),
    succeeding("adjust stock", adjust),
];

/// The commands of a successful provider payment, in order.
const PROVIDER_PAYMENT: [CommandKind; 7] = [
    succeeding("reserve, provider mode", |shop, number| shop.attempt(number, number)),
    succeeding("pay", |_, number| pay(number)),
    succeeding("report started", |_, number| report(number, ProviderResult::Started)),
    succeeding("report created", |_, number| {
        report(number, ProviderResult::Created(text(&format!("pi_{number:024}"))))
    }),
    succeeding("report authorized", |_, number| {
        report(number, ProviderResult::Authorized { capture_before: None })
    }),
    succeeding("provider event", |_, number| provider_event(number)),
    succeeding("report captured", |_, number| report(number, ProviderResult::Captured)),
];

const NO_PAYMENT: [CommandKind; 1] =
    [succeeding("reserve, immediate order", |shop, number| shop.attempt(number, number))];

fn main() {
    let options = Options::from_args();
    let report = Report::new("commands", options);
    for with_keys in [false, true] {
        measure(&report, options, PaymentMode::External, &EXTERNAL_PAYMENT, with_keys);
        measure(&report, options, PaymentMode::None, &NO_PAYMENT, with_keys);
    }
    measure(&report, options, PaymentMode::Provider, &PROVIDER_PAYMENT, false);
}

fn measure(report: &Report, options: Options, payment: PaymentMode, kinds: &[CommandKind], with_keys: bool) {
    let live_holds = options.scaled(100_000);
    let mut shop = Shop::with(engine::limits::STOCK_MAX / 2, DAY, payment);
    shop.fill(live_holds, false);
    let mut timings = kinds.iter().map(|_| Vec::new()).collect::<Vec<_>>();
    for round in 0..ROUNDS as u64 {
        for (index, (kind, samples)) in (0_u64..).zip(kinds.iter().zip(&mut timings)) {
            let key_salt = with_keys.then_some(index << 32);
            samples.push(run(&mut shop, kind, live_holds + round * 2 * BATCH, key_salt));
        }
    }
    let key_label = if with_keys { "with keys" } else { "without keys" };
    for (kind, samples) in kinds.iter().zip(&timings) {
        report.median_per_item(&format!("{}, {key_label}", kind.name), samples, BATCH);
    }
}

/// Applies one batch of `kind`, starting at reservation `first`. `key_salt` keeps the idempotency keys of
/// different kinds distinct.
fn run(shop: &mut Shop, kind: &CommandKind, first: u64, key_salt: Option<u64>) -> Timing {
    shop.now.0 += 1;
    let proposals = (first..first + BATCH).map(|number| Proposal {
        key: key_salt.map(|key_salt| fingerprint(key_salt | number)),
        ..Proposal::new((kind.command)(shop, number))
    });
    let batch = shop.batch(proposals.collect());
    let timing = shop.apply(&batch);
    let is_done = |outcome: &Outcome| matches!(outcome, Outcome::Done(_));
    let unexpected = shop.outcomes.iter().find(|outcome| is_done(outcome) != kind.succeeds);
    assert!(unexpected.is_none(), "{}: {unexpected:?}", kind.name);
    timing
}

fn cancel(number: u64) -> Command {
    Command::Cancel(Cancel { reservation: reservation(number), buyer: None })
}

fn confirm(number: u64) -> Command {
    Command::Confirm(Confirm {
        reservation: reservation(number),
        buyer: None,
        order: order(number),
        payment: text(&format!("payment-{number:08}")),
        paid: price(100),
    })
}

fn pay(number: u64) -> Command {
    let params = PaymentParams {
        account: text("main"),
        options: Default::default(),
        method: text("pm_card_visa"),
        return_url: None,
    };
    Command::Pay(Box::new(Pay {
        reservation: reservation(number),
        buyer: None,
        order: order(number),
        params,
    }))
}

fn report(number: u64, result: ProviderResult) -> Command {
    Command::Report(TaskReport { reservation: reservation(number), attempt: 1, last_seen_event: 0, result })
}

fn provider_event(number: u64) -> Command {
    let event = text(&format!("evt_{number:024}"));
    Command::ProviderEvent(ProviderEvent {
        event,
        reservation: reservation(number),
        intent: None,
        refund: None,
    })
}

fn refund(number: u64) -> Command {
    let id = RefundId::new(SHARD, 0, scatter(number));
    Command::Refund(Refund { id, order: order(number), amount: None, restock: true })
}

fn adjust(shop: &Shop, number: u64) -> Command {
    let (id, product) = (AdjustmentId::new(SHARD, 0, scatter(number)), shop.product(number).clone());
    Command::AdjustStock(AdjustStock { id, product, delta: 1, reason: text("counted") })
}
