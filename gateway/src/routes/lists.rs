//! Lists of reservations and orders, by buyer or by product.

use std::fmt::Display;
use std::future::Future;
use std::str::FromStr;
use std::time::Instant;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{Answer, OrderId, ProductId, Query, Reference, ReservationId, ShardId};
use futures_util::future::try_join_all;
use serde::Serialize;

use super::products;
use crate::answer;
use crate::call::Call;
use crate::context::{Context, within};
use crate::identity::{Reader, Role};
use crate::list::ListJson;
use crate::port::{Filter, Lists, ListsUnavailable, Page, Sale, Unsettled};
use crate::ports::Ports;
use crate::problem::Problem;
use crate::segment::Segment;
use crate::streams::Signer;
use crate::view::{Audience, OrderJson, ReservationJson, Word, json};

/// An object type that has list endpoints.
pub(crate) trait Listed: Sized + Send + Sync + 'static {
    type Id: Copy + Display + FromStr + Send;
    type Status: Word + Send;
    type Json<'a>: Serialize;

    fn id(&self) -> Self::Id;

    fn shard(&self) -> ShardId;

    fn json(&self, audience: Audience, signer: &Signer<'_>) -> Self::Json<'_>;

    fn page<L: Lists>(
        lists: &L,
        filter: Filter<Self::Status>,
        after: Option<Self::Id>,
        limit: usize,
    ) -> impl Future<Output = Result<Page<Self>, ListsUnavailable>> + Send;
}

impl Listed for ReservationView {
    type Id = ReservationId;
    type Status = ReservationStatus;
    type Json<'a> = ReservationJson<'a>;

    fn id(&self) -> ReservationId {
        self.id
    }

    fn shard(&self) -> ShardId {
        self.id.shard()
    }

    fn json(&self, audience: Audience, signer: &Signer<'_>) -> ReservationJson<'_> {
        ReservationJson::of(self, audience, signer)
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

impl Listed for OrderView {
    type Id = OrderId;
    type Status = OrderStatus;
    type Json<'a> = OrderJson<'a>;

    fn id(&self) -> OrderId {
        self.id
    }

    fn shard(&self) -> ShardId {
        self.id.shard()
    }

    fn json(&self, _: Audience, _: &Signer<'_>) -> OrderJson<'_> {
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
pub(crate) async fn of_buyer<T: Listed, P: Ports>(
    State(context): State<Context<P>>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let query = call.query(&["limit", "after", "status", "reference", "group", "consistent"])?;
    let (limit, after, status) = (query.limit()?, query.after()?, query.status()?);
    let (reference, consistent) = (query.typed("reference", Reference::TAKES)?, query.consistent()?);
    let group = query.group()?;
    let Reader { buyer, audience } = context.identity.reader(&call.headers)?;
    if consistent {
        catch_up(&context, &call.headers, group.as_ref().map(ProductId::from), call.deadline).await?;
    }
    let filter = Filter { product: None, group, reference, buyer, status };
    page::<T, P>(&context, call.deadline, filter, after, limit, audience).await
}

/// Lists a product's reservations or orders.
pub(crate) async fn of_product<T: Listed, P: Ports>(
    State(context): State<Context<P>>,
    Segment(product): Segment<ProductId>,
    request: Request,
) -> Result<Response, Problem> {
    let call = Call::new(&context, request);
    let query = call.query(&["limit", "after", "status", "buyer_id", "reference", "consistent"])?;
    let (limit, after, status, buyer) = (query.limit()?, query.after()?, query.status()?, query.buyer()?);
    let (reference, consistent) = (query.typed("reference", Reference::TAKES)?, query.consistent()?);
    context.identity.operator(&call.headers, Role::Viewer)?;
    products::expect(&context, &product, call.deadline).await?;
    if consistent {
        catch_up(&context, &call.headers, Some(product.clone()), call.deadline).await?;
    }
    let filter = Filter { product: Some(product), group: None, reference, buyer, status };
    page::<T, P>(&context, call.deadline, filter, after, limit, Audience::Others).await
}

/// Waits until this node has applied every change acknowledged so far, on the shard of `product` or else on all shards.
/// Requires a role because it costs a quorum round per shard.
pub(super) async fn catch_up<P: Ports>(
    context: &Context<P>,
    headers: &HeaderMap,
    product: Option<ProductId>,
    deadline: Instant,
) -> Result<(), Problem> {
    context.identity.operator(headers, Role::Viewer)?;
    let (sale, only) = (context.ports.sale(), product.map(|product| context.shard_of(&product)));
    let shards = only.map_or(0..sale.shards(), |shard| shard.0..shard.0 + 1);
    let barriers = shards.map(ShardId).map(|shard| async move {
        let found = context.ask(shard, Query::EventSequence, deadline).await?;
        let Answer::EventSequence(sequence) = found else { return Err(answer::unexpected(&found)) };
        let reached = within(deadline, sale.catch_up(shard, sequence)).await.flatten();
        reached.ok_or_else(|| Unsettled::Unavailable.into())
    });
    try_join_all(barriers).await.map(drop)
}

async fn page<T: Listed, P: Ports>(
    context: &Context<P>,
    deadline: Instant,
    filter: Filter<T::Status>,
    after: Option<T::Id>,
    limit: usize,
    audience: Audience,
) -> Result<Response, Problem> {
    let page = within(deadline, T::page(context.ports.lists(), filter, after, limit)).await;
    let page = page.ok_or(Unsettled::Unavailable)??;
    for item in &page.items {
        context.can_sign(item.shard()).await;
    }
    let signer = context.signer();
    let show = |one| T::json(one, audience, &signer);
    let list = ListJson::new(&page.items, page.has_more, |last| last.id().to_string(), show);
    Ok(json(StatusCode::OK, &list))
}
