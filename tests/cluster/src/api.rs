//! Typed wrappers for the API calls that tests make.

use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use crate::door::{Answer, Door, Errand, Lost, Sent};
use crate::settings::{ADMIN, SERVICE};
use crate::shelf::{PRICE, Product};

/// Time allowed for a definite response. Covers several elections on a loaded machine.
pub(crate) const SETTLED_WITHIN: Duration = Duration::from_secs(30);

/// API client for a test cluster.
#[derive(Clone, Debug)]
pub struct Api {
    pub door: Door,
}

/// A buyer's reservation attempt. Retries reuse its idempotency key.
#[derive(Clone, Debug)]
pub struct Placing {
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

impl Placing {
    /// Builds the request for one unit.
    pub fn errand(&self) -> Errand {
        self.of_quantity(1)
    }

    /// Builds the request for `quantity` units, with the same idempotency key.
    pub fn of_quantity(&self, quantity: u32) -> Errand {
        let path = format!("/v1/products/{}/reservations", self.product);
        let errand = Errand::new(Method::POST, path).by(&self.buyer).key(&self.key);
        errand.body(json!({ "quantity": quantity }))
    }
}

/// Builds a request that cancels a reservation.
pub(crate) fn cancel(reservation: &str, buyer: &str) -> Errand {
    Errand::new(Method::DELETE, format!("/v1/reservations/{reservation}")).by(buyer)
}

/// Builds a request that confirms an external payment for a reservation.
pub fn confirm(reservation: &str, buyer: &str) -> Errand {
    let body = json!({ "payment_reference": format!("paid-{buyer}"), "amount": PRICE, "currency": "usd" });
    let errand = Errand::new(Method::POST, format!("/v1/reservations/{reservation}/confirm"));
    errand.by(buyer).key(format!("confirm-{reservation}")).token(SERVICE).body(body)
}

impl Api {
    /// Creates or updates a product.
    pub async fn put(&self, product: &Product) {
        let path = format!("/v1/products/{}", product.id);
        let errand = Errand::new(Method::PUT, path).token(ADMIN).body(product.form());
        let sent = self.settle(1, &errand).await;
        let answer =
            sent.answer.unwrap_or_else(|| panic!("cannot create product {}: {:?}", product.id, sent.heard));
        assert!(answer.is_done(), "cannot create product {}: {answer:?}", product.id);
    }

    /// Retries a request across the nodes, starting at `first`, until the response is definite or time runs
    /// out.
    pub async fn settle(&self, first: u64, errand: &Errand) -> Sent {
        self.door.settle(first, errand, SETTLED_WITHIN).await
    }

    /// Reads a reservation from `node`.
    pub async fn reservation(&self, node: u64, id: &str, buyer: &str) -> Result<Answer, Lost> {
        let errand = Errand::new(Method::GET, format!("/v1/reservations/{id}")).by(buyer);
        self.door.send(node, &errand).await
    }

    /// Reads a product's stock from `node`.
    pub async fn stock(&self, node: u64, product: &str) -> Option<Value> {
        let errand = Errand::new(Method::GET, format!("/v1/products/{product}/stock"));
        let answer = self.door.send(node, &errand).await.ok()?;
        answer.is_done().then_some(answer.body)
    }

    /// Runs an audit on `node`.
    pub async fn audit(&self, node: u64) -> Option<Value> {
        let answer = self.door.send(node, &Errand::new(Method::GET, "/v1/audit").token(ADMIN)).await.ok()?;
        answer.is_done().then_some(answer.body)
    }

    /// Returns the sum of a gauge or counter on `node` over all series whose labels contain `label`.
    pub async fn metric(&self, node: u64, name: &str, label: &str) -> Option<u64> {
        let text = self.door.text(node, &Errand::new(Method::GET, "/metrics").token(ADMIN)).await?;
        let values = text.lines().filter_map(|line| {
            let rest = line.strip_prefix(name)?;
            let (labels, value) = rest.rsplit_once(' ')?;
            let is_it = labels.is_empty() || labels.starts_with('{');
            if is_it && labels.contains(label) { value.parse::<u64>().ok() } else { None }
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
        let answer = self.door.send(node, &Errand::new(Method::GET, "/readyz")).await;
        answer.is_ok_and(|answer| answer.is_done())
    }

    /// Returns `node`'s view of a shard.
    pub async fn shard(&self, node: u64, shard: u16) -> Option<ShardState> {
        self.shards(node).await?.into_iter().nth(usize::from(shard))
    }

    /// Returns `node`'s view of all shards, in shard order.
    pub async fn shards(&self, node: u64) -> Option<Vec<ShardState>> {
        let answer =
            self.door.send(node, &Errand::new(Method::GET, "/v1/cluster").token(ADMIN)).await.ok()?;
        Some(answer.body["shards"].as_array()?.iter().map(shard_state).collect())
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
