//! Recognizes a layout by its header and maps its columns to fields.

use std::collections::{BTreeMap, HashSet};

use super::Layout;
use crate::sheet::{Cell, Row, Sheet};
use crate::{Error, Report};

/// Fields with their normalized headers. If a file has several headers of one field, the earliest in the list is used.
type Aliases = &'static [(&'static str, &'static [&'static str])];

/// Valid in every layout, so that a merchant can add columns such as `opens_at` to an export.
const SHARED: Aliases = &[
    ("sku", &["variantsku", "sku", "productsku", "itemnumber", "articlenumber"]),
    ("name", &["name", "title", "productname"]),
    ("price", &["variantprice", "regularprice", "price", "unitprice"]),
    (
        "stock",
        &[
            "stock",
            "variantinventoryqty",
            "inventoryquantity",
            "stockonhand",
            "quantity",
            "qty",
            "inventory",
            "onhand",
        ],
    ),
    ("description", &["bodyhtml", "description"]),
    ("image_url", &["imageurl", "imagesrc", "productimageurl", "images", "image", "assets"]),
    ("published", &["published", "publishedononlinestore", "enabled", "active"]),
    ("status", &["status"]),
    ("paused", &["paused"]),
    ("currency", &["currency", "currencycode"]),
    ("payment", &["payment"]),
    ("opens_at", &["opensat"]),
    ("closes_at", &["closesat"]),
    ("hold_seconds", &["holdseconds"]),
    ("max_per_buyer", &["maxperbuyer"]),
    ("max_per_buyer_in_group", &["maxperbuyeringroup"]),
    ("expected_sold", &["expectedsold"]),
    ("metadata", &["metadata"]),
];
const PLAIN: Aliases = &[("id", &["id"]), ("group", &["group"])];
const SHOPIFY: Aliases = &[
    ("group", &["handle", "urlhandle"]),
    ("option1", &["option1value"]),
    ("option2", &["option2value"]),
    ("option3", &["option3value"]),
    ("variant_image", &["variantimage", "variantimageurl"]),
    ("tracker", &["variantinventorytracker", "inventorytracker"]),
];
const WOOCOMMERCE: Aliases = &[
    ("post_id", &["id"]),
    ("type", &["type"]),
    ("group", &["parent"]),
    ("summary", &["shortdescription"]),
    ("in_stock", &["instock"]),
    ("sale_price", &["saleprice"]),
    ("sale_starts", &["datesalepricestarts"]),
    ("sale_ends", &["datesalepriceends"]),
];
const VENDURE: Aliases =
    &[("group", &["slug"]), ("options", &["optionvalues"]), ("variant_image", &["variantassets"])];

/// Drops case, spaces and punctuation.
fn normalize(header: &str) -> String {
    header.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Splits off a unit or language: `Price (EUR)`, `Price €`, `name:en`.
pub(super) fn split_suffix(header: &str) -> (&str, &str) {
    let currency =
        || header.rsplit_once([' ', '_']).filter(|(_, last)| crate::money::currency_of(last).is_some());
    let language = || {
        header.split_once(':').filter(|(_, code)| code.chars().all(|c| c.is_ascii_alphabetic() || c == '_'))
    };
    let (name, suffix) =
        header.split_once(['(', '[']).or_else(language).or_else(currency).unwrap_or((header, ""));
    (name, suffix.trim_end_matches([')', ']']).trim())
}

/// The layout that `row` is a header of.
pub(crate) fn detect(row: &Row) -> Option<Layout> {
    let names: HashSet<_> = row.cells.iter().map(|cell| normalize(split_suffix(&cell.text).0)).collect();
    let has = |any: &[&str]| any.iter().any(|name| names.contains(*name));
    if has(&["handle", "urlhandle"]) && has(&["title", "variantsku", "variantprice", "option1value"]) {
        Some(Layout::Shopify)
    } else if has(&["regularprice"]) && has(&["sku", "id"]) && (has(&["type", "parent"]) || !has(&["group"]))
    {
        Some(Layout::WooCommerce)
    } else if has(&["optionvalues"]) && has(&["sku"]) {
        Some(Layout::Vendure)
    } else {
        let fields: Vec<_> =
            SHARED.iter().chain(PLAIN).filter(|(_, aliases)| has(aliases)).map(|(field, _)| *field).collect();
        let has_data = fields.len() > 1 || row.cells.iter().any(|cell| metadata_key(&cell.text).is_some());
        (has_data && (fields.contains(&"sku") || fields.contains(&"id"))).then_some(Layout::Plain)
    }
}

/// The key in `metadata.color`, `metadata:color` or `metadata[color]`.
fn metadata_key(header: &str) -> Option<&str> {
    let (prefix, key) = header.split_once(['.', ':', '['])?;
    prefix.trim().eq_ignore_ascii_case("metadata").then(|| key.trim_end_matches(']').trim())
}

/// Where a sheet has each field.
#[derive(Default)]
pub(crate) struct Columns<'a> {
    pub(super) headers: BTreeMap<&'static str, &'a Cell>,
    /// Metadata keys by column.
    pub(super) metadata: BTreeMap<usize, &'a str>,
}

impl<'a> Columns<'a> {
    /// Maps the header, and records the layout and the ignored columns in `report`.
    pub(super) fn new(sheet: &'a Sheet, report: &mut Report) -> Result<Columns<'a>, Error> {
        report.layout = detect(&sheet.header).ok_or(Error::NoHeader)?;
        let specific = match report.layout {
            Layout::Plain => PLAIN,
            Layout::Shopify => SHOPIFY,
            Layout::WooCommerce => WOOCOMMERCE,
            Layout::Vendure => VENDURE,
        };
        let mut columns = Columns::default();
        let mut candidates = Vec::new();
        for cell in &sheet.header.cells {
            match metadata_key(&cell.text) {
                Some(key) => drop(columns.metadata.insert(cell.column, key)),
                None => {
                    candidates.push((cell, [normalize(&cell.text), normalize(split_suffix(&cell.text).0)]))
                }
            }
        }
        for &(field, aliases) in SHARED.iter().chain(specific) {
            // A whole header takes precedence over one with a suffix.
            for (form, alias) in
                [0, 1].into_iter().flat_map(|form| aliases.iter().map(move |alias| (form, alias)))
            {
                let mut matches =
                    candidates.iter().filter(|(_, names)| names[form] == *alias).map(|(cell, _)| *cell);
                let Some(first) = matches.next() else { continue };
                // Vendure repeats a column for each language; the first is used.
                if let Some(second) = matches.find(|cell| !cell.text.contains(':')) {
                    return Err(Error::DuplicateColumn(first.text.to_string(), second.text.to_string()));
                }
                columns.headers.insert(field, first);
                report.headers.insert(field, first.text.to_string());
                break;
            }
        }
        report.ignored_columns = columns.ignored(sheet);
        Ok(columns)
    }

    fn ignored(&self, sheet: &Sheet) -> Vec<String> {
        let mut filled = BTreeMap::new();
        filled.extend(sheet.rows.iter().flat_map(|row| &row.cells).map(|cell| (cell.column, None)));
        for header in &sheet.header.cells {
            filled.entry(header.column).and_modify(|name| *name = Some(header.text.to_string()));
        }
        for used in self.headers.values().map(|header| &header.column).chain(self.metadata.keys()) {
            filled.remove(used);
        }
        filled
            .into_iter()
            .map(|(column, name)| name.unwrap_or_else(|| format!("unnamed column {}", column + 1)))
            .collect()
    }

    pub(super) fn cell(&self, row: &'a Row, field: &str) -> Option<&'a Cell> {
        row.cell(self.headers.get(field)?.column)
    }

    /// A field's text, without the apostrophe or `="..."` that protects it from a spreadsheet's conversions.
    pub(super) fn text(&self, row: &'a Row, field: &str) -> Option<&'a str> {
        let text = &*self.cell(row, field)?.text;
        // A name can really start with an apostrophe: '90s Tee.
        let is_prose = matches!(field, "name" | "description" | "option1" | "option2" | "option3");
        let unquoted =
            text.strip_prefix('\'').filter(|rest| !is_prose || rest.starts_with(['=', '+', '-', '@']));
        let text = unquoted.or_else(|| text.strip_prefix("=\"")?.strip_suffix('"')).unwrap_or(text);
        (!text.is_empty()).then_some(text)
    }
}
