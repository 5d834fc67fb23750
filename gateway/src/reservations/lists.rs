//! Lists of reservations and orders, by buyer or by product.

use std::fmt::Display;
use std::str::FromStr;
use std::time::Instant;

use api_model::{ApiEnum, ListPageJson, OrderJson, schemas};
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use engine::record_lists::ListCursor;
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{OrderId, ProductId, ReservationId, ShardId};
use serde::Serialize;
use utoipa::openapi::path::Parameter;
use utoipa::openapi::{ObjectBuilder, Type};

use super::json::ReservationJson;
use crate::backend_api::{
    ListFilter, ListPage, ListQueryUnavailable, ReservationAndOrderLister, SubmitError,
};
use crate::handler::api_request::ApiRequest;
use crate::handler::context::{HandlerContext, with_deadline};
use crate::handler::openapi::{AuthRequirement, get, parameters};
use crate::handler::responses::{json_response, order_json};
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::handler::search;
use crate::handler::stream_ticket::StreamUrlSigner;
use crate::http::identity::{Credential, ReadPermission, ResponseAudience, Role};
use crate::http::list_query::QueryParams;
use crate::http::path_id::PathId;
use crate::http::problem::Problem;
use crate::products::reads::check_product_exists;

pub(crate) fn declare_routes(table: &mut RouteTable) {
    let buyer_parameter = || {
        parameters::optional_query_parameter(
            "buyer_id",
            schemas::buyer_id(),
            "Only return this buyer's objects.",
        )
    };

    get(
        "/v1/products/{id}/reservations",
        "list_reservations_of_product",
        "List a product's reservations, newest first",
    )
    .requires_auth(AuthRequirement::Role(Role::Viewer))
    .parameters([
        parameters::status_filter::<ReservationStatus>("reservations"),
        buyer_parameter(),
        parameters::external_reference_filter(),
        parameters::consistent_read_flag(),
        skip_shards_parameter(),
    ])
    .list_response::<ReservationJson<'_>>(schemas::uuid())
    .register(table, RouteCategory::Operator, list_for_product::<ReservationView>);

    get("/v1/products/{id}/orders", "list_orders_of_product", "List a product's orders, newest first")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .parameters([
            search::orders_parameter(),
            parameters::status_filter::<OrderStatus>("orders"),
            buyer_parameter(),
            parameters::external_reference_filter(),
            parameters::consistent_read_flag(),
            skip_shards_parameter(),
        ])
        .list_response::<OrderJson>(schemas::uuid())
        .register(table, RouteCategory::Operator, list_for_product::<OrderView>);
}

pub(crate) fn skip_shards_parameter() -> Parameter {
    parameters::optional_query_parameter(
        "skip_shards",
        ObjectBuilder::new().schema_type(Type::String).pattern(Some("^[0-9]{1,4}(,[0-9]{1,4})*$")).build(),
        "Leave out these shards, such as `0,2`, so that the list works while they have no quorum.",
    )
}

pub(crate) fn parse_skipped_shards(query: &QueryParams<'_>) -> Result<Vec<ShardId>, Problem> {
    let is_id = |id: &&str| id.len() <= 4 && !id.starts_with('+');
    let ids = query.get("skip_shards").into_iter().flat_map(|list| list.split(','));
    ids.map(|id| Some(id).filter(is_id)?.parse().ok().map(ShardId))
        .collect::<Option<_>>()
        .ok_or_else(|| Problem::invalid_field("skip_shards", "shard IDs separated by commas, such as 0,2"))
}

/// Waits until the list includes every acknowledged change, except those of `skipped_shards`.
pub(crate) async fn catch_up(
    context: &HandlerContext,
    headers: &HeaderMap,
    product: Option<ProductId>,
    skipped_shards: &[ShardId],
    deadline: Instant,
) -> Result<(), Problem> {
    if skipped_shards.is_empty() {
        return context.catch_up_product_group(headers, product, deadline).await;
    }
    context.authenticator.authorize_role(headers, Role::Viewer)?;
    // Waits for all other shards, because the one that knows the product's lanes may be skipped.
    let shards = (0..context.backend.shard_client.shard_count()).map(ShardId);
    context.catch_up_shards(shards.filter(|shard| !skipped_shards.contains(shard)).collect(), deadline).await
}

/// An object type that has list endpoints.
pub(crate) trait ListItem: Sized + Send + Sync + 'static {
    type Id: Copy + Display + FromStr + Send;
    type Status: ApiEnum + Clone + Send;
    type Json<'a>: Serialize;
    const IS_SEARCHABLE: bool;

    fn id(&self) -> Self::Id;

    fn shard(&self) -> ShardId;

    fn cursor(&self) -> ListCursor;

    fn to_json(
        &self,
        context: &HandlerContext,
        audience: ResponseAudience,
        stream_url_signer: &StreamUrlSigner<'_>,
    ) -> Self::Json<'_>;

    fn read_page(
        list_reader: &dyn ReservationAndOrderLister,
        filter: ListFilter<Self::Status>,
        skipped_shards: Vec<ShardId>,
        after: Option<Self::Id>,
        limit: usize,
    ) -> impl Future<Output = Result<ListPage<Self>, ListQueryUnavailable>> + Send;
}

impl ListItem for ReservationView {
    type Id = ReservationId;
    type Status = ReservationStatus;
    type Json<'a> = ReservationJson<'a>;
    const IS_SEARCHABLE: bool = false;

    fn id(&self) -> ReservationId {
        self.id
    }

    fn shard(&self) -> ShardId {
        self.id.shard()
    }

    fn cursor(&self) -> ListCursor {
        ListCursor::of_reservation(self)
    }

    fn to_json(
        &self,
        _: &HandlerContext,
        audience: ResponseAudience,
        stream_url_signer: &StreamUrlSigner<'_>,
    ) -> ReservationJson<'_> {
        ReservationJson::new(self, audience, stream_url_signer)
    }

    fn read_page(
        list_reader: &dyn ReservationAndOrderLister,
        filter: ListFilter<ReservationStatus>,
        skipped_shards: Vec<ShardId>,
        after: Option<ReservationId>,
        limit: usize,
    ) -> impl Future<Output = Result<ListPage<Self>, ListQueryUnavailable>> + Send {
        list_reader.list_reservations(filter, skipped_shards, after, limit)
    }
}

impl ListItem for OrderView {
    type Id = OrderId;
    type Status = OrderStatus;
    type Json<'a> = OrderJson;
    const IS_SEARCHABLE: bool = true;

    fn id(&self) -> OrderId {
        self.id
    }

    fn shard(&self) -> ShardId {
        self.id.shard()
    }

    fn cursor(&self) -> ListCursor {
        ListCursor::of_order(self)
    }

    fn to_json(
        &self,
        context: &HandlerContext,
        audience: ResponseAudience,
        _: &StreamUrlSigner<'_>,
    ) -> OrderJson {
        order_json(context, self, audience)
    }

    fn read_page(
        list_reader: &dyn ReservationAndOrderLister,
        filter: ListFilter<OrderStatus>,
        skipped_shards: Vec<ShardId>,
        after: Option<OrderId>,
        limit: usize,
    ) -> impl Future<Output = Result<ListPage<Self>, ListQueryUnavailable>> + Send {
        list_reader.list_orders(filter, skipped_shards, after, limit)
    }
}

/// Drops the last of `names`, which is `search`, unless `T` can be searched.
fn supported<T: ListItem>(names: &'static [&'static str]) -> &'static [&'static str] {
    &names[..names.len() - usize::from(!T::IS_SEARCHABLE)]
}

/// Lists the calling buyer's reservations or orders. If the caller has an API token and sends no `Buyer-Id`
/// header, lists those of all buyers.
pub(crate) async fn list_for_buyer<T: ListItem>(request: ApiRequest) -> Result<Response, Problem> {
    let query = request.parse_query(supported::<T>(&[
        "limit",
        "after",
        "status",
        "reference",
        "group",
        "consistent",
        "skip_shards",
        "search",
    ]))?;
    let skipped_shards = parse_skipped_shards(&query)?;
    let limit = query.limit()?;
    let after = query.after_cursor()?;
    let status = query.status()?;
    let reference = query.merchant_reference()?;
    let consistent = query.wants_consistent_read()?;
    let product_group = query.group()?;
    let search = search::parse_order_search(&request, &query)?;
    let (context, ReadPermission { buyer, audience }) = request.authorize_read()?;
    if consistent {
        let product = product_group.as_ref().map(ProductId::from);
        catch_up(&context, &request.headers, product, &skipped_shards, request.deadline).await?;
    }

    let other_id = buyer.as_ref().and_then(|buyer| context.other_id(&request.headers, buyer));
    let filter = ListFilter { product: None, group: product_group, reference, buyer: None, status, search };
    let mut pages = Vec::new();
    for buyer in other_id.into_iter().map(Some).chain([buyer]) {
        let filter = ListFilter { buyer, ..filter.clone() };
        pages.push(
            read_page::<T>(&context, request.deadline, filter, skipped_shards.clone(), after, limit).await?,
        );
    }
    let page = ListPage::merge(pages, limit, T::cursor);
    page_response(&context, page, audience, context.credential(&request)).await
}

/// Lists a product's reservations or orders.
async fn list_for_product<T: ListItem>(
    PathId(product): PathId<ProductId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let query = request.parse_query(supported::<T>(&[
        "limit",
        "after",
        "status",
        "buyer_id",
        "reference",
        "consistent",
        "skip_shards",
        "search",
    ]))?;
    let skipped_shards = parse_skipped_shards(&query)?;
    let limit = query.limit()?;
    let after = query.after_cursor()?;
    let status = query.status()?;
    let buyer = query.buyer()?;
    let reference = query.merchant_reference()?;
    let consistent = query.wants_consistent_read()?;
    let search = search::parse_order_search(&request, &query)?;

    let context = request.authorize()?;
    if !skipped_shards.contains(&context.shard_of(&product)) {
        check_product_exists(&context, &product, request.deadline).await?;
    }
    if consistent {
        catch_up(&context, &request.headers, Some(product.clone()), &skipped_shards, request.deadline)
            .await?;
    }

    let filter = ListFilter { product: Some(product), group: None, reference, buyer, status, search };
    let page = read_page::<T>(&context, request.deadline, filter, skipped_shards, after, limit).await?;
    page_response(&context, page, ResponseAudience::Observer, context.credential(&request)).await
}

pub(crate) async fn read_page<T: ListItem>(
    context: &HandlerContext,
    deadline: Instant,
    filter: ListFilter<T::Status>,
    skipped_shards: Vec<ShardId>,
    after: Option<T::Id>,
    limit: usize,
) -> Result<ListPage<T>, Problem> {
    let lister = &*context.backend.reservation_and_order_lister;
    let is_search = filter.search.is_some();
    let page = with_deadline(deadline, T::read_page(lister, filter, skipped_shards, after, limit)).await;
    page.ok_or(SubmitError::Unavailable)?.map_err(|error| match Problem::from(error) {
        problem if is_search => problem.with_detail(
            "this node cannot search now; retry, use another node, or finish a rolling upgrade that is under way",
        ),
        problem => problem,
    })
}

async fn page_response<T: ListItem>(
    context: &HandlerContext,
    page: ListPage<T>,
    audience: ResponseAudience,
    credential: Credential,
) -> Result<Response, Problem> {
    for item in &page.items {
        context.load_stream_url_key(item.shard()).await;
    }
    let signer = context.stream_url_signer(credential);
    let to_json = |item| T::to_json(item, context, audience, &signer);
    let list = ListPageJson::new(&page.items, page.has_more, |last| last.id().to_string(), to_json);
    Ok(json_response(StatusCode::OK, &list))
}
