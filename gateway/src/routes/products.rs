//! `GET /v1/products` and `GET /v1/products/{id}`.

use std::sync::Arc;
use std::time::Instant;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use engine::view::ProductView;
use engine::{ProductFilter, ProductId, Query, Sku};

use super::lists;
use crate::answer;
use crate::call::Call;
use crate::context::Context;
use crate::list::ListJson;
use crate::port::Sale;
use crate::ports::Ports;
use crate::problem::Problem;
use crate::segment::Segment;
use crate::view::{ProductJson, json};

/// Lists products from this node's cache.
pub(crate) async fn list<P: Ports>(
    State(context): State<Context<P>>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let query = call.query(&["limit", "after", "sku", "group", "consistent"])?;
    let (limit, after) = (query.limit()?, query.after::<ProductId>()?);
    let filter = ProductFilter { sku: query.typed("sku", Sku::TAKES)?, group: query.group()? };
    let consistent = query.consistent()?;
    context.identity.visitor(&call.headers)?;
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
        context.can_sign(context.shard_of(&product.id)).await;
    }
    let signer = context.signer();
    let page =
        ListJson::new(&products, has_more, |last| last.id.to_string(), |one| ProductJson::of(one, &signer));
    Ok(json(StatusCode::OK, &page))
}

/// Returns a product, read linearizably.
pub(crate) async fn show<P: Ports>(
    State(context): State<Context<P>>,
    Segment(id): Segment<ProductId>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    context.identity.visitor(&call.headers)?;
    let product = current(&context, id, call.deadline).await?;
    Ok(answer::product(StatusCode::OK, &product, &context.signer()))
}

/// Reads a product from its shard's leader.
pub(crate) async fn current<P: Ports>(
    context: &Context<P>,
    id: ProductId,
    deadline: Instant,
) -> Result<Box<ProductView>, Problem> {
    let found = context.ask(context.shard_of(&id), Query::Product(id), deadline).await?;
    answer::expect_product(found).map(|(product, _)| product)
}

/// Checks that a product exists. The cache can be a second out of date, so a miss is confirmed with the
/// leader.
pub(crate) async fn expect<P: Ports>(
    context: &Context<P>,
    id: &ProductId,
    deadline: Instant,
) -> Result<(), Problem> {
    match context.ports.sale().product(id) {
        Some(_) => Ok(()),
        None => current(context, id.clone(), deadline).await.map(|_| ()),
    }
}
