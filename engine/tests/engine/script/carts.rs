//! Parses the script steps for quotas and access codes, and formats their results and the lines of carts.

use engine::access_code::{CodeAction, CodeChange, CodeCommand, CodeHash, CodeSetView, CodeTerms, CodeView};
use engine::cart::Line;
use engine::quota::{QuotaTerms, QuotaView, SetQuota};
use engine::{Command, ProductId};

use super::clock;
use super::print::{format_amount, format_optional, variant_to_words};
use super::tokenizer::Tokenizer;

pub(crate) fn parse_quota(words: &mut Tokenizer<'_>) -> Command {
    let (group, name) = (words.parse("a group"), words.parse("a name"));
    let capacity = words.parse_with("a capacity or delete", |word| match word {
        "delete" => Some(None),
        _ => word.parse().ok().map(Some),
    });
    let terms = capacity.map(|capacity| QuotaTerms { capacity, products: parse_products(words) });
    Command::SetQuota(Box::new(SetQuota { group, name, terms }))
}

pub(crate) fn parse_products(words: &mut Tokenizer<'_>) -> Vec<ProductId> {
    words.parse_with("products like x.a,x.b or none", |word| {
        word.split(',').filter(|&id| id != "none").map(|id| id.parse().ok()).collect()
    })
}

pub(crate) fn parse_codes(words: &mut Tokenizer<'_>) -> Command {
    let group = words.parse("a group");
    let action = match words.next_word() {
        Some("put") => CodeAction::PutSet(words.parse("a name"), parse_terms(words)),
        Some("delete") => CodeAction::DeleteSet(words.parse("a name")),
        Some("add") => CodeAction::Add(words.parse("a name"), parse_hashes(words)),
        Some("revoke") => CodeAction::Revoke(parse_hashes(words)),
        _ => words.panic_expected("put, delete, add or revoke"),
    };
    Command::Code(Box::new(CodeCommand { group, action }))
}

fn parse_terms(words: &mut Tokenizer<'_>) -> CodeTerms {
    let mut terms = CodeTerms::default();
    while let Some(word) = words.next_word() {
        match word {
            "uses" => terms.max_uses = Some(words.parse("a number")),
            "valid-from" => terms.valid_from = Some(words.parse_time()),
            "valid-until" => terms.valid_until = Some(words.parse_time()),
            "reusable" => terms.is_reusable_after_refund.0 = true,
            "skips-queue" => terms.skips_queue = true,
            "trial" => terms.extension.is_trial = true,
            "unlocks" => terms.unlocks = parse_products(words),
            _ => words.parse_option(word),
        }
    }
    terms
}

/// Parses `1,2`, or `1-50` for all of those. A code's hash is its number.
fn parse_hashes(words: &mut Tokenizer<'_>) -> Vec<CodeHash> {
    words.parse_with("codes like 1,2 or 1-50", |word| match word.split_once('-') {
        Some((first, last)) => {
            Some((first.parse().ok()?..=last.parse().ok()?).map(u128::to_le_bytes).collect())
        }
        None => word.split(',').map(|code| code.parse().ok().map(u128::to_le_bytes)).collect(),
    })
}

pub(crate) fn parse_hash(words: &mut Tokenizer<'_>) -> CodeHash {
    words.parse::<u128>("a code").to_le_bytes()
}

pub(crate) fn format_more_lines(lines: &[Line]) -> String {
    let line = |line: &Line| {
        format!(" and {} x {} ({} each", line.quantity, line.product, format_amount(line.unit_amount))
            + &format_optional(", sku ", line.sku.as_deref())
            + &format_optional(", returned ", Some(line.returned_units).filter(|&units| units > 0))
            + ")"
    };
    lines.iter().map(line).collect()
}

pub(crate) fn format_quota(QuotaView { name, terms, held, sold }: &QuotaView) -> String {
    format!("{name}: {held} held and {sold} sold of {} for {}", terms.capacity, join(&terms.products))
}

fn join(products: &[ProductId]) -> String {
    products.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

pub(crate) fn format_set(set: &CodeSetView) -> String {
    let CodeSetView { name, terms, code_count, revoked_count, use_count, .. } = set;
    format!("{name}: {code_count} codes, {revoked_count} revoked, {use_count} uses")
        + &format_optional(", uses per code ", terms.max_uses)
        + &format_optional(", from ", terms.valid_from.map(clock::format_time))
        + &format_optional(", until ", terms.valid_until.map(clock::format_time))
        + if terms.skips_queue { ", skips the queue" } else { "" }
        + if terms.extension.is_trial { ", for trials" } else { "" }
        + &format_optional(", unlocks ", Some(join(&terms.unlocks)).filter(|list| !list.is_empty()))
}

pub(crate) fn format_change(CodeChange { set, changed_count }: &CodeChange) -> String {
    format!("{changed_count} changed{}", format_optional("; ", set.as_ref().map(format_set)))
}

pub(crate) fn format_code(CodeView { set, use_count, problem }: &CodeView) -> String {
    format!("in {}, {use_count} uses{}", set.name, format_optional(", ", problem.map(variant_to_words)))
}
