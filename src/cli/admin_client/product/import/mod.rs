//! `flashsale product import`: plans an import with the `catalog` crate and executes it.

mod execute;
mod sale_limit;
mod summary;

use std::num::NonZeroU16;
use std::path::{Path, PathBuf};

use api_model::{ClusterStatus, ListPageJson, ProductJson};
use catalog::{Catalog, ClusterState, ImportPlan, ParseOptions, SizeLimits, StockMeaning};
use config::product_input::{now, parse_decimal_separator, parse_stock_meaning, parse_time};
use jiff::tz::TimeZone;

use crate::admin_client::{ApiClient, ApiRequest, ConnectionArgs, Error, input_file};
use crate::output;

/// Arguments of `product import`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// A CSV, XLSX or JSON Lines file of up to 128 MiB and 250,000 rows, or - for stdin.
    file: PathBuf,
    /// Treat the file as a count: change only the stock of existing products, and skip unknown SKUs. A `stock` token is
    /// enough.
    #[arg(long)]
    only_stock: bool,
    /// Treat the file as a catalog whose stock is only for new products, even if that of existing ones differs.
    #[arg(long, conflicts_with_all = ["only_stock", "stock_is"])]
    keep_stock: bool,
    /// Put all products into this group, to sell them on one page. Each keeps its article. With `--only-stock`, count
    /// only this group.
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Give variants the id SKU instead of ARTICLE.SKU, unless the file has a group for them.
    #[arg(long)]
    sku_ids: bool,
    /// The currency of prices, if the file has none.
    #[arg(long, value_name = "CODE")]
    currency: Option<String>,
    /// The payment mode of new products, if the file has none: `provider` (the default), `external` or
    /// `none`.
    #[arg(long, value_name = "MODE")]
    payment: Option<String>,
    /// The stock of new products, if the file has none.
    #[arg(long, value_name = "UNITS")]
    stock: Option<u64>,
    /// When new products go on sale, if the file has no time. The default is immediately.
    #[arg(long, value_name = "TIME")]
    opens_at: Option<String>,
    /// The time zone of times without a UTC offset, such as Europe/Berlin.
    #[arg(long, value_name = "ZONE", value_parser = catalog::time::parse_zone)]
    timezone: Option<TimeZone>,
    /// Set the stock of existing products. The value says whether the file's quantity includes the sold units: `total`
    /// includes all, and `on-hand` none.
    #[arg(long, value_name = "MEANING", value_parser = parse_stock_meaning)]
    stock_is: Option<StockMeaning>,
    /// Deduct the units sold beyond the column `expected_sold` from a count. This is the default.
    #[arg(long)]
    deduct_sales: bool,
    /// Import the valid rows even if others are invalid.
    #[arg(long)]
    skip_invalid: bool,
    /// Show the changes without writing them.
    #[arg(long)]
    dry_run: bool,
    /// `point` or `comma`; needed only for ambiguous numbers such as 1.299.
    #[arg(long, value_name = "MARK", value_parser = parse_decimal_separator)]
    decimal_separator: Option<char>,
    /// The file's encoding, such as windows-1252, unless it is UTF-8 or has a byte order mark.
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
    /// The worksheet to read, if several have products.
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,
    /// Read a column as a field, such as "Unit cost=price"; repeatable.
    #[arg(long, value_name = "HEADER=FIELD", value_parser = catalog::parse_mapping)]
    map: Vec<(String, String)>,
    /// Do not read this column; repeatable.
    #[arg(long, value_name = "HEADER")]
    ignore: Vec<String>,
    /// Sell the stock of this location, if the file has several. Repeat it to add up several.
    #[arg(long, value_name = "NAME")]
    location: Vec<String>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(super) async fn run(args: Args) -> Result<(), Error> {
    let opens_at = args.opens_at.as_ref().map(|text| parse_time(text, args.timezone.as_ref())).transpose();
    let is_told_to_open = args.opens_at.as_ref().is_some_and(|text| text.eq_ignore_ascii_case("now"));
    let options = ParseOptions {
        default_currency: args.currency,
        default_payment_mode: args.payment,
        default_stock: args.stock,
        default_opens_at: opens_at.map_err(|error| Error::Usage(format!("--opens-at: {error}")))?,
        opens_at_warning: args
            .opens_at
            .and_then(|text| catalog::time::zone_warning(&text, args.timezone.as_ref())),
        timezone: args.timezone,
        stock_meaning: args.stock_is,
        only_stock: args.only_stock,
        keeps_stock: args.keep_stock,
        decimal_separator: args.decimal_separator,
        encoding: args.encoding,
        sheet: args.sheet,
        mapped_columns: args.map,
        ignored_columns: args.ignore,
        locations: args.location,
        group: args.group,
        sku_ids: args.sku_ids,
        limits: SizeLimits::default(),
    };

    let file = args.file;
    let (api, mut plan) = match args.only_stock {
        true => plan_count(&file, options, &args.connection).await?,
        false => plan_catalog(&file, options, &args.connection).await?,
    };

    let invalid = plan.report.invalid.len();
    let abort_reason = match plan.products.len() {
        0 if args.only_stock => (invalid == 0).then(|| {
            "no row matches an existing product; check that the products have the file's SKUs".to_owned()
        }),
        // One wrong row must not keep the old stock of the other products on sale.
        _ if args.only_stock => None,
        0 => Some("it has no valid product rows; nothing was written".to_owned()),
        valid if invalid > 0 && !args.skip_invalid => Some(format!(
            "nothing was written because of invalid rows ({invalid}); fix them, or pass --skip-invalid to import the other {valid}"
        )),
        _ => None,
    };
    if !args.connection.json && !args.only_stock {
        // `--json` keeps this warning, because scripts can learn from it which rows went on sale.
        if is_told_to_open {
            plan.report.warnings.retain(|message, _| message.code() != Some("opens_now"));
        }
        summary::print_parse_report(&plan.report);
    }

    let mut outcome = execute::ImportOutcome::default();
    let mut result = abort_reason.map_or(Ok(()), |reason| Err(import_error(&file, &reason)));
    if args.dry_run {
        result = result.and(execute::predict(&api, &plan.products, &mut outcome).await);
    } else if result.is_ok() {
        result = execute::run(&api, &plan.products, &mut outcome).await;
    }
    if args.only_stock && invalid > 0 {
        result = result.and(Err(Error::CountIncomplete { invalid }));
    }

    let summary = summary::ImportSummary { dry_run: args.dry_run, outcome, plan };
    if args.connection.json {
        output::print_json(&summary);
    } else {
        summary.print();
    }
    result
}

fn import_error(file: &Path, reason: &dyn std::fmt::Display) -> Error {
    Error::Usage(format!("cannot import {}: {reason}", file.display()))
}

fn read_file(file: &Path) -> Result<Vec<u8>, Error> {
    input_file::read_file_or_stdin(file, catalog::FILE_BYTES_MAX).map_err(|error| import_error(file, &error))
}

/// Reads nothing but products, so that a `stock` token is enough.
async fn plan_count(
    file: &Path,
    options: ParseOptions,
    connection: &ConnectionArgs,
) -> Result<(ApiClient, ImportPlan), Error> {
    let bytes = read_file(file)?;
    let api = connection.api_client()?;
    let products = list_products(&api).await?;

    let plan = catalog::plan_count(&bytes, options, &products).map_err(|error| import_error(file, &error))?;
    Ok((api, plan))
}

async fn plan_catalog(
    file: &Path,
    options: ParseOptions,
    connection: &ConnectionArgs,
) -> Result<(ApiClient, ImportPlan), Error> {
    let group = options.group.clone();
    let catalog =
        Catalog::parse(&read_file(file)?, options, now()).map_err(|error| import_error(file, &error))?;

    let api = connection.api_client()?;
    let status: ClusterStatus = api.call_with_backoff(ApiRequest::get("/v1/cluster")).await?.json()?;
    let has_provider = match status.payment_provider {
        Some(has_provider) => has_provider,
        None => older_server_has_provider(&api).await?,
    };
    let provider_limits = has_provider.then_some(payment::amount_limits as fn(_) -> _);
    let shard_count =
        u16::try_from(status.shards.len()).ok().and_then(NonZeroU16::new).unwrap_or(NonZeroU16::MIN);
    let products = list_products(&api).await?;

    let cluster = ClusterState {
        shard_count,
        products: &products,
        charge_limits: provider_limits,
        has_carts: has_carts(&api, group.as_deref()).await?,
    };
    let mut plan = catalog.plan(cluster).map_err(|error| import_error(file, &error))?;
    sale_limit::warn_if_missing(&api, &mut plan, &products).await;
    Ok((api, plan))
}

/// Asks a server whose status does not say. Its `admin` listener lacks the route, and seems to have no provider.
async fn older_server_has_provider(api: &ApiClient) -> Result<bool, Error> {
    match api.call_with_backoff(ApiRequest::get("/v1/payment-config").header("Buyer-Id", "import")).await {
        Err(Error::Refused { status: 404, .. }) => Ok(false),
        other => other.map(|_| true),
    }
}

/// Lists all products with consistent reads. The import matches rows to existing products by SKU, so it would
/// create a duplicate of any product that a stale list omits.
async fn list_products(api: &ApiClient) -> Result<Vec<ProductJson>, Error> {
    let list_request =
        ApiRequest::get("/v1/products").query("limit", Some("100")).query("consistent", Some("true"));
    let mut products = Vec::new();
    let mut after = None::<String>;
    let mut progress = execute::ImportProgress::new("existing products read", None);
    loop {
        let page: ListPageJson<ProductJson> =
            api.call_with_backoff(list_request.clone().query("after", after)).await?.json()?;
        progress.advance(page.data.len());
        products.extend(page.data);
        after = page.next_cursor.filter(|_| page.has_more);
        if after.is_none() {
            return Ok(products);
        }
    }
}

async fn has_carts(api: &ApiClient, group: Option<&str>) -> Result<bool, Error> {
    let Some(group) = group else { return Ok(false) };
    match api.call_with_backoff(ApiRequest::get(format!("/v1/groups/{group}"))).await {
        Err(Error::Refused { status: 404, .. }) => Ok(false),
        response => Ok(response?.body["carts"] == true),
    }
}
