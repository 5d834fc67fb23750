//! Lists of reservations and orders, by buyer or by product.

use std::fmt::Display;
use std::future::Future;
use std::str::FromStr;
use std::time::Instant;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{OrderId, ProductId, Query, Reference, ReservationId, ShardId, ShardResponse};
use futures_util::future::try_join_all;
use serde::Serialize;

use super::products;
use crate::backend::Ports;
use crate::call::Call;
use crate::context::{Context, with_deadline};
use crate::identity::{Reader, Role};
use crate::list::ListJson;
use crate::path_id::PathId;
use crate::port::{Filter, Lists, ListsUnavailable, Page, Sale, SubmitError};
use crate::problem::Problem;
use crate::responses;
use crate::streams::UrlSigner;
use crate::view::{ApiEnum, Audience, OrderJson, ReservationJson, json};

/// An object type that has list endpoints.
pub(crate) trait ListItem: Sized + Send + Sync + 'static {
    type Id: Copy + Display + FromStr + Send;
    type Status: ApiEnum + Send;
    type Json<'a>: Serialize;

    fn id(&self) -> Self::Id;

    fn shard(&self) -> ShardId;

    fn json(&self, audience: Audience, signer: &UrlSigner<'_>) -> Self::Json<'_>;

    fn page<L: Lists>(
        lists: &L,
        filter: Filter<Self::Status>,
        after: Option<Self::Id>,
        limit: usize,
    ) -> impl Future<Output = Result<Page<Self>, ListsUnavailable>> + Send;
}

impl ListItem for ReservationView {
    type Id = ReservationId;
    type Status = ReservationStatus;
    type Json<'a> = ReservationJson<'a>;

    fn id(&self) -> ReservationId {
        self.id
    }

    fn shard(&self) -> ShardId {
        self.id.shard()
    }

    fn json(&self, audience: Audience, signer: &UrlSigner<'_>) -> ReservationJson<'_> {
        ReservationJson::new(self, audience, signer)
    }

    fn page<L: Lists>(
        lists: &L,
        filter: Filter<ReservationStatus>,
        after: Option<ReservationId>,
        limit: usize,
    ) -> impl Future<Output = Result<Page<Self>, ListsUnavailable>> + Send {
        lists.reservations(filter, after, limit)
    }
}

impl ListItem for OrderView {
    type Id = OrderId;
    type Status = OrderStatus;
    type Json<'a> = OrderJson<'a>;

    fn id(&self) -> OrderId {
        self.id
    }

    fn shard(&self) -> ShardId {
        self.id.shard()
    }

    fn json(&self, _: Audience, _: &UrlSigner<'_>) -> OrderJson<'_> {
        OrderJson::from(self)
    }

    fn page<L: Lists>(
        lists: &L,
        filter: Filter<OrderStatus>,
        after: Option<OrderId>,
        limit: usize,
    ) -> impl Future<Output = Result<Page<Self>, ListsUnavailable>> + Send {
        lists.orders(filter, after, limit)
    }
}

/// Lists the calling buyer's objects, or those of all buyers for a role token without `Buyer-Id`.
pub(crate) async fn for_buyer<T: ListItem, P: Ports>(
    State(context): State<Context<P>>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let query = call.query(&["limit", "after", "status", "reference", "group", "consistent"])?;
    let (limit, after, status) = (query.limit()?, query.after()?, query.status()?);
    let (reference, consistent) = (query.parse_param("reference", Reference::EXPECTED)?, query.consistent()?);
    let group = query.group()?;
    let Reader { buyer, audience } = context.identity.authorize_reader(&call.headers)?;
    if consistent {
        catch_up(&context, &call.headers, group.as_ref().map(ProductId::from), call.deadline).await?;
    }
    let filter = Filter { product: None, group, reference, buyer, status };
    page::<T, P>(&context, call.deadline, filter, after, limit, audience).await
}

/// Lists a product's reservations or orders.
pub(crate) async fn for_product<T: ListItem, P: Ports>(
    State(context): State<Context<P>>,
    PathId(product): PathId<ProductId>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let query = call.query(&["limit", "after", "status", "buyer_id", "reference", "consistent"])?;
    let (limit, after, status, buyer) = (query.limit()?, query.after()?, query.status()?, query.buyer()?);
    let (reference, consistent) = (query.parse_param("reference", Reference::EXPECTED)?, query.consistent()?);
    context.identity.authorize_operator(&call.headers, Role::Viewer)?;
    products::check_exists(&context, &product, call.deadline).await?;
    if consistent {
        catch_up(&context, &call.headers, Some(product.clone()), call.deadline).await?;
    }
    let filter = Filter { product: Some(product), group: None, reference, buyer, status };
    page::<T, P>(&context, call.deadline, filter, after, limit, Audience::Observer).await
}

/// Waits until this node has applied every change acknowledged so far, on the shard of `product` or else on all shards.
/// Requires a role because it costs a quorum round per shard.
pub(super) async fn catch_up<P: Ports>(
    context: &Context<P>,
    headers: &HeaderMap,
    product: Option<ProductId>,
    deadline: Instant,
) -> Result<(), Problem> {
    context.identity.authorize_operator(headers, Role::Viewer)?;
    let (sale, only) = (context.ports.sale(), product.map(|product| context.shard_of(&product)));
    let shards = only.map_or(0..sale.shards(), |shard| shard.0..shard.0 + 1);
    let barriers = shards.map(ShardId).map(|shard| async move {
        let result = context.query(shard, Query::EventSequence, deadline).await?;
        let ShardResponse::EventSequence(sequence) = result else {
            return Err(responses::unexpected(&result));
        };
        let reached = with_deadline(deadline, sale.catch_up(shard, sequence)).await.flatten();
        reached.ok_or_else(|| SubmitError::Unavailable.into())
    });
    try_join_all(barriers).await.map(drop)
}

async fn page<T: ListItem, P: Ports>(
    context: &Context<P>,
    deadline: Instant,
    filter: Filter<T::Status>,
    after: Option<T::Id>,
    limit: usize,
    audience: Audience,
) -> Result<Response, Problem> {
    let page = with_deadline(deadline, T::page(context.ports.lists(), filter, after, limit)).await;
    let page = page.ok_or(SubmitError::Unavailable)??;
    for item in &page.items {
        context.load_ticket_key(item.shard()).await;
    }
    let signer = context.signer();
    let to_json = |item| T::json(item, audience, &signer);
    let list = ListJson::new(&page.items, page.has_more, |last| last.id().to_string(), to_json);
    Ok(json(StatusCode::OK, &list))
}
