//! Parses the script steps for cancellations, corrections, operators' activity and reports, and formats their
//! results.

use engine::account::Account;
use engine::cancellation::CancellationView;
use engine::command::CancelFreeOrder;
use engine::exchange::ExchangeUnits;
use engine::marks::ClearableReason;
use engine::operator::{Activity, ActivityQuery, Revocation};
use engine::report::{Funnel, ProductReport, ReportView};
use engine::view::ReservationStatus::{Held, Paying};
use engine::{ActivityId, Command, MetadataPatch, Query};

use super::print::{format_amount, format_optional, format_sales_stats};
use super::tokenizer::Tokenizer;
use super::{clock, id_names, parse};
use crate::fixtures::{activity, create_token, parse_valid};

pub(crate) fn parse_command(verb: &str, words: &mut Tokenizer<'_>) -> Option<Command> {
    Some(match verb {
        "cancel-sale" => Command::CancelSale(words.parse("a group")),
        "force-erase" => Command::ForceEraseBuyer(words.parse("a buyer")),
        "correct" => {
            Command::EditOrder(words.parse_order_id(), MetadataPatch::Merge(parse::parse_metadata(words)))
        }
        "exchange" => {
            let order = words.parse_order_id();
            let to = words.parse("a product");
            let mut command = ExchangeUnits { order, from: None, to, quantity: 1, restock: false };
            while let Some(word) = words.next_word() {
                match word {
                    "from" => command.from = Some(words.parse("a product")),
                    "quantity" => command.quantity = words.parse("a number"),
                    "restock" => command.restock = true,
                    _ => words.parse_option(word),
                }
            }
            Command::ExchangeUnits(Box::new(command))
        }
        "link" => Command::LinkAccount(parse_account(words)),
        "resend" => Command::ResendConfirmation(words.parse_order_id()),
        "clear-warning" => Command::ClearOrder(words.parse_order_id(), ClearableReason::FraudWarning),
        "clear-failed-refund" => Command::ClearOrder(words.parse_order_id(), ClearableReason::RefundFailed),
        "abandon-refund" => Command::AbandonRefund(words.parse_order_id(), words.parse_refund_id()),
        "set-note" => Command::SetOrderNote(words.parse_order_id(), words.next_word().map(parse_valid)),
        "create-token" => create_token(words.parse("a number"), words.next_word()?),
        "clear-order" => Command::EditOrder(words.parse_order_id(), MetadataPatch::Clear),
        "cancel-order" => {
            let order = words.parse_order_id();
            let refund = id_names::parse_refund_id(&id_names::order_name(order).replace('o', "f"))?;
            let mut command = CancelFreeOrder { order, buyer: None, refund };
            while let Some(word) = words.next_word() {
                match word {
                    "by" => command.buyer = Some(words.parse("a buyer")),
                    "as" => command.refund = words.parse_refund_id(),
                    _ => words.parse_option(word),
                }
            }
            Command::CancelFreeOrder(Box::new(command))
        }
        "record" => {
            let object = Some(words.parse("an object"));
            Command::RecordActivity(Box::new(Activity { object, ..parse_activity(words) }))
        }
        "revoke-token" => Command::Revoke([words.parse("a number"); 16], None),
        "revoke-session" => Command::Revoke([words.parse("a number"); 16], Some(words.parse_time())),
        "count-refusals" => Command::CountRefusals(vec![(words.parse("a product"), words.parse("a number"))]),
        _ => return None,
    })
}

/// Parses an entry's number and operator, such as `1 ann`.
pub(crate) fn parse_activity(words: &mut Tokenizer<'_>) -> Activity {
    Activity { id: parse_activity_id(words), operator: words.parse("an operator"), ..activity(0) }
}

/// Describes a step by its verb and its object, as the gateway describes a request by its route.
pub(crate) fn describe_step(activity: Activity, verb: &str, object: &str) -> Activity {
    let object = (!verb.ends_with("erase")).then(|| parse_valid(object));
    Activity { action: parse_valid(verb), object, ..activity }
}

fn parse_activity_id(words: &mut Tokenizer<'_>) -> ActivityId {
    activity(words.parse("a number")).id
}

pub(crate) fn parse_query(verb: &str, words: &mut Tokenizer<'_>) -> Option<Query> {
    Some(match verb {
        "cancellation" => Query::Cancellation(words.parse("a group")),
        "attention" => Query::OrdersNeedingAttention {
            group: words.parse("a group"),
            limit: words.next_word().map_or(u8::MAX, parse_valid),
            after: words.next_word().and_then(id_names::parse_order_id),
        },
        "activity" => {
            let mut query = ActivityQuery { limit: u8::MAX, ..ActivityQuery::default() };
            while let Some(word) = words.next_word() {
                match word {
                    "by" => query.operator = Some(words.parse("an operator")),
                    "of" => query.object = Some(words.parse("an object")),
                    "after" => query.after = Some(parse_activity_id(words)),
                    "limit" => query.limit = words.parse("a page size"),
                    _ => words.panic_expected("by, of, after or limit"),
                }
            }
            Query::Activity(Box::new(query))
        }
        "order-activity" => Query::OrderActivity(words.parse_order_id()),
        "account" => Query::Account(parse_account(words)),
        "known" => Query::KnownBuyers(std::iter::from_fn(|| words.next_word().map(parse_valid)).collect()),
        "note" => Query::OrderNote(words.parse_order_id()),
        "tokens" => Query::StaffTokens(words.next_word().map_or(0, parse_valid)),
        "revoked" => Query::Revocations,
        "lane-terms" => Query::LaneTerms(words.parse("a product")),
        "sale-report" => Query::Report(words.parse("a group"), words.next_word().map(parse_valid)),
        _ => return None,
    })
}

pub(crate) fn format_cancellation(view: &CancellationView) -> String {
    let since = |time| format!("cancelled at {}", clock::format_time(time));
    format!(
        "{}; {} holds; {}; {} need attention",
        view.cancelled_at.map_or("not cancelled".into(), since),
        view.stats.reservation_count(Held) + view.stats.reservation_count(Paying),
        format_sales_stats(&view.stats).join("; "),
        view.attention_count
    )
}

pub(crate) fn format_activity(entry: &Activity) -> String {
    format!("{} {}: {}", entry.id.timestamp_ms(), entry.operator, entry.action)
        + &format_optional(" ", entry.object.as_ref())
        + &format_optional(", ", entry.amount.map(|money| format_amount(money.amount)))
}

pub(crate) fn format_revocation(revocation: &Revocation) -> String {
    format!("{} at {}", revocation.credential[0], clock::format_time(revocation.revoked_at))
        + &format_optional(", expires ", revocation.expires_at.map(clock::format_time))
}

pub(crate) fn format_report(report: &ReportView) -> Vec<String> {
    let since =
        report.since.map_or("nothing counted".into(), |at| format!("since {}", clock::format_time(at)));
    let points = report.timeline.iter().map(|point| {
        let Funnel { refused, held, checkouts, ordered, expired, extension, cancelled } = point.totals;
        let repeated = Some(extension.repeated_checkouts).filter(|&count| count > 0);
        format!(
            "{}: {refused} refused, {held} held, {checkouts} checkouts, {ordered} ordered, {expired} expired, \
             {cancelled} cancelled",
            clock::format_time(point.at)
        ) + &format_optional(", repeated checkouts: ", repeated)
    });
    let taxes = report.taxes.iter().map(|tax| {
        let [amount, refunded] = [tax.amount, tax.refunded_amount].map(format_amount);
        format!("{}: {amount} tax, {refunded} of it refunded", tax.currency)
    });
    let products = report.products.iter().map(|product| {
        let ProductReport { id, sold_units, unsold_units, refused, waitlisted, .. } = product;
        format!("{id}: {sold_units} sold, {unsold_units} unsold, {refused} refused, {waitlisted} waitlisted")
            + &format_optional(", sold out at ", product.sold_out_at.map(clock::format_time))
            + &format_optional(
                ", given up: ",
                Some(product.extension.given_up_units).filter(|&units| units > 0),
            )
    });
    let tax_rates = report.extension.tax_rates.iter().map(|total| {
        let amounts = [total.amount, total.tax_amount, total.refunded_amount, total.refunded_tax_amount];
        let [amount, tax, refunded, refunded_tax] = amounts.map(format_amount);
        let country = total.country.code().unwrap_or("*");
        format!(
            "{country} at {}: {amount} with {tax} tax, {refunded} with {refunded_tax} refunded",
            total.rate
        )
    });
    [since]
        .into_iter()
        .chain(points)
        .chain(format_sales_stats(&report.stats))
        .chain(taxes)
        .chain(tax_rates)
        .chain(products)
        .collect()
}

fn parse_account(words: &mut Tokenizer<'_>) -> Box<Account> {
    let (group, subject, email) =
        (words.parse("a group"), words.parse("a sub"), words.parse("an address's id"));
    Box::new(Account { group, subject, email, uses_email: words.next_word() == Some("prefers-email") })
}
