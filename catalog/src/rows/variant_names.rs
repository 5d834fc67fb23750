//! Gives variants different names, so that buyers and packers can tell them apart.

use std::collections::{HashMap, HashSet};

use crate::column_layout::OPTION_HEADERS;
use crate::options::ParseOptions;
use crate::rows::parsed_product::{EXTENDED, ParsedProduct};
use crate::rows::record::ProductRecord;
use crate::values::cell::{Cell, Sheet};
use crate::values::field::validate_as;
use crate::values::header::{is_among, metadata_key, names_header, normalize_header};
use crate::values::text;

const OPTION_COLUMNS_MAX: usize = 12;

/// Extends the names that several variants share by the options in which they differ, or else by their SKUs.
pub(crate) fn make_distinct(
    products: &mut [ParsedProduct],
    records: &[ProductRecord<'_>],
    sheet: &Sheet,
    options: &ParseOptions,
) {
    let headers = sheet.header.cells.iter().filter(|header| describes_variants(&header.text, options));
    let headers = Vec::from_iter(headers.take(OPTION_COLUMNS_MAX));
    let records: HashMap<_, _> = records.iter().map(|record| (record.row.number, record)).collect();

    let mut namesakes = HashMap::<_, Vec<_>>::new();
    // JSON with ids can be the API's own output, whose names must come back unchanged.
    for product in products.iter_mut().filter(|product| !(sheet.is_json && product.id_is_explicit)) {
        let Some(name) = product.api_fields.name.as_deref() else { continue };
        let record = records[&product.row_number];
        let parent = record.named_parent.map(|row| row.number);
        let group = product.id.split_once('.').map(|(group, _)| group.to_owned());
        let article = product.api_fields.article.clone().flatten();
        namesakes.entry((name.to_owned(), parent, group, article)).or_default().push((product, record));
    }

    for ((name, parent, group, _), variants) in namesakes.into_iter().filter(|(_, it)| it.len() > 1) {
        let labels = option_labels(&Vec::from_iter(variants.iter().map(|(_, record)| *record)), &headers);
        let are_distinct = HashSet::<&String>::from_iter(&labels).len() == labels.len();
        // Unrelated products may have one name.
        if parent.is_none() && group.is_none() && labels.iter().all(String::is_empty) {
            continue;
        }

        for ((product, _), label) in variants.into_iter().zip(labels) {
            let key = if are_distinct { "" } else { product.sku.as_ref().unwrap_or(&product.id) };
            let parts = Vec::from_iter([&*name, &label, key].into_iter().filter(|part| !part.is_empty()));
            let warning = match validate_as::<engine::ProductName>(&text::to_single_line(&parts.join(" - ")))
            {
                Ok(extended) => {
                    product.api_fields.name = Some(extended);
                    EXTENDED
                }
                Err(_) => "several variants have this name, and it has no room for their options; shorten it",
            };
            product.warnings.push(warning.into());
        }
    }
}

fn describes_variants(header: &str, options: &ParseOptions) -> bool {
    let name = normalize_header(metadata_key(header).unwrap_or(header));
    is_among(&name.replace(|c: char| c.is_ascii_digit(), ""), OPTION_HEADERS)
        && !options.ignored_columns.iter().any(|name| names_header(name, header))
}

/// Returns each variant's values in the columns in which the variants differ.
fn option_labels(variants: &[&ProductRecord<'_>], headers: &[&Cell]) -> Vec<String> {
    let mut labels = vec![Vec::new(); variants.len()];
    for header in headers {
        let cells = variants.iter().map(|record| record.row.cell(header.column));
        let values = Vec::from_iter(cells.map(|cell| Some(text::abbreviate(&cell?.text))));
        // Text such as `Type=Swatch|Name=Color|Value=Red` is not for buyers.
        let is_readable = !values.iter().flatten().any(|value| value.contains('='));
        if is_readable && values.iter().any(|value| *value != values[0]) {
            for (label, value) in labels.iter_mut().zip(values) {
                label.extend(value);
            }
        }
    }
    labels.iter().map(|values| values.join(" / ")).collect()
}
