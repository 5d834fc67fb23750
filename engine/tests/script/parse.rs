//! Parses script lines into steps.

use engine::command::{
    Acknowledge, ActivateRules, AdjustStock, Cancel, Checkout, Confirm, InitShard, Pay, Purchase, PutLane,
    PutProduct, Refund, Release, Reserve, SaveProduct,
};
use engine::saga::PaymentParams;
use engine::{Command, Details, IdempotencyScope, LogTime, PaymentMode, ProductId, Proposal, Query};

use super::step::{Request, Step};
use super::words::Words;
use super::world::World;
use super::{catalog, lanes, names, provider};

/// Parses one step. `world` supplies the current product descriptions, because a `put` lists only the changed
/// fields.
pub(crate) fn step(line: &str, world: &mut World) -> Step {
    let mut words = Words::new(line);
    match words.next().unwrap_or_default() {
        "at" => Step::At(words.time()),
        "after" => Step::After(words.duration()),
        "unfounded" => Step::Uninitialized,
        "tick" => Step::Tick,
        "together" => Step::StartBatch,
        "show" => Step::Show(query(&mut words)),
        "consider" => {
            let mut params = None;
            let reserve = reserve(&mut words, &mut Options::default(), &mut params);
            Step::CheckAttempt(reserve, params.is_some())
        }
        "refunds" => {
            let (order, limit) = (words.read("a name like o1", names::order), words.parse("a page size"));
            Step::Show(Query::Refunds { order, limit, after: words.next().and_then(names::refund) })
        }
        "deadline" => Step::Deadline,
        "cap" => Step::Cap(words.parse("a number")),
        "audit" => Step::Audit(words.parse("a product")),
        "tasks" => Step::Tasks,
        "alarms" => Step::Alarms,
        "outbox" => Step::Outbox(words.parse("a consumer")),
        "lane" => Step::Lane(words.parse("a product")),
        "transfers" => Step::Transfers,
        "takings" => Step::PaymentTotals(words.parse("a product")),
        "payments" => Step::Payments(words.parse("a product")),
        "snapshot" => Step::Reload,
        _ => Step::Propose(request(line, world)),
    }
}

/// Parses a command with its idempotency key, deadline and rules version.
pub(crate) fn request(line: &str, world: &mut World) -> Request {
    let mut words = Words::new(line);
    let mut options = Options::default();
    let verb = words.next().unwrap_or_default();
    let command = command(verb, &mut words, &mut options, world);
    options.parse_rest(&mut words);
    let route = format!("{verb} {}", line.split(' ').nth(1).unwrap_or_default());
    let principal = options.principal.unwrap_or_else(|| "operator".into());
    let proposal = Proposal { command, key: None, not_after: options.not_after.unwrap_or(LogTime::NEVER) };
    let scope = options.key.map(|key| IdempotencyScope { principal, route, key });
    Request { proposal, scope, rules: options.rules.unwrap_or(world.rules()) }
}

/// The options that can follow any command.
#[derive(Default)]
struct Options {
    principal: Option<String>,
    key: Option<String>,
    not_after: Option<LogTime>,
    rules: Option<u16>,
}

impl Options {
    fn parse_option(&mut self, word: &str, words: &mut Words<'_>) {
        match word {
            "key" => self.key = Some(words.parse("a key")),
            "until" => self.not_after = Some(words.time()),
            "rules" => self.rules = Some(words.parse("a version")),
            _ => words.fail(&format!("a known option instead of '{word}'")),
        }
    }

    fn parse_rest(&mut self, words: &mut Words<'_>) {
        while let Some(word) = words.next() {
            self.parse_option(word, words);
        }
    }
}

fn command(verb: &str, words: &mut Words<'_>, options: &mut Options, world: &mut World) -> Command {
    match verb {
        "found" => Command::InitShard(InitShard { secret: [words.parse("a number"); 16] }),
        "activate" => Command::ActivateRules(ActivateRules { version: words.parse("a version") }),
        "put" => put(words, options, world),
        "subscribe" => Command::Subscribe(words.parse("a consumer")),
        "unsubscribe" => Command::Unsubscribe(words.parse("a consumer")),
        "acknowledge" => Command::Acknowledge(Acknowledge {
            consumer: words.parse("a consumer"),
            sequence: words.parse("a number"),
        }),
        "send" | "receive" | "settle" => {
            lanes::transfer(verb, words, |word, words| options.parse_option(word, words))
        }
        "pause" => Command::PauseProduct(words.parse("a product")),
        "resume" => Command::ResumeProduct(words.parse("a product")),
        "archive" => Command::ArchiveProduct(words.parse("a product")),
        "adjust" => Command::AdjustStock(adjust(words, options)),
        "status" => catalog::status(words),
        "group" => catalog::group(words, |word, words| options.parse_option(word, words)),
        "stock" => catalog::stock(words, |word, words| options.parse_option(word, words)),
        "reserve" => {
            let mut params = None;
            let reserve = reserve(words, options, &mut params);
            match params {
                None => Command::Reserve(reserve),
                Some(params) => Command::Purchase(Box::new(Purchase { reserve, params })),
            }
        }
        "pay" => Command::Pay(Box::new(pay(words, options))),
        "report" => Command::Report(provider::report(words, |word, words| options.parse_option(word, words))),
        "notice" => Command::ProviderEvent(provider::provider_event(words, |word, words| {
            options.parse_option(word, words)
        })),
        "cancel" => {
            let (reservation, buyer) = reservation_and_buyer(words, options);
            Command::Cancel(Cancel { reservation, buyer })
        }
        "checkout" => {
            let (reservation, buyer) = reservation_and_buyer(words, options);
            Command::Checkout(Checkout { reservation, buyer })
        }
        "release" => {
            let (reservation, buyer) = reservation_and_buyer(words, options);
            Command::Release(Release { reservation, buyer })
        }
        "confirm" => Command::Confirm(confirm(words, options)),
        "refund" => Command::Refund(refund(words, options)),
        _ => words.fail("a known step"),
    }
}

fn put(words: &mut Words<'_>, options: &mut Options, world: &mut World) -> Command {
    let product = words.parse::<ProductId>("a product");
    let mut description = world.description(&product);
    let (mut if_revision, mut lane) = (None, None);
    let (mut details, mut paused) = (None::<Details>, None);
    while let Some(word) = words.next() {
        match word {
            "name" => description.name = words.parse("a name"),
            "stock" => description.stock = words.parse("units"),
            "price" => description.price = words.money(),
            "limit" => description.max_per_buyer = words.parse("units"),
            "group-limit" => description.max_per_buyer_in_group = Some(words.parse("units")),
            "hold" => description.hold = words.duration(),
            "opens" => description.opens_at = words.time(),
            "closes" => description.closes_at = Some(words.time()),
            "free" => description.payment = PaymentMode::None,
            "card" => description.payment = PaymentMode::Provider,
            "outside" => description.payment = PaymentMode::External,
            "lanes" => description.lanes = words.parse("a number"),
            "lane" => lane = Some(words.parse("a number")),
            "sku" => details.get_or_insert_default().sku = Some(words.parse("a SKU")),
            "metadata" => details.get_or_insert_default().metadata = catalog::metadata(words),
            "no-details" => details = Some(Details::default()),
            "paused" => paused = Some(words.parse("true or false")),
            "if-revision" => if_revision = Some(words.parse("a number")),
            _ => options.parse_option(word, words),
        }
    }
    let put = PutProduct { product, description, if_revision };
    if details.is_some() || paused.is_some() {
        return Command::SaveProduct(Box::new(SaveProduct {
            put,
            details: details.unwrap_or_default(),
            paused,
        }));
    }
    match lane {
        None => Command::PutProduct(Box::new(put)),
        Some(lane) => Command::PutLane(Box::new(PutLane { put, lane })),
    }
}

fn adjust(words: &mut Words<'_>, options: &mut Options) -> AdjustStock {
    let product = words.parse("a product");
    let mut adjust = AdjustStock {
        id: names::adjustment("a1").expect("a name"),
        product,
        delta: 0,
        reason: "counted again".parse().expect("a reason"),
    };
    while let Some(word) = words.next() {
        match word {
            "by" => adjust.delta = words.parse("units"),
            "because" => adjust.reason = words.parse("a reason"),
            "as" => adjust.id = words.read("a name like a1", names::adjustment),
            _ => options.parse_option(word, words),
        }
    }
    adjust
}

/// Parses a reservation attempt. The order of `r7` defaults to `o7`.
fn reserve(words: &mut Words<'_>, options: &mut Options, params: &mut Option<PaymentParams>) -> Reserve {
    let product = words.parse("a product");
    let mut reserve = Reserve {
        reservation: names::reservation("r0").expect("a name"),
        order: names::order("o0").expect("a name"),
        product,
        buyer: "nobody".parse().expect("a buyer"),
        quantity: 1,
        metadata: Default::default(),
        reference: None,
        purchase: false,
    };
    while let Some(word) = words.next() {
        match word {
            "for" => reserve.buyer = words.parse("a buyer"),
            "quantity" => reserve.quantity = words.parse("units"),
            "reference" => reserve.reference = Some(words.parse("a reference")),
            "order" => reserve.order = words.read("a name like o1", names::order),
            "metadata" => reserve.metadata.0 = catalog::metadata(words),
            "purchase" => reserve.purchase = true,
            "with" => *params = Some(self::payment_params(words)),
            "as" => {
                reserve.reservation = words.read("a name like r1", names::reservation);
                let name = names::reservation_name(reserve.reservation).replace('r', "o");
                reserve.order = names::order(&name).expect("a name");
            }
            _ => options.parse_option(word, words),
        }
    }
    options.principal = Some(reserve.buyer.to_string());
    reserve
}

fn reservation_and_buyer(
    words: &mut Words<'_>,
    options: &mut Options,
) -> (engine::ReservationId, Option<engine::BuyerId>) {
    let reservation = words.read("a name like r1", names::reservation);
    let mut buyer = None;
    while let Some(word) = words.next() {
        match word {
            "by" => buyer = Some(words.parse("a buyer")),
            _ => options.parse_option(word, words),
        }
    }
    options.principal = buyer.as_ref().map(ToString::to_string);
    (reservation, buyer)
}

/// Parses a confirmation. The order of `r7` defaults to `o7`.
fn confirm(words: &mut Words<'_>, options: &mut Options) -> Confirm {
    let reservation = words.read("a name like r1", names::reservation);
    let name = names::reservation_name(reservation).replace('r', "o");
    let mut confirm = Confirm {
        reservation,
        buyer: None,
        order: names::order(&name).expect("a name"),
        payment: "pay-1".parse().expect("a payment"),
        paid: Words::new("0 usd").money(),
    };
    while let Some(word) = words.next() {
        match word {
            "by" => confirm.buyer = Some(words.parse("a buyer")),
            "order" => confirm.order = words.read("a name like o1", names::order),
            "payment" => confirm.payment = words.parse("a payment"),
            "paid" => confirm.paid = words.money(),
            _ => options.parse_option(word, words),
        }
    }
    confirm
}

/// Parses a payment. The order of `r7` defaults to `o7`.
fn pay(words: &mut Words<'_>, options: &mut Options) -> Pay {
    let reservation = words.read("a name like r1", names::reservation);
    let name = names::reservation_name(reservation).replace('r', "o");
    let mut order = names::order(&name).expect("a name");
    let (mut buyer, mut params) = (None::<engine::BuyerId>, self::payment_params(&mut Words::new("visa")));
    while let Some(word) = words.next() {
        match word {
            "by" => buyer = Some(words.parse("a buyer")),
            "order" => order = words.read("a name like o1", names::order),
            "with" => params = self::payment_params(words),
            "at" => params.account = words.parse("an account"),
            "back-to" => params.return_url = Some(words.parse("a URL")),
            _ => options.parse_option(word, words),
        }
    }
    options.principal = buyer.as_ref().map(ToString::to_string);
    Pay { reservation, buyer, order, params }
}

fn payment_params(words: &mut Words<'_>) -> PaymentParams {
    PaymentParams {
        account: "main".parse().expect("an account"),
        method: words.parse("a card"),
        return_url: None,
    }
}

fn refund(words: &mut Words<'_>, options: &mut Options) -> Refund {
    let order = words.read("a name like o1", names::order);
    let mut refund = Refund { id: names::refund("f1").expect("a name"), order, amount: None, restock: false };
    while let Some(word) = words.next() {
        match word {
            "amount" => refund.amount = Some(words.amount()),
            "restock" => refund.restock = true,
            "as" => refund.id = words.read("a name like f1", names::refund),
            _ => options.parse_option(word, words),
        }
    }
    refund
}

fn query(words: &mut Words<'_>) -> Query {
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
