//! Formats engine values as script output.

use std::fmt::{Debug, Display};

use engine::lane::{LaneView, Neighbour, Transfer};
use engine::saga::{IntentOptions, Task, TaskStep};
use engine::snapshot::{CappedList, OpenAlarm, OpenAlarms, PaymentStats};
use engine::view::{
    Alarms, CaptureStatus, Dispute, OrderStatus, OrderView, PaymentError, PaymentView, ProductView,
    RefundView, ReservationStatus, ReservationView, ReturnView,
};
use engine::{
    Availability, ChargeLine, ConflictState, Event, EventPayload, Field, LogTime, Money, PaymentMode,
    PaymentTotals, ProductAudit, Refusal, SalesStats, ShardResponse, Stock, limits,
};

use super::{access, clock, names};

pub(crate) fn response(response: &ShardResponse) -> String {
    match response {
        ShardResponse::Empty => "no content".into(),
        ShardResponse::Product(view, created) => {
            format!("{}{}", product(view), if *created { ", created" } else { "" })
        }
        ShardResponse::Adjustment(view) => adjustment(view),
        ShardResponse::Reservation(view) => reservation(view),
        ShardResponse::Order(view) => order(view),
        ShardResponse::Refund(view) => refund(view),
        ShardResponse::Group(group) => {
            format!("{} products, {} changed, {} skipped", group.products, group.changed, group.skipped)
        }
        ShardResponse::Refunds(views) => {
            format!("[{}]", views.iter().map(refund).collect::<Vec<_>>().join("; "))
        }
        ShardResponse::EventSequence(sequence) => format!("event {sequence}"),
        ShardResponse::Return(view) => unit_return(view),
        ShardResponse::ArchiveGeneration(generation) => format!("generation {generation}"),
        ShardResponse::Register(register) => {
            let start = String::from_utf8_lossy(&register.value[..register.value.len().min(8)]);
            format!("version {}, {} bytes, starts with '{start}'", register.version, register.value.len())
        }
        ShardResponse::Lane(view) => lane(view).join("; "),
        ShardResponse::LaneTerms(terms) => format!("version {} of {}", terms.version, terms.product),
        ShardResponse::Access(view) => access::view(view),
        ShardResponse::Entry(view) => access::entry(view),
    }
}

pub(crate) fn event(event: &Event) -> String {
    let payload = match &event.payload {
        EventPayload::Product(view) => product(view),
        EventPayload::Adjustment(view) => adjustment(view),
        EventPayload::Reservation(view) => reservation(view),
        EventPayload::Order(view) => order(view),
        EventPayload::Refund(view) => refund(view),
        EventPayload::Dispute(view) => {
            format!("{} of {}", dispute(&view.dispute), names::order_name(view.order.id))
        }
        EventPayload::Return(view) => unit_return(view),
        EventPayload::Erasure(buyer) => format!("erasure of {buyer}"),
        EventPayload::Access(event) => access::event(event),
    };
    format!("event {}: {payload}", event.sequence)
}

pub(crate) fn stock(stock: &Stock) -> String {
    let Stock { total, available, held, sold, version } = stock;
    format!("{total} = {available} available + {held} held + {sold} sold, version {version}")
}

pub(crate) fn product(view: &ProductView) -> String {
    let terms = &view.terms;
    let status = to_words(view.status);
    let mut text = format!("{} {status} at {}", view.id, money(terms.price));
    text.push_str(&format!(", limit {}", terms.max_per_buyer));
    text += &optional(", group limit ", terms.max_per_buyer_in_group.as_ref());
    match terms.payment {
        PaymentMode::None => text.push_str(", free of payment"),
        PaymentMode::Provider => text.push_str(", by card"),
        PaymentMode::External => {}
    }
    text += if view.details.buyer_can_edit { ", editable" } else { "" };
    text += if view.details.require_charges { ", needs charges" } else { "" };
    text += if view.details.waitlist { ", with waitlist" } else { "" };
    text.push_str(&format!(", revision {}", view.revision));
    match (terms.lanes, *view.lane) {
        (1, _) => {}
        (lanes, Some(lane)) => text.push_str(&format!(", lane {} of {lanes}", lane.index)),
        (lanes, None) => text.push_str(&format!(", {lanes} lanes ({})", stock(&view.stock))),
    }
    text + &catalog_data(view.details.sku.as_deref(), &view.details.metadata)
}

pub(crate) fn reservation(view: &ReservationView) -> String {
    let status = to_words(view.status);
    let mut text =
        format!("{} {status}: {} x {}", names::reservation_name(view.id), view.quantity, view.product);
    text.push_str(&format!(" for {} at {}", view.buyer, money(view.price)));
    text += &charges(view.charges.as_deref());
    match (view.status, view.pay_by, view.order) {
        (ReservationStatus::Held, _, _) => {
            text.push_str(&format!(", until {}", clock::format_time(view.expires_at)))
        }
        (_, Some(pay_by), _) => text.push_str(&format!(", to be paid by {}", clock::format_time(pay_by))),
        (_, _, Some(order)) => text.push_str(&format!(", order {}", names::order_name(order))),
        _ => {}
    }
    text += &optional(", reference ", view.reference.as_ref());
    if let Some(payment) = &view.payment {
        text.push_str(&self::payment(payment));
        text += &optional(", of ", payment.amount.filter(|&total| total != view.price.amount).map(amount));
    }
    text + &catalog_data(None, &view.metadata)
}

fn charges(charges: Option<&[ChargeLine]>) -> String {
    let line = |charge: &ChargeLine| format!("{} {}", to_words(charge.kind), signed_amount(charge.amount));
    charges.map_or(String::new(), |charges| {
        format!(" with charges [{}]", charges.iter().map(line).collect::<Vec<_>>().join(", "))
    })
}

fn payment(view: &PaymentView) -> String {
    let status = to_words(view.status);
    let mut text = format!("; payment {} {status}", view.attempt);
    if let Some(action) = &view.next_action {
        text.push_str(&format!(", next action: {}", &**action));
    }
    match &view.error {
        None => {}
        Some(PaymentError::Declined(code)) => text.push_str(&format!(", declined: {code}")),
        Some(PaymentError::TimedOut) => text.push_str(", timed out"),
        Some(PaymentError::Cancelled) => text.push_str(", cancelled"),
        Some(PaymentError::CaptureFailed(code)) => text.push_str(&format!(", not captured: {code}")),
        Some(PaymentError::RequestFailed(code)) => text.push_str(&format!(", request failed: {code}")),
    }
    text
}

/// Formats a pending provider task.
pub(crate) fn task(task: &Task) -> String {
    let step = match &task.step {
        TaskStep::Start => "begin".into(),
        TaskStep::Create { method } => {
            let options = task.intent_options.as_ref().map(|options| intent_options(task.price, options));
            format!("create an intent for {method}{}", optional(" of ", options))
        }
        TaskStep::Confirm { intent, method, return_url } => {
            let redirect = optional(", then back to ", return_url.as_ref());
            format!("confirm {intent} with {method}{redirect}")
        }
        TaskStep::Poll { intent } => format!("watch {intent}"),
        TaskStep::Capture { intent, order } => {
            format!("capture {intent} for {}", names::order_name(*order))
        }
        TaskStep::Cancel { intent } => format!("cancel {intent}"),
        TaskStep::Compensate { intent, provider_refund } => {
            format!("compensate {intent}{}", optional(" by ", provider_refund.as_ref()))
        }
        TaskStep::Refund { refund, intent, amount, remainder_of, provider_refund } => {
            let provider_suffix = optional(" by ", provider_refund.as_ref())
                + &optional(", the rest of ", remainder_of.map(self::amount));
            format!(
                "refund {} of {intent} as {}{provider_suffix}",
                self::amount(*amount),
                names::refund_name(*refund)
            )
        }
        TaskStep::Recheck { provider_refund, refund } => {
            let refund_suffix = optional(" of ", refund.map(names::refund_name));
            format!("recheck {provider_refund}{refund_suffix} periodically")
        }
        TaskStep::Sync { intent, order } => format!("read {intent} for {}", names::order_name(*order)),
    };
    let id = names::reservation_name(task.reservation);
    let mut text = format!("{id} try {} at {}: {step}", task.attempt, task.account);
    text.push_str(&format!(" (since {}", clock::format_time(task.step_started_at)));
    if task.due != LogTime::NEVER {
        text.push_str(&format!(", due {}", clock::format_time(task.due)));
    }
    text + &optional(", pending event ", task.pending_event) + ")"
}

fn intent_options(price: Money, options: &IntentOptions) -> String {
    let token = if options.payment.is_confirmation_token { ", a confirmation token" } else { "" };
    money(price)
        + token
        + &optional(", customer ", options.payment.customer.as_ref())
        + &optional(", receipt to ", options.payment.receipt_email.as_deref())
        + &optional(", reference ", options.reference.as_ref())
}

pub(crate) fn alarms(alarms: &Alarms) -> String {
    let Alarms { disputed, unsettled, compensating, capture_failed, refund_returned } = alarms;
    let returned = match refund_returned {
        0 => String::new(),
        count => format!(", {count} refunds returned"),
    };
    format!("{unsettled} unsettled, {compensating} compensating, {capture_failed} captures failed{returned}")
        + &optional(", disputed orders: ", Some(**disputed).filter(|&count| count > 0))
}

pub(crate) fn totals(totals: &PaymentTotals) -> String {
    let PaymentTotals { currency, pending, captured, refunded, refunding } = totals;
    let [pending, captured, refunded, refunding] =
        [pending, captured, refunded, refunding].map(|&sum| amount(sum));
    format!("{currency}: {pending} pending, {captured} captured, {refunded} refunded, {refunding} refunding")
}

pub(crate) fn payments(payments: &PaymentStats) -> String {
    let PaymentStats { pending, captured, failed, paying, refunds_pending, refunds_failed, .. } = payments;
    format!(
        "{paying} paying; orders: {pending} pending, {captured} captured, {failed} failed; \
         refunds: {refunds_pending} pending, {refunds_failed} failed; alarms: {}",
        alarms(&payments.alarms)
    )
}

pub(crate) fn open_alarms(open: &OpenAlarms) -> Vec<String> {
    let line = |kind: &str, alarm: &OpenAlarm| {
        let intent = alarm.intent.as_ref().map_or("no intent", |intent| intent);
        format!("{kind}: {} try {}, {intent}", names::reservation_name(alarm.reservation), alarm.attempt)
    };
    let lines = |kind: &'static str, open: &CappedList<OpenAlarm>| {
        open.items.iter().map(|alarm| line(kind, alarm)).collect::<Vec<_>>()
    };
    let OpenAlarms { disputed, unsettled, compensating, capture_failed, refund_returned } = open;
    [
        lines("unsettled", unsettled),
        lines("compensating", compensating),
        lines("capture failed", capture_failed),
        lines("refund returned", refund_returned),
        lines("disputed", disputed),
    ]
    .concat()
}

pub(crate) fn order(view: &OrderView) -> String {
    let status = to_words(view.status);
    let mut text = format!("{} {status}: {} x {}", names::order_name(view.id), view.quantity, view.product);
    text.push_str(&format!(" for {} at {}", view.buyer, money(view.price)));
    text += &charges(view.charges.as_deref());
    text += &optional(", payment ", view.payment.as_ref());
    match view.capture {
        CaptureStatus::External => {}
        CaptureStatus::Pending => text.push_str(", to be captured"),
        CaptureStatus::Captured => text.push_str(", captured"),
        CaptureStatus::Failed => text.push_str(", not captured"),
    }
    if *view.uncaptured > 0 {
        text.push_str(&format!(" only {}", amount(view.price.amount - *view.uncaptured)));
    }
    if *view.returned > 0 {
        text.push_str(&format!(", {} returned", *view.returned));
    }
    text += &optional(", ", view.dispute.as_deref().map(dispute));
    if view.refunded > 0 {
        text.push_str(&format!(", {} refunded", amount(view.refunded)));
    }
    text += &optional(", reference ", view.reference.as_ref());
    text + &catalog_data(view.sku.as_deref(), &view.metadata)
}

fn dispute(dispute: &Dispute) -> String {
    format!("dispute {} {}", dispute.id, dispute.status)
}

fn unit_return(view: &ReturnView) -> String {
    format!("{}: return of {} from {}", names::return_name(view.id), view.quantity, order(&view.order))
}

fn catalog_data(sku: Option<&str>, metadata: &engine::Metadata) -> String {
    let entries = metadata.iter().map(|(key, value)| format!(", {key}={value}"));
    sku.map(|sku| format!(", sku {sku}")).into_iter().chain(entries).collect()
}

pub(crate) fn refund(view: &RefundView) -> String {
    let restock = if view.restock { ", units back on sale" } else { "" };
    // A refund made directly at the provider has a hash as its id, so it has no script name.
    let id = if *view.is_outside { "outside refund".into() } else { names::refund_name(view.id) };
    let order = names::order_name(view.order);
    let error = optional(", ", view.error.as_ref());
    let status = to_words(view.status);
    format!("{id} {status}: {} of {order}{restock}{error}", money(view.price))
}

fn adjustment(view: &engine::view::Adjustment) -> String {
    format!("{}: {:+} x {} ({})", names::adjustment_name(view.id), view.delta, view.product, view.reason)
}

pub(crate) fn refusal(refusal: &Refusal) -> String {
    match refusal {
        Refusal::Invalid(field) => format!("invalid, {}", self::field(field)),
        Refusal::RevisionMismatch { revision } => format!("revision mismatch, it is {revision}"),
        Refusal::SoldMismatch { sold } => format!("sold mismatch, it is {sold}"),
        Refusal::AmountMismatch { amount: total } => format!("amount mismatch, it is {}", amount(*total)),
        Refusal::SaleNotStarted { opens_at } => {
            format!("sale not started, opens at {}", clock::format_time(*opens_at))
        }
        Refusal::LimitReached { limit, in_group, live } => {
            let live = live.iter().map(|&id| names::reservation_name(id)).collect::<Vec<_>>().join(" ");
            let group_label = if *in_group { "of the group " } else { "" };
            let live = if live.is_empty() { "none" } else { &live };
            format!("limit {group_label}reached, it is {limit}; live: {live}")
        }
        Refusal::SoldOut { available, may_return } => {
            let may_return_text = if *may_return { "may return" } else { "none will return" };
            format!("sold out, {available} available, {may_return_text}")
        }
        Refusal::Conflict(status) => conflict(status),
        Refusal::StockCommitted { held, sold } => format!("stock committed, {held} held and {sold} sold"),
        Refusal::NotAdmitted(mode) => format!("not admitted by the {}", to_words(mode)),
        Refusal::ListFull { limit } => format!("list full, the limit is {limit}"),
        Refusal::WrongLane { lanes } => format!("wrong lane of {lanes}"),
        other => to_words(other),
    }
}

fn conflict(status: &ConflictState) -> String {
    match status {
        ConflictState::Product(status) => format!("conflict, the product is {}", to_words(status)),
        ConflictState::Reservation(status) => format!("conflict, it is {}", to_words(status)),
        ConflictState::Order(status) => format!("conflict, the order is {}", to_words(status)),
        ConflictState::PaymentModeMismatch(_, payment) => {
            format!("conflict, the product is paid {}", to_words(payment))
        }
        ConflictState::TransferMismatch { last_number: newest } => {
            format!("conflict, the newest transfer is number {newest}")
        }
        ConflictState::PaymentAttemptsExhausted => {
            format!("conflict, {} payments were tried", limits::PAYMENT_ATTEMPTS_MAX)
        }
        ConflictState::ChargesRequired
        | ConflictState::ChargesSet
        | ConflictState::BuyerEditsExhausted
        | ConflictState::ArchiveChanged
        | ConflictState::BuyerHasOpenHold
        | ConflictState::BuyerHasOpenPayment
        | ConflictState::BuyerIsWaiting
        | ConflictState::LanesWithGroupLimit
        | ConflictState::LanesWithWaitlist
        | ConflictState::BuyerCountsAgainstLimit => {
            format!("conflict, {}", to_words(status))
        }
        ConflictState::NoPendingAction(status) => {
            format!("conflict, no pending action, it is {}", to_words(status))
        }
        ConflictState::Access(conflict) => format!("conflict, {}", access::conflict(*conflict)),
        ConflictState::CapturePending(_) => "conflict, the capture is pending".into(),
        ConflictState::NoProviderPayment(_) => "conflict, the order has no provider payment".into(),
    }
}

fn field(field: &Field) -> String {
    match field {
        Field::Amount { expected } => format!("the amount takes {}", amount(*expected)),
        Field::Quantity => format!("the quantity takes 1 to {}", limits::QUANTITY_MAX),
        Field::TotalAmount { total, limits } => {
            let limits = limits.map(|limits| format!("{} to {}", amount(limits.min), amount(limits.max)));
            format!("the total would be {}{}", signed_amount(*total), optional(", not ", limits))
        }
        Field::ExpiresAt { latest } => format!("the latest deadline is {}", clock::format_time(*latest)),
        Field::Access(field) => to_words(field),
        Field::ReturnQuantity { returnable } => format!("the buyer has {returnable} to return"),
        other => to_words(other),
    }
}

pub(crate) fn availability(availability: &Availability) -> String {
    let mut text =
        format!("room: {} available, allowance {}", availability.available, availability.allowance);
    if let Some(allowance) = availability.group_allowance {
        text.push_str(&format!(", {allowance} in its group"));
    }
    text
}

pub(crate) fn audit(audit: &ProductAudit) -> String {
    let verdict = if audit.is_consistent() { "sound" } else { "NOT SOUND" };
    let ProductAudit { counted_held, counted_sold, orders, .. } = audit;
    format!("{verdict}: counted {counted_held} held and {counted_sold} sold in {orders} orders")
}

pub(crate) fn stats(stats: &SalesStats) -> Vec<String> {
    use OrderStatus::{Cancelled, Confirmed, PartiallyRefunded, Refunded};
    let counts = [Confirmed, PartiallyRefunded, Refunded, Cancelled]
        .map(|status| format!("{} {}", stats.orders(status), to_words(status)));
    let revenues = stats.revenues().iter().map(|revenue| {
        format!(
            "{}: {} ordered, {} refunded",
            revenue.currency,
            amount(revenue.ordered),
            amount(revenue.refunded)
        )
    });
    [format!("orders: {}", counts.join(", "))].into_iter().chain(revenues).collect()
}

/// Formats a value after `prefix`, or returns an empty string if there is none.
pub(crate) fn optional(prefix: &str, value: Option<impl Display>) -> String {
    value.map_or(String::new(), |value| format!("{prefix}{value}"))
}

fn money(money: Money) -> String {
    format!("{} {}", amount(money.amount), money.currency)
}

fn amount(minor: u64) -> String {
    format!("{}.{:02}", minor / 100, minor % 100)
}

fn signed_amount(minor: i64) -> String {
    format!("{}{}", if minor < 0 { "-" } else { "" }, amount(minor.unsigned_abs()))
}

/// Converts a variant's name to lower-case words: `SalePaused` becomes `sale paused`.
pub(crate) fn to_words(variant: impl Debug) -> String {
    let mut text = String::new();
    for letter in format!("{variant:?}").chars() {
        if letter.is_uppercase() && !text.is_empty() {
            text.push(' ');
        }
        text.extend(letter.to_lowercase());
    }
    text
}

pub(crate) fn lane(view: &LaneView) -> Vec<String> {
    let (lane, stock) = (view.lane, view.stock);
    let mut lines = vec![format!(
        "lane {lane}: {} = {} available + {} held + {} sold, gained {}",
        stock.total, stock.available, stock.held, stock.sold, view.gain_count
    )];
    let neighbours = (0_u16..).zip(&view.neighbours);
    lines.extend(neighbours.filter(|(peer, _)| *peer != lane).map(|(peer, neighbour)| {
        let Neighbour { last_sent: sent, in_transit, last_received: received } = neighbour;
        format!("of lane {peer}: {sent} sent, {in_transit} units in transit, {received} received")
    }));
    lines
}

pub(crate) fn transfer(transfer: &Transfer) -> String {
    let Transfer { product, from, to, number, units } = transfer;
    format!("transfer {number} of {units} {product} from lane {from} to {to}")
}
