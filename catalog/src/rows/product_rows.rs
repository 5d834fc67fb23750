//! Turns the rows of an imported spreadsheet into products. Each layout has its own conventions for which rows
//! are products, and for linking a variant to its article.

use std::collections::{BTreeSet, HashMap, HashSet};

use jiff::Timestamp;

use crate::column_layout::ColumnLayout;
use crate::columns::column_map::ColumnMap;
use crate::options::{ParseOptions, SizeLimits};
use crate::report::{Error, FieldError, ImportReport, RowError};
use crate::rows::parsed_product::ParsedProduct;
use crate::rows::record::ProductRecord;
use crate::rows::{location_rows, stock, variant_names};
use crate::values::cell::{Row, Sheet};
use crate::values::field::validate_as;
use crate::values::header::{is_among, names_header, normalize_header};
use crate::values::{message, product_id, text};

/// The products of a sheet, with everything that planning its import needs.
#[derive(Debug)]
pub(crate) struct ParsedSheet {
    pub(crate) parsed_products: Vec<ParsedProduct>,
    pub(crate) report: ImportReport,
    pub(crate) options: ParseOptions,
    pub(crate) now: Timestamp,
}

impl ParsedSheet {
    pub(crate) fn read(
        sheet: &Sheet,
        options: ParseOptions,
        mut report: ImportReport,
        now: Timestamp,
    ) -> Result<ParsedSheet, Error> {
        let columns = ColumnMap::new(sheet, &options, &mut report)?;
        let parsed_products = read_products(sheet, &columns, &options, &mut report)?;
        Ok(ParsedSheet { parsed_products, report, options, now })
    }
}

/// What a row's layout makes of its keys.
pub(crate) struct Identity<'a> {
    /// The product's id, unless the import names a group.
    pub(crate) id: String,
    /// The options, such as size and color, that are appended to the product's name.
    pub(crate) options: Vec<&'a str>,
}

/// Links the rows to their articles, and leaves out translations, parents and other locations.
pub(crate) fn read_records<'a>(
    sheet: &'a Sheet,
    columns: &'a ColumnMap<'a>,
    options: &'a ParseOptions,
    report: &mut ImportReport,
) -> Result<Vec<ProductRecord<'a>>, Error> {
    let layout = report.layout;
    let is_json = sheet.is_json;
    let derives_ids_from_skus = match layout {
        ColumnLayout::Plain | ColumnLayout::Magento => true,
        ColumnLayout::WooCommerce => !columns.headers.contains_key("group"),
        ColumnLayout::Shopify | ColumnLayout::Vendure => false,
    };
    if options.sku_ids && !derives_ids_from_skus {
        let cause = format!("the ids of a {layout:?} export always start with their article");
        return Err(Error::InvalidOption(message::SKU_IDS.after(cause)));
    }

    let decimal_separator = columns.decimal_separator(sheet, options);
    let mut records: Vec<_> = sheet
        .rows
        .iter()
        .map(|row| ProductRecord {
            row,
            options,
            layout,
            is_json,
            parent_row: None,
            named_parent: None,
            columns,
            decimal_separator,
        })
        .collect();

    drop_translations(&mut records, report);
    link_variants_to_parents(&mut records);
    check_inherited_size(&records, options.limits)?;
    drop_parents(&mut records, columns, report);
    select_locations(&mut records, &options.locations)?;
    Ok(records)
}

/// Returns the valid products, and records the invalid rows in `report`.
fn read_products(
    sheet: &Sheet,
    columns: &ColumnMap<'_>,
    options: &ParseOptions,
    report: &mut ImportReport,
) -> Result<Vec<ParsedProduct>, Error> {
    let layout = report.layout;
    let records = read_records(sheet, columns, options, report)?;
    let parents: HashSet<_> = records.iter().filter_map(|record| Some(record.parent_row?.number)).collect();

    // Include invalid rows when looking for repeated SKUs. Otherwise a valid row could take an invalid row's
    // SKU, and a later import of the corrected file could give that SKU to a different product.
    let mut rows_by_sku: HashMap<_, Vec<usize>> = HashMap::new();
    for record in records.iter().filter(|record| !is_parent_only(record)) {
        if let Some(sku) = record.text("sku") {
            rows_by_sku.entry((sku, record.text("location"))).or_default().push(record.row.number);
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
            report.invalid.push(RowError {
                row: row_number,
                column: None,
                message: message.into(),
                code: None,
            });
            continue;
        }

        if is_parent_only(record) && !parents.contains(&row_number) {
            report.warn(row_number, "not imported: the file has no variants of this article");
        }
        if layout == ColumnLayout::Plain && parents.contains(&row_number) && record.option_values().is_empty()
        {
            report.warn(row_number, "sold beside its variants, although it has no option; if it only describes them, name it in their `parent` column");
        }

        match record.check_cells().and_then(|()| read_product(record, report)) {
            Ok(Some(product)) => {
                match record.text("sku").map(|sku| (sku, &rows_by_sku[&(sku, record.text("location"))])) {
                    Some((sku, rows)) if rows.len() > 1 => {
                        let message = format!(
                            "the SKU {sku:?} is repeated ({} rows, first in row {}); make it unique",
                            rows.len(),
                            rows[0]
                        );
                        report.reject(row_number, ("sku", message.into()));
                    }
                    _ => products.push((product, record)),
                }
            }
            Ok(None) => {}
            Err(error) => report.reject(row_number, error),
        }
    }

    location_rows::warn_about_unsold(&location_rows::selling_rows(&products), columns, report);
    let mut products = add_up_locations(products, &records, report);
    variant_names::make_distinct(&mut products, &records, sheet, options);
    Ok(products)
}

/// Removes the rows in which Magento repeats a product for another store view.
fn drop_translations(records: &mut Vec<ProductRecord<'_>>, report: &mut ImportReport) {
    let has_view = |record: &ProductRecord<'_>| record.text("store_view").is_some();
    if !records.iter().any(has_view) {
        return;
    }
    let skus: HashSet<_> =
        records.iter().filter(|record| !has_view(record)).map(|record| record.text("sku")).collect();
    records.retain(|record| {
        let is_translation = has_view(record) && skus.contains(&record.text("sku"));
        if is_translation {
            report.warn(record.row.number, "not imported: the values of the default store view are used");
        }
        !is_translation
    });
}

/// Removes the parents that variants name, unless their type already keeps them off sale.
fn drop_parents<'a>(
    records: &mut Vec<ProductRecord<'a>>,
    columns: &ColumnMap<'a>,
    report: &mut ImportReport,
) {
    let has_parent_type = |row| {
        let types = columns.text(row, "type").unwrap_or_default();
        types.split(',').take(10).any(|it| is_among(&normalize_header(it), "variable configurable grouped"))
    };
    // A parent can have a row for each location.
    let identity =
        |row: &'a Row| columns.text(row, "location").and(columns.text(row, "sku")).ok_or(row.number);

    let mut parents = HashSet::new();
    for record in records.iter_mut() {
        let listed_by = record.parent_row.filter(|_| record.layout == ColumnLayout::Magento);
        record.named_parent = record.named_parent.filter(|row| !has_parent_type(row));
        parents.extend(record.named_parent.or(listed_by).map(identity));
    }

    let header = ["parent", "variants", "group"].iter().find_map(|field| columns.headers.get(field));
    let header = text::abbreviate(header.map_or("", |header| &header.text));
    records.retain(|&ProductRecord { row, named_parent, .. }| {
        let is_parent = parents.contains(&identity(row)) && !has_parent_type(row);
        let shares_sku = named_parent.is_some_and(|parent| identity(parent) == identity(row));
        let is_dropped = is_parent && !shares_sku && row.parse_error.is_none();
        if is_dropped {
            let cause = format!("not imported: the column {header:?} makes it the parent of other rows");
            report.warn(row.number, message::PARENT_ROW.about(&header, cause));
        }
        !is_dropped
    });
}

/// Keeps the rows of the `chosen` locations. Without a choice, fails if a product has rows for several.
fn select_locations(records: &mut Vec<ProductRecord<'_>>, chosen: &[String]) -> Result<(), Error> {
    let names: BTreeSet<_> = records.iter().filter_map(|record| record.text("location")).collect();
    let error = |cause: &str| {
        let cause = format!("{cause}; the locations are {}", text::list(names.iter().copied()));
        Err(Error::InvalidOption(message::LOCATION.after(cause)))
    };

    if let Some(unknown) =
        chosen.iter().find(|name| !names.is_empty() && !names.iter().any(|it| names_header(name, it)))
    {
        return error(&format!("the file has no location {:?}", text::abbreviate(unknown)));
    }

    if !chosen.is_empty() {
        let names: HashSet<_> =
            names.iter().filter(|it| chosen.iter().any(|name| names_header(name, it))).collect();
        records.retain(|record| record.text("location").is_none_or(|name| names.contains(&name)));
        return Ok(());
    }

    let mut locations = HashMap::new();
    let is_at_several = records.iter().any(|record| {
        let Some(location) = record.text("location") else { return false };
        *locations.entry(product_key(record)).or_insert(location) != location
    });
    if is_at_several { error("the file has a product at several locations") } else { Ok(()) }
}

/// Returns the cells that a product's rows for different locations have in common.
fn product_key<'a>(record: &ProductRecord<'a>) -> ([Option<&'a str>; 3], Vec<&'a str>) {
    (["id", "sku", "group"].map(|field| record.text(field)), record.option_values())
}

/// Merges the rows that describe one product at different locations into the first of them. Rejects all of them if
/// one is invalid or has another price, because a part would be a wrong stock.
fn add_up_locations(
    rows: Vec<(ParsedProduct, &ProductRecord<'_>)>,
    records: &[ProductRecord<'_>],
    report: &mut ImportReport,
) -> Vec<ParsedProduct> {
    let invalid_rows: HashSet<_> = report.invalid.iter().map(|error| error.row).collect();
    let mut faults = HashMap::new();
    let mut prices = HashMap::new();
    for record in records.iter().filter(|record| record.text("location").is_some()) {
        let key = product_key(record);
        let row = record.row.number;
        let differs = |field: &&'static str| {
            record
                .text(field)
                .is_some_and(|text| *prices.entry((key.clone(), *field)).or_insert(text) != text)
        };
        if invalid_rows.contains(&row) {
            faults.insert(key, ("location", format!("the product's row {row} is invalid; fix it first")));
        } else if let Some(field) = ["price", "sale_price"].into_iter().find(differs) {
            faults.insert(
                key,
                (field, format!("row {row} has another price for this product; make them equal")),
            );
        }
    }

    let mut products = Vec::<ParsedProduct>::new();
    let mut first_rows = HashMap::new();
    let mut seen = HashSet::new();
    for (product, record) in rows {
        let location = record.text("location");
        if let Some((field, message)) = location.and_then(|_| faults.get(&product_key(record))) {
            report.reject(record.row.number, (field, message.clone().into()));
            continue;
        }

        let key = || (product.id.clone(), product.sku.clone());
        let index = match location {
            Some(location) if seen.insert((key(), location)) => {
                *first_rows.entry(key()).or_insert(products.len())
            }
            _ => products.len(),
        };
        match products.get_mut(index) {
            Some(first) => {
                first.stock = first.stock.into_iter().chain(product.stock).reduce(stock::add_locations);
                for warning in product.warnings {
                    report.warn(product.row_number, warning);
                }
            }
            None => products.push(product),
        }
    }
    products
}

/// Fails if the variants would inherit too much text. Every variant gets a copy of its article's cells, so a
/// small file could otherwise use a lot of memory.
fn check_inherited_size(records: &[ProductRecord<'_>], limits: SizeLimits) -> Result<(), Error> {
    // A variant with two parents still takes its id from the one above it.
    let parents = records.iter().flat_map(|record| [record.parent_row, record.named_parent]);
    let mut cells = parents.flatten().flat_map(|row| &row.cells);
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
            ColumnLayout::Shopify if is_named => Vec::from_iter(record.text("group").map(str::to_owned)),
            ColumnLayout::WooCommerce if is_parent_only(record) => woocommerce_keys(record).collect(),
            // The list is `sku=A,size=S|sku=B,size=M`.
            ColumnLayout::Magento => {
                let pairs = record.text("variants").into_iter().flat_map(|list| list.split(['|', ',']));
                pairs.filter_map(|pair| Some(pair.trim().strip_prefix("sku=")?.to_owned())).collect()
            }
            // A row without a name is another variant of the article above it.
            ColumnLayout::Vendure | ColumnLayout::Plain => {
                let is_variant = record.layout == ColumnLayout::Vendure || !record.option_values().is_empty();
                last_named_row = if is_named { Some(record.row) } else { last_named_row };
                record.parent_row = last_named_row.filter(|_| is_variant);
                continue;
            }
            _ => continue,
        };
        for key in keys {
            parent_rows_by_key.entry(key).or_insert(record.row);
        }
    }

    let mut variant_counts = HashMap::<_, usize>::new();
    for record in
        records.iter().filter(|record| record.layout == ColumnLayout::Plain && record.parent_row.is_some())
    {
        *variant_counts.entry(record.text("name")).or_default() += 1;
    }

    for record in records {
        // A row whose name no other has is a product of its own.
        if record.parent_row.is_some_and(|row| row.number == record.row.number)
            && variant_counts.get(&record.text("name")) == Some(&1)
        {
            record.parent_row = None;
        }
        let key = record.text(if record.layout == ColumnLayout::Magento { "sku" } else { "group" });
        record.parent_row = record.parent_row.or_else(|| parent_rows_by_key.get(key?).copied());
        if record.layout == ColumnLayout::Plain || record.parent_row.is_none() {
            record.named_parent = record.columns.parent_rows.get(&record.row.number).copied();
        }
    }
}

/// Parses a row into a product, or returns `None` if the row does not describe one.
fn read_product(
    record: &ProductRecord<'_>,
    report: &mut ImportReport,
) -> Result<Option<ParsedProduct>, FieldError> {
    if !is_parent_only(record) && has_no_own_stock(record) {
        let kinds = if has_type(record, "bundle") { "bundles" } else { "grouped and external products" };
        report.warn(record.row.number, format!("not imported: {kinds} have no stock of their own"));
    }

    identify(record)?.map(|Identity { id, options }| ParsedProduct::read(record, id, &options)).transpose()
}

fn has_no_own_stock(record: &ProductRecord<'_>) -> bool {
    ["grouped", "external", "bundle"].iter().any(|name| has_type(record, name))
}

/// Returns `None` if the row does not describe a product.
pub(crate) fn identify<'a>(record: &ProductRecord<'a>) -> Result<Option<Identity<'a>>, FieldError> {
    if is_parent_only(record) || has_no_own_stock(record) {
        return Ok(None);
    }
    match record.layout {
        ColumnLayout::Plain | ColumnLayout::Magento => read_plain(record).map(Some),
        ColumnLayout::Shopify => read_shopify(record),
        ColumnLayout::Vendure => read_vendure(record).map(Some),
        ColumnLayout::WooCommerce => read_woocommerce(record).map(Some),
    }
}

fn missing_identifier_error(field: &'static str) -> FieldError {
    (field, "missing; it is needed to identify the product".into())
}

fn read_plain<'a>(record: &ProductRecord<'a>) -> Result<Identity<'a>, FieldError> {
    record.parse("id", |id| match id {
        "." | ".." => Err("must not be . or ..".to_owned()),
        _ => validate_as::<engine::ProductId>(id),
    })?;

    let article = record.parent_row.filter(|_| !record.options.sku_ids).and_then(|row| {
        let parent = ProductRecord { row, ..*record };
        parent.text("group").or(parent.text(if record.layout == ColumnLayout::Magento {
            "sku"
        } else {
            "name"
        }))
    });
    let id = match (record.text("id"), record.text("group").or(article), record.text("sku")) {
        (Some(id), ..) if record.text("group").is_some_and(|group| product_id::group_of(id) != group) => {
            let message = format!(
                "the id {id:?} is in the group {:?}; remove the id or the group",
                product_id::group_of(id)
            );
            return Err(("group", message.into()));
        }
        (Some(id), ..) => id.to_owned(),
        (None, Some(group), Some(sku)) => product_id::derive_product_id(group, &[sku]),
        (None, None, Some(sku)) => product_id::derive_product_id(sku, &[]),
        (None, _, None) => return Err(missing_identifier_error("sku")),
    };

    let mut option_values = record.option_values();
    // Square's name for the only variant of an article.
    option_values.retain(|&option| option != "Regular");
    Ok(Identity { id, options: missing_from_name(record, option_values) })
}

/// Returns the options that the row's name does not mention yet.
fn missing_from_name<'a>(record: &ProductRecord<'a>, mut options: Vec<&'a str>) -> Vec<&'a str> {
    if options.is_empty() {
        return options;
    }
    let words = |text: &str| {
        let words = text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
        format!(" {} ", Vec::from_iter(words).join(" ").to_lowercase())
    };
    let name = record.text("name").unwrap_or_default();
    // The article's own name tells no variants apart: "Red Wing Boot" can be red or black.
    let article = record
        .article_row()
        .filter(|row| row.number != record.row.number)
        .and(record.parent_record().text("name"));
    let own_part = words(article.and_then(|article| name.strip_prefix(article)).unwrap_or(name));
    options.retain(|option| !own_part.contains(&words(option)));
    options
}

fn read_shopify<'a>(record: &ProductRecord<'a>) -> Result<Option<Identity<'a>>, FieldError> {
    let handle = record.text("group").ok_or_else(|| missing_identifier_error("group"))?;
    let mut option_values = record.option_values();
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
    Ok(Some(Identity { id, options: option_values }))
}

fn read_vendure<'a>(record: &ProductRecord<'a>) -> Result<Identity<'a>, FieldError> {
    let parent_key = record
        .parent_record()
        .text("group")
        .or(record.text("name"))
        .ok_or_else(|| missing_identifier_error("name"))?;
    let option_values: Vec<_> =
        record.text("options").into_iter().flat_map(|values| values.split('|')).map(str::trim).collect();
    Ok(Identity { id: product_id::derive_product_id(parent_key, &option_values), options: option_values })
}

fn has_type(record: &ProductRecord<'_>, product_type: &str) -> bool {
    record
        .text("type")
        .is_some_and(|types| types.split(',').any(|word| word.trim().eq_ignore_ascii_case(product_type)))
}

/// Returns whether this row only describes an article whose variants have rows of their own.
fn is_parent_only(record: &ProductRecord<'_>) -> bool {
    has_type(record, "variable") || has_type(record, "configurable")
}

/// Returns the values by which the `Parent` column can refer to this row: its SKU and its post id.
fn woocommerce_keys(record: &ProductRecord<'_>) -> impl Iterator<Item = String> {
    record
        .text("sku")
        .map(str::to_owned)
        .into_iter()
        .chain(record.text("post_id").map(|id| format!("id:{id}")))
}

fn read_woocommerce<'a>(record: &ProductRecord<'a>) -> Result<Identity<'a>, FieldError> {
    let key = |record: &ProductRecord<'_>| {
        woocommerce_keys(record).next().ok_or_else(|| missing_identifier_error("sku"))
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
        return Err((
            "stock",
            "variations cannot share their parent's stock; enter a quantity for each".into(),
        ));
    }

    let options = if record.text("group").is_some() { read_attributes(record)? } else { Vec::new() };
    Ok(Identity { id, options: missing_from_name(record, options) })
}

/// Returns the values of a WooCommerce variation's attributes.
fn read_attributes<'a>(record: &ProductRecord<'a>) -> Result<Vec<&'a str>, FieldError> {
    let attributes = |row: &'a Row| {
        let text = move |column: Option<usize>| Some(&*row.cell(column?)?.text);
        record.columns.attributes.values().map(move |columns| columns.map(text))
    };

    let mut values = Vec::new();
    for [name, value] in attributes(record.row) {
        // A name without a value stands for every value of the article.
        let of_article = || attributes(record.parent_row?).find(|[other, _]| *other == name)?[1];
        match (name, value) {
            (_, Some(value)) => values.push(value),
            (Some(name), None) => values.push(of_article().filter(|list| !list.contains(',')).ok_or_else(|| {
                let name = text::abbreviate(name);
                let message = format!(
                    "this variation is for any {name}, so every {name} shares one stock and an order would not say \
                     which was bought; add a variation with its own stock for each {name}"
                );
                ("stock", message.into())
            })?),
            (None, None) => {}
        }
    }
    Ok(values)
}
