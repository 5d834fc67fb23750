//! Finds the rows of a count that belong to existing products.

use std::collections::HashSet;

use api_model::ProductJson;
use engine::ProductStatus;

use crate::options::ParseOptions;
use crate::plan::product_index::{ProductIndex, RowKey};
use crate::report::{FieldError, ImportReport};
use crate::rows::parsed_product::full_name;
use crate::rows::product_rows::{self, Identity};
use crate::rows::record::ProductRecord;
use crate::values::field::parse_sku;
use crate::values::{message, product_id, text};

const UNIDENTIFIED: &str = "skipped, because the row is malformed or has no valid SKU; correct it if it belongs to a product of the sale";

#[derive(Default)]
pub(super) struct Matches<'a> {
    pub(super) rows: Vec<(&'a ProductJson, &'a ProductRecord<'a>)>,
    /// The products that have a row, even an invalid one.
    pub(super) listed_ids: HashSet<&'a str>,
    pub(super) unknown_rows: usize,
}

/// Rejects the rows that name an existing product, but not beyond doubt.
pub(super) fn match_rows<'a>(
    records: &'a [ProductRecord<'a>],
    products: &'a [ProductJson],
    options: &ParseOptions,
    report: &mut ImportReport,
) -> Matches<'a> {
    let index = ProductIndex::new(products);
    let mut matches = Matches::default();
    for record in records {
        let Some(identity) = product_rows::identify(record).transpose() else { continue };
        let id = identity.as_ref().map(|identity| id_in_group(record, identity)).unwrap_or_default();
        let key = RowKey { id: &id, id_is_explicit: record.text("id").is_some(), sku: record.text("sku") };

        let by_id = index.with_id(key.id);
        let named = index.with_sku(key.sku).iter().copied().chain(by_id);
        let mut candidates = Vec::from_iter(named.filter(|product| is_in_scope(product, options)));
        // An error names the first, which should be one whose old stock stays on sale.
        candidates.sort_by_key(|product| product.status == ProductStatus::Closed);
        // An id can name the product of another sale, although this sale has its SKU too.
        let is_elsewhere = key.id_is_explicit && by_id.is_some_and(|product| !is_in_scope(product, options));
        if candidates.is_empty() || is_elsewhere {
            let has_no_key = identity.is_err() && key.sku.is_none();
            if has_no_key || record.row.parse_error.is_some() || record.parse("sku", parse_sku).is_err() {
                report.warn(record.row.number, UNIDENTIFIED);
            }
            matches.unknown_rows += 1;
            continue;
        }

        let group = options.group.as_deref().or_else(|| only_unclosed_sale(&index, key));
        let found = identity
            .and_then(|identity| index.find(key, group, |name| has_other_name(record, &identity, name)));
        match found {
            Ok(Some(product)) if is_in_scope(product, options) => {
                matches.listed_ids.insert(&product.id);
                matches.rows.push((product, record));
            }
            Ok(_) => matches.unknown_rows += 1,
            Err(error) => {
                matches.listed_ids.extend(candidates.iter().map(|product| product.id.as_str()));
                report.reject_count(record.row.number, &candidates[0].id, with_remedy_for_ids(record, error));
            }
        }
    }
    matches
}

/// Returns the one sale that can still sell the row's SKU, if there is one. Earlier sales of the same article must not
/// stop its count.
fn only_unclosed_sale<'a>(index: &ProductIndex<'a>, key: RowKey<'_>) -> Option<&'a str> {
    let products = index.with_sku(key.sku).iter().copied();
    let mut unclosed =
        products.filter(|it| it.status != ProductStatus::Closed && it.status != ProductStatus::Archived);
    let first = unclosed.next().filter(|_| !key.id_is_explicit)?;
    unclosed.next().is_none().then(|| product_id::group_of(&first.id))
}

fn id_in_group(record: &ProductRecord<'_>, identity: &Identity<'_>) -> String {
    match &record.options.group {
        Some(group) if record.text("id").is_none() => product_id::move_to_group(&identity.id, group),
        _ => identity.id.clone(),
    }
}

fn has_other_name(record: &ProductRecord<'_>, identity: &Identity<'_>, name: &str) -> bool {
    record.text("name").is_some_and(|cell| {
        text::to_single_line(cell) != name && full_name(record, cell, &identity.options) != name
    })
}

/// A warehouse's column `ID` usually holds its own record numbers.
fn with_remedy_for_ids(record: &ProductRecord<'_>, error: FieldError) -> FieldError {
    let Some(header) = record.columns.headers.get("id").filter(|_| error.0 == "id") else { return error };
    ("id", message::IGNORE.about(&text::abbreviate(&header.text), "the row has its SKU, but not its id"))
}

/// Returns whether a count may change `product`. A warehouse goes on listing the articles of past sales.
pub(super) fn is_in_scope(product: &ProductJson, options: &ParseOptions) -> bool {
    product.status != ProductStatus::Archived
        && options.group.as_deref().is_none_or(|group| product_id::group_of(&product.id) == group)
}
