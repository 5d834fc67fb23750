//! Builds the API request that lists orders, and reads the result page by page.

use std::time::Duration;

use api_model::{ApiEnum, ListPageJson};
use engine::view::OrderStatus;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::admin_client::api_response::ApiResponse;
use crate::admin_client::{ApiClient, ApiRequest, Error, url_path};

const RATE_LIMIT_PAUSE: Duration = Duration::from_millis(500);
/// Maximum retries after status 429, enough to outlast a per-minute rate limit.
const RATE_LIMIT_RETRIES_MAX: u32 = 150;

#[derive(Debug, clap::Args)]
pub struct OrderFilter {
    /// Only orders of this product.
    #[arg(long, value_name = "ID", conflicts_with = "group")]
    pub(super) product: Option<String>,
    /// Only orders of this product group.
    #[arg(long, value_name = "GROUP")]
    pub(super) group: Option<String>,
    /// Only orders with this status.
    #[arg(long, value_parser = Vec::from_iter(OrderStatus::ALL.iter().map(|it| it.api_name())))]
    status: Option<String>,
    /// Only this buyer's orders.
    #[arg(long, value_name = "ID")]
    buyer: Option<String>,
    /// Only orders with this reference, such as the shop's cart id.
    #[arg(long, value_name = "TEXT")]
    reference: Option<String>,
    /// Only orders with this email address, name, payment id, order id or order number, in any letter case.
    #[arg(long, value_name = "TEXT")]
    pub(super) search: Option<String>,
}

impl OrderFilter {
    pub(super) fn list_request(&self) -> ApiRequest {
        let request = match (&self.product, &self.buyer) {
            (Some(product), buyer) => {
                ApiRequest::get(url_path::product_path(product, "/orders")).query("buyer_id", buyer.as_ref())
            }
            (None, Some(buyer)) => ApiRequest::get("/v1/orders").header("Buyer-Id", buyer),
            (None, None) => ApiRequest::get("/v1/orders"),
        };
        request
            .query("group", self.group.as_ref())
            .query("status", self.status.as_ref())
            .query("reference", self.reference.as_ref())
            .query("search", self.search.as_ref())
    }
}

/// Fetches an API list page by page. Page cursors are valid on every node, so paging can continue on another
/// node after a failure.
pub(in crate::admin_client) struct Paginator<'a> {
    api: &'a ApiClient,
    first_request: ApiRequest,
    next_request: Option<ApiRequest>,
}

impl Paginator<'_> {
    pub(in crate::admin_client) fn new(api: &ApiClient, list_request: ApiRequest) -> Paginator<'_> {
        let first_request = list_request.query("limit", Some("100"));
        Paginator { api, next_request: Some(first_request.clone()), first_request }
    }

    /// Returns the next page. Each item comes with its JSON, which may have fields that `T` lacks.
    pub(in crate::admin_client) async fn next_page<T: DeserializeOwned>(
        &mut self,
    ) -> Result<Option<Vec<(T, Value)>>, Error> {
        let Some(request) = self.next_request.take() else { return Ok(None) };
        let response = self.fetch(request).await?;
        let url = response.url.clone();
        let invalid_response = |reason: String| Error::InvalidResponse { url: url.clone(), reason };
        let page: ListPageJson<Value> = response.json()?;
        if page.has_more {
            let cursor =
                page.next_cursor.ok_or_else(|| invalid_response("a page has no cursor".to_owned()))?;
            self.next_request = Some(self.first_request.clone().query("after", Some(cursor)));
        }
        let items = page.data.into_iter().map(|json| T::deserialize(&json).map(|item| (item, json)));
        items.collect::<Result<_, _>>().map(Some).map_err(|error| invalid_response(error.to_string()))
    }

    /// Sends `request`, retrying on 429. Read-only tokens are rate-limited by IP address, and fetching a long
    /// list exceeds the default limit.
    async fn fetch(&self, request: ApiRequest) -> Result<ApiResponse, Error> {
        for _ in 0..RATE_LIMIT_RETRIES_MAX {
            match self.api.call(request.clone()).await {
                Err(Error::Refused { status: 429, .. }) => tokio::time::sleep(RATE_LIMIT_PAUSE).await,
                result => return result,
            }
        }
        self.api.call(request).await
    }
}
