//! Routes that list and retrieve products.

use std::time::Instant;

use api_model::{ListPageJson, ProductJson, StockJson, schemas};
use axum::http::StatusCode;
use axum::response::Response;
use engine::view::ProductView;
use engine::{ProductFilter, ProductId, Sku};

use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, get, parameters};
use crate::handler::responses::{self, json_response};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::handler::search::{self, ProductSearch};
use crate::http::path_id::PathId;
use crate::http::problem::Problem;

/// The `ETag` response header and its description.
pub(super) const ETAG_HEADER_DOC: (&str, &str) =
    ("ETag", "The product's revision. Send it in `If-Match` to make an update conditional.");

/// The number of products that a search reads before it lets other requests run.
const SEARCH_STEP: usize = 500;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/products", "list_products", "List products, sorted by ID")
        .requires_auth(AuthRequirement::CatalogReader)
        .parameters([
            parameters::optional_query_parameter(
                "sku",
                schemas::external_id(),
                "Only return products with this exact SKU.",
            ),
            search::products_parameter(),
            parameters::product_group_filter(),
            parameters::consistent_read_flag(),
        ])
        .list_response::<ProductJson>(schemas::product_id())
        .register(table, RouteCategory::SharedRead, list_products);
    get("/v1/products/{id}", "get_product", "Retrieve a product")
        .requires_auth(AuthRequirement::CatalogReader)
        .json_response::<ProductJson>(200, "Returns the product, including its current stock.")
        .response_headers(&[ETAG_HEADER_DOC])
        .register(table, RouteCategory::SharedRead, get_product);
}

/// Lists products from this node's cache.
async fn list_products(request: ApiRequest) -> Result<Response, Problem> {
    let query = request.parse_query(&["limit", "after", "search", "sku", "group", "consistent"])?;
    let limit = query.limit()?;
    let mut after = query.after_cursor::<ProductId>()?;
    let filter = ProductFilter { sku: query.parse_param("sku", Sku::EXPECTED)?, group: query.group()? };
    let consistent = query.wants_consistent_read()?;
    let search = ProductSearch::parse(&request, &query)?;
    let (context, sees_hidden) = request.authorize_catalog_read()?;

    if consistent {
        context
            .catch_up_product_group(
                &request.headers,
                filter.group.as_ref().map(ProductId::from),
                request.deadline,
            )
            .await?;
    }

    // Fetch one extra product to learn whether there is another page.
    let mut products = Vec::new();
    let step = if search.is_some() { SEARCH_STEP } else { limit };
    loop {
        let page = context.backend.shard_client.cached_products(&filter, after.as_ref(), step + 1);
        after = page.get(step).map(|last| last.id.clone());
        let found = page.into_iter().filter(|product| search.as_ref().is_none_or(|it| it.matches(product)));
        products.extend(found.filter(|product| check_visible(product, sees_hidden).is_ok()));
        if products.len() > limit || after.is_none() {
            break;
        }
        tokio::task::yield_now().await;
    }
    let has_more = products.len() > limit;
    products.truncate(limit);

    for product in &products {
        context.load_stream_url_key(context.shard_of(&product.id)).await;
    }
    let signer = context.stream_url_signer(context.credential(&request));
    let page = ListPageJson::new(
        &products,
        has_more,
        |last| last.id.to_string(),
        |product| ProductJson::new(product, signer.stock_url(product)),
    );
    Ok(json_response(StatusCode::OK, &page))
}

/// Returns a product, read linearizably.
async fn get_product(PathId(id): PathId<ProductId>, request: ApiRequest) -> Result<Response, Problem> {
    let (context, sees_hidden) = request.authorize_catalog_read()?;
    let product = context.read_product(&id, request.deadline).await?;
    check_visible(&product, sees_hidden)?;
    Ok(responses::product_response(
        StatusCode::OK,
        &product,
        &context.stream_url_signer(context.credential(&request)),
    ))
}

/// Checks that a product exists. The cache can be a second out of date, so a miss is confirmed with a shard's
/// leader. A product's stock may be split across shards (lanes); the check reads lane 0, which always exists.
pub(crate) async fn check_product_exists(
    context: &HandlerContext,
    id: &ProductId,
    deadline: Instant,
) -> Result<(), Problem> {
    match context.backend.shard_client.cached_product(id) {
        Some(_) => Ok(()),
        None => context.read_lane(id, 0, deadline).await?.map(drop).ok_or_else(Problem::not_found),
    }
}

/// Returns the stock from this node's cache, or from the leader if the product is not cached yet.
pub(crate) async fn read_stock(
    context: &HandlerContext,
    id: &ProductId,
    sees_hidden: bool,
    deadline: Instant,
) -> Result<StockJson, Problem> {
    let stock = |product: &ProductView| check_visible(product, sees_hidden).map(|()| product.into());
    match context.backend.shard_client.cached_product(id) {
        Some(product) => stock(&product),
        None => stock(&context.read_product(id, deadline).await?),
    }
}

fn check_visible(product: &ProductView, sees_hidden: bool) -> Result<(), Problem> {
    if sees_hidden || product.details.is_public() { Ok(()) } else { Err(Problem::not_found()) }
}
