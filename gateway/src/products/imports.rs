//! The route that previews a product import: it reports what importing a product file would change.

use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api_model::{ProductJson, schemas};
use axum::body::Body;
use axum::http::StatusCode;
use axum::response::Response;
use engine::{ProductFilter, limits};
use utoipa::openapi::path::Parameter;
use utoipa::openapi::{Object, ObjectBuilder, Type};

use super::edits::allows_low_prices;
use super::import_preview::ImportPreview;
use crate::backend_api::{
    ImportError, ImportOptions, ImportRefusal, ImportTarget, ProductPages, SubmitError,
};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::{HandlerContext, with_deadline};
use crate::handler::openapi::{AuthRequirement, ResponseObject, parameters, post};
use crate::handler::responses;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::http::identity::Role;
use crate::http::problem::{Problem, ProblemExtension};

pub(crate) const IMPORT_PREVIEW_PATH: &str = "/v1/product-imports/preview";
const FILE_BYTES_MAX: usize = 16 << 20;
/// Timeout for receiving the file, instead of the usual request timeout. It is long enough to upload the
/// largest file at about 1 Mbit/s.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(120);
/// Number of products per read of the product cache. A read locks the cache and occupies an HTTP thread, so
/// it must be short.
const PRODUCT_CACHE_PAGE_SIZE: usize = 100;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    post(IMPORT_PREVIEW_PATH, "preview_product_import", "Preview the import of a product file")
        .requires_auth(AuthRequirement::Role(Role::Stock))
        .description(
            "Compares a CSV, XLSX or JSON Lines file of up to 16 MiB and 20,000 rows with the existing \
             products, and returns the requests that would import it. Changes nothing. A `stock` token \
             must set `only_stock`. The file can expand \
             to 32 MiB, and must arrive within two minutes. For larger files, or a cluster with over 50,000 \
             products, use `flashsale product import`. A child process reads the file. It gets 30 seconds \
             and half of the node's free memory, from 32 to 512 MiB, and ends when the client closes or \
             half-closes the connection. An invalid option, or a file that is unreadable or over a limit, \
             gets 400. If an option can solve the problem, the error has a stable `reason`, such as \
             `currency_missing` or `mapping_needed`. Returns 503 if the node is still busy with another \
             preview after `limits.request_timeout`.",
        )
        .parameters(query_parameters())
        .binary_body()
        .json_response::<ImportPreview>(200, "Returns the planned action for each row.")
        .register(table, RouteCategory::Operator, preview_import);
}

impl ResponseObject for ImportPreview {}

fn query_parameters() -> [Parameter; 17] {
    let text = || Object::with_type(Type::String);
    let one_of = |values: &[&str]| ObjectBuilder::from(text()).enum_values(Some(values.to_vec())).build();
    [
        ("currency", text(), "The currency of prices, if the file has none."),
        (
            "payment",
            one_of(&["provider", "external", "none"]),
            "The payment mode of new products, if the file has none.",
        ),
        ("stock", schemas::integer(0, limits::STOCK_MAX), "The stock of new products, if the file has none."),
        ("opens_at", text(), "When new products go on sale, if the file has no time. The default is now."),
        ("timezone", text(), "The time zone of times without a UTC offset, such as `Europe/Berlin`."),
        (
            "stock_is",
            one_of(&["total", "on_hand"]),
            "Sets the stock of existing products. `total` includes all sold units, and `on_hand` none.",
        ),
        (
            "decimal_separator",
            one_of(&["point", "comma"]),
            "Needed only for ambiguous numbers such as 1.299.",
        ),
        ("encoding", text(), "The encoding, such as `windows-1252`, unless it is UTF-8 or has a byte order mark."),
        ("sheet", text(), "The worksheet to read, if several have products."),
        ("map", text(), "Columns to read as fields, such as `Unit cost=price`, one per line."),
        ("ignore", text(), "The headers of columns not to read, one per line."),
        ("group", text(), "The group for all products of the file. Each keeps its `article`."),
        (
            "sku_ids",
            Object::with_type(Type::Boolean),
            "Gives variants the id `SKU` instead of `ARTICLE.SKU`, unless the file has a group for them.",
        ),
        ("location", text(), "The locations whose stock is sold, one per line, if the file has several."),
        (
            "deduct_sales",
            Object::with_type(Type::Boolean),
            "Has no effect, because the units sold beyond a row's `expected_sold` are always deducted from its count.",
        ),
        (
            "only_stock",
            Object::with_type(Type::Boolean),
            "Changes only the stock of existing products, and skips other rows.",
        ),
        (
            "keep_stock",
            Object::with_type(Type::Boolean),
            "Uses the file's stock only for new products. If that of an existing product differs, one of `keep_stock`, \
             `only_stock` and `stock_is` is required.",
        ),
    ]
    .map(|(name, schema, description)| parameters::optional_query_parameter(name, schema, description))
}

fn parse_options(request: &ApiRequest) -> Result<ImportOptions, Problem> {
    let query = request.parse_query(&[
        "currency",
        "payment",
        "stock",
        "opens_at",
        "timezone",
        "stock_is",
        "decimal_separator",
        "encoding",
        "sheet",
        "map",
        "ignore",
        "location",
        "group",
        "sku_ids",
        "deduct_sales",
        "only_stock",
        "keep_stock",
    ])?;

    // An HTML form also sends the fields that were left blank. Treat them as omitted.
    let text = |name| query.get(name).filter(|value| !value.trim().is_empty()).map(str::to_owned);
    let lines = |name| {
        let lines = query.get(name).into_iter().flat_map(str::lines);
        lines.filter(|line| !line.trim().is_empty()).map(str::to_owned).collect()
    };
    let stock = text("stock").map(|stock| stock.trim().parse()).transpose();
    let flag = |name| {
        let value = text(name).map_or(Ok(false), |value| value.trim().parse());
        value.map_err(|_| Problem::invalid_field(name, "true or false"))
    };

    Ok(ImportOptions {
        currency: text("currency"),
        payment_mode: text("payment"),
        default_stock: stock.map_err(|_| Problem::invalid_field("stock", "a whole number of units"))?,
        opens_at: text("opens_at"),
        timezone: text("timezone"),
        stock_column_meaning: text("stock_is"),
        decimal_separator: text("decimal_separator"),
        encoding: text("encoding"),
        sheet: text("sheet"),
        mapped_columns: lines("map"),
        ignored_columns: lines("ignore"),
        locations: lines("location"),
        group: text("group"),
        sku_ids: flag("sku_ids")?,
        keep_stock: flag("keep_stock")?,
        only_stock: flag("only_stock")?,
    })
}

async fn preview_import(mut request: ApiRequest) -> Result<Response, Problem> {
    let options = parse_options(&request)?;
    // Unlike other routes, this one authorizes before reading the body, so that an unauthorized client cannot
    // make the node buffer a large file.
    if !options.only_stock {
        request.unchecked_context().authenticator.authorize_role(&request.headers, Role::Admin)?;
    }
    let context = request.authorize()?;

    let permit = with_deadline(request.deadline, Arc::clone(&context.import_permit).acquire_owned()).await;
    let _permit = permit.and_then(Result::ok).ok_or_else(|| {
        Problem::from(SubmitError::Overloaded)
            .with_detail("this node is previewing another file; try again shortly")
    })?;
    request.deadline = Instant::now() + UPLOAD_TIMEOUT;
    let too_large = "the file is larger than 16 MiB; split it, or use `flashsale product import`";
    let file_bytes = request.read_upload(FILE_BYTES_MAX, too_large).await?;

    // Bring the product cache up to date. A stale cache could miss a SKU, and the import would then create a
    // duplicate product.
    context.catch_up_product_group(&request.headers, None, Instant::now() + context.request_timeout).await?;
    let group = options.group.as_deref().unwrap_or_default();
    let target = ImportTarget {
        has_carts: allows_low_prices(&context, group, Instant::now() + context.request_timeout).await?,
        shard_count: NonZeroU16::new(context.backend.shard_client.shard_count()).unwrap_or(NonZeroU16::MIN),
        has_payment_provider: context.backend.payment_provider.is_configured(),
        closed_draws: closed_draws(&context).await,
    };

    let plan =
        context.backend.import_planner.plan(file_bytes, options, target, product_pages(&context)).await;
    match plan {
        Ok(json) => Ok(responses::json_response(StatusCode::OK, &()).map(|_| Body::from(json))),
        Err(ImportError::Refused(ImportRefusal { message, code, columns })) => {
            let reason = code.map(|code| ProblemExtension::Reason(Box::new((code, columns))));
            Err(Problem::invalid_request(message).with_extension(reason.unwrap_or(ProblemExtension::None)))
        }
        Err(error @ ImportError::Process(_)) => {
            tracing::error!(%error, "failed to plan a product import");
            Err(Problem::internal().with_detail(error.to_string()))
        }
    }
}

fn product_pages(context: &HandlerContext) -> ProductPages<'_> {
    let shard_client = &context.backend.shard_client;
    let no_filter = ProductFilter::default();
    let mut after = None;
    Box::new(std::iter::from_fn(move || {
        let page = shard_client.cached_products(&no_filter, after.as_ref(), PRODUCT_CACHE_PAGE_SIZE);
        after = Some(page.last()?.id.clone());
        let products: Vec<_> = page.iter().map(|product| ProductJson::new(product, None)).collect();
        Some(serde_json::to_vec(&products).expect("products are valid JSON"))
    }))
}

async fn closed_draws(context: &HandlerContext) -> Vec<String> {
    let groups = context.backend.stats_source.groups().await;
    let draws = groups.iter().filter_map(|totals| totals.access.as_ref()?.draw.as_ref());
    draws.filter(|draw| draw.progress.phase.freezes_products()).map(|draw| draw.group.to_string()).collect()
}
