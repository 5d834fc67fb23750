//! Lists of reservations and orders, by buyer or by product.

use std::fmt::Display;
use std::str::FromStr;
use std::time::Instant;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use engine::view::{OrderStatus, OrderView, ReservationStatus, ReservationView};
use engine::{OrderId, ProductId, ReservationId, ShardId};
use serde::Serialize;

use super::products;
use super::route_table::{RouteCategory, RouteTable};
use crate::api_enum::ApiEnum;
use crate::api_request::ApiRequest;
use crate::backend_api::{
    ListFilter, ListPage, ListQueryUnavailable, ReservationAndOrderLister, SubmitError,
};
use crate::context::{HandlerContext, with_deadline};
use crate::identity::{ReadPermission, Role};
use crate::list_query::ListPageJson;
use crate::openapi::{AuthRequirement, get, parameters};
use crate::path_id::PathId;
use crate::problem::Problem;
use crate::responses::json_response;
use crate::schemas;
use crate::stream_ticket::{ResponseAudience, StreamUrlSigner};
use crate::view::{OrderJson, ReservationJson};

pub(super) fn declare_routes(table: &mut RouteTable) {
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
    ])
    .list_response::<ReservationJson<'_>>(schemas::uuid())
    .register(table, RouteCategory::Operator, list_for_product::<ReservationView>);
    get("/v1/products/{id}/orders", "list_orders_of_product", "List a product's orders, newest first")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .parameters([
            parameters::status_filter::<OrderStatus>("orders"),
            buyer_parameter(),
            parameters::external_reference_filter(),
            parameters::consistent_read_flag(),
        ])
        .list_response::<OrderJson<'_>>(schemas::uuid())
        .register(table, RouteCategory::Operator, list_for_product::<OrderView>);
}

/// An object type that has list endpoints.
pub(super) trait ListItem: Sized + Send + Sync + 'static {
    type Id: Copy + Display + FromStr + Send;
    type Status: ApiEnum + Send;
    type Json<'a>: Serialize;

    fn id(&self) -> Self::Id;

    fn shard(&self) -> ShardId;

    fn to_json(&self, audience: ResponseAudience, stream_url_signer: &StreamUrlSigner<'_>) -> Self::Json<'_>;

    fn read_page(
        list_reader: &dyn ReservationAndOrderLister,
        filter: ListFilter<Self::Status>,
        after: Option<Self::Id>,
        limit: usize,
    ) -> impl Future<Output = Result<ListPage<Self>, ListQueryUnavailable>> + Send;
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

    fn to_json(
        &self,
        audience: ResponseAudience,
        stream_url_signer: &StreamUrlSigner<'_>,
    ) -> ReservationJson<'_> {
        ReservationJson::new(self, audience, stream_url_signer)
    }

    fn read_page(
        list_reader: &dyn ReservationAndOrderLister,
        filter: ListFilter<ReservationStatus>,
        after: Option<ReservationId>,
        limit: usize,
    ) -> impl Future<Output = Result<ListPage<Self>, ListQueryUnavailable>> + Send {
        list_reader.list_reservations(filter, after, limit)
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

    fn to_json(&self, _: ResponseAudience, _: &StreamUrlSigner<'_>) -> OrderJson<'_> {
        OrderJson::from(self)
    }

    fn read_page(
        list_reader: &dyn ReservationAndOrderLister,
        filter: ListFilter<OrderStatus>,
        after: Option<OrderId>,
        limit: usize,
    ) -> impl Future<Output = Result<ListPage<Self>, ListQueryUnavailable>> + Send {
        list_reader.list_orders(filter, after, limit)
    }
}

/// Lists the calling buyer's reservations or orders. If the caller has an API token and sends no `Buyer-Id`
/// header, lists those of all buyers.
pub(super) async fn list_for_buyer<T: ListItem>(
    State(context): State<HandlerContext>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let query = request.parse_query(&["limit", "after", "status", "reference", "group", "consistent"])?;
    let (limit, after, status) = (query.limit()?, query.after_cursor()?, query.status()?);
    let (reference, consistent) = (query.merchant_reference()?, query.wants_consistent_read()?);
    let product_group = query.group()?;
    let ReadPermission { buyer, audience } = context.authenticator.authorize_read(&request.headers)?;
    if consistent {
        context
            .catch_up_product_group(
                &request.headers,
                product_group.as_ref().map(ProductId::from),
                request.deadline,
            )
            .await?;
    }
    let filter = ListFilter { product: None, group: product_group, reference, buyer, status };
    page_response::<T>(&context, request.deadline, filter, after, limit, audience).await
}

/// Lists a product's reservations or orders.
async fn list_for_product<T: ListItem>(
    State(context): State<HandlerContext>,
    PathId(product): PathId<ProductId>,
    request: ApiRequest,
) -> Result<Response, Problem> {
    let query = request.parse_query(&["limit", "after", "status", "buyer_id", "reference", "consistent"])?;
    let (limit, after, status, buyer) =
        (query.limit()?, query.after_cursor()?, query.status()?, query.buyer()?);
    let (reference, consistent) = (query.merchant_reference()?, query.wants_consistent_read()?);
    context.authenticator.authorize_role(&request.headers, Role::Viewer)?;
    products::check_product_exists(&context, &product, request.deadline).await?;
    if consistent {
        context.catch_up_product_group(&request.headers, Some(product.clone()), request.deadline).await?;
    }
    let filter = ListFilter { product: Some(product), group: None, reference, buyer, status };
    page_response::<T>(&context, request.deadline, filter, after, limit, ResponseAudience::Observer).await
}

async fn page_response<T: ListItem>(
    context: &HandlerContext,
    deadline: Instant,
    filter: ListFilter<T::Status>,
    after: Option<T::Id>,
    limit: usize,
    audience: ResponseAudience,
) -> Result<Response, Problem> {
    let page = with_deadline(
        deadline,
        T::read_page(&*context.backend.reservation_and_order_lister, filter, after, limit),
    )
    .await;
    let page = page.ok_or(SubmitError::Unavailable)??;
    for item in &page.items {
        context.load_stream_url_key(item.shard()).await;
    }
    let signer = context.stream_url_signer();
    let to_json = |item| T::to_json(item, audience, &signer);
    let list = ListPageJson::new(&page.items, page.has_more, |last| last.id().to_string(), to_json);
    Ok(json_response(StatusCode::OK, &list))
}
