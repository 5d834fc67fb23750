//! Typed wrappers for the API calls that tests make.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use crate::client::{ApiRequest, ApiResponse, ClusterClient, RequestFailure, RetryResult};
use crate::product::{Product, UNIT_PRICE_CENTS};
use crate::settings::PAYMENT_ACCOUNT_COUNT;
use crate::wait::wait_until;

/// How long a request is retried. Covers several elections on a loaded machine.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay between polls of the metrics, which are expensive to render.
const SCRAPE_INTERVAL: Duration = Duration::from_millis(40);

#[derive(Clone, Debug)]
pub struct Api {
    pub client: ClusterClient,
}

/// A buyer's reservation request. Retries reuse its idempotency key.
#[derive(Clone, Debug)]
pub struct ReservationRequest {
    pub product: String,
    pub buyer: String,
    pub idempotency_key: String,
}

/// One node's view of a shard.
#[derive(Clone, Debug)]
pub struct ShardState {
    pub leader: Option<u64>,
    pub term: u64,
    /// The members that are not learners.
    pub voters: Vec<u64>,
    /// The replicas that the node could reach.
    pub replicas: Vec<ReplicaState>,
}

/// One node's view of a replica.
#[derive(Clone, Copy, Debug)]
pub struct ReplicaState {
    pub node: u64,
    pub last_log_index: u64,
    pub applied_index: u64,
    pub snapshot_index: u64,
}

impl ShardState {
    /// Returns the replica on `node`, if it was reachable.
    pub fn replica(&self, node: u64) -> Option<ReplicaState> {
        self.replicas.iter().copied().find(|replica| replica.node == node)
    }
}

impl ReservationRequest {
    pub fn new(
        product: &str,
        buyer: impl Into<String>,
        idempotency_key: impl Into<String>,
    ) -> ReservationRequest {
        ReservationRequest {
            product: product.to_owned(),
            buyer: buyer.into(),
            idempotency_key: idempotency_key.into(),
        }
    }

    /// Builds the request for one unit.
    pub fn to_api_request(&self) -> ApiRequest {
        self.to_api_request_with_quantity(1)
    }

    /// Builds the request for `quantity` units, with the same idempotency key.
    pub fn to_api_request_with_quantity(&self, quantity: u32) -> ApiRequest {
        let path = format!("/v1/products/{}/reservations", self.product);
        let request = ApiRequest::post(path).buyer(&self.buyer).idempotency_key(&self.idempotency_key);
        request.body(json!({ "quantity": quantity }))
    }
}

pub fn cancel_reservation_request(reservation: &str, buyer: &str) -> ApiRequest {
    ApiRequest::new(Method::DELETE, format!("/v1/reservations/{reservation}")).buyer(buyer)
}

/// Builds a request that confirms an external payment for a reservation.
pub fn confirm_payment_request(reservation: &str, buyer: &str) -> ApiRequest {
    let body = json!({ "payment_reference": format!("paid-{buyer}"), "amount": UNIT_PRICE_CENTS, "currency": "usd" });
    let request = ApiRequest::post(format!("/v1/reservations/{reservation}/confirm"));
    request.buyer(buyer).idempotency_key(format!("confirm-{reservation}")).with_service_token().body(body)
}

pub fn refund_request(order: &str, idempotency_key: &str, body: Value) -> ApiRequest {
    ApiRequest::post(format!("/v1/orders/{order}/refunds"))
        .with_admin_token()
        .idempotency_key(idempotency_key)
        .body(body)
}

pub fn return_units_request(order: &str, idempotency_key: &str, quantity: u64) -> ApiRequest {
    let request = ApiRequest::post(format!("/v1/orders/{order}/returns"));
    request.with_admin_token().idempotency_key(idempotency_key).body(json!({ "quantity": quantity }))
}

/// Builds a request that edits a reservation. The request has no buyer id and no token.
pub fn edit_reservation_request(reservation: &str, body: Value) -> ApiRequest {
    ApiRequest::new(Method::PATCH, format!("/v1/reservations/{reservation}")).body(body)
}

/// Builds a request that abandons a payment while it is waiting for 3-D Secure.
pub fn abandon_payment_request(reservation: &str, buyer: &str) -> ApiRequest {
    ApiRequest::new(Method::DELETE, format!("/v1/reservations/{reservation}/payment")).buyer(buyer)
}

/// Builds a request that pays for a reservation by card.
pub fn pay_request(reservation: &str, buyer: &str, idempotency_key: &str, card: &str) -> ApiRequest {
    let request = ApiRequest::post(format!("/v1/reservations/{reservation}/payment"));
    request.buyer(buyer).idempotency_key(idempotency_key).body(json!({ "payment_method": card }))
}

impl Api {
    pub fn with_timeout(&self, timeout: Duration) -> Api {
        Api { client: self.client.with_timeout(timeout) }
    }

    pub async fn put_product(&self, product: &Product) {
        let response = self.put_product_with_fields(product, json!({})).await;
        assert!(response.is_success(), "cannot create product {}: {response:?}", product.id);
    }

    /// Creates a product. The JSON `fields` are added to the request body, overriding those of `product`.
    pub async fn put_product_with_fields(&self, product: &Product, fields: Value) -> ApiResponse {
        let mut body = product.to_json();
        for (name, value) in fields.as_object().expect("fields are a JSON object") {
            body[name] = value.clone();
        }
        let path = format!("/v1/products/{}", product.id);
        self.call(1, &ApiRequest::new(Method::PUT, path).with_admin_token().body(body)).await
    }

    /// Adds an entry of 10 KB to the log of `product`'s shard. Holds alone take most of a minute to fill a
    /// segment in a dev build.
    pub async fn pad_log(&self, node: u64, product: &str) {
        // Unchanged metadata is not logged.
        let text = format!("{:x<500}", format!("{:?}", std::time::Instant::now()));
        let metadata: Value = (0..20).map(|key| (key.to_string(), text.as_str())).collect();
        let request = ApiRequest::new(Method::PATCH, format!("/v1/products/{product}")).with_admin_token();
        let response = self.call(node, &request.body(json!({ "metadata": metadata }))).await;
        assert!(response.is_success(), "{response:?}");
    }

    /// Retries a request across the nodes until the status is neither 503 nor 504, or time runs out.
    pub async fn send_with_retry(&self, first_node: u64, request: &ApiRequest) -> RetryResult {
        self.client.send_with_retry(first_node, request, RETRY_TIMEOUT).await
    }

    /// Like [`Api::send_with_retry`], but returns only the final response. Panics if time runs out.
    pub async fn call(&self, first_node: u64, request: &ApiRequest) -> ApiResponse {
        let RetryResult { response, failures, .. } = self.send_with_retry(first_node, request).await;
        response.unwrap_or_else(|| panic!("no definite response to {request:?}: {failures:?}"))
    }

    /// Sends a request to `node` once, and returns the body if it succeeds.
    pub async fn try_fetch_json(&self, node: u64, request: &ApiRequest) -> Option<Value> {
        let response = self.client.send(node, request).await.ok()?;
        response.is_success().then_some(response.body)
    }

    pub async fn fetch_reservation(
        &self,
        node: u64,
        id: &str,
        buyer: &str,
    ) -> Result<ApiResponse, RequestFailure> {
        let request = ApiRequest::get(format!("/v1/reservations/{id}")).buyer(buyer);
        self.client.send(node, &request).await
    }

    pub async fn fetch_stock(&self, node: u64, product: &str) -> Option<Value> {
        self.try_fetch_json(node, &ApiRequest::get(format!("/v1/products/{product}/stock"))).await
    }

    pub async fn fetch_audit(&self, node: u64) -> Option<Value> {
        self.try_fetch_json(node, &ApiRequest::get("/v1/audit").with_admin_token()).await
    }

    /// Returns the sum of a gauge or counter on `node` over all series whose labels contain `label`.
    pub async fn metric_sum(&self, node: u64, name: &str, label: &str) -> Option<u64> {
        let text = self.client.send_for_text(node, &ApiRequest::get("/metrics").with_admin_token()).await?;
        let values = text.lines().filter_map(|line| {
            let rest = line.strip_prefix(name)?;
            let (labels, value) = rest.rsplit_once(' ')?;
            let name_matches = labels.is_empty() || labels.starts_with('{');
            if name_matches && labels.contains(label) { value.parse::<u64>().ok() } else { None }
        });
        Some(values.sum())
    }

    /// Returns the total number of payment tasks (pending payment provider operations) on `nodes`.
    pub async fn payment_task_count(&self, nodes: &[u64]) -> Option<u64> {
        let mut task_count = 0;
        for &node in nodes {
            task_count += self.metric_sum(node, "flashsale_payment_tasks", "").await?;
        }
        Some(task_count)
    }

    /// Waits until `nodes` have `count` payment tasks in total. A leaderless shard's tasks are not counted.
    pub async fn wait_for_payment_tasks(&self, nodes: &[u64], count: u64, timeout: Duration) {
        wait_until(&format!("{count} payment tasks remain"), timeout, || async {
            let is_reached = self.payment_task_count(nodes).await == Some(count);
            if !is_reached {
                tokio::time::sleep(SCRAPE_INTERVAL).await;
            }
            is_reached
        })
        .await;
    }

    /// Waits until node 1 leads shard 0 and has polled the events of every account at the payment provider.
    /// Only shard 0's leader polls, so no further poll happens for a whole interval unless the leader
    /// changes.
    pub async fn wait_for_first_event_poll(&self) {
        wait_until("node 1 has polled the provider's events", RETRY_TIMEOUT, || async {
            let poll_count = self.metric_sum(1, "flashsale_payment_event_polls_total", "completed").await;
            poll_count >= Some(u64::from(PAYMENT_ACCOUNT_COUNT))
                && self.leaders(1).await.first() == Some(&Some(1))
        })
        .await;
    }

    /// Returns whether `/readyz` succeeds on `node`.
    pub async fn is_ready(&self, node: u64) -> bool {
        self.try_fetch_json(node, &ApiRequest::get("/readyz")).await.is_some()
    }

    /// Returns `node`'s view of a shard.
    pub async fn shard(&self, node: u64, shard: u16) -> Option<ShardState> {
        self.shards(node).await?.into_iter().nth(usize::from(shard))
    }

    /// Returns the leader of each shard according to `node`. The list is empty if `node` does not respond.
    pub async fn leaders(&self, node: u64) -> Vec<Option<u64>> {
        self.shards(node).await.unwrap_or_default().iter().map(|shard| shard.leader).collect()
    }

    /// Returns `node`'s view of all shards, in shard order.
    pub async fn shards(&self, node: u64) -> Option<Vec<ShardState>> {
        let status = self.try_fetch_json(node, &ApiRequest::get("/v1/cluster").with_admin_token()).await?;
        Some(status["shards"].as_array()?.iter().map(parse_shard_state).collect())
    }
}

fn parse_shard_state(shard: &Value) -> ShardState {
    let replicas = shard["replicas"].as_array().into_iter().flatten();
    let voters =
        shard["members"].as_array().into_iter().flatten().filter(|member| member["role"] != "learner");
    ShardState {
        voters: voters.filter_map(|member| member["node"].as_u64()).collect(),
        leader: shard["leader"].as_u64(),
        term: shard["term"].as_u64().unwrap_or(0),
        replicas: replicas.map(parse_replica_state).collect(),
    }
}

fn parse_replica_state(replica: &Value) -> ReplicaState {
    let number = |field: &str| replica[field].as_u64().unwrap_or(0);
    ReplicaState {
        node: number("node"),
        last_log_index: number("last_log_index"),
        applied_index: number("applied_index"),
        snapshot_index: number("snapshot_index"),
    }
}
