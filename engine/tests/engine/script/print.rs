//! Formats engine values as the text that script-driven tests compare with their expected output.

use std::fmt::{Debug, Display};

use engine::exchange::Exchange;
use engine::lane::{LaneTransfer, LaneTransferState, LaneView};
use engine::marks::Clearance;
use engine::saga::{IntentOptions, PaymentTask, PaymentTaskStep};
use engine::sign_in::SignInConflict;
use engine::snapshot::{CappedList, OpenAlarm, OpenAlarms, PaymentStats};
use engine::view::{
    AlarmCounts, CaptureStatus, Dispute, OrderStatus, OrderView, PaymentError, PaymentView, ProductView,
    RefundView, ReservationStatus, ReservationView, ReturnView,
};
use engine::{
    Availability, ConflictingStatus, Event, EventPayload, ExtraChargeLine, InvalidField, Money, PaymentMode,
    PaymentTotals, ProductAudit, Refusal, SalesStats, ShardResponse, Stock, UnixMillis, limits,
};

use super::{access, after_sale, carts, clock, id_names, sale, storefront};

pub(crate) fn format_response(response: &ShardResponse) -> String {
    match response {
        ShardResponse::Empty => "no content".into(),
        ShardResponse::Product(view, created) => {
            format!("{}{}", format_product(view), if *created { ", created" } else { "" })
        }
        ShardResponse::Adjustment(view) => format_stock_adjustment(view),
        ShardResponse::Reservation(view) => format_reservation(view),
        ShardResponse::Order(view) => format_order(view),
        ShardResponse::Refund(view) => format_refund(view),
        ShardResponse::Group(group) => {
            format!(
                "{} products, {} changed, {} skipped",
                group.product_count, group.changed_count, group.skipped_count
            )
        }
        ShardResponse::Refunds(views) => format_list(views, format_refund),
        ShardResponse::EventSequence(sequence) => format!("event {sequence}"),
        ShardResponse::Return(view) => format_unit_return(view),
        ShardResponse::ArchiveGeneration(generation) => format!("generation {generation}"),
        ShardResponse::CasRegister(register) => {
            let start = String::from_utf8_lossy(&register.value[..register.value.len().min(8)]);
            format!("version {}, {} bytes, starts with '{start}'", register.version, register.value.len())
        }
        ShardResponse::Lane(view) => format_stock_lane(view).join("; "),
        ShardResponse::LaneTerms(terms) => format!(
            "version {} of {}, cancellation round {}",
            terms.sync_version, terms.product, *terms.cancellation_round
        ),
        ShardResponse::Recovery(recovery) => {
            let losses = recovery.losses().iter().map(|loss| {
                format!(
                    ", loss {} after event {} in event {}",
                    loss.id, loss.intact_through, loss.notice_sequence
                )
            });
            format!(
                "{}, restore {:x}{}",
                if recovery.is_paused { "paused" } else { "running" },
                recovery.restore_id,
                String::from_iter(losses)
            )
        }
        ShardResponse::Access(view) => access::format_access(view),
        ShardResponse::Gates(views) => format_list(views, access::format_gate),
        ShardResponse::Gate(view, passes) => {
            access::format_gate(view)
                + &String::from_iter(passes.iter().map(|(number, _)| format!("; pass {number}")))
        }
        ShardResponse::GatePlace(place) => {
            format!("number {}: {}", place.number, access::format_entry(&place.entry))
        }
        ShardResponse::Entry(view) => access::format_entry(view),
        ShardResponse::Entries(entries) => format_list(entries, access::format_listed_entry),
        ShardResponse::Sale(view) => sale::format_settings(view),
        ShardResponse::Sales(views) => format_list(views, sale::format_settings),
        ShardResponse::Orders(views) => format_list(views, format_order),
        ShardResponse::SignIn(outcome) => sale::format_sign_in(outcome),
        ShardResponse::Quotas(views) => format_list(views, carts::format_quota),
        ShardResponse::CodeSets(views) => format_list(views, carts::format_set),
        ShardResponse::Code(view) => carts::format_code(view),
        ShardResponse::CodeChange(change) => carts::format_change(change),
        ShardResponse::Cancellation(view) => after_sale::format_cancellation(view),
        ShardResponse::OrdersNeedingAttention(orders) => format_list(orders, |(reason, order)| {
            format!("{} {}", id_names::order_name(order.id), variant_to_words(reason))
        }),
        ShardResponse::Activity(entries) => format_list(entries, after_sale::format_activity),
        ShardResponse::Grant(grant) => format!("{grant:?}"),
        ShardResponse::Account(link) => {
            let engine::account::Account { subject, email, .. } = &link.account;
            let state = if link.kept_until.0 == 0 { "not stored" } else { "stored" };
            format!("{subject} with {email} takes part as {}, {state}", link.account.buyer())
        }
        ShardResponse::Buyers(buyers) => format_list(buyers, ToString::to_string),
        ShardResponse::Storefront(view) => storefront::format_view(view),
        ShardResponse::ImagePart(bytes) => format!("{} bytes", bytes.len()),
        ShardResponse::SaleTitles(page) => format_list(page, |(group, title)| format!("{group}: {title}")),
        ShardResponse::ShopId(id) => id.to_string(),
        ShardResponse::OrderNote(note) => note.as_deref().unwrap_or("no note").to_owned(),
        ShardResponse::StaffTokens(page) => format_list(page, |(token, revoked_at)| {
            token.name.to_string() + &format_optional(" revoked at ", revoked_at.map(clock::format_time))
        }),
        ShardResponse::Revocations(list) => format_list(list, after_sale::format_revocation),
        ShardResponse::Report(view) => after_sale::format_report(view).join("\n"),
    }
}

fn format_list<T>(items: &[T], format: fn(&T) -> String) -> String {
    format!("[{}]", items.iter().map(format).collect::<Vec<_>>().join("; "))
}

pub(crate) fn format_event(event: &Event) -> String {
    let payload = match &event.payload {
        EventPayload::Product(view) => format_product(view),
        EventPayload::Adjustment(view) => format_stock_adjustment(view),
        EventPayload::Reservation(view) => format_reservation(view),
        EventPayload::Order(view) => format_order(view),
        EventPayload::Refund(view) => format_refund(view),
        EventPayload::Dispute(view) => {
            format!("{} of {}", format_dispute(&view.dispute), id_names::order_name(view.order.id))
        }
        EventPayload::Return(view) => format_unit_return(view),
        EventPayload::Withdrawal(view) => format!("withdrawal from {}", format_order(view)),
        EventPayload::OrderCorrection(view) => format!("correction of {}", format_order(view)),
        EventPayload::SaleCancellation(view) => format!("sale cancelled for {}", format_order(view)),
        EventPayload::WaitCancellation(product, buyer) => {
            format!("sale of {product} cancelled for waiting {buyer}")
        }
        EventPayload::ConfirmationRequest(order) => {
            format!("confirmation of {} requested", id_names::order_name(*order))
        }
        EventPayload::Loss(id) => format!("loss {id}"),
        EventPayload::Erasure(buyer) => format!("erasure of {buyer}"),
        EventPayload::Access(event) => access::format_event(event),
    };
    format!("event {}: {payload}", event.sequence)
}

pub(crate) fn format_stock(stock: &Stock) -> String {
    let Stock { total, available, held, sold, version, .. } = stock;
    format!("{total} = {available} available + {held} held + {sold} sold, version {version}")
        + &format_optional(", short of ", Some(stock.shortfall()).filter(|&units| units > 0))
        + if stock.extension.protects_payments { ", protected" } else { "" }
}

pub(crate) fn format_product(view: &ProductView) -> String {
    let terms = &view.terms;
    let status = variant_to_words(view.status);
    let mut text = format!("{} {status} at {}", view.id, format_money(terms.price));
    text.push_str(&format!(", limit {}", terms.max_per_buyer));
    text += &format_optional(", group limit ", terms.max_per_buyer_in_group.as_ref());
    match terms.payment_mode {
        PaymentMode::None => text.push_str(", free of payment"),
        PaymentMode::Provider => text.push_str(", by card"),
        PaymentMode::External => {}
    }
    text += if view.details.buyer_can_edit { ", editable" } else { "" };
    text += if view.details.require_charges { ", needs charges" } else { "" };
    text += if view.details.has_waitlist { ", with waitlist" } else { "" };
    text += if *view.details.requires_code { ", hidden" } else { "" };
    text += &format_optional(", article ", view.details.article.as_ref());
    text += &format_optional(", room in quotas ", view.quota_room.map(|room| room.available));
    text.push_str(&format!(", revision {}", view.revision));
    match (terms.lane_count, *view.lane) {
        (1, _) => {}
        (lanes, Some(lane)) => text.push_str(&format!(", lane {} of {lanes}", lane.index)),
        (lanes, None) => text.push_str(&format!(", {lanes} lanes ({})", format_stock(&view.stock))),
    }
    text + &format_sku_and_metadata(view.details.sku.as_deref(), &view.details.metadata)
}

pub(crate) fn format_reservation(view: &ReservationView) -> String {
    let status = variant_to_words(view.status);
    let mut text =
        format!("{} {status}: {} x {}", id_names::reservation_name(view.id), view.quantity, view.product);
    text += &carts::format_more_lines(&view.more_lines);
    text.push_str(&format!(" for {} at {}", view.buyer, format_money(view.price)));
    text += &format_charges(view.charges.as_deref());
    text += &format_optional(", ", view.tax.map(sale::format_tax));
    match (view.status, view.pay_by, view.order) {
        (ReservationStatus::Held, _, _) => {
            text.push_str(&format!(", until {}", clock::format_time(view.expires_at)))
        }
        (_, Some(pay_by), _) => text.push_str(&format!(", to be paid by {}", clock::format_time(pay_by))),
        (_, _, Some(order)) => text.push_str(&format!(", order {}", id_names::order_name(order))),
        _ => {}
    }
    text += &format_optional(", reference ", view.reference.as_ref());
    if let Some(payment) = &view.payment {
        text.push_str(&self::format_payment(payment));
        text += &format_optional(
            ", of ",
            payment.amount.filter(|&total| total != view.price.amount).map(format_amount),
        );
    }
    text + &format_sku_and_metadata(None, &view.metadata)
}

fn format_charges(charges: Option<&[ExtraChargeLine]>) -> String {
    let line = |charge: &ExtraChargeLine| {
        format!("{} {}", variant_to_words(charge.kind), format_signed_amount(charge.amount))
    };
    charges.map_or(String::new(), |charges| {
        format!(" with charges [{}]", charges.iter().map(line).collect::<Vec<_>>().join(", "))
    })
}

fn format_payment(view: &PaymentView) -> String {
    let status = variant_to_words(view.status);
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

/// Formats a pending call to the payment provider.
pub(crate) fn format_payment_task(task: &PaymentTask) -> String {
    let step = match &task.step {
        PaymentTaskStep::Start => "begin".into(),
        PaymentTaskStep::Create { method } => {
            let options =
                task.intent_options.as_ref().map(|options| format_intent_options(task.price, options));
            format!("create an intent for {method}{}", format_optional(" of ", options))
        }
        PaymentTaskStep::Confirm { intent, method, return_url } => {
            let redirect = format_optional(", then back to ", return_url.as_ref());
            format!("confirm {intent} with {method}{redirect}")
        }
        PaymentTaskStep::Poll { intent } => format!("watch {intent}"),
        PaymentTaskStep::Capture { intent, order } => {
            format!("capture {intent} for {}", id_names::order_name(*order))
        }
        PaymentTaskStep::Cancel { intent } => format!("cancel {intent}"),
        PaymentTaskStep::Compensate { intent, provider_refund } => {
            format!("compensate {intent}{}", format_optional(" by ", provider_refund.as_ref()))
        }
        PaymentTaskStep::Refund { refund, intent, amount, remainder_of, provider_refund } => {
            let provider_suffix = format_optional(" by ", provider_refund.as_ref())
                + &format_optional(", the rest of ", remainder_of.map(self::format_amount));
            format!(
                "refund {} of {intent} as {}{provider_suffix}",
                self::format_amount(*amount),
                id_names::refund_name(*refund)
            )
        }
        PaymentTaskStep::Recheck { provider_refund, refund } => {
            let refund_suffix = format_optional(" of ", refund.map(id_names::refund_name));
            format!("recheck {provider_refund}{refund_suffix} periodically")
        }
        PaymentTaskStep::FindRefund { refund, intent } => {
            format!("look for {} among the refunds of {intent}", id_names::refund_name(*refund))
        }
        PaymentTaskStep::Sync { intent, order } => {
            format!("read {intent} for {}", id_names::order_name(*order))
        }
    };
    let id = id_names::reservation_name(task.reservation);
    let mut text = format!("{id} try {} at {}: {step}", task.attempt, task.account);
    text.push_str(&format!(" (since {}", clock::format_time(task.step_started_at)));
    if task.deadline != UnixMillis::NEVER {
        text.push_str(&format!(", due {}", clock::format_time(task.deadline)));
    }
    text + &format_optional(", pending event ", task.pending_event) + ")"
}

fn format_intent_options(price: Money, options: &IntentOptions) -> String {
    let token = if options.payment.is_confirmation_token { ", a confirmation token" } else { "" };
    format_money(price)
        + token
        + &format_optional(", customer ", options.payment.customer.as_ref())
        + &format_optional(", receipt to ", options.payment.receipt_email.as_deref())
        + &format_optional(", reference ", options.reference.as_ref())
        + &format_optional(
            ", for ",
            options.item.as_ref().map(|(quantity, name)| format!("{quantity} x {name}")),
        )
        + &String::from_iter(
            options.more_lines.iter().map(|(product, quantity)| format!(", line of {quantity} {product}")),
        )
}

pub(crate) fn format_alarm_counts(alarms: &AlarmCounts) -> String {
    let AlarmCounts { disputed, unsettled, compensating, capture_failed, refund_returned, extension } =
        alarms;
    let returned = match refund_returned {
        0 => String::new(),
        count => format!(", {count} refunds returned"),
    };
    format!("{unsettled} unsettled, {compensating} compensating, {capture_failed} captures failed{returned}")
        + &format_optional(", disputed orders: ", Some(**disputed).filter(|&count| count > 0))
        + &format_optional(", unknown refunds: ", Some(extension.refund_unknown).filter(|&count| count > 0))
}

pub(crate) fn format_payment_totals(totals: &PaymentTotals) -> String {
    let PaymentTotals { currency, pending, captured, refunded, refunding } = totals;
    let [pending, captured, refunded, refunding] =
        [pending, captured, refunded, refunding].map(|&sum| format_amount(sum));
    format!("{currency}: {pending} pending, {captured} captured, {refunded} refunded, {refunding} refunding")
}

pub(crate) fn format_payment_stats(payments: &PaymentStats) -> String {
    let PaymentStats {
        pending_captures,
        captured_orders,
        failed_captures,
        paying_reservations,
        refunds_pending,
        refunds_failed,
        ..
    } = payments;
    format!(
        "{paying_reservations} paying; orders: {pending_captures} pending, {captured_orders} captured, {failed_captures} failed; \
         refunds: {refunds_pending} pending, {refunds_failed} failed; alarms: {}",
        format_alarm_counts(&payments.alarms)
    )
}

pub(crate) fn format_open_alarms(open: &OpenAlarms) -> Vec<String> {
    let line = |kind: &str, alarm: &OpenAlarm| {
        let intent = alarm.intent.as_ref().map_or("no intent", |intent| intent);
        format!("{kind}: {} try {}, {intent}", id_names::reservation_name(alarm.reservation), alarm.attempt)
    };
    let lines = |kind: &'static str, open: &CappedList<OpenAlarm>| {
        open.items.iter().map(|alarm| line(kind, alarm)).collect::<Vec<_>>()
    };
    let OpenAlarms { disputed, unsettled, compensating, capture_failed, refund_returned, extension } = open;
    [
        lines("unsettled", unsettled),
        lines("compensating", compensating),
        lines("capture failed", capture_failed),
        lines("refund returned", refund_returned),
        lines("refund unknown", &extension.refund_unknown),
        lines("disputed", disputed),
    ]
    .concat()
}

pub(crate) fn format_order(view: &OrderView) -> String {
    let status = variant_to_words(view.status);
    let mut text =
        format!("{} {status}: {} x {}", id_names::order_name(view.id), view.quantity, view.product);
    text += &carts::format_more_lines(&view.more_lines);
    text.push_str(&format!(" for {} at {}", view.buyer, format_money(view.price)));
    text += &format_charges(view.charges.as_deref());
    text += &format_optional(", ", view.tax.map(sale::format_tax));
    text += &format_optional(", payment ", view.payment.as_ref());
    match view.capture {
        CaptureStatus::External => {}
        CaptureStatus::Pending => text.push_str(", to be captured"),
        CaptureStatus::Captured => text.push_str(", captured"),
        CaptureStatus::Failed => text.push_str(", not captured"),
    }
    if *view.uncaptured_amount > 0 {
        text.push_str(&format!(" only {}", format_amount(view.price.amount - *view.uncaptured_amount)));
    }
    text += &format_optional(", code set ", view.code_set.as_ref());
    if !view.refunded_units.is_empty() {
        text.push_str(&format!(", refunded units {:?}", *view.refunded_units));
    }
    if *view.returned_units > 0 {
        text.push_str(&format!(", {} returned", *view.returned_units));
    }
    for Exchange { from, to, quantity, returned_units, .. } in &view.extension.exchanges {
        text.push_str(&format!(", exchanged {quantity} x {from} for {to} ({returned_units} returned)"));
    }
    text += &format_optional(", ", view.dispute.as_deref().map(format_dispute));
    text +=
        &format_optional(", withdrawal requested at ", view.withdrawal_requested_at.map(clock::format_time));
    if view.refunded_amount > 0 {
        text.push_str(&format!(", {} refunded", format_amount(view.refunded_amount)));
    }
    // The other reasons follow from what is printed above.
    if view.extension.marks != Default::default() || view.extension.is_refund_failed {
        text.push_str(&format!(", do not ship {:?}", view.do_not_ship()));
    }
    let clearance = view.extension.clearance;
    let label =
        if matches!(clearance, Clearance::Repeated(_)) { ", cleared again at " } else { ", cleared at " };
    text += &format_optional(label, clearance.time().map(clock::format_time));
    text += &format_optional(", reference ", view.reference.as_ref());
    text + &format_sku_and_metadata(view.sku.as_deref(), &view.metadata)
}

fn format_dispute(dispute: &Dispute) -> String {
    format!("dispute {} {}", dispute.id, dispute.status)
}

fn format_unit_return(view: &ReturnView) -> String {
    format!(
        "{}: return of {}{}{} from {}",
        id_names::return_name(view.id),
        view.quantity,
        format_optional(" x ", view.other_product.as_ref()),
        format_optional(
            ", beside the restocked ",
            Some(view.extension.matched_units).filter(|&units| units > 0)
        ),
        format_order(&view.order)
    )
}

fn format_sku_and_metadata(sku: Option<&str>, metadata: &engine::Metadata) -> String {
    let entries = metadata.iter().map(|(key, value)| format!(", {key}={value}"));
    sku.map(|sku| format!(", sku {sku}")).into_iter().chain(entries).collect()
}

pub(crate) fn format_refund(view: &RefundView) -> String {
    let restock = match &view.extension.exact_units[..] {
        [] if view.restock => ", units back on sale".to_owned(),
        [] => String::new(),
        units => format!(", {units:?} back on sale"),
    };
    // Test scripts give ids short names. A refund made directly at the payment provider has no such name,
    // because its id is a hash.
    let id = if *view.is_made_at_provider { "outside refund".into() } else { id_names::refund_name(view.id) };
    let order = id_names::order_name(view.order);
    let error = format_optional(", ", view.error.as_ref());
    let status = variant_to_words(view.status);
    let lines: String = view.lines.iter().map(|(product, units)| format!(", {units} x {product}")).collect();
    let outcome = if view.extension.is_outcome_unknown { ", outcome unknown" } else { "" };
    format!("{id} {status}: {} of {order}{lines}{restock}{error}{outcome}", format_money(view.price))
}

fn format_stock_adjustment(view: &engine::view::Adjustment) -> String {
    format!("{}: {:+} x {} ({})", id_names::adjustment_name(view.id), view.delta, view.product, view.reason)
}

pub(crate) fn format_refusal(refusal: &Refusal) -> String {
    match refusal {
        Refusal::Invalid(field) => format!("invalid, {}", self::format_invalid_field(field)),
        Refusal::RevisionMismatch { revision } => format!("revision mismatch, it is {revision}"),
        Refusal::SoldMismatch { sold } => format!("sold mismatch, it is {sold}"),
        Refusal::AmountMismatch { amount: total } => {
            format!("amount mismatch, it is {}", format_amount(*total))
        }
        Refusal::SaleNotStarted { opens_at } => {
            format!("sale not started, opens at {}", clock::format_time(*opens_at))
        }
        Refusal::LimitReached { limit, is_article_limit, is_group_limit, live_reservations } => {
            let live = live_reservations
                .iter()
                .map(|&id| id_names::reservation_name(id))
                .collect::<Vec<_>>()
                .join(" ");
            let group_label = if *is_group_limit {
                "of the group "
            } else if **is_article_limit {
                "of the article "
            } else {
                ""
            };
            let live = if live.is_empty() { "none" } else { &live };
            format!("limit {group_label}reached, it is {limit}; live: {live}")
        }
        Refusal::SoldOut { available, may_become_available } => {
            let may_return_text = if *may_become_available { "may return" } else { "none will return" };
            format!("sold out, {available} available, {may_return_text}")
        }
        Refusal::Conflict(status) => format_conflict(status),
        Refusal::StockCommitted { held, sold } => format!("stock committed, {held} held and {sold} sold"),
        Refusal::NotAdmitted(mode) => format!("not admitted by the {}", variant_to_words(mode)),
        Refusal::ListFull { limit } => format!("list full, the limit is {limit}"),
        Refusal::Code(problem) => format!("the code is {}", variant_to_words(problem)),
        Refusal::Line(line) => {
            format!("line {} ({}): {}", line.index, line.product, format_refusal(&line.refusal))
        }
        Refusal::WrongLane { lane_count } => format!("wrong lane of {lane_count}"),
        other => variant_to_words(other),
    }
}

fn format_conflict(conflict_state: &ConflictingStatus) -> String {
    match conflict_state {
        ConflictingStatus::Product(status) => {
            format!("conflict, the product is {}", variant_to_words(status))
        }
        ConflictingStatus::Reservation(status) => format!("conflict, it is {}", variant_to_words(status)),
        ConflictingStatus::Order(status) => format!("conflict, the order is {}", variant_to_words(status)),
        ConflictingStatus::PaymentModeMismatch(_, payment) => {
            format!("conflict, the product is paid {}", variant_to_words(payment))
        }
        ConflictingStatus::TransferMismatch { last_number: newest } => {
            format!("conflict, the newest transfer is number {newest}")
        }
        ConflictingStatus::PaymentAttemptsExhausted => {
            format!("conflict, {} payments were tried", limits::PAYMENT_ATTEMPTS_MAX)
        }
        ConflictingStatus::ChargesRequired
        | ConflictingStatus::ChargesSet
        | ConflictingStatus::BuyerEditsExhausted
        | ConflictingStatus::ArchiveChanged
        | ConflictingStatus::BuyerHasOpenHold
        | ConflictingStatus::BuyerHasOpenPayment
        | ConflictingStatus::BuyerIsWaiting
        | ConflictingStatus::LanesWithGroupLimit
        | ConflictingStatus::LanesWithWaitlist
        | ConflictingStatus::LanesWithSaleSettings
        | ConflictingStatus::HiddenWithWaitlist
        | ConflictingStatus::CartsDisabled
        | ConflictingStatus::MixedCart
        | ConflictingStatus::LinesFixed
        | ConflictingStatus::SaleCancelled
        | ConflictingStatus::GroupExists
        | ConflictingStatus::SimilarId
        | ConflictingStatus::DraftInDraw
        | ConflictingStatus::OtherBuyerId
        | ConflictingStatus::OrderNotCancellable
        | ConflictingStatus::BuyerErased
        | ConflictingStatus::TooManyRevocations
        | ConflictingStatus::TooManyTokens
        | ConflictingStatus::TokenNameTaken
        | ConflictingStatus::ImagesFull
        | ConflictingStatus::ImageMissing
        | ConflictingStatus::PaymentUsed
        | ConflictingStatus::TooManyCancellations
        | ConflictingStatus::BuyerCountsAgainstLimit => {
            format!("conflict, {}", variant_to_words(conflict_state))
        }
        ConflictingStatus::LanesWith(feature) => {
            format!("conflict, lanes with {}", variant_to_words(feature))
        }
        ConflictingStatus::DrawWith(feature) => {
            format!("conflict, a draw with {}", variant_to_words(feature))
        }
        ConflictingStatus::CodeInOtherSet(index) => format!("conflict, another set has the code at {index}"),
        ConflictingStatus::NoPendingAction(status) => {
            format!("conflict, no pending action, it is {}", variant_to_words(status))
        }
        ConflictingStatus::Access(conflict) => {
            format!("conflict, {}", access::format_conflict(*conflict))
        }
        ConflictingStatus::SaleCurrency(currency) => format!("conflict, the rates are in {currency}"),
        ConflictingStatus::Address(problem) => format!("conflict, address: {}", variant_to_words(problem)),
        ConflictingStatus::SignIn(SignInConflict::AddressLimit(until)) => {
            format!("conflict, address limit until {}", clock::format_time(*until))
        }
        ConflictingStatus::SignIn(conflict) => format!("conflict, {}", variant_to_words(conflict)),
        ConflictingStatus::Exchange(conflict) => format!("conflict, {}", variant_to_words(conflict)),
        ConflictingStatus::ChargesOutdated | ConflictingStatus::PriceRaised => {
            format!("conflict, {}", variant_to_words(conflict_state))
        }
        ConflictingStatus::RefundFailureUnconfirmed => "conflict, a failed refund is unconfirmed".to_owned(),
        ConflictingStatus::RefundOutcomeKnown(status) => {
            format!("conflict, the outcome is not unknown, it is {}", variant_to_words(status))
        }
        ConflictingStatus::CapturePending(_) => "conflict, the capture is pending".into(),
        ConflictingStatus::NoProviderPayment(_) => "conflict, the order has no provider payment".into(),
    }
}

fn format_invalid_field(field: &InvalidField) -> String {
    match field {
        InvalidField::Amount { expected } => format!("the amount takes {}", format_amount(*expected)),
        InvalidField::NeverOnSale { opens_at, closes_at } => {
            format!(
                "it would open at {} and close at {}",
                clock::format_time(*opens_at),
                clock::format_time(*closes_at)
            )
        }
        InvalidField::DrawBeforeSale { sale_opens_at, .. } => {
            format!("the draw would close before {}", clock::format_time(*sale_opens_at))
        }
        InvalidField::SaleClosesFirst { list_time, .. } => {
            format!("the sale would close by {}", clock::format_time(*list_time))
        }
        InvalidField::Quantity => format!("the quantity takes 1 to {}", limits::QUANTITY_MAX),
        InvalidField::TotalAmount { total, limits } => {
            let limits = limits
                .map(|limits| format!("{} to {}", format_amount(limits.min), format_amount(limits.max)));
            format!(
                "the total would be {}{}",
                format_signed_amount(*total),
                format_optional(", not ", limits)
            )
        }
        InvalidField::ExpiresAt { latest } => {
            format!("the latest deadline is {}", clock::format_time(*latest))
        }
        InvalidField::ListedProduct(index) => format!("the product at {index}"),
        InvalidField::KeptLine { index, held } => format!("the kept line at {index}, with {held} held"),
        InvalidField::UnknownCode(index) => format!("the code at {index}"),
        InvalidField::Access(field) => variant_to_words(field),
        InvalidField::ExchangeQuantity { exchangeable } => {
            format!("the buyer has {exchangeable} to exchange")
        }
        InvalidField::ReturnQuantity { returnable } => format!("the buyer has {returnable} to return"),
        InvalidField::RestockQuantity { index, restockable } => {
            format!("line {index} has {restockable} to restock")
        }
        other => variant_to_words(other),
    }
}

pub(crate) fn format_availability(availability: &Availability) -> String {
    let mut text =
        format!("room: {} available, allowance {}", availability.available, availability.allowance);
    if let Some(allowance) = availability.group_allowance {
        text.push_str(&format!(", {allowance} in its group"));
    }
    text
}

pub(crate) fn format_audit(audit: &ProductAudit) -> String {
    let verdict = if audit.is_consistent() { "sound" } else { "NOT SOUND" };
    let ProductAudit { counted_held, counted_sold, order_count, .. } = audit;
    format!("{verdict}: counted {counted_held} held and {counted_sold} sold in {order_count} orders")
}

pub(crate) fn format_sales_stats(stats: &SalesStats) -> Vec<String> {
    use OrderStatus::{Cancelled, Confirmed, PartiallyRefunded, Refunded};
    let counts = [Confirmed, PartiallyRefunded, Refunded, Cancelled]
        .map(|status| format!("{} {}", stats.order_count(status), variant_to_words(status)));
    let revenues = stats.revenues().iter().map(|revenue| {
        format!(
            "{}: {} ordered, {} refunded",
            revenue.currency,
            format_amount(revenue.ordered_amount),
            format_amount(revenue.refunded_amount)
        )
    });
    [format!("orders: {}", counts.join(", "))].into_iter().chain(revenues).collect()
}

/// Formats a value after `prefix`, or returns an empty string if there is none.
pub(crate) fn format_optional(prefix: &str, value: Option<impl Display>) -> String {
    value.map_or(String::new(), |value| format!("{prefix}{value}"))
}

fn format_money(money: Money) -> String {
    format!("{} {}", format_amount(money.amount), money.currency)
}

pub(crate) fn format_amount(minor_units: u64) -> String {
    format!("{}.{:02}", minor_units / 100, minor_units % 100)
}

fn format_signed_amount(minor_units: i64) -> String {
    format!("{}{}", if minor_units < 0 { "-" } else { "" }, format_amount(minor_units.unsigned_abs()))
}

/// Converts a variant's name to lower-case words: `SalePaused` becomes `sale paused`.
pub(crate) fn variant_to_words(variant: impl Debug) -> String {
    let mut text = String::new();
    for letter in format!("{variant:?}").chars() {
        if letter.is_uppercase() && !text.is_empty() {
            text.push(' ');
        }
        text.extend(letter.to_lowercase());
    }
    text
}

pub(crate) fn format_stock_lane(view: &LaneView) -> Vec<String> {
    let (lane, stock) = (view.lane, view.stock);
    let mut lines = vec![format!(
        "lane {lane}: {} = {} available + {} held + {} sold, gained {}",
        stock.total, stock.available, stock.held, stock.sold, view.stock_increase_count
    )];
    let neighbours = (0_u16..).zip(&view.transfer_states);
    lines.extend(neighbours.filter(|(peer, _)| *peer != lane).map(|(peer, neighbour)| {
        let LaneTransferState { last_sent_number: sent, units_in_transit, last_received_number: received } =
            neighbour;
        format!("of lane {peer}: {sent} sent, {units_in_transit} units in transit, {received} received")
    }));
    lines
}

pub(crate) fn format_lane_transfer(transfer: &LaneTransfer) -> String {
    let LaneTransfer { product, from, to, number, units } = transfer;
    format!("transfer {number} of {units} {product} from lane {from} to {to}")
}
