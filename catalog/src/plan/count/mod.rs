//! Plans the import of a count: a file that changes nothing but the stock of existing products.
//!
//! A count usually lists a whole warehouse. Its rows are therefore matched with products before their cells are
//! read, so that a mistake in the row of another article neither stops the count nor hides a warning.

mod matching;
mod merging;

use std::collections::HashSet;

use api_model::ProductJson;
use engine::ProductStatus;

use crate::columns::column_map::ColumnMap;
use crate::options::ParseOptions;
use crate::plan::import_plan::{ImportAction, ImportPlan, PlannedProduct};
use crate::plan::recount::{self, Recount};
use crate::report::{CountCoverage, Error, FieldError, ImportReport};
use crate::rows::record::ProductRecord;
use crate::rows::{location_rows, product_rows};
use crate::sheet;
use crate::values::message;
use crate::values::product_id::group_of;

/// Computes the stock adjustments that give `products` the counts in a file. The plan's invalid rows all belong to
/// existing products, and can still have an adjustment. The options for new products and for prices have no effect.
pub fn plan_count(
    bytes: &[u8],
    mut options: ParseOptions,
    products: &[ProductJson],
) -> Result<ImportPlan, Error> {
    options.only_stock = true;
    options.check().map_err(Error::InvalidOption)?;

    let mut report = ImportReport::default();
    let sheet = sheet::read_sheet(bytes, &options, &mut report)?;
    let columns = ColumnMap::new(&sheet, &options, &mut report)?;
    if !["stock", "on_hand", "on_hand_new"].iter().any(|field| columns.headers.contains_key(field)) {
        let problem = message::MISSING_COLUMN.about("stock", "the file has no stock column");
        return Err(Error::Columns(problem, report.columns));
    }
    let records = product_rows::read_records(&sheet, &columns, &options, &mut report)?;

    let mut matches = matching::match_rows(&records, products, &options, &mut report);
    // The sort is stable, so the rows of each product stay in the file's order.
    matches.rows.sort_by_key(|(product, _)| &product.id);

    let mut planned_products = Vec::new();
    let mut selling_rows = Vec::new();
    for rows in matches.rows.chunk_by(|(first, _), (second, _)| first.id == second.id) {
        let product = rows[0].0;
        let records = Vec::from_iter(rows.iter().map(|&(_, record)| record));
        let Some(merged) = merging::merge_rows(product, &records, &mut report) else { continue };

        let row = records[0].row.number;
        match plan_product(product, merged.count, records[0], &mut report) {
            Ok(action) => {
                planned_products.push(PlannedProduct {
                    row,
                    id: product.id.clone(),
                    sku: product.sku.clone(),
                    action,
                });
                selling_rows.extend(merged.selling_rows);
            }
            Err(error) => report.reject_count(row, &product.id, error),
        }
    }
    location_rows::warn_about_unsold(&selling_rows, &columns, &mut report);

    planned_products.sort_by_key(|planned| planned.row);
    report.invalid.sort_by_key(|error| error.row);
    for rows in report.warnings.values_mut() {
        rows.sort_unstable();
    }

    let missing_products = missing_products(products, &matches.listed_ids, &options);
    report.coverage = Some(CountCoverage { unknown_rows: matches.unknown_rows, missing_products });
    Ok(ImportPlan { report, products: planned_products })
}

fn plan_product(
    product: &ProductJson,
    count: recount::Count,
    record: &ProductRecord<'_>,
    report: &mut ImportReport,
) -> Result<ImportAction, FieldError> {
    let Recount { adjustment, changes, warnings, doubt } = recount::plan(count, product, record.options)?;
    if adjustment.is_some() && product.status == ProductStatus::Frozen {
        return Err(("sku", "it is frozen and cannot be changed; remove the row".into()));
    }

    for warning in warnings {
        report.warn(record.row.number, warning);
    }
    if let Some(doubt) = doubt {
        report.reject(record.row.number, doubt);
    }
    Ok(match adjustment {
        Some(_) => ImportAction::Update { changes, revision: product.revision, patch: None, adjustment },
        None => ImportAction::Unchanged,
    })
}

/// Lists the products of the file's own sales first. Other sales follow unless they are closed, because a file that
/// lacks a whole sale would otherwise pass without a word.
fn missing_products(
    products: &[ProductJson],
    listed_ids: &HashSet<&str>,
    options: &ParseOptions,
) -> Vec<String> {
    let listed_groups: HashSet<_> = listed_ids.iter().map(|id| group_of(id)).collect();
    let missing = products
        .iter()
        .filter(|it| matching::is_in_scope(it, options) && !listed_ids.contains(it.id.as_str()));
    let (own, others): (Vec<_>, Vec<_>) = missing.partition(|it| listed_groups.contains(group_of(&it.id)));

    let unclosed = others.into_iter().filter(|product| product.status != ProductStatus::Closed);
    own.into_iter().chain(unclosed).map(|product| product.id.clone()).collect()
}
