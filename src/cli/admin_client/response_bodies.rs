//! Response bodies of the HTTP API, limited to the fields that the CLI uses. The `gateway` crate documents
//! the fields.

pub use catalog::product::{Product, Stock};
pub use export::order::Order;
use serde::Deserialize;

/// A page of a list.
#[derive(Debug, Deserialize)]
pub struct ListPage<T> {
    pub data: Vec<T>,
    pub has_more: bool,
    pub next_cursor: Option<String>,
}

#[derive(Debug, Deserialize)]
pub struct Refund {
    pub id: String,
    pub order_id: String,
    pub amount: u64,
    pub currency: String,
    pub status: String,
}

#[derive(Debug, Deserialize)]
pub(crate) struct StockAdjustment {
    pub(crate) delta: i64,
    pub(crate) reason: String,
}

/// The cluster's status as seen by one node.
#[derive(Debug, Deserialize)]
pub struct ClusterStatus {
    pub name: String,
    pub answered_by: u64,
    /// Whether the cluster is paused after a restore. Older servers omit it.
    #[serde(default)]
    pub paused: bool,
    #[serde(default)]
    pub paused_shards: Vec<u16>,
    /// Older servers omit it.
    pub payment_provider: Option<bool>,
    pub unfinished_replacement: Option<(u64, u64)>,
    pub nodes: Vec<NodeStatus>,
    pub shards: Vec<ShardStatus>,
    /// The change of nodes or replicas that is in progress, if any.
    pub change: Option<ClusterChange>,
}

#[derive(Debug, Deserialize)]
pub struct NodeStatus {
    pub id: u64,
    /// The address of the node's HTTP API.
    pub http: String,
    /// The address at which other nodes reach this node.
    pub peer: String,
    /// The peer address recorded in the Raft membership, if it differs from the address in the responding
    /// node's configuration.
    pub recorded_peer: Option<String>,
    pub reachable: bool,
    /// `storage` or `gateway`. Older servers omit it.
    pub role: Option<String>,
    pub zone: Option<String>,
}

#[derive(Debug, Deserialize)]
pub struct ShardStatus {
    pub id: u16,
    pub leader: Option<u64>,
    pub term: u64,
    pub members: Vec<ShardMember>,
    pub replicas: Vec<ReplicaStatus>,
}

/// A member of a shard's Raft group.
#[derive(Debug, Deserialize)]
pub struct ShardMember {
    pub node: u64,
    pub role: String,
}

/// The progress of an operation that adds or removes nodes, or reassigns replicas to nodes.
#[derive(Debug, Deserialize)]
pub struct ClusterChange {
    #[serde(rename = "type", default)]
    pub kind: String,
    /// False for the plan of a dry run. Release 0.2.0 omits this field and `warnings`.
    pub started: Option<bool>,
    pub warnings: Option<Vec<String>>,
    /// The nodes being added.
    pub nodes: Vec<NewNode>,
    /// The node being removed.
    pub node: Option<u64>,
    pub replicas: Option<u16>,
    pub done: bool,
    pub moves: Vec<ShardMove>,
    /// The condition that the change is waiting for.
    pub waiting: Option<String>,
}

#[derive(Debug, Deserialize)]
pub struct NewNode {
    pub id: u64,
}

/// The progress of moving one shard's replicas. `from` and `to` are its Raft voters before and after.
#[derive(Debug, Deserialize)]
pub struct ShardMove {
    pub shard: u16,
    pub from: Vec<u64>,
    pub to: Vec<u64>,
    pub stage: String,
    /// The number of log entries that a new replica lacks.
    pub behind: Option<u64>,
    pub reason: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct ReplacementStatus {
    #[serde(default)]
    pub(crate) warnings: Vec<String>,
    pub(crate) done: bool,
    pub(crate) shards: Vec<ShardReplacementStatus>,
    /// The condition that the replacement is waiting for.
    pub(crate) waiting: Option<String>,
}

/// One shard's progress in a node replacement.
#[derive(Debug, Deserialize)]
pub(crate) struct ShardReplacementStatus {
    pub(crate) id: u16,
    pub(crate) stage: String,
    /// The number of log entries that the new node lacks.
    pub(crate) behind: Option<u64>,
    pub(crate) reason: Option<String>,
}

#[derive(Debug, Deserialize)]
pub struct ReplicaStatus {
    pub node: u64,
    pub applied_index: u64,
    pub lag: u64,
}

#[derive(Debug, Deserialize)]
pub struct AuditReport {
    pub ok: bool,
    pub violations: Vec<String>,
    /// The nodes whose replicas were all audited.
    pub reached: Vec<u64>,
    pub not_reached: Vec<u64>,
    pub products: Vec<ProductAudit>,
    pub payments: PaymentAudit,
}

/// A product's stock, order and payment counts on one replica.
#[derive(Debug, Deserialize)]
pub struct ProductAudit {
    pub product_id: String,
    pub node: u64,
    pub total: u64,
    pub available: u64,
    pub held: u64,
    pub sold: u64,
    pub orders: u64,
    pub payments: PaymentCounts,
}

/// Audit results for payments made through the payment provider.
#[derive(Debug, Default, Deserialize)]
pub struct PaymentAudit {
    #[serde(flatten)]
    pub counts: PaymentCounts,
    pub open_alarms: Vec<OpenAlarm>,
}

/// Counts of provider payments by state.
#[derive(Debug, Default, Deserialize)]
pub struct PaymentCounts {
    pub orders: CaptureStatusCounts,
    /// The number of reservations with a payment in progress.
    pub paying: u64,
    pub refunds: OpenRefundCounts,
    /// Captured and refunded amounts for each currency.
    pub takings: Vec<CurrencyTotals>,
    pub alarms: AlarmCounts,
}

/// Counts of the orders paid through the provider, by capture status.
#[derive(Debug, Default, Deserialize)]
pub struct CaptureStatusCounts {
    pub pending: u64,
    pub captured: u64,
    pub failed: u64,
}

/// Counts of refunds that have not succeeded.
#[derive(Debug, Default, Deserialize)]
pub struct OpenRefundCounts {
    pub pending: u64,
    pub failed: u64,
}

/// Totals for one currency, in minor units.
#[derive(Debug, Deserialize)]
pub struct CurrencyTotals {
    pub currency: String,
    pub pending: u64,
    pub captured: u64,
    pub refunded: u64,
    pub refunding: u64,
}

/// Counts of open alarms by kind. An alarm marks a payment that needs an operator's attention.
#[derive(Debug, Default, Deserialize)]
pub struct AlarmCounts {
    /// Payments whose reserved stock was released before the provider confirmed that the payment was
    /// cancelled.
    pub unsettled: u64,
    /// Payments that were captured without an order and are being refunded.
    pub compensating: u64,
    pub capture_failed: u64,
    /// Orders whose refund was rejected by the buyer's bank after the units had gone back on sale.
    pub refund_returned: u64,
    /// Orders with an open dispute. Older servers omit it.
    #[serde(default)]
    pub disputed: u64,
}

/// A payment that needs an operator's attention.
#[derive(Debug, Deserialize)]
pub struct OpenAlarm {
    /// The kind of alarm, such as `capture_failed`.
    pub alarm: String,
    pub reservation_id: String,
    pub product_id: String,
    #[serde(rename = "try")]
    pub attempt: u8,
    pub payment_id: Option<String>,
}

#[derive(Debug, Deserialize)]
pub struct SinkList {
    pub sinks: Vec<SinkStatus>,
}

/// The status of event delivery to one destination: a webhook, a PostgreSQL database or a Kafka cluster.
#[derive(Debug, Deserialize)]
pub struct SinkStatus {
    pub name: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub lag_events: u64,
    pub lag_seconds: f64,
    pub missed_events: u64,
    pub shards: Vec<SinkShardStatus>,
}

#[derive(Debug, Deserialize)]
pub struct SinkShardStatus {
    pub shard: u16,
    pub leader: Option<u64>,
    pub failures: u64,
    pub error: Option<String>,
}
