//! Formats the commands of a failed model-based test, and their outcomes, for debugging.

use engine::access::{AccessCommand, JoinRequest};
use engine::saga::PaymentTaskReport;
use engine::{
    ApplyOutcome, BuyerId, Command, CommandSuccess, OrderId, RefundId, Refusal, ReservationId, SaleTerms,
    UnixMillis,
};

use super::fixtures::id_number;
use super::reference::Request;
use crate::fixtures::START_TIME;

/// Formats one request and its outcome.
pub(crate) fn format_step(request: &Request, outcome: &ApplyOutcome, reloads_from_snapshot: bool) -> String {
    let mut line = format!("{} {}", format_time(request.now), format_command(&request.command));
    if let Some(key) = &request.scoped_key {
        line.push_str(&format!(", {} of {} at {}", key.key, key.principal, key.route));
    }
    if request.not_after != UnixMillis::NEVER {
        line.push_str(&format!(", until {}", format_time(request.not_after)));
    }
    if request.state_machine_version != 1 {
        line.push_str(&format!(", rules {}", request.state_machine_version));
    }
    let result = match outcome {
        ApplyOutcome::Done(done) => format!("done: {}", format_success(done)),
        ApplyOutcome::Replayed(done) => format!("replayed: {}", format_success(done)),
        ApplyOutcome::Refused(Refusal::LimitReached { limit, live_reservations, .. }) => {
            format!("refused: limit of {limit} reached, {} are live", live_reservations.len())
        }
        ApplyOutcome::Refused(refusal) => format!("refused: {refusal:?}"),
    };
    format!(
        "{line}\n    {result}{}",
        if reloads_from_snapshot { "\n    reloaded from its snapshot" } else { "" }
    )
}

/// Formats a step that only advances the time, by applying a batch without commands.
pub(crate) fn format_empty_batch(now: UnixMillis) -> String {
    format!("{} empty batch", format_time(now))
}

pub(crate) fn format_restore(now: UnixMillis, is_paused: bool) -> String {
    format!("{} restored from a backup{}", format_time(now), if is_paused { ", paused" } else { "" })
}

fn format_success(success: &CommandSuccess) -> String {
    match success {
        CommandSuccess::NoResponse => "no response".into(),
        CommandSuccess::Product { created, product } => {
            let state = if *created { "created" } else { "existing" };
            format!("{state}, {:?}, revision {}", product.status, product.revision)
        }
        CommandSuccess::Adjusted(adjustment) => format!("{:?}", adjustment.stock),
        CommandSuccess::Group(summary) => format!("{summary:?}"),
        CommandSuccess::Reservation(view) => {
            format!("{} {:?}: {} for {}", reservation_name(view.id), view.status, view.quantity, view.price)
        }
        CommandSuccess::Returned(view) => format!("{} returned in all", *view.order.returned_units),
        CommandSuccess::SyncRequested(view) => format!("sync of {} requested", order_name(view.id)),
        CommandSuccess::Sale(_)
        | CommandSuccess::Quota(_)
        | CommandSuccess::CodeChange(_)
        | CommandSuccess::Gate(_)
        | CommandSuccess::GatePlace(_)
        | CommandSuccess::Account(_)
        | CommandSuccess::Order(_)
        | CommandSuccess::SignIn(_) => {
            format!("{success:?}")
        }
        CommandSuccess::Access(view) => {
            let queue =
                view.queue.as_ref().map(|queue| (queue.state, queue.waiting_count, queue.active_count));
            let draw = view.draw.as_ref().map(|draw| (draw.progress.phase, draw.entry_count));
            format!("{:?}, queue {queue:?}, draw {draw:?}, {} waitlisted", view.mode, view.waitlisted_count)
        }
        CommandSuccess::Entry(view) => format!("{:?}, behind {:?}", view.status, view.entries_ahead),
        CommandSuccess::Reserved(id) => format!("{} held", reservation_name(*id)),
        CommandSuccess::Ordered(id) | CommandSuccess::Confirmed(id) => {
            format!("{} paid", reservation_name(*id))
        }
        CommandSuccess::Cancelled(id) => format!("{} cancelled", reservation_name(*id)),
        CommandSuccess::CheckedOut { reservation, pay_by } => {
            format!("{} paying until {}", reservation_name(*reservation), format_time(*pay_by))
        }
        CommandSuccess::CheckoutAbandoned(id) => format!("{} held again", reservation_name(*id)),
        CommandSuccess::CheckoutAbandonedAndExpired(id) => format!("{} expired", reservation_name(*id)),
        CommandSuccess::Refunded(id) => format!("{} succeeded", refund_name(*id)),
        CommandSuccess::RefundStarted(id) => format!("{} pending", refund_name(*id)),
        CommandSuccess::PaymentStarted { reservation, attempt } => {
            format!("{} paying, attempt {attempt}", reservation_name(*reservation))
        }
    }
}

/// Formats sale terms. Omits the opening time, closing time and lane count if they have their default values.
fn format_terms(terms: &SaleTerms) -> String {
    let mut text = format!("{} for {}, by {:?}", terms.stock, terms.price, terms.payment_mode);
    text.push_str(&format!(
        ", limit {} {:?}, hold {} ms",
        terms.max_per_buyer, terms.max_per_buyer_in_group, terms.hold_duration.0
    ));
    if terms.opens_at != UnixMillis::default() {
        text.push_str(&format!(", opens {}", format_time(terms.opens_at)));
    }
    if let Some(closes_at) = terms.closes_at {
        text.push_str(&format!(", closes {}", format_time(closes_at)));
    }
    if terms.lane_count != 1 {
        text.push_str(&format!(", {} lanes", terms.lane_count));
    }
    text
}

/// Formats a time as seconds since [`START_TIME`].
fn format_time(at: UnixMillis) -> String {
    let millis = i128::from(at.0) - i128::from(START_TIME.0);
    format!("{}.{:03} s", millis.div_euclid(1_000), millis.rem_euclid(1_000))
}

fn format_command(command: &Command) -> String {
    match command {
        Command::InitShard(_) => "init shard".into(),
        Command::UpgradeStateMachine(upgrade) => format!("activate rules {}", upgrade.version),
        Command::PutProduct(put) => {
            let precondition =
                put.if_revision.map_or(String::new(), |revision| format!(" if revision {revision}"));
            format!("put {}{precondition}: {}", put.product, format_terms(&put.terms))
        }
        Command::PauseProduct(id) => format!("pause {id}"),
        Command::ResumeProduct(id) => format!("resume {id}"),
        Command::ArchiveProduct(id) => format!("archive {id}"),
        Command::AdjustStock(adjust) => format!("adjust {} by {}", adjust.product, adjust.delta),
        Command::Reserve(reserve) => format_reserve(reserve),
        Command::Purchase(purchase) => {
            format!("{} with {}", format_reserve(&purchase.reserve), purchase.params.method)
        }
        Command::Cancel(cancel) => {
            format!("cancel {}{}", reservation_name(cancel.reservation), caller_suffix(&cancel.buyer))
        }
        Command::Checkout(checkout) => {
            format!("checkout {}{}", reservation_name(checkout.reservation), caller_suffix(&checkout.buyer))
        }
        Command::AbandonCheckout(abandon) => {
            format!("release {}{}", reservation_name(abandon.reservation), caller_suffix(&abandon.buyer))
        }
        Command::Confirm(confirm) => {
            let (caller, paid) = (caller_suffix(&confirm.buyer), confirm.paid);
            let (id, order, payment) =
                (reservation_name(confirm.reservation), order_name(confirm.order), &confirm.payment);
            format!("confirm {id}{caller} paid {paid} payment {payment} order {order}")
        }
        Command::Pay(pay) => {
            let (id, caller, order) =
                (reservation_name(pay.reservation), caller_suffix(&pay.buyer), order_name(pay.order));
            format!("pay {id}{caller} with {} order {order}", pay.params.method)
        }
        Command::Refund(refund) => {
            let amount = refund.amount.map_or("all".to_owned(), |amount| amount.to_string());
            let restock = if refund.restock { " restock" } else { "" };
            format!("refund {amount} of {} as {}{restock}", order_name(refund.order), refund_name(refund.id))
        }
        Command::ReportTask(PaymentTaskReport { reservation, attempt, last_seen_event, result, .. }) => {
            format!(
                "report {} attempt {attempt} last seen event {last_seen_event}: {result:?}",
                reservation_name(*reservation)
            )
        }
        Command::ProviderEvent(event) => {
            let refund =
                event.refund.map_or(String::new(), |refund| format!(" refund {}", refund_name(refund)));
            let intent = event.intent.as_ref().map_or(String::new(), |intent| format!(" intent {intent}"));
            format!(
                "provider event for {}: {}{intent}{refund}",
                reservation_name(event.reservation),
                event.event
            )
        }
        Command::Access(command) => match &**command {
            AccessCommand::Join(buyer, JoinRequest::Draw { product, quantity, .. }) => {
                format!("enter the draw with {quantity} x {product} for {buyer}")
            }
            AccessCommand::CommitDraw { draw, .. } => format!("commit draw {draw}"),
            AccessCommand::RevealDraw { draw, .. } => format!("reveal draw {draw}"),
            other => format!("{other:?}"),
        },
        other => format!("{other:?}"),
    }
}

fn format_reserve(reserve: &engine::command::Reserve) -> String {
    let purchase = if reserve.order_immediately { " purchase" } else { "" };
    let (id, order) = (reservation_name(reserve.reservation), order_name(reserve.order));
    let (quantity, product, buyer) = (reserve.quantity, &reserve.product, &reserve.buyer);
    format!("reserve {quantity} x {product} for {buyer} as {id} order {order}{purchase}")
}

fn caller_suffix(buyer: &Option<BuyerId>) -> String {
    buyer.as_ref().map_or(String::new(), |buyer| format!(" by {buyer}"))
}

fn reservation_name(id: ReservationId) -> String {
    format!("r{}", id_number(id.random_bits()))
}

fn order_name(id: OrderId) -> String {
    format!("o{}", id_number(id.random_bits()))
}

fn refund_name(id: RefundId) -> String {
    format!("f{}", id_number(id.random_bits()))
}
