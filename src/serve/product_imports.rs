//! Previews product imports for the web console, with the same code as `flashsale product import`.

use api_model::request::Body;
use api_model::{ImportColumn, ProductJson};
use catalog::{
    Catalog, ClusterState, ImportAction, ImportPlan, Message, ParseOptions, PlannedProduct, SizeLimits,
};
use config::product_input::{now, parse_decimal_separator, parse_stock_meaning, parse_time};
use gateway::backend_api::{ImportOptions, ImportRefusal, ImportTarget};
use gateway::{ImportPreview, ImportRow, ImportWarning, InvalidImportRow};

/// Limits on an imported file. They are far below those of `flashsale product import`, because the preview
/// shares a machine with a running sale.
const IMPORT_LIMITS: SizeLimits = SizeLimits {
    file_bytes_max: 16 << 20,
    expanded_bytes_max: 32 << 20,
    row_count_max: 20_000,
    cell_count_max: 1_000_000,
};
/// A preview is refused if the cluster has more products than this, because planning copies every existing
/// product.
const EXISTING_PRODUCTS_MAX: usize = 50_000;

/// Plans the import of a file. Only [`crate::import_process`] may call this, in the child process.
pub(super) fn plan(
    file_bytes: &[u8],
    options: ImportOptions,
    target: ImportTarget,
    existing_products: &mut dyn Iterator<Item = ProductJson>,
) -> Result<ImportPreview, ImportRefusal> {
    let options = parse_options(options)?;
    let plan = if options.only_stock {
        let products = read_products(existing_products)?;
        catalog::plan_count(file_bytes, options, &products).map_err(to_refusal)?
    } else {
        let catalog = Catalog::parse(file_bytes, options, now()).map_err(to_refusal)?;
        let products = read_products(existing_products)?;
        let cluster = ClusterState {
            products: &products,
            shard_count: target.shard_count,
            has_carts: target.has_carts,
            charge_limits: target.has_payment_provider.then_some(payment::amount_limits as fn(_) -> _),
        };
        catalog.plan(cluster).map_err(to_refusal)?
    };

    let draw_warning = closed_draw_warning(&plan, &target.closed_draws);
    let mut preview = to_preview(plan);
    preview.warnings.extend(draw_warning);
    Ok(preview)
}

fn closed_draw_warning(plan: &ImportPlan, closed_draws: &[String]) -> Option<ImportWarning> {
    let is_refused = |it: &&PlannedProduct| {
        it.changes_draw_terms() && closed_draws.iter().any(|group| group == it.group())
    };
    let rows = Vec::from_iter(plan.products.iter().filter(is_refused).map(|planned| planned.row));
    let message = "these rows will fail, because stock, prices and limits cannot change between the closing of a draw \
                   and its result; import them when the draw is done";
    (!rows.is_empty()).then(|| ImportWarning { message: message.to_owned(), code: Some("draw_closed"), rows })
}

fn read_products(
    existing_products: &mut dyn Iterator<Item = ProductJson>,
) -> Result<Vec<ProductJson>, ImportRefusal> {
    let products: Vec<_> = existing_products.take(EXISTING_PRODUCTS_MAX + 1).collect();
    if products.len() > EXISTING_PRODUCTS_MAX {
        return Err(format!(
            "the cluster has more than {EXISTING_PRODUCTS_MAX} products; use `flashsale product import`"
        )
        .into());
    }
    Ok(products)
}

fn parse_options(options: ImportOptions) -> Result<ParseOptions, String> {
    let timezone = parse_option("timezone", options.timezone, catalog::time::parse_zone)?;
    let mappings = options.mapped_columns.iter().map(|text| catalog::parse_mapping(text));
    Ok(ParseOptions {
        opens_at_warning: options
            .opens_at
            .as_ref()
            .and_then(|text| catalog::time::zone_warning(text, timezone.as_ref())),
        default_currency: options.currency,
        default_payment_mode: options.payment_mode,
        default_stock: options.default_stock,
        default_opens_at: parse_option("opens_at", options.opens_at, |text| {
            parse_time(text, timezone.as_ref())
        })?,
        timezone,
        stock_meaning: parse_option("stock_is", options.stock_column_meaning, parse_stock_meaning)?,
        only_stock: options.only_stock,
        keeps_stock: options.keep_stock,
        decimal_separator: parse_option(
            "decimal_separator",
            options.decimal_separator,
            parse_decimal_separator,
        )?,
        encoding: options.encoding,
        sheet: options.sheet,
        mapped_columns: mappings.collect::<Result<_, _>>().map_err(|error| format!("`map`: {error}"))?,
        ignored_columns: options.ignored_columns,
        locations: options.locations,
        group: options.group,
        sku_ids: options.sku_ids,
        limits: IMPORT_LIMITS,
    })
}

fn parse_option<T, E: Into<Message>>(
    name: &str,
    text: Option<String>,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<Option<T>, String> {
    text.map(|text| parse(text.trim()))
        .transpose()
        .map_err(|error| format!("`{name}`: {}", error.into().for_api()))
}

fn to_refusal(error: catalog::Error) -> ImportRefusal {
    let message = error.message();
    let columns =
        if let catalog::Error::Columns(_, columns) = error { to_columns(columns) } else { Vec::new() };
    ImportRefusal { message: message.for_api(), code: message.code().map(str::to_owned), columns }
}

fn to_columns(columns: Vec<catalog::Column>) -> Vec<ImportColumn> {
    let convert = |catalog::Column { header, field, undecided }| ImportColumn { header, field, undecided };
    columns.into_iter().map(convert).collect()
}

fn to_preview(ImportPlan { report, products }: ImportPlan) -> ImportPreview {
    let warnings = report.warnings.into_iter();
    let invalid_rows = report.invalid.into_iter().map(|issue| InvalidImportRow {
        row: issue.row,
        column: issue.column,
        message: issue.message.for_api(),
        code: issue.code,
    });
    ImportPreview {
        layout: format!("{:?}", report.layout).to_lowercase(),
        encoding: report.encoding.map(str::to_owned),
        columns: to_columns(report.columns),
        ignored_columns: report.ignored_columns,
        warnings: warnings
            .map(|(message, rows)| ImportWarning { message: message.for_api(), code: message.code(), rows })
            .collect(),
        invalid: invalid_rows.collect(),
        products: products.into_iter().map(preview_row).collect(),
        unknown_rows: report.coverage.as_ref().map(|coverage| coverage.unknown_rows),
        missing_products: report.coverage.map(|coverage| coverage.missing_products),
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
            let adjustment = adjustment.map(|body| body.to_json().into());
            ImportRow { action: "update", revision: Some(revision), patch, adjustment, changes, ..unchanged }
        }
    }
}
