//! Turns the rows of an imported spreadsheet into products. Shopify, WooCommerce and Vendure each have their
//! own conventions for which rows are products, and for linking a variant to its article (parent product).

use std::collections::HashMap;

use jiff::{SignedDuration, Timestamp};

use crate::column_mapping::{ColumnMap, ProductRecord};
use crate::number::{self, DecimalSeparator};
use crate::parsed_product::{self, ParsedProduct, PriceText};
use crate::report::FieldError;
use crate::row::{CellKind, Sheet};
use crate::{ColumnLayout, Error, ImportReport, ParseOptions, RowError, SizeLimits, money, product_id, time};

/// Returns the valid products, and records the invalid rows in `report`.
pub(crate) fn read_products(
    sheet: &Sheet,
    options: &ParseOptions,
    now: Timestamp,
    report: &mut ImportReport,
) -> Result<Vec<ParsedProduct>, Error> {
    let columns = &ColumnMap::new(sheet, report)?;
    let layout = report.layout;
    let prices = sheet
        .rows
        .iter()
        .filter_map(|row| columns.cell(row, "price"))
        .filter(|cell| cell.kind == CellKind::Text);
    let decimal_separator = options.decimal_separator.map_or_else(
        || number::infer_separator(prices.map(|cell| money::split_number_and_symbols(&cell.text).0)),
        DecimalSeparator::Fixed,
    );
    let mut records: Vec<_> = sheet
        .rows
        .iter()
        .map(|row| ProductRecord { row, options, layout, parent_row: None, columns, decimal_separator })
        .collect();
    link_variants_to_parents(&mut records);
    check_inherited_size(&records, options.limits)?;

    // Include invalid rows when looking for repeated SKUs. Otherwise a valid row could take an invalid row's
    // SKU, and a later import of the corrected file could give that SKU to a different product.
    let mut rows_by_sku: HashMap<&str, Vec<usize>> = HashMap::new();
    for record in records.iter().filter(|record| !is_woocommerce_parent(record)) {
        if let Some(sku) = record.text("sku") {
            rows_by_sku.entry(sku).or_default().push(record.row.number);
        }
    }
    let mut products = Vec::new();
    for record in &records {
        let row_number = record.row.number;
        let parent_row = record.parent_record().row;
        let parent_row_error = || {
            parent_row
                .parse_error
                .as_ref()
                .map(|_| format!("the article's row {} is malformed; fix it first", parent_row.number))
        };
        if let Some(message) = record.row.parse_error.clone().or_else(parent_row_error) {
            report.invalid.push(RowError { row: row_number, column: None, message });
            continue;
        }
        match record.check_formulas().and_then(|()| read_product(record, now, report)) {
            Ok(Some(product)) => match record.text("sku").map(|sku| (sku, &rows_by_sku[sku])) {
                Some((sku, rows)) if rows.len() > 1 => {
                    let message = format!(
                        "the SKU {sku:?} is repeated ({} rows, first in row {}); make it unique",
                        rows.len(),
                        rows[0]
                    );
                    report.reject(row_number, ("sku", message));
                }
                _ => products.push(product),
            },
            Ok(None) => {}
            Err(error) => report.reject(row_number, error),
        }
    }
    Ok(products)
}

/// Fails if the variants would inherit too much text. Every variant gets a copy of its article's cells, so a
/// small file could otherwise use a lot of memory.
fn check_inherited_size(records: &[ProductRecord<'_>], limits: SizeLimits) -> Result<(), Error> {
    let mut cells = records.iter().filter_map(|record| record.parent_row).flat_map(|row| &row.cells);
    cells
        .try_fold(limits.expanded_bytes_max, |budget, cell| budget.checked_sub(cell.text.len()))
        .map(drop)
        .ok_or(Error::TooLarge(limits))
}

/// Points each variant at the row that describes its article.
fn link_variants_to_parents(records: &mut [ProductRecord<'_>]) {
    let mut parent_rows_by_key = HashMap::new();
    let mut last_named_row = None;
    for record in records.iter_mut() {
        let is_named = record.text("name").is_some();
        let keys = match record.layout {
            ColumnLayout::Shopify if is_named => [record.text("group").map(str::to_owned), None],
            ColumnLayout::WooCommerce if is_woocommerce_parent(record) => woocommerce_keys(record),
            // A row without a name is another variant of the article above it.
            ColumnLayout::Vendure => {
                last_named_row = if is_named { Some(record.row) } else { last_named_row };
                record.parent_row = last_named_row;
                continue;
            }
            _ => continue,
        };
        for key in keys.into_iter().flatten() {
            parent_rows_by_key.entry(key).or_insert(record.row);
        }
    }
    for record in records {
        record.parent_row =
            record.parent_row.or_else(|| parent_rows_by_key.get(record.text("group")?).copied());
    }
}

/// Parses a row into a product, or returns `None` if the row does not describe one.
fn read_product(
    record: &ProductRecord<'_>,
    now: Timestamp,
    report: &mut ImportReport,
) -> Result<Option<ParsedProduct>, FieldError> {
    match record.layout {
        ColumnLayout::Plain => read_plain(record).map(Some),
        ColumnLayout::Shopify => read_shopify(record),
        ColumnLayout::Vendure => read_vendure(record).map(Some),
        ColumnLayout::WooCommerce if is_woocommerce_parent(record) => Ok(None),
        ColumnLayout::WooCommerce if has_type(record, "grouped") || has_type(record, "external") => {
            report.warn(
                record.row.number,
                "not imported: grouped and external products have no stock of their own",
            );
            Ok(None)
        }
        ColumnLayout::WooCommerce => read_woocommerce(record, now).map(Some),
    }
}

fn missing_identifier_error(field: &'static str) -> FieldError {
    (field, "missing; it is needed to identify the product".to_owned())
}

fn read_plain(record: &ProductRecord<'_>) -> Result<ParsedProduct, FieldError> {
    record.parse("id", |id| match id {
        "." | ".." => Err("must not be . or ..".to_owned()),
        _ => parsed_product::validate_as::<engine::ProductId>(id),
    })?;
    let id = match (record.text("id"), record.text("group"), record.text("sku")) {
        (Some(id), Some(group), _) if product_id::group_of(id) != group => {
            let message = format!(
                "the id {id:?} is in the group {:?}; remove the id or the group",
                product_id::group_of(id)
            );
            return Err(("group", message));
        }
        (Some(id), ..) => id.to_owned(),
        (None, Some(group), Some(sku)) => product_id::derive_product_id(group, &[sku]),
        (None, None, Some(sku)) => product_id::derive_product_id(sku, &[]),
        (None, _, None) => return Err(missing_identifier_error("sku")),
    };
    ParsedProduct::read(record, id, &[])
}

fn read_shopify(record: &ProductRecord<'_>) -> Result<Option<ParsedProduct>, FieldError> {
    let handle = record.text("group").ok_or_else(|| missing_identifier_error("group"))?;
    let mut option_values: Vec<_> =
        ["option1", "option2", "option3"].iter().filter_map(|field| record.text(field)).collect();
    // Shopify exports each additional image as a row without product data. Skip such rows.
    if option_values.is_empty()
        && ["name", "sku", "price", "stock"]
            .iter()
            .all(|field| record.columns.text(record.row, field).is_none())
    {
        return Ok(None);
    }
    let sku = record.text("sku").filter(|_| option_values.is_empty());
    option_values.retain(|option| !option.eq_ignore_ascii_case("Default Title"));
    let id =
        product_id::derive_product_id(handle, if sku.is_some() { sku.as_slice() } else { &option_values });
    let mut product = ParsedProduct::read(record, id, &option_values)?;
    if product.stock.is_some()
        && record.columns.headers.contains_key("tracker")
        && record.text("tracker").is_none()
    {
        product.warnings.push("Shopify does not track this inventory; check the quantity");
    }
    Ok(Some(product))
}

fn read_vendure(record: &ProductRecord<'_>) -> Result<ParsedProduct, FieldError> {
    let parent_key = record
        .parent_record()
        .text("group")
        .or(record.text("name"))
        .ok_or_else(|| missing_identifier_error("name"))?;
    let option_values: Vec<_> =
        record.text("options").into_iter().flat_map(|values| values.split('|')).map(str::trim).collect();
    ParsedProduct::read(record, product_id::derive_product_id(parent_key, &option_values), &option_values)
}

fn has_type(record: &ProductRecord<'_>, product_type: &str) -> bool {
    record
        .text("type")
        .is_some_and(|types| types.split(',').any(|word| word.trim().eq_ignore_ascii_case(product_type)))
}

/// Returns whether this is a WooCommerce variable product, which is only the parent of its variations.
fn is_woocommerce_parent(record: &ProductRecord<'_>) -> bool {
    has_type(record, "variable")
}

/// Returns the two values by which the `Parent` column can refer to this row: its SKU and its post id.
fn woocommerce_keys(record: &ProductRecord<'_>) -> [Option<String>; 2] {
    [record.text("sku").map(str::to_owned), record.text("post_id").map(|id| format!("id:{id}"))]
}

fn read_woocommerce(record: &ProductRecord<'_>, now: Timestamp) -> Result<ParsedProduct, FieldError> {
    let key = |record: &ProductRecord<'_>| {
        woocommerce_keys(record).into_iter().flatten().next().ok_or_else(|| missing_identifier_error("sku"))
    };
    let id = match record.text("group") {
        Some(_) if record.parent_row.is_some() => {
            product_id::derive_product_id(&key(&record.parent_record())?, &[&key(record)?])
        }
        Some(parent) => product_id::derive_product_id(parent, &[&key(record)?]),
        None => product_id::derive_product_id(&key(record)?, &[]),
    };
    // "parent" means that the variations share their parent's stock. Reject the row, because giving each
    // variation the default quantity from `--stock` could oversell that stock.
    if record.text("stock") == Some("parent") {
        let message = "variations cannot share their parent's stock; enter a quantity for each".to_owned();
        return Err(("stock", message));
    }
    let mut product = ParsedProduct::read(record, id, &[])?;
    if product.stock.is_none() && record.text("in_stock").map(parsed_product::parse_bool) == Some(Ok(false)) {
        product.stock = Some(0);
    }
    if let Some(price) = PriceText::read(record, "sale_price") {
        let read_time =
            |field| record.parse(field, |text| time::parse(text, record.options.timezone.as_ref()));
        // An end date without a time includes that day.
        let is_date_only = record.text("sale_ends").is_some_and(|text| !text.contains(':'));
        let end_day_length = SignedDuration::from_hours(if is_date_only { 24 } else { 0 });
        if read_time("sale_starts")?.is_none_or(|start| start <= now)
            && read_time("sale_ends")?.is_none_or(|end| now.duration_since(end) < end_day_length)
        {
            product.price_text = Some(price);
            product.warnings.push("the sale price is used instead of the regular price");
        } else {
            product.warnings.push("the regular price is used because the sale price does not apply today");
        }
    }
    Ok(product)
}
