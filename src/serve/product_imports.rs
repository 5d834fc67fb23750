//! Previews product imports for the web console, with the same code as `flashsale product import`.

use std::fmt::Display;

use catalog::{Catalog, ClusterState, ImportAction, ImportPlan, ParseOptions, PlannedProduct, SizeLimits};
use gateway::backend_api::{
    ImportOptions, ImportPlanner, ImportPreview, ImportRow, ImportTarget, ImportWarning, InvalidImportRow,
};

use config::product_input::{
    now, parse_decimal_separator, parse_stock_meaning, parse_time, provider_charge_limits,
};

/// Limits on an imported file. They are far below those of `flashsale product import`, because the preview
/// runs on a node and shares its memory with a running sale.
const IMPORT_LIMITS: SizeLimits = SizeLimits {
    file_bytes_max: 16 << 20,
    expanded_bytes_max: 32 << 20,
    row_count_max: 20_000,
    cell_count_max: 1_000_000,
};
/// A preview is refused if the cluster has more products than this, because planning copies every existing
/// product.
const EXISTING_PRODUCTS_MAX: usize = 50_000;

/// Text replacements, applied in order, that adapt the `catalog` crate's messages to the HTTP API. The
/// original messages suggest command-line flags and commands.
const MESSAGE_REPLACEMENTS: [(&str, &str); 20] = [
    ("pass --", "set --"),
    ("--stock-is total or --stock-is on-hand to set it", "--stock-is to total or on_hand to change it"),
    ("use --payment external or --payment none", "set --payment to external or none"),
    ("use --payment external", "set --payment to external"),
    ("--decimal-separator point", "the `decimal_separator` option to point"),
    ("--sheet with", "--sheet to"),
    ("--currency", "the `currency` option"),
    ("--encoding", "the `encoding` option"),
    ("--opens-at", "the `opens_at` option"),
    ("--payment", "the `payment` option"),
    ("--sheet", "the `sheet` option"),
    ("--stock-is", "the `stock_is` option"),
    ("--stock", "the `stock` option"),
    ("--timezone", "the `timezone` option"),
    ("run `product update ", "set the SKU of "),
    (" --sku` first", " first"),
    ("use `product schedule` for existing ones", "edit the schedule of existing ones"),
    ("use `product schedule`", "edit the product's schedule"),
    ("use `product resume`", "resume it to sell it"),
    ("filled cells); split it", "filled cells); split it, or use `flashsale product import`"),
];

pub(super) struct CatalogImportPlanner;

impl ImportPlanner for CatalogImportPlanner {
    fn plan(
        &self,
        file_bytes: &[u8],
        options: ImportOptions,
        target: ImportTarget<'_>,
    ) -> Result<ImportPreview, String> {
        let catalog = Catalog::parse(file_bytes, parse_options(options)?, now()).map_err(reword_for_api)?;
        let products: Vec<_> = target
            .existing_products
            .take(EXISTING_PRODUCTS_MAX + 1)
            .map(|product| serde_json::from_value(product).expect("`catalog` reads the API's products"))
            .collect();
        if products.len() > EXISTING_PRODUCTS_MAX {
            return Err(format!(
                "the cluster has more than {EXISTING_PRODUCTS_MAX} products; use `flashsale product import`"
            ));
        }
        Ok(to_preview(catalog.plan(ClusterState {
            products: &products,
            shard_count: target.shard_count,
            charge_limits: target.has_payment_provider.then_some(provider_charge_limits as fn(&str) -> _),
        })))
    }
}

fn parse_options(options: ImportOptions) -> Result<ParseOptions, String> {
    let timezone = parse_option("timezone", options.timezone, catalog::time::parse_zone)?;
    Ok(ParseOptions {
        default_currency: options.currency,
        default_payment_mode: options.payment_mode,
        default_stock: options.default_stock,
        default_opens_at: parse_option("opens_at", options.opens_at, |text| {
            parse_time(text, timezone.as_ref())
        })?,
        timezone,
        stock_meaning: parse_option("stock_is", options.stock_column_meaning, parse_stock_meaning)?,
        decimal_separator: parse_option(
            "decimal_separator",
            options.decimal_separator,
            parse_decimal_separator,
        )?,
        encoding: options.encoding,
        sheet: options.sheet,
        limits: IMPORT_LIMITS,
    })
}

fn parse_option<T, E: Display>(
    name: &str,
    text: Option<String>,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<Option<T>, String> {
    text.map(|text| parse(text.trim()))
        .transpose()
        .map_err(|error| format!("`{name}`: {}", reword_for_api(error)))
}

fn reword_for_api(message: impl Display) -> String {
    MESSAGE_REPLACEMENTS.iter().fold(message.to_string(), |message, (from, to)| message.replace(from, to))
}

fn to_preview(ImportPlan { report, products }: ImportPlan) -> ImportPreview {
    let warnings = report.warnings.into_iter();
    let invalid_rows = report.invalid.into_iter().map(|issue| InvalidImportRow {
        row: issue.row,
        column: issue.column,
        message: reword_for_api(issue.message),
    });
    ImportPreview {
        layout: format!("{:?}", report.layout).to_lowercase(),
        encoding: report.encoding.map(str::to_owned),
        ignored_columns: report.ignored_columns,
        warnings: warnings
            .map(|(message, rows)| ImportWarning { message: reword_for_api(message), rows })
            .collect(),
        invalid: invalid_rows.collect(),
        products: products.into_iter().map(preview_row).collect(),
    }
}

fn preview_row(PlannedProduct { row, id, sku, action }: PlannedProduct) -> ImportRow {
    let unchanged = ImportRow { row, id, sku, action: "unchanged", ..ImportRow::default() };
    match action {
        ImportAction::Unchanged => unchanged,
        ImportAction::Create { product } => {
            ImportRow { action: "create", product: Some(product), ..unchanged }
        }
        ImportAction::Update { changes, revision, patch, adjustment } => {
            let changes = changes.iter().map(ToString::to_string).collect();
            ImportRow { action: "update", revision: Some(revision), patch, adjustment, changes, ..unchanged }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::MESSAGE_REPLACEMENTS;

    /// Returns the source code under `path` that can produce an import's messages, without comments.
    fn source_code(path: &Path) -> String {
        if path.file_stem().is_some_and(|name| name == "tests" || name == "buyers") {
            return String::new();
        }
        if let Ok(entries) = fs::read_dir(path) {
            return entries.map(|entry| source_code(&entry.expect("a directory entry").path())).collect();
        }
        let text = fs::read_to_string(path).expect("a source file");
        text.split_inclusive('\n').filter(|line| !line.trim_start().starts_with("//")).collect()
    }

    /// Checks [`MESSAGE_REPLACEMENTS`] against the `catalog` crate's source. The messages are plain strings,
    /// so the compiler cannot tell when a replacement no longer matches.
    #[test]
    fn replacements_match_catalog_messages() {
        let mut text = source_code(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../catalog/src"));
        for (from, to) in MESSAGE_REPLACEMENTS {
            assert!(text.contains(from), "no message contains {from:?}; update MESSAGE_REPLACEMENTS");
            text = text.replace(from, to);
        }
        let unreworded_lines: Vec<_> =
            text.lines().filter(|line| line.contains("--") || line.contains("`product ")).collect();
        assert!(
            unreworded_lines.is_empty(),
            "these messages name a flag or a command; extend MESSAGE_REPLACEMENTS: {unreworded_lines:#?}"
        );
    }
}
