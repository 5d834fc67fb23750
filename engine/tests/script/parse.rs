//! Parses the commands and queries of a script.

use engine::command::{
    AbandonPayment, Acknowledge, ActivateRules, AdjustStock, Cancel, ChangeGroup, ChangeStatus, ChangeStock,
    Checkout, Confirm, GroupChange, InitShard, Pay, Purchase, PutProduct, Refund, Register, Release, Replay,
    Reserve, ReturnUnits, SaveProduct, StatusChange, StockChange,
};
use engine::lane::{LaneTerms, LaneUsage, SyncLane, Transfer};
use engine::saga::{PaymentOptions, PaymentParams};
use engine::{
    BuyerId, Command, Details, IdempotencyScope, LogTime, Metadata, OrderId, PaymentMode, ProductId,
    Proposal, Query, ReservationId, SaleTerms, Shard,
};

use super::archive::Archiver;
use super::words::Words;
use super::{access, edit, names, provider};
use crate::fixtures::{one_unit, sale_terms, text, usd};

/// A parsed command and its options.
pub(crate) struct Request {
    pub(crate) proposal: Proposal,
    /// The idempotency scope, if any. The fingerprint is computed when the command is sent.
    pub(crate) scope: Option<IdempotencyScope>,
    /// The batch's rules (state machine) version.
    pub(crate) rules: u16,
}

/// Parses a command with its idempotency key, deadline and rules version. A `put` lists only the changed
/// fields, so it starts from the product in `shard`, or from a new product that opens at `now`.
pub(crate) fn request(line: &str, shard: &Shard, now: LogTime, archiver: &mut Archiver) -> Request {
    let mut words = Words::new(line);
    let verb = words.next().unwrap_or_default();
    let command = match verb {
        "archive-orders" | "restore" | "rewrite" => archiver.command(verb, &mut words, shard),
        _ => command(verb, &mut words, shard, now),
    };
    while let Some(word) = words.next() {
        words.option(word);
    }
    let options = words.options;
    let route = format!("{verb} {}", line.split(' ').nth(1).unwrap_or_default());
    let principal = options.principal.unwrap_or_else(|| "operator".into());
    let proposal = Proposal { command, key: None, not_after: options.not_after.unwrap_or(LogTime::NEVER) };
    let scope = options.key.map(|key| IdempotencyScope { principal, route, key });
    Request { proposal, scope, rules: options.rules.unwrap_or(shard.rules_version()) }
}

fn command(verb: &str, words: &mut Words<'_>, shard: &Shard, now: LogTime) -> Command {
    match verb {
        "init" => Command::InitShard(InitShard { secret: [words.parse("a number"); 16] }),
        "activate" => Command::ActivateRules(ActivateRules { version: words.parse("a version") }),
        "put" => put(words, shard, now),
        "subscribe" => Command::Subscribe(words.parse("a consumer")),
        "unsubscribe" => Command::Unsubscribe(words.parse("a consumer")),
        "acknowledge" => Command::Acknowledge(acknowledge(words)),
        "replay" => {
            Command::Replay(Replay { consumer: words.parse("a consumer"), sequence: words.parse("a number") })
        }
        "erase" => Command::EraseBuyer(words.parse("a buyer")),
        "send" | "receive" | "settle" => transfer(verb, words),
        "report-lane" => {
            let (product, lane) = (words.parse("a product"), words.parse("a lane"));
            let [held, sold, version] = ["held", "sold", "version"].map(|name| {
                words.read(name, |word| (word == name).then_some(()));
                words.parse::<u64>("a number")
            });
            Command::ReportLanes(product, vec![LaneUsage { lane, held, sold, version }])
        }
        "pause" => Command::PauseProduct(words.parse("a product")),
        "resume" => Command::ResumeProduct(words.parse("a product")),
        "archive" => Command::ArchiveProduct(words.parse("a product")),
        "adjust" => Command::AdjustStock(adjust(words)),
        "status" => status(words),
        "group" => group(words),
        "stock" => stock(words),
        "reserve" => match reserve(words) {
            (reserve, None) => Command::Reserve(reserve),
            (reserve, Some(params)) => Command::Purchase(Box::new(Purchase { reserve, params })),
        },
        "pay" => Command::Pay(Box::new(pay(words))),
        "report" => Command::Report(provider::report(words)),
        "webhook" => Command::ProviderEvent(provider::provider_event(words)),
        "cancel" => {
            let (reservation, buyer) = reservation_and_buyer(words);
            Command::Cancel(Cancel { reservation, buyer })
        }
        "checkout" => {
            let (reservation, buyer) = reservation_and_buyer(words);
            Command::Checkout(Checkout { reservation, buyer })
        }
        "release" => {
            let (reservation, buyer) = reservation_and_buyer(words);
            Command::Release(Release { reservation, buyer })
        }
        "abandon" => {
            let (reservation, buyer) = reservation_and_buyer(words);
            Command::AbandonPayment(AbandonPayment { reservation, buyer })
        }
        "edit" => Command::EditReservation(Box::new(edit::edit(words))),
        "return" => Command::ReturnUnits(return_units(words)),
        "sync" => Command::SyncOrder(words.order()),
        "changed" => Command::PaymentChanged(Box::new(provider::payment_changed(words))),
        "set-register" => {
            let (version, text) = (words.parse("a version"), words.parse::<String>("a text"));
            let value = text.repeat(words.parse("a number of repetitions")).into_bytes();
            Command::SetRegister(Box::new(Register { version, value }))
        }
        "advance-cursor" => Command::AdvanceProviderCursor(words.parse("an account"), words.time()),
        "confirm" => Command::Confirm(confirm(words)),
        "refund" => Command::Refund(refund(words)),
        _ => Command::Access(Box::new(
            access::command(verb, words).unwrap_or_else(|| words.fail("a known step")),
        )),
    }
}

fn put(words: &mut Words<'_>, shard: &Shard, now: LogTime) -> Command {
    let product = words.parse::<ProductId>("a product");
    let defaults = SaleTerms { price: usd(10_000), opens_at: now, ..sale_terms(10, 1) };
    let mut terms = shard.product(&product).map_or(defaults, |view| view.terms);
    let (mut if_revision, mut lane, mut version, mut archived) = (None, None, 1, false);
    let (mut details, mut paused) = (None::<Details>, None);
    while let Some(word) = words.next() {
        match word {
            "name" => terms.name = words.parse("a name"),
            "stock" => terms.stock = words.parse("units"),
            "price" => terms.price = words.money(),
            "limit" => terms.max_per_buyer = words.parse("units"),
            "group-limit" => terms.max_per_buyer_in_group = Some(words.parse("units")),
            "hold" => terms.hold = words.duration(),
            "opens" => terms.opens_at = words.time(),
            "closes" => terms.closes_at = Some(words.time()),
            "free" => terms.payment = PaymentMode::None,
            "card" => terms.payment = PaymentMode::Provider,
            "outside" => terms.payment = PaymentMode::External,
            "lanes" => terms.lanes = words.parse("a number"),
            "lane" => lane = Some(words.parse("a number")),
            "version" => version = words.parse("a number"),
            "archived" => archived = true,
            "sku" => details.get_or_insert_default().sku = Some(words.parse("a SKU")),
            "metadata" => details.get_or_insert_default().metadata = metadata(words),
            "editable" => details.get_or_insert_default().buyer_can_edit = true,
            "needs-charges" => details.get_or_insert_default().require_charges = true,
            "waitlist" => details.get_or_insert_default().waitlist = true,
            "offer" => details.get_or_insert_default().offer = Some(words.duration()),
            "no-details" => details = Some(Details::default()),
            "paused" => paused = Some(words.parse("true or false")),
            "if-revision" => if_revision = Some(words.parse("a number")),
            _ => words.option(word),
        }
    }
    if let Some(lane) = lane {
        let (details, paused, revision) = (details.unwrap_or_default(), paused == Some(true), version);
        let source =
            LaneTerms { product, version, terms, details, revision, paused, archived, created_at: now };
        return Command::SyncLane(Box::new(SyncLane { lane, source }));
    }
    let put = PutProduct { product, terms, if_revision };
    if details.is_some() || paused.is_some() {
        let details = details.unwrap_or_default();
        return Command::SaveProduct(Box::new(SaveProduct { put, details, paused }));
    }
    Command::PutProduct(Box::new(put))
}

fn acknowledge(words: &mut Words<'_>) -> Acknowledge {
    let (consumer, sequence) = (words.parse("a consumer"), words.parse("a number"));
    let mut command = Acknowledge { consumer, sequence, replay_count: Default::default() };
    while let Some(word) = words.next() {
        match word {
            "replays" => command.replay_count.0 = words.parse("a number"),
            _ => words.option(word),
        }
    }
    command
}

fn adjust(words: &mut Words<'_>) -> AdjustStock {
    let product = words.parse("a product");
    let id = names::adjustment("a1").expect("a name");
    let mut adjust = AdjustStock { id, product, delta: 0, reason: text("counted again") };
    while let Some(word) = words.next() {
        match word {
            "by" => adjust.delta = words.parse("units"),
            "because" => adjust.reason = words.parse("a reason"),
            "as" => adjust.id = words.adjustment(),
            _ => words.option(word),
        }
    }
    adjust
}

/// Parses a reservation request, and its payment if it has one.
pub(crate) fn reserve(words: &mut Words<'_>) -> (Reserve, Option<PaymentParams>) {
    let product = words.parse::<ProductId>("a product");
    let reservation = names::reservation("r0").expect("a name");
    let mut reserve =
        Reserve { reservation, order: default_order(reservation), ..one_unit(0, &product, "nobody") };
    let mut params = None;
    while let Some(word) = words.next() {
        match word {
            "for" => reserve.buyer = words.parse("a buyer"),
            "quantity" => reserve.quantity = words.parse("units"),
            "reference" => reserve.reference = Some(words.parse("a reference")),
            "order" => reserve.order = words.order(),
            "metadata" => reserve.metadata.0 = metadata(words),
            "purchase" => reserve.order_immediately = true,
            "with" => params = Some(payment_params(words)),
            "as" => {
                reserve.reservation = words.reservation();
                reserve.order = default_order(reserve.reservation);
            }
            _ => match &mut params {
                Some(params) => payment_option(word, words, &mut params.options.0),
                None => words.option(word),
            },
        }
    }
    words.options.principal = Some(reserve.buyer.to_string());
    (reserve, params)
}

/// Returns the default order id for a reservation: `o7` for `r7`.
fn default_order(reservation: ReservationId) -> OrderId {
    names::order(&names::reservation_name(reservation).replace('r', "o")).expect("a name")
}

fn reservation_and_buyer(words: &mut Words<'_>) -> (ReservationId, Option<BuyerId>) {
    let reservation = words.reservation();
    let mut buyer = None;
    while let Some(word) = words.next() {
        match word {
            "by" => buyer = Some(words.parse("a buyer")),
            _ => words.option(word),
        }
    }
    words.options.principal = buyer.as_ref().map(ToString::to_string);
    (reservation, buyer)
}

fn confirm(words: &mut Words<'_>) -> Confirm {
    let reservation = words.reservation();
    let mut confirm = Confirm {
        reservation,
        buyer: None,
        order: default_order(reservation),
        payment: text("pay-1"),
        paid: usd(0),
    };
    while let Some(word) = words.next() {
        match word {
            "by" => confirm.buyer = Some(words.parse("a buyer")),
            "order" => confirm.order = words.order(),
            "payment" => confirm.payment = words.parse("a payment"),
            "paid" => confirm.paid = words.money(),
            _ => words.option(word),
        }
    }
    confirm
}

fn pay(words: &mut Words<'_>) -> Pay {
    let reservation = words.reservation();
    let mut order = default_order(reservation);
    let (mut buyer, mut params) = (None::<BuyerId>, payment_params(&mut Words::new("visa")));
    while let Some(word) = words.next() {
        match word {
            "by" => buyer = Some(words.parse("a buyer")),
            "order" => order = words.order(),
            "with" => params = payment_params(words),
            "at" => params.account = words.parse("an account"),
            "back-to" => params.return_url = Some(words.parse("a URL")),
            _ => payment_option(word, words, &mut params.options.0),
        }
    }
    words.options.principal = buyer.as_ref().map(ToString::to_string);
    Pay { reservation, buyer, order, params }
}

fn payment_params(words: &mut Words<'_>) -> PaymentParams {
    crate::fixtures::payment_params("main", words.parse::<String>("a card").as_str())
}

fn payment_option(word: &str, words: &mut Words<'_>, options: &mut PaymentOptions) {
    match word {
        "expecting" => options.expected_amount = Some(words.amount()),
        "token" => options.is_confirmation_token = true,
        "customer" => options.customer = Some(words.parse("a customer")),
        "receipt" => options.receipt_email = Some(words.parse("an email address")),
        _ => words.option(word),
    }
}

fn return_units(words: &mut Words<'_>) -> ReturnUnits {
    let id = names::unit_return("t1").expect("a name");
    let mut command = ReturnUnits { id, order: words.order(), quantity: 1 };
    while let Some(word) = words.next() {
        match word {
            "quantity" => command.quantity = words.parse("units"),
            "as" => command.id = words.read("a name like t1", names::unit_return),
            _ => words.option(word),
        }
    }
    command
}

fn refund(words: &mut Words<'_>) -> Refund {
    let order = words.order();
    let mut refund = Refund { id: names::refund("f1").expect("a name"), order, amount: None, restock: false };
    while let Some(word) = words.next() {
        match word {
            "amount" => refund.amount = Some(words.amount()),
            "restock" => refund.restock = true,
            "as" => refund.id = words.refund(),
            _ => words.option(word),
        }
    }
    refund
}

pub(crate) fn query(words: &mut Words<'_>) -> Query {
    let name = words.next().unwrap_or_else(|| words.fail("an object to show"));
    let mut buyer = || (words.next() == Some("for")).then(|| words.parse("a buyer"));
    if let Some(id) = names::reservation(name) {
        Query::Reservation(id, buyer())
    } else if let Some(id) = names::order(name) {
        Query::Order(id, buyer())
    } else if let Some(id) = names::refund(name) {
        Query::Refund(id)
    } else {
        Query::Product(name.parse().unwrap_or_else(|_| words.fail("a reservation, order, refund or product")))
    }
}

/// Parses a `send`, `receive` or `settle` step of a stock transfer between lanes (the shares of a product's
/// stock on different shards).
fn transfer(verb: &str, words: &mut Words<'_>) -> Command {
    let product = words.parse("a product");
    let mut transfer = Transfer { product, from: 0, to: 0, number: 1, units: 1 };
    while let Some(word) = words.next() {
        match word {
            "units" => transfer.units = words.parse("units"),
            "from" => transfer.from = words.parse("a lane"),
            "to" => transfer.to = words.parse("a lane"),
            "number" => transfer.number = words.parse("a number"),
            _ => words.option(word),
        }
    }
    match verb {
        "send" => Command::SendUnits(transfer),
        "receive" => Command::ReceiveUnits(transfer),
        _ => Command::SettleUnits(transfer),
    }
}

/// Parses `key=value`, or `50*key=value` for the keys `key1` to `key50`.
pub(crate) fn metadata(words: &mut Words<'_>) -> Metadata {
    words.read("key=value", |word| {
        let (key, value) = word.split_once('=')?;
        let keys = match key.split_once('*') {
            Some((count, key)) => {
                (1..=count.parse::<u8>().ok()?).map(|number| format!("{key}{number}")).collect()
            }
            None => vec![key.to_owned()],
        };
        Metadata::new(keys.into_iter().map(|key| (key, value.to_owned())).collect()).ok()
    })
}

fn status(words: &mut Words<'_>) -> Command {
    let product = words.parse("a product");
    let change = match (words.next(), words.next()) {
        (Some("pause"), Some("if-revision")) => StatusChange::Pause,
        (Some("resume"), Some("if-revision")) => StatusChange::Resume,
        (Some("archive"), Some("if-revision")) => StatusChange::Archive,
        _ => words.fail("pause, resume or archive, then if-revision"),
    };
    Command::ChangeStatus(ChangeStatus { product, change, if_revision: words.parse("a number") })
}

fn group(words: &mut Words<'_>) -> Command {
    let (group, mut change) = (words.parse("a group"), GroupChange::default());
    while let Some(word) = words.next() {
        match word {
            "pause" | "resume" => change.paused = Some(word == "pause"),
            "opens" => change.opens_at = Some(words.time()),
            "closes" => change.closes_at = Some(Some(words.time())),
            "never-closes" => change.closes_at = Some(None),
            _ => words.option(word),
        }
    }
    Command::ChangeGroup(ChangeGroup { group, change })
}

fn stock(words: &mut Words<'_>) -> Command {
    let mut command = ChangeStock {
        id: names::adjustment("a1").expect("a name"),
        product: words.parse("a product"),
        change: StockChange::Delta(0),
        reason: text("sync"),
        expected_sold: None,
        if_revision: None,
    };
    while let Some(word) = words.next() {
        match word {
            "by" => command.change = StockChange::Delta(words.parse("units")),
            "total" => command.change = StockChange::Total(words.parse("units")),
            "on-hand" => command.change = StockChange::OnHand(words.parse("units")),
            "if-sold" => command.expected_sold = Some(words.parse("units")),
            "if-revision" => command.if_revision = Some(words.parse("a number")),
            "as" => command.id = words.adjustment(),
            _ => words.option(word),
        }
    }
    Command::ChangeStock(Box::new(command))
}
