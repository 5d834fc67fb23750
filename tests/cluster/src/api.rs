//! Typed wrappers for the API calls that tests make.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use crate::client::{ApiRequest, ApiResponse, ClusterClient, RequestFailure, RetryResult};
use crate::product::{PRICE, Product};
use crate::settings::{ADMIN_TOKEN, SERVICE_TOKEN};

/// Time allowed for a definite response. Covers several elections on a loaded machine.
pub(crate) const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// API client for a test cluster.
#[derive(Clone, Debug)]
pub struct Api {
    pub client: ClusterClient,
}

/// A buyer's reservation attempt. Retries reuse its idempotency key.
#[derive(Clone, Debug)]
pub struct ReserveAttempt {
    pub product: String,
    pub buyer: String,
    pub key: String,
}

/// One node's view of a shard.
#[derive(Clone, Debug)]
pub struct ShardState {
    pub leader: Option<u64>,
    pub term: u64,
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

impl ReserveAttempt {
    /// Builds the request for one unit.
    pub fn request(&self) -> ApiRequest {
        self.request_with_quantity(1)
    }

    /// Builds the request for `quantity` units, with the same idempotency key.
    pub fn request_with_quantity(&self, quantity: u32) -> ApiRequest {
        let path = format!("/v1/products/{}/reservations", self.product);
        let request = ApiRequest::new(Method::POST, path).buyer(&self.buyer).key(&self.key);
        request.body(json!({ "quantity": quantity }))
    }
}

/// Builds a request that cancels a reservation.
pub(crate) fn cancel(reservation: &str, buyer: &str) -> ApiRequest {
    ApiRequest::new(Method::DELETE, format!("/v1/reservations/{reservation}")).buyer(buyer)
}

/// Builds a request that confirms an external payment for a reservation.
pub fn confirm(reservation: &str, buyer: &str) -> ApiRequest {
    let body = json!({ "payment_reference": format!("paid-{buyer}"), "amount": PRICE, "currency": "usd" });
    let request = ApiRequest::new(Method::POST, format!("/v1/reservations/{reservation}/confirm"));
    request.buyer(buyer).key(format!("confirm-{reservation}")).token(SERVICE_TOKEN).body(body)
}

impl Api {
    /// Creates or updates a product.
    pub async fn put_product(&self, product: &Product) {
        let path = format!("/v1/products/{}", product.id);
        let request = ApiRequest::new(Method::PUT, path).token(ADMIN_TOKEN).body(product.to_json());
        let result = self.send_with_retry(1, &request).await;
        let response = result
            .response
            .unwrap_or_else(|| panic!("cannot create product {}: {:?}", product.id, result.failures));
        assert!(response.is_success(), "cannot create product {}: {response:?}", product.id);
    }

    /// Retries a request across the nodes, starting at `first`, until the response is definite or time runs
    /// out.
    pub async fn send_with_retry(&self, first: u64, request: &ApiRequest) -> RetryResult {
        self.client.send_with_retry(first, request, RETRY_TIMEOUT).await
    }

    /// Reads a reservation from `node`.
    pub async fn reservation(&self, node: u64, id: &str, buyer: &str) -> Result<ApiResponse, RequestFailure> {
        let request = ApiRequest::new(Method::GET, format!("/v1/reservations/{id}")).buyer(buyer);
        self.client.send(node, &request).await
    }

    /// Reads a product's stock from `node`.
    pub async fn stock(&self, node: u64, product: &str) -> Option<Value> {
        let request = ApiRequest::new(Method::GET, format!("/v1/products/{product}/stock"));
        let response = self.client.send(node, &request).await.ok()?;
        response.is_success().then_some(response.body)
    }

    /// Runs an audit on `node`.
    pub async fn audit(&self, node: u64) -> Option<Value> {
        let response = self
            .client
            .send(node, &ApiRequest::new(Method::GET, "/v1/audit").token(ADMIN_TOKEN))
            .await
            .ok()?;
        response.is_success().then_some(response.body)
    }

    /// Returns the sum of a gauge or counter on `node` over all series whose labels contain `label`.
    pub async fn metric(&self, node: u64, name: &str, label: &str) -> Option<u64> {
        let text = self
            .client
            .send_for_text(node, &ApiRequest::new(Method::GET, "/metrics").token(ADMIN_TOKEN))
            .await?;
        let values = text.lines().filter_map(|line| {
            let rest = line.strip_prefix(name)?;
            let (labels, value) = rest.rsplit_once(' ')?;
            let name_matches = labels.is_empty() || labels.starts_with('{');
            if name_matches && labels.contains(label) { value.parse::<u64>().ok() } else { None }
        });
        Some(values.sum())
    }

    /// Returns the total number of payment tasks on `nodes`.
    pub async fn payment_tasks(&self, nodes: &[u64]) -> Option<u64> {
        let mut tasks = 0;
        for &node in nodes {
            tasks += self.metric(node, "flashsale_payment_tasks", "").await?;
        }
        Some(tasks)
    }

    /// Returns whether `/readyz` succeeds on `node`.
    pub async fn is_ready(&self, node: u64) -> bool {
        let response = self.client.send(node, &ApiRequest::new(Method::GET, "/readyz")).await;
        response.is_ok_and(|response| response.is_success())
    }

    /// Returns `node`'s view of a shard.
    pub async fn shard(&self, node: u64, shard: u16) -> Option<ShardState> {
        self.shards(node).await?.into_iter().nth(usize::from(shard))
    }

    /// Returns `node`'s view of all shards, in shard order.
    pub async fn shards(&self, node: u64) -> Option<Vec<ShardState>> {
        let response = self
            .client
            .send(node, &ApiRequest::new(Method::GET, "/v1/cluster").token(ADMIN_TOKEN))
            .await
            .ok()?;
        Some(response.body["shards"].as_array()?.iter().map(shard_state).collect())
    }
}

fn shard_state(shard: &Value) -> ShardState {
    let replicas = shard["replicas"].as_array().into_iter().flatten();
    ShardState {
        leader: shard["leader"].as_u64(),
        term: shard["term"].as_u64().unwrap_or(0),
        replicas: replicas.map(replica_state).collect(),
    }
}

fn replica_state(replica: &Value) -> ReplicaState {
    let number = |field: &str| replica[field].as_u64().unwrap_or(0);
    ReplicaState {
        node: number("node"),
        last_log_index: number("last_log_index"),
        applied_index: number("applied_index"),
        snapshot_index: number("snapshot_index"),
    }
}
