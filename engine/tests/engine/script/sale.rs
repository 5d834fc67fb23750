//! Parses the script steps for sale settings and sign-ins, and formats their results.

use std::collections::BTreeMap;

use engine::access::AccessCommand;
use engine::command::PutProduct;
use engine::sale::{CreateSale, NewProduct, Pickup, Rates, SaleView, SetSale, Tax, percent};
use engine::sign_in::{SignInCommand, SignInOutcome, SignInRequest};
use engine::{Command, Country, Shard, UnixMillis};

use super::print::{format_amount, format_optional};
use super::tokenizer::Tokenizer;
use super::{clock, id_names};
use crate::fixtures::parse_valid;

/// Parses a `sale` step. Settings that it omits keep their values.
pub(crate) fn parse_settings(words: &mut Tokenizer<'_>, shard: &Shard) -> Command {
    let group = words.parse("a group");
    let SaleView { mut settings, revision: mut if_revision, .. } =
        shard.sale(&group).unwrap_or_else(|_| SaleView::unset(&group));
    while let Some(word) = words.next_word() {
        match word {
            "title" => settings.title = Some(words.parse("a title")),
            "listed" => settings.is_listed = true,
            "carts" | "no-carts" => settings.allows_carts = word == "carts",
            "per-article" => settings.limits_per_article.0 = true,
            "buyers-cancel" => settings.buyers_cancel_free_orders = true,
            "per-card" => settings.max_orders_per_card = Some(words.parse("a number")),
            "per-buyer" => settings.extension.max_per_buyer = Some(words.parse("units")),
            "no-limit" => settings.extension.max_per_buyer = None,
            "no-rates" => settings.rates = None,
            "if-revision" => if_revision = words.parse("a number"),
            "ship" | "free-from" | "pickup" | "tax" | "taxed-in" | "included" | "added" | "step"
            | "currency" => {
                parse_rate(word, words, settings.rates.get_or_insert_with(no_rates));
            }
            _ => words.parse_option(word),
        }
    }
    Command::SetSale(Box::new(SetSale { group, settings, if_revision }))
}

/// Parses a `create-sale` step, whose parts are quoted `put`, `sale` and `mode` steps.
pub(crate) fn parse_new_sale(words: &mut Tokenizer<'_>, parse_step: impl Fn(&str) -> Command) -> Command {
    let group = words.parse("a group");
    let mut sale = CreateSale {
        group,
        products: Vec::new(),
        settings: Default::default(),
        schedule: Default::default(),
        mode: Default::default(),
    };
    let product = |put: PutProduct, details, inherited, is_paused| NewProduct {
        id: put.product,
        terms: put.terms,
        details,
        inherited,
        is_paused,
    };
    while let Some(word) = words.next_word() {
        match word.contains(' ').then(|| parse_step(word)) {
            None if word == "opens" => sale.schedule.opens_at = words.parse_time(),
            None => words.parse_option(word),
            Some(Command::PutProduct(put)) => {
                sale.products.push(product(*put, Default::default(), Default::default(), false))
            }
            Some(Command::SaveProduct(save)) => {
                sale.products.push(product(save.put, save.details, save.inherited, save.paused == Some(true)))
            }
            Some(Command::SetSale(set)) => sale.settings = set.settings,
            Some(Command::Access(command)) => match *command {
                AccessCommand::SetMode { mode, .. } => sale.mode = mode,
                _ => words.panic_expected("a mode step"),
            },
            Some(_) => words.panic_expected("a put, sale or mode step"),
        }
    }
    Command::CreateSale(Box::new(sale))
}

fn no_rates() -> Rates {
    Rates {
        currency: parse_valid("usd"),
        amount_step: 1,
        shipping: BTreeMap::new(),
        free_shipping_from: None,
        pickup: None,
        tax: BTreeMap::new(),
        is_tax_included: false,
        tax_country: Default::default(),
    }
}

fn parse_rate(word: &str, words: &mut Tokenizer<'_>, rates: &mut Rates) {
    let mut country = || {
        words.parse_with("a country or *", |code| {
            Country::from_code(code).or((code == "*").then_some(Country::ANY))
        })
    };
    match word {
        "ship" => drop(rates.shipping.insert(country(), words.parse_amount())),
        "tax" => drop(rates.tax.insert(country(), words.parse("a rate in millionths"))),
        "taxed-in" => rates.tax_country.0 = Some(country()),
        "pickup" => {
            rates.pickup = Some(Pickup { country: country(), instructions: parse_valid("At the door") })
        }
        "free-from" => rates.free_shipping_from = Some(words.parse_amount()),
        "step" => rates.amount_step = words.parse_amount(),
        "currency" => rates.currency = words.parse("a currency"),
        _ => rates.is_tax_included = word == "included",
    }
}

pub(crate) fn parse_sign_in(words: &mut Tokenizer<'_>) -> SignInCommand {
    let id = |words: &mut Tokenizer<'_>| words.parse_with("a name like s1", id_names::parse_sign_in_id);
    let mut command = match words.next_word() {
        Some("start") => {
            let (id, name) = (id(words), words.parse::<String>("a name"));
            let (buyer, address) = (parse_valid(&name), parse_valid(&format!("{name}@example.com")));
            let request = SignInRequest { id, buyer, address, group: None };
            SignInCommand::Start { request, pending_max: 100, unmailed_max: 100 }
        }
        Some("verify") => SignInCommand::Verify { id: id(words), secret: words.parse("a code"), request: 1 },
        Some("mailed") => SignInCommand::Mailed(vec![id(words)]),
        Some("revoke") => SignInCommand::RevokeAll,
        _ => words.panic_expected("start, verify, mailed or revoke"),
    };
    while let Some(word) = words.next_word() {
        match (word, &mut command) {
            ("pending-max", SignInCommand::Start { pending_max: max, .. })
            | ("unmailed-max", SignInCommand::Start { unmailed_max: max, .. }) => {
                *max = words.parse("a number")
            }
            ("request", SignInCommand::Verify { request, .. }) => *request = words.parse("a number"),
            _ => words.parse_option(word),
        }
    }
    command
}

pub(crate) fn format_settings(SaleView { group, schedule, revision, settings }: &SaleView) -> String {
    format!("{group} at revision {revision}")
        + &format_optional(
            ", opens ",
            Some(schedule.opens_at).filter(|time| time.0 > 0).map(clock::format_time),
        )
        + &format_optional(", closes ", schedule.closes_at.map(clock::format_time))
        + if schedule.is_paused { ", paused" } else { "" }
        + &format_optional(", title ", settings.title.as_ref())
        + if settings.is_listed { ", listed" } else { "" }
        + if settings.allows_carts { ", with carts" } else { "" }
        + if settings.buyers_cancel_free_orders { ", buyers cancel free orders" } else { "" }
        + &format_optional(", units per buyer ", settings.extension.max_per_buyer)
        + &format_optional(", orders per card ", settings.max_orders_per_card)
        + &settings.rates.as_ref().map_or(String::new(), format_rates)
}

fn format_rates(rates: &Rates) -> String {
    let shipping = rates.shipping.iter().map(|(to, &price)| format!(", ship {to} {}", format_amount(price)));
    let mode = if rates.is_tax_included { "included" } else { "added" };
    let tax = rates.tax.iter().map(|(country, &rate)| format!(", tax {country} {}% {mode}", percent(rate)));
    shipping.chain(tax).collect::<String>()
        + &format_optional(", free from ", rates.free_shipping_from.map(format_amount))
        + &format_optional(", pickup in ", rates.pickup.as_ref().map(|pickup| &pickup.country))
}

pub(crate) fn format_tax(tax: Tax) -> String {
    let included = Some(tax.included_amount).filter(|&amount| amount > 0).map(format_amount);
    format!("taxed at {}%{}", percent(tax.rate), format_optional(", which is ", included))
        + &format_optional(" in ", tax.extension.country.code())
}

pub(crate) fn format_sign_in(outcome: &SignInOutcome) -> String {
    match outcome {
        SignInOutcome::Started { expires_at } => format!("pending until {}", clock::format_time(*expires_at)),
        SignInOutcome::Verified { buyer, at } => format!("{buyer} signed in at {}", clock::format_time(*at)),
        SignInOutcome::WrongCode { guesses_left } => format!("wrong code, {guesses_left} guesses left"),
        SignInOutcome::Revoked { until: UnixMillis(0) } => "never revoked".into(),
        SignInOutcome::Revoked { until } => format!("revoked until {}", clock::format_time(*until)),
    }
}

pub(crate) fn format_unmailed(shard: &Shard, now: UnixMillis) -> Vec<String> {
    let mails = shard.unmailed_sign_ins(now, usize::MAX).into_iter().map(|mail| {
        let name = id_names::sign_in_name(mail.request.id);
        format!("{name} to {}: code {}, link {}", &*mail.request.address, &*mail.code, &*mail.link_secret)
    });
    mails.collect()
}
