//! Downloads orders as a file.

use std::collections::BTreeMap;
use std::time::Instant;

use api_model::schemas;
use axum::http::{HeaderMap, HeaderName};
use axum::response::Response;
use engine::view::{OrderStatus, OrderView};
use engine::{OrderId, ProductFilter, ProductId, ShardId, UnixMillis};
use export::{ColumnOptions, Format, Layout, MetadataKeyCounts, Period, ProductFacts};
use jiff::Timestamp;
use serde_json::json;
use utoipa::openapi::path::Parameter;
use utoipa::openapi::{Object, ObjectBuilder, Type};

use crate::backend_api::ListFilter;
use crate::groups::changes::explain_group_not_found;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::download::{self, FileOptions, page_deadline, parse_with};
use crate::handler::openapi::parameters::{self, optional_query_parameter};
use crate::handler::openapi::{AuthRequirement, get};
use crate::handler::responses::order_json;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::handler::search;
use crate::http::identity::{ResponseAudience, Role};
use crate::http::list_query::QueryParams;
use crate::http::problem::{ErrorCode, Problem};
use crate::products::reads::check_product_exists;
use crate::reservations::lists::{self, skip_shards_parameter};

const HELD_BACK_HEADER: HeaderName = HeaderName::from_static("held-back-orders");
const PAGE_SIZE: usize = 100;
/// Bounds the memory of a page of rows.
const NAMED_COLUMNS_MAX: usize = 200;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    let text = |example: &str| ObjectBuilder::new().schema_type(Type::String).examples([example]).build();
    let preset = ObjectBuilder::new().schema_type(Type::String).enum_values(Some(["packing-list"])).build();
    let own_parameters = [
        ("product_id", schemas::product_id(), "Only export this product's orders."),
        ("buyer_id", schemas::buyer_id(), "Only export this buyer's orders."),
        ("columns", text("id,metadata.city"), "The columns to write, separated by commas."),
        ("metadata_keys", text("name,city"), "The metadata keys that get a column, instead of `columns`."),
        ("preset", preset, "A ready-made choice of rows and columns."),
        ("per_line", Object::with_type(Type::Boolean), "Write a row for each line of a cart."),
    ];
    let operation = get("/v1/orders/export", "export_orders", "Export orders, newest first")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .description("Includes every matching order that was acknowledged before the request.")
        .parameters([
            search::orders_parameter(),
            parameters::status_filter::<OrderStatus>("orders"),
            parameters::external_reference_filter(),
            parameters::product_group_filter(),
            skip_shards_parameter(),
        ])
        .parameters(period_parameters("orders created, or for a packing list the units that became due,"))
        .parameters(own_parameters.map(|(name, schema, text)| optional_query_parameter(name, schema, text)))
        .error_codes(&[ErrorCode::NotFound]);
    download::describe(operation)
        .response_headers(&[(
            "Held-Back-Orders",
            "The number of orders that a packing list lacks for their `do_not_ship`.",
        )])
        .register(table, RouteCategory::Operator, export_orders);
}

pub(super) fn period_parameters(subject: &str) -> [Parameter; 2] {
    [("since", "at or after"), ("before", "before")].map(|(name, relation)| {
        let schema =
            ObjectBuilder::new().schema_type(Type::String).examples(["2030-11-27T10:00:00Z"]).build();
        optional_query_parameter(name, schema, &format!("Only export {subject} {relation} this time."))
    })
}

pub(super) fn parse_period(query: &QueryParams<'_>, file: &FileOptions) -> Result<Period, Problem> {
    let parse = |name| parse_with(query, name, |text| export::parse_time(text, file.time_zone.as_ref()));
    Period::new(parse("since")?, parse("before")?).map_err(Problem::invalid_request)
}

async fn export_orders(request: ApiRequest) -> Result<Response, Problem> {
    let query = request.parse_query(&[
        "search",
        "status",
        "reference",
        "group",
        "product_id",
        "buyer_id",
        "since",
        "before",
        "skip_shards",
        "format",
        "timezone",
        "delimiter",
        "bom",
        "columns",
        "metadata_keys",
        "preset",
        "per_line",
    ])?;
    let file_options = FileOptions::parse(&query)?;
    let mut columns = parse_columns(&query, file_options.format)?;
    let period = parse_period(&query, &file_options)?;
    let mut selection = Selection {
        filter: ListFilter {
            product: query.parse_param("product_id", ProductId::EXPECTED)?,
            group: query.group()?,
            reference: query.merchant_reference()?,
            buyer: query.buyer()?,
            status: query.status()?,
            search: search::parse_order_search(&request, &query)?,
        },
        skipped_shards: lists::parse_skipped_shards(&query)?,
        period: columns.period(period),
    };
    let context = request.authorize()?;
    // `Buyer-Id` narrows the list of orders, so ignoring it here would export too much.
    let header_buyer = context.authenticator.authorize_read(&request.headers)?.buyer;
    selection.filter.buyer = selection.filter.buyer.or(header_buyer);
    let permit = context.downloads.admit()?;
    selection.catch_up_and_check(&context, &request.headers, request.deadline).await?;

    // The header needs the common metadata keys. Reading the orders twice avoids holding them in memory.
    let mut key_counts = MetadataKeyCounts::default();
    let mut next = (file_options.format != Format::Jsonl && columns.needs_frequent_keys()).then_some(None);
    while let Some(after) = next {
        let orders;
        (orders, next) = selection.read_page(&context, after).await?;
        for (key, _) in orders.iter().flat_map(|order| order.metadata.iter()) {
            key_counts.add(key.to_owned());
        }
    }
    let mut layout = columns.into_layout(key_counts.most_frequent_keys());
    layout.period = selection.period;
    layout.product_id = selection.filter.product.as_deref().map(String::from);
    let mut download = context.downloads.start(permit, file_options, layout.headings.clone()).await?;
    let mut held_back_count = 0;
    let mut next = Some(None);
    while let Some(after) = next {
        let orders;
        (orders, next) = selection.read_page(&context, after).await?;
        layout.products = product_facts(&context, &layout, &orders);
        let orders = Vec::from_iter(
            orders.iter().map(|order| order_json(&context, order, ResponseAudience::Observer)),
        );
        held_back_count += orders.iter().filter(|order| layout.holds_back(order)).count();
        let objects = orders.iter().map(|order| json!(order)).collect();
        let layout = layout.clone();
        download =
            download.append(objects, move |order| Ok(layout.rows(&serde_json::from_value(order)?))).await?;
    }
    let mut response = download.into_response("orders").await?;
    response.headers_mut().insert(HELD_BACK_HEADER, held_back_count.into());
    Ok(response)
}

fn parse_columns(query: &QueryParams<'_>, format: Format) -> Result<ColumnOptions, Problem> {
    let names = |name, parse: fn(&str) -> Result<String, String>| {
        let parse_all = |list: &str| match list.split(',').count() {
            0..=NAMED_COLUMNS_MAX => list.split(',').map(parse).collect::<Result<Vec<_>, _>>(),
            _ => Err(format!("use at most {NAMED_COLUMNS_MAX} names")),
        };
        parse_with(query, name, parse_all).map(Option::unwrap_or_default)
    };
    let options = ColumnOptions {
        columns: names("columns", export::parse_column)?,
        metadata_keys: names("metadata_keys", export::parse_metadata_key)?,
        preset: parse_with(query, "preset", export::parse_choice)?,
        per_line: query.parse_param("per_line", "true or false")?.unwrap_or(false),
    };
    if !options.columns.is_empty() && !options.metadata_keys.is_empty() {
        return Err(Problem::invalid_request("send `columns` or `metadata_keys`, but not both"));
    }
    if format == Format::Jsonl && options != ColumnOptions::default() {
        let detail = "`columns`, `metadata_keys`, `preset` and `per_line` need the format csv or xlsx";
        return Err(Problem::invalid_request(detail));
    }
    Ok(options)
}

fn product_facts(
    context: &HandlerContext,
    layout: &Layout,
    orders: &[OrderView],
) -> BTreeMap<String, ProductFacts> {
    let lines = orders.iter().filter(|_| layout.needs_products()).flat_map(OrderView::lines);
    let products = lines.filter_map(|line| context.backend.shard_client.cached_product(&line.product));
    let facts = products.map(|product| {
        let facts =
            ProductFacts { name: product.terms.name.to_string(), shortfall: product.stock.shortfall() };
        (product.id.to_string(), facts)
    });
    facts.collect()
}

pub(super) struct Selection {
    pub(super) filter: ListFilter<OrderStatus>,
    pub(super) skipped_shards: Vec<ShardId>,
    pub(super) period: Period,
}

impl Selection {
    /// Fails for an unknown product or group, so that a typing error does not give an empty file.
    pub(super) async fn catch_up_and_check(
        &self,
        context: &HandlerContext,
        headers: &HeaderMap,
        deadline: Instant,
    ) -> Result<(), Problem> {
        let ListFilter { product, group, .. } = &self.filter;
        let scope = product.clone().or(group.as_ref().map(ProductId::from));
        lists::catch_up(context, headers, scope, &self.skipped_shards, deadline).await?;
        // The products may be on a skipped shard.
        if !self.skipped_shards.is_empty() {
            return Ok(());
        }
        if let Some(product) = product {
            check_product_exists(context, product, deadline).await?;
        }
        let in_group = ProductFilter { sku: None, group: group.clone() };
        if group.is_some() && context.backend.shard_client.cached_products(&in_group, None, 1).is_empty() {
            return Err(explain_group_not_found(Problem::not_found()));
        }
        Ok(())
    }

    /// Returns a page, and the next page's `after` if there is one.
    pub(super) async fn read_page(
        &self,
        context: &HandlerContext,
        after: Option<OrderId>,
    ) -> Result<(Vec<OrderView>, Option<Option<OrderId>>), Problem> {
        let filter = self.filter.clone();
        let skipped_shards = self.skipped_shards.clone();
        let mut page =
            lists::read_page::<OrderView>(context, page_deadline(), filter, skipped_shards, after, PAGE_SIZE)
                .await?;
        let last = page.items.last().filter(|last| self.period.reaches_before(timestamp(last.created_at)));
        let next = last.filter(|_| page.has_more).map(|last| Some(last.id));
        page.items.retain(|order| {
            let exchanged_at = order.extension.exchanges.iter().map(|exchange| exchange.created_at);
            let changed_at = exchanged_at.chain(order.extension.clearance.time());
            self.period.has_order(timestamp(order.created_at), changed_at.map(timestamp))
        });
        Ok((page.items, next))
    }
}

pub(super) fn timestamp(time: UnixMillis) -> Timestamp {
    Timestamp::from_millisecond(time.0.cast_signed()).unwrap_or(Timestamp::MAX)
}
