//! Parses the lines of a text test script into commands and queries for a shard.

use engine::InheritedTerms;
use engine::command::{
    AbandonCheckout, AbandonPayment, AcknowledgeEvents, AdjustStock, Cancel, CasRegister, ChangeGroup,
    ChangeStatus, ChangeStock, Checkout, Confirm, GroupChange, InitShard, Pay, Purchase, PutProduct,
    RecordLoss, Refund, RefundLines, ReplayEvents, Reserve, ReturnUnits, SaveProduct, StatusChange,
    StockChange, UpgradeStateMachine,
};
use engine::lane::{LaneTransfer, LaneUsage, SharedProductState, SyncLane};
use engine::operator::RecordedCommand;
use engine::saga::{PaymentOptions, PaymentParams};
use engine::sale::{DrawClosing, PriceChange};
use engine::{
    BuyerId, Command, Metadata, OmittedIfDefault, OrderId, PaymentMode, ProductDetails, ProductId, Proposal,
    Query, ReservationId, SaleTerms, ScopedIdempotencyKey, Shard, UnixMillis,
};

use super::archive::ArchiveStepRunner;
use super::tokenizer::Tokenizer;
use super::{access, after_sale, carts, id_names, payment_provider, reservation_edit, sale, storefront};
use crate::fixtures::{parse_valid, reserve_one_unit, sale_terms, usd};

/// A parsed command and its options.
pub(crate) struct ParsedCommand {
    pub(crate) proposal: Proposal,
    /// The idempotency key with its sender and route, if the line has a key. The script runner derives
    /// `proposal.key_fingerprint` from it.
    pub(crate) scoped_key: Option<ScopedIdempotencyKey>,
    /// The state machine version under which the command is applied.
    pub(crate) state_machine_version: u16,
}

/// Parses a command with its idempotency key, deadline and state machine version. A `put` line lists only the
/// product fields that change. The other fields come from the product in `shard`, or from a default product
/// whose sale opens at `now`.
pub(crate) fn parse_command_line(
    line: &str,
    shard: &Shard,
    now: UnixMillis,
    archiver: &mut ArchiveStepRunner,
) -> ParsedCommand {
    let mut words = Tokenizer::new(line);
    let verb = words.next_word().unwrap_or_default();
    let command = match verb {
        "archive-orders" | "restore" | "rewrite" => archiver.parse_command(verb, &mut words, shard),
        _ => after_sale::parse_command(verb, &mut words)
            .or_else(|| storefront::parse_command(verb, &mut words))
            .unwrap_or_else(|| parse_command(verb, &mut words, shard, now)),
    };
    while let Some(word) = words.next_word() {
        words.parse_option(word);
    }
    let options = words.options;
    let object = line.split(' ').nth(1).unwrap_or_default();
    let command = match options.activity.map(|activity| after_sale::describe_step(activity, verb, object)) {
        Some(activity) => Command::Recorded(Box::new(RecordedCommand { activity, command })),
        None => command,
    };
    let route = format!("{verb} {object}");
    let principal = options.principal.unwrap_or_else(|| "operator".into());
    let proposal =
        Proposal { command, key_fingerprint: None, not_after: options.deadline.unwrap_or(UnixMillis::NEVER) };
    let scoped_key = options.idempotency_key.map(|key| ScopedIdempotencyKey { principal, route, key });
    ParsedCommand {
        proposal,
        scoped_key,
        state_machine_version: options.state_machine_version.unwrap_or(shard.state_machine_version()),
    }
}

fn parse_command(verb: &str, words: &mut Tokenizer<'_>, shard: &Shard, now: UnixMillis) -> Command {
    match verb {
        "init" => Command::InitShard(InitShard { secret: [words.parse("a number"); 16] }),
        "activate" => Command::UpgradeStateMachine(UpgradeStateMachine { version: words.parse("a version") }),
        "put" => parse_put_product(words, shard, now),
        "subscribe" => Command::Subscribe(words.parse("a consumer")),
        "unsubscribe" => Command::Unsubscribe(words.parse("a consumer")),
        "acknowledge" => Command::AcknowledgeEvents(parse_acknowledge_events(words)),
        "replay" => Command::ReplayEvents(ReplayEvents {
            consumer: words.parse("a consumer"),
            sequence: words.parse("a number"),
        }),
        "erase" => Command::EraseBuyer(words.parse("a buyer")),
        "send" | "receive" | "settle" => parse_lane_transfer(verb, words),
        "report-lane" => {
            let (product, lane) = (words.parse("a product"), words.parse("a lane"));
            let [held, sold, stock_version] = ["held", "sold", "version"].map(|name| {
                words.parse_with(name, |word| (word == name).then_some(()));
                words.parse::<u64>("a number")
            });
            Command::ReportLanes(product, vec![LaneUsage { lane, held, sold, stock_version }])
        }
        "resume-shard" => Command::ResumeShard,
        "record-loss" => Command::RecordLoss(RecordLoss {
            id: words.parse("an id"),
            intact_through: words.parse("a number"),
        }),
        "pause" => Command::PauseProduct(words.parse("a product")),
        "resume" => Command::ResumeProduct(words.parse("a product")),
        "archive" => Command::ArchiveProduct(words.parse("a product")),
        "adjust" => Command::AdjustStock(parse_adjust_stock(words)),
        "status" => parse_change_status(words),
        "group" => parse_change_product_group(words),
        "stock" => parse_change_stock(words),
        "reserve" => match parse_reserve(words) {
            (reserve, None) => Command::Reserve(reserve),
            (reserve, Some(params)) => Command::Purchase(Box::new(Purchase { reserve, params })),
        },
        "pay" => Command::Pay(Box::new(parse_pay(words))),
        "report" => Command::ReportTask(payment_provider::parse_task_report(words)),
        "webhook" => Command::ProviderEvent(payment_provider::parse_provider_event(words)),
        "cancel" => {
            let (reservation, buyer) = parse_reservation_and_buyer(words);
            Command::Cancel(Cancel { reservation, buyer })
        }
        "checkout" => {
            let (reservation, buyer) = parse_reservation_and_buyer(words);
            Command::Checkout(Checkout { reservation, buyer })
        }
        "release" => {
            let (reservation, buyer) = parse_reservation_and_buyer(words);
            Command::AbandonCheckout(AbandonCheckout { reservation, buyer })
        }
        "abandon" => {
            let (reservation, buyer) = parse_reservation_and_buyer(words);
            Command::AbandonPayment(AbandonPayment { reservation, buyer })
        }
        "edit" => Command::EditReservation(Box::new(reservation_edit::parse_reservation_edit(words))),
        "return" => Command::ReturnUnits(parse_return_units(words)),
        "sync" => Command::SyncOrder(words.parse_order_id()),
        "changed" => Command::PaymentChanged(Box::new(payment_provider::parse_payment_changed(words))),
        "set-register" => {
            let (version, text) = (words.parse("a version"), words.parse::<String>("a text"));
            let value = text.repeat(words.parse("a number of repetitions")).into_bytes();
            Command::SetCasRegister(Box::new(CasRegister { version, value }))
        }
        "advance-cursor" => Command::AdvanceProviderCursor(words.parse("an account"), words.parse_time()),
        "confirm" => Command::Confirm(parse_confirm(words)),
        "refund" => Command::Refund(parse_refund(words)),
        "sale" => sale::parse_settings(words, shard),
        "create-sale" => sale::parse_new_sale(words, |step| {
            let mut words = Tokenizer::new(step);
            parse_command(words.next_word().unwrap_or_default(), &mut words, shard, now)
        }),
        "quota" => carts::parse_quota(words),
        "codes" => carts::parse_codes(words),
        "withdraw" => {
            let (order, mut buyer) = (words.parse_order_id(), None);
            while let Some(word) = words.next_word() {
                match word {
                    "by" => buyer = Some(words.parse("a buyer")),
                    _ => words.parse_option(word),
                }
            }
            Command::RequestWithdrawal(order, buyer)
        }
        "sign-in" => Command::SignIn(Box::new(sale::parse_sign_in(words))),
        _ => Command::Access(Box::new(
            access::parse_command(verb, words).unwrap_or_else(|| words.panic_expected("a known step")),
        )),
    }
}

fn parse_put_product(words: &mut Tokenizer<'_>, shard: &Shard, now: UnixMillis) -> Command {
    let product = words.parse::<ProductId>("a product");
    let defaults = SaleTerms { price: usd(10_000), opens_at: now, ..sale_terms(10, 1) };
    let mut terms = shard.product(&product).map_or(defaults, |view| view.terms);
    let (mut if_revision, mut lane, mut sync_version, mut archived) = (None, None, 1, false);
    let (mut details, mut paused, mut round) = (None::<ProductDetails>, None, 0);
    let mut inherited = InheritedTerms::default();
    while let Some(word) = words.next_word() {
        match word {
            "no-time" => (terms.opens_at, inherited.opens_at) = (UnixMillis::default(), true),
            "no-limit" => inherited.max_per_buyer = true,
            "no-group-limit" => inherited.max_per_buyer_in_group = true,
            "opens-now" => terms.opens_at = UnixMillis::default(),
            "draft" => details.get_or_insert_default().extension.is_draft = true,
            "name" => terms.name = words.parse("a name"),
            "stock" => terms.stock = words.parse("units"),
            "price" => terms.price = words.parse_money(),
            "limit" => terms.max_per_buyer = words.parse("units"),
            "group-limit" => terms.max_per_buyer_in_group = Some(words.parse("units")),
            "hold" => terms.hold_duration = words.parse_duration(),
            "opens" => terms.opens_at = words.parse_time(),
            "closes" => terms.closes_at = Some(words.parse_time()),
            "free" => terms.payment_mode = PaymentMode::None,
            "card" => terms.payment_mode = PaymentMode::Provider,
            "outside" => terms.payment_mode = PaymentMode::External,
            "lanes" => terms.lane_count = words.parse("a number"),
            "lane" => lane = Some(words.parse("a number")),
            "version" => sync_version = words.parse("a number"),
            "archived" => archived = true,
            "cancelled" => round = words.parse("a round"),
            "sku" => details.get_or_insert_default().sku = Some(words.parse("a SKU")),
            "metadata" => details.get_or_insert_default().metadata = parse_metadata(words),
            "position" => details.get_or_insert_default().position.0 = Some(words.parse("a number")),
            "total-min" => details.get_or_insert_default().total_min.0 = Some(words.parse_money()),
            "editable" => details.get_or_insert_default().buyer_can_edit = true,
            "needs-charges" => details.get_or_insert_default().require_charges = true,
            "waitlist" => details.get_or_insert_default().has_waitlist = true,
            "hidden" => details.get_or_insert_default().requires_code.0 = true,
            "article" => details.get_or_insert_default().article.0 = Some(words.parse("a title")),
            "offer" => details.get_or_insert_default().offer_duration = Some(words.parse_duration()),
            "no-details" => details = Some(ProductDetails::default()),
            "paused" => paused = Some(words.parse("true or false")),
            "if-revision" => if_revision = Some(words.parse("a number")),
            _ => words.parse_option(word),
        }
    }
    if let Some(lane) = lane {
        let (details, paused, revision) = (details.unwrap_or_default(), paused == Some(true), sync_version);
        let shared_state = SharedProductState {
            product,
            sync_version,
            terms,
            details,
            revision,
            paused,
            archived,
            cancellation_round: OmittedIfDefault(round),
            created_at: now,
        };
        return Command::SyncLane(Box::new(SyncLane { lane, shared_state }));
    }
    let put = PutProduct { product, terms, if_revision };
    if details.is_some() || paused.is_some() || inherited != InheritedTerms::default() {
        let details = details.unwrap_or_default();
        return Command::SaveProduct(Box::new(SaveProduct { put, details, inherited, paused }));
    }
    Command::PutProduct(Box::new(put))
}

fn parse_acknowledge_events(words: &mut Tokenizer<'_>) -> AcknowledgeEvents {
    let (consumer, sequence) = (words.parse("a consumer"), words.parse("a number"));
    let mut command = AcknowledgeEvents { consumer, sequence, replay_count: Default::default() };
    while let Some(word) = words.next_word() {
        match word {
            "replays" => command.replay_count.0 = words.parse("a number"),
            _ => words.parse_option(word),
        }
    }
    command
}

fn parse_adjust_stock(words: &mut Tokenizer<'_>) -> AdjustStock {
    let product = words.parse("a product");
    let id = id_names::parse_adjustment_id("a1").expect("a name");
    let mut adjust = AdjustStock { id, product, delta: 0, reason: parse_valid("counted again") };
    while let Some(word) = words.next_word() {
        match word {
            "by" => adjust.delta = words.parse("units"),
            "because" => adjust.reason = words.parse("a reason"),
            "as" => adjust.id = words.parse_adjustment_id(),
            _ => words.parse_option(word),
        }
    }
    adjust
}

/// Parses a reservation request, and its payment if it has one.
pub(crate) fn parse_reserve(words: &mut Tokenizer<'_>) -> (Reserve, Option<PaymentParams>) {
    let product = words.parse::<ProductId>("a product");
    let reservation = id_names::parse_reservation_id("r0").expect("a name");
    let mut reserve = Reserve {
        reservation,
        order: default_order_id(reservation),
        ..reserve_one_unit(0, &product, "nobody")
    };
    let mut params = None;
    while let Some(word) = words.next_word() {
        match word {
            "for" => reserve.buyer = words.parse("a buyer"),
            "quantity" => reserve.quantity = words.parse("units"),
            "reference" => reserve.reference = Some(words.parse("a reference")),
            "order" => reserve.order = words.parse_order_id(),
            "metadata" => reserve.metadata.0 = parse_metadata(words),
            "code" => reserve.extras.0.get_or_insert_default().code = Some(carts::parse_hash(words)),
            "trusted-email" => reserve.extras.0.get_or_insert_default().is_email_trusted.0 = true,
            "cart" | "and" => {
                let lines = reserve.extras.0.get_or_insert_default().more_lines.get_or_insert_default();
                if word == "and" {
                    let quantity = words.parse("units");
                    lines.push((words.parse("a product"), quantity));
                }
            }
            "purchase" => reserve.order_immediately = true,
            "with" => params = Some(parse_payment_params(words)),
            "as" => {
                reserve.reservation = words.parse_reservation_id();
                reserve.order = default_order_id(reserve.reservation);
            }
            _ => match &mut params {
                Some(params) => parse_payment_option(word, words, &mut params.options.0),
                None => words.parse_option(word),
            },
        }
    }
    words.options.principal = Some(reserve.buyer.to_string());
    (reserve, params)
}

/// Returns the default order id for a reservation. Scripts name reservation 7 `r7`, and its order `o7`.
fn default_order_id(reservation: ReservationId) -> OrderId {
    id_names::parse_order_id(&id_names::reservation_name(reservation).replace('r', "o")).expect("a name")
}

fn parse_reservation_and_buyer(words: &mut Tokenizer<'_>) -> (ReservationId, Option<BuyerId>) {
    let reservation = words.parse_reservation_id();
    let mut buyer = None;
    while let Some(word) = words.next_word() {
        match word {
            "by" => buyer = Some(words.parse("a buyer")),
            _ => words.parse_option(word),
        }
    }
    words.options.principal = buyer.as_ref().map(ToString::to_string);
    (reservation, buyer)
}

fn parse_confirm(words: &mut Tokenizer<'_>) -> Confirm {
    let reservation = words.parse_reservation_id();
    let mut confirm = Confirm {
        reservation,
        buyer: None,
        order: default_order_id(reservation),
        payment: parse_valid("pay-1"),
        paid: usd(0),
        options: Default::default(),
    };
    while let Some(word) = words.next_word() {
        match word {
            "by" => confirm.buyer = Some(words.parse("a buyer")),
            "order" => confirm.order = words.parse_order_id(),
            "payment" => confirm.payment = words.parse("a payment"),
            "paid" => confirm.paid = words.parse_money(),
            "charge" => {
                let charges = confirm.options.0.get_or_insert_default().charges.get_or_insert_default();
                charges.push(reservation_edit::parse_charge_line(words));
            }
            "included-tax" => {
                confirm.options.0.get_or_insert_default().included_tax = Some(words.parse_amount())
            }
            "or-as" => {
                let replacement = words.parse_reservation_id();
                confirm.options.0.get_or_insert_default().replacement = Some(replacement);
                confirm.order = default_order_id(replacement);
            }
            _ => words.parse_option(word),
        }
    }
    confirm
}

fn parse_pay(words: &mut Tokenizer<'_>) -> Pay {
    let reservation = words.parse_reservation_id();
    let mut order = default_order_id(reservation);
    let (mut buyer, mut params) = (None::<BuyerId>, parse_payment_params(&mut Tokenizer::new("visa")));
    while let Some(word) = words.next_word() {
        match word {
            "by" => buyer = Some(words.parse("a buyer")),
            "order" => order = words.parse_order_id(),
            "with" => params = parse_payment_params(words),
            "at" => params.account = words.parse("an account"),
            "back-to" => params.return_url = Some(words.parse("a URL")),
            _ => parse_payment_option(word, words, &mut params.options.0),
        }
    }
    words.options.principal = buyer.as_ref().map(ToString::to_string);
    Pay { reservation, buyer, order, params }
}

fn parse_payment_params(words: &mut Tokenizer<'_>) -> PaymentParams {
    crate::fixtures::payment_params("main", words.parse::<String>("a card").as_str())
}

fn parse_payment_option(word: &str, words: &mut Tokenizer<'_>, options: &mut PaymentOptions) {
    match word {
        "expecting" => options.expected_amount = Some(words.parse_amount()),
        "token" => options.is_confirmation_token = true,
        "customer" => options.customer = Some(words.parse("a customer")),
        "receipt" => options.receipt_email = Some(words.parse("an email address")),
        _ => words.parse_option(word),
    }
}

fn parse_return_units(words: &mut Tokenizer<'_>) -> ReturnUnits {
    let id = id_names::parse_return_id("t1").expect("a name");
    let mut command = ReturnUnits {
        id,
        order: words.parse_order_id(),
        quantity: 1,
        product: Default::default(),
        extension: Default::default(),
    };
    while let Some(word) = words.next_word() {
        match word {
            "quantity" => command.quantity = words.parse("units"),
            "of" => command.product.0 = Some(words.parse("a product")),
            "restock-all" => command.extension.restocks_all = true,
            "as" => command.id = words.parse_with("a name like t1", id_names::parse_return_id),
            _ => words.parse_option(word),
        }
    }
    command
}

fn parse_refund(words: &mut Tokenizer<'_>) -> Refund {
    let order = words.parse_order_id();
    let mut refund = Refund {
        id: id_names::parse_refund_id("f1").expect("a name"),
        order,
        amount: None,
        restock: false,
        lines: Default::default(),
        extension: Default::default(),
    };
    while let Some(word) = words.next_word() {
        match word {
            "amount" => refund.amount = Some(words.parse_amount()),
            "expecting" => {
                refund.amount = Some(words.parse_amount());
                refund.extension.is_amount_expected = true;
            }
            "restock" => refund.restock = true,
            "pinned" => refund.extension.ignores_write_offs = true,
            "exactly" => refund.extension.exact_units.push(words.parse("units")),
            "line" | "step" => {
                let lines =
                    refund.lines.0.get_or_insert(Box::new(RefundLines { units: Vec::new(), amount_step: 1 }));
                match word {
                    "line" => lines.units.push((words.parse("a product"), words.parse("units"))),
                    _ => lines.amount_step = words.parse_amount(),
                }
            }
            "as" => refund.id = words.parse_refund_id(),
            _ => words.parse_option(word),
        }
    }
    refund
}

pub(crate) fn parse_query(words: &mut Tokenizer<'_>) -> Query {
    let name = words.next_word().unwrap_or_else(|| words.panic_expected("an object to show"));
    let mut buyer = || (words.next_word() == Some("for")).then(|| words.parse("a buyer"));
    if let Some(id) = id_names::parse_reservation_id(name) {
        Query::Reservation(id, buyer())
    } else if let Some(id) = id_names::parse_order_id(name) {
        Query::Order(id, buyer())
    } else if let Some(id) = id_names::parse_refund_id(name) {
        Query::Refund(id)
    } else {
        Query::Product(
            name.parse().unwrap_or_else(|_| words.panic_expected("a reservation, order, refund or product")),
        )
    }
}

/// Parses a `send`, `receive` or `settle` step of a stock transfer between lanes.
fn parse_lane_transfer(verb: &str, words: &mut Tokenizer<'_>) -> Command {
    let product = words.parse("a product");
    let mut transfer = LaneTransfer { product, from: 0, to: 0, number: 1, units: 1 };
    while let Some(word) = words.next_word() {
        match word {
            "units" => transfer.units = words.parse("units"),
            "from" => transfer.from = words.parse("a lane"),
            "to" => transfer.to = words.parse("a lane"),
            "number" => transfer.number = words.parse("a number"),
            _ => words.parse_option(word),
        }
    }
    match verb {
        "send" => Command::SendUnits(transfer),
        "receive" => Command::ReceiveUnits(transfer),
        _ => Command::SettleUnits(transfer),
    }
}

/// Parses `key=value`, or `50*key=value` for the keys `key1` to `key50`.
pub(crate) fn parse_metadata(words: &mut Tokenizer<'_>) -> Metadata {
    words.parse_with("key=value", |word| {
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

fn parse_change_status(words: &mut Tokenizer<'_>) -> Command {
    let product = words.parse("a product");
    let change = match (words.next_word(), words.next_word()) {
        (Some("pause"), Some("if-revision")) => StatusChange::Pause,
        (Some("resume"), Some("if-revision")) => StatusChange::Resume,
        (Some("archive"), Some("if-revision")) => StatusChange::Archive,
        _ => words.panic_expected("pause, resume or archive, then if-revision"),
    };
    Command::ChangeStatus(ChangeStatus { product, change, if_revision: words.parse("a number") })
}

fn parse_change_product_group(words: &mut Tokenizer<'_>) -> Command {
    let mut command = ChangeGroup::new(words.parse("a group"), GroupChange::default());
    let change = &mut command.change;
    while let Some(word) = words.next_word() {
        match word {
            "pause" | "resume" => change.paused = Some(word == "pause"),
            "opens" => change.opens_at = Some(words.parse_time()),
            "closes" => change.closes_at = Some(Some(words.parse_time())),
            "opens-now" => change.opens_at = Some(UnixMillis::default()),
            "price" => {
                let (price, products) = (words.parse_money(), carts::parse_products(words));
                command.extension.prices = Some(Box::new(PriceChange { price, total_min: None, products }));
            }
            "never-closes" => change.closes_at = Some(None),
            "draw-closes" => {
                let closes_at = words.parse_time();
                let beacon_round = access::beacon_round(closes_at.after(access::DRAW_DELAY));
                command.extension.draw = Some(Box::new(DrawClosing { closes_at, beacon_round }));
            }
            _ => words.parse_option(word),
        }
    }
    Command::ChangeGroup(command)
}

fn parse_change_stock(words: &mut Tokenizer<'_>) -> Command {
    let mut command = ChangeStock {
        extension: Default::default(),
        id: id_names::parse_adjustment_id("a1").expect("a name"),
        product: words.parse("a product"),
        change: StockChange::Delta(0),
        reason: parse_valid("sync"),
        expected_sold: None,
        if_revision: None,
    };
    while let Some(word) = words.next_word() {
        match word {
            "by" => command.change = StockChange::Delta(words.parse("units")),
            "total" => command.change = StockChange::Total(words.parse("units")),
            "on-hand" => command.change = StockChange::OnHand(words.parse("units")),
            "or-short" => command.extension.allows_shortfall = true,
            "protect" => command.extension.protects_payments = true,
            "deduct" => command.extension.deducts_sales = true,
            "if-sold" => command.expected_sold = Some(words.parse("units")),
            "if-revision" => command.if_revision = Some(words.parse("a number")),
            "as" => command.id = words.parse_adjustment_id(),
            _ => words.parse_option(word),
        }
    }
    Command::ChangeStock(Box::new(command))
}
