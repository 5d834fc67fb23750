//! Product reads.

use std::time::Instant;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use engine::{ProductFilter, ProductId, Sku, Stock};

use super::table::{RouteGroup, RouteTable};
use crate::backend::Ports;
use crate::call::Call;
use crate::context::Context;
use crate::list::ListJson;
use crate::openapi::{Access, get, parameters};
use crate::path_id::PathId;
use crate::port::Inventory;
use crate::problem::Problem;
use crate::responses::{self, json};
use crate::schemas;
use crate::view::ProductJson;

/// The `ETag` response header and its description.
pub(super) const ETAG: (&str, &str) =
    ("ETag", "The product's revision. Send it in `If-Match` to make an update conditional.");

pub(super) fn declare<P: Ports>(table: &mut RouteTable<P>) {
    get("/v1/products", "list_products", "List products, sorted by ID")
        .access(Access::Visitor)
        .parameters([
            parameters::query("sku", schemas::external_id(), "Only return products with this exact SKU."),
            parameters::group(),
            parameters::consistent(),
        ])
        .list_response::<ProductJson<'_>>(schemas::product_id())
        .serve(table, RouteGroup::Read, list);
    get("/v1/products/{id}", "get_product", "Retrieve a product")
        .access(Access::Visitor)
        .json_response::<ProductJson<'_>>(200, "Returns the product, including its current stock.")
        .response_headers(&[ETAG])
        .serve(table, RouteGroup::Read, show);
}

/// Lists products from this node's cache.
async fn list<P: Ports>(State(context): State<Context<P>>, call: Call) -> Result<Response, Problem> {
    let query = call.query(&["limit", "after", "sku", "group", "consistent"])?;
    let (limit, after) = (query.limit()?, query.after::<ProductId>()?);
    let filter = ProductFilter { sku: query.parse_param("sku", Sku::EXPECTED)?, group: query.group()? };
    let consistent = query.consistent()?;
    context.authenticator.authorize_catalog_read(&call.headers)?;
    if consistent {
        context.catch_up(&call.headers, filter.group.as_ref().map(ProductId::from), call.deadline).await?;
    }
    // One extra item shows whether there is another page.
    let mut products = context.ports.inventory().products(&filter, after.as_ref(), limit + 1);
    let has_more = products.len() > limit;
    products.truncate(limit);
    for product in &products {
        context.load_ticket_key(context.shard_of(&product.id)).await;
    }
    let signer = context.signer();
    let page = ListJson::new(
        &products,
        has_more,
        |last| last.id.to_string(),
        |product| ProductJson::new(product, &signer),
    );
    Ok(json(StatusCode::OK, &page))
}

/// Returns a product, read linearizably.
async fn show<P: Ports>(
    State(context): State<Context<P>>,
    PathId(id): PathId<ProductId>,
    call: Call,
) -> Result<Response, Problem> {
    context.authenticator.authorize_catalog_read(&call.headers)?;
    let product = context.read_product(&id, call.deadline).await?;
    Ok(responses::product(StatusCode::OK, &product, &context.signer()))
}

/// Checks that a product exists. The cache can be a second out of date, so a miss is confirmed with the
/// leader of lane 0, the first of the shards that share the product's stock.
pub(super) async fn check_exists<P: Ports>(
    context: &Context<P>,
    id: &ProductId,
    deadline: Instant,
) -> Result<(), Problem> {
    match context.ports.inventory().product(id) {
        Some(_) => Ok(()),
        None => context.read_lane(id, 0, deadline).await?.map(drop).ok_or_else(Problem::not_found),
    }
}

/// Returns the stock from this node's cache, or from the leader if the product is not cached yet.
pub(super) async fn read_stock<P: Ports>(
    context: &Context<P>,
    id: &ProductId,
    deadline: Instant,
) -> Result<Stock, Problem> {
    match context.ports.inventory().product(id) {
        Some(product) => Ok(product.stock),
        None => Ok(context.read_product(id, deadline).await?.stock),
    }
}
