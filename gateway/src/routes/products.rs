//! `GET /v1/products` and `GET /v1/products/{id}`.

use std::sync::Arc;
use std::time::Instant;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use engine::view::ProductView;
use engine::{ProductFilter, ProductId, Query, Sku};

use super::lists;
use crate::backend::Ports;
use crate::call::Call;
use crate::context::Context;
use crate::list::ListJson;
use crate::path_id::PathId;
use crate::port::Sale;
use crate::problem::Problem;
use crate::responses;
use crate::view::{ProductJson, json};

/// Lists products from this node's cache.
pub(crate) async fn list<P: Ports>(
    State(context): State<Context<P>>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let query = call.query(&["limit", "after", "sku", "group", "consistent"])?;
    let (limit, after) = (query.limit()?, query.after::<ProductId>()?);
    let filter = ProductFilter { sku: query.parse_param("sku", Sku::EXPECTED)?, group: query.group()? };
    let consistent = query.consistent()?;
    context.identity.authorize_catalog_read(&call.headers)?;
    if consistent {
        lists::catch_up(&context, &call.headers, filter.group.as_ref().map(ProductId::from), call.deadline)
            .await?;
    }
    // One extra item shows whether there is another page.
    let mut products: Vec<Arc<ProductView>> =
        context.ports.sale().products(&filter, after.as_ref(), limit + 1);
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
pub(crate) async fn show<P: Ports>(
    State(context): State<Context<P>>,
    PathId(id): PathId<ProductId>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    context.identity.authorize_catalog_read(&call.headers)?;
    let product = read_from_leader(&context, id, call.deadline).await?;
    Ok(responses::product(StatusCode::OK, &product, &context.signer()))
}

/// Reads a product from its shard's leader.
pub(crate) async fn read_from_leader<P: Ports>(
    context: &Context<P>,
    id: ProductId,
    deadline: Instant,
) -> Result<Box<ProductView>, Problem> {
    let result = context.query(context.shard_of(&id), Query::Product(id), deadline).await?;
    responses::expect_product(result).map(|(product, _)| product)
}

/// Checks that a product exists. The cache can be a second out of date, so a miss is confirmed with the
/// leader.
pub(crate) async fn check_exists<P: Ports>(
    context: &Context<P>,
    id: &ProductId,
    deadline: Instant,
) -> Result<(), Problem> {
    match context.ports.sale().product(id) {
        Some(_) => Ok(()),
        None => read_from_leader(context, id.clone(), deadline).await.map(|_| ()),
    }
}
