//! Response bodies of the HTTP API, limited to the fields that the CLI uses. The `gateway` crate documents
//! the fields.

pub(crate) use catalog::product::{Product, Stock};
use serde::Deserialize;

/// A page of a list.
#[derive(Debug, Deserialize)]
pub(crate) struct ListPage<T> {
    pub(crate) data: Vec<T>,
    pub(crate) has_more: bool,
    pub(crate) next_cursor: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Order {
    pub(crate) id: String,
    pub(crate) reservation_id: String,
    /// The payment's id in the system that processed it.
    pub(crate) payment_id: Option<String>,
    pub(crate) buyer_id: String,
    pub(crate) quantity: u64,
    pub(crate) amount: u64,
    pub(crate) currency: String,
    pub(crate) status: String,
    /// The status of capturing the payment.
    pub(crate) capture: String,
    /// The amount captured, which is less than `amount` after a partial capture. Older servers omit it.
    pub(crate) captured_amount: Option<u64>,
    pub(crate) refunded_amount: u64,
    pub(crate) created_at: String,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Refund {
    pub(crate) id: String,
    pub(crate) order_id: String,
    pub(crate) amount: u64,
    pub(crate) currency: String,
    pub(crate) status: String,
}

#[derive(Debug, Deserialize)]
pub(crate) struct StockAdjustment {
    pub(crate) delta: i64,
    pub(crate) reason: String,
}

/// The cluster's status as seen by one node.
#[derive(Debug, Deserialize)]
pub(crate) struct ClusterStatus {
    pub(crate) name: String,
    pub(crate) answered_by: u64,
    pub(crate) nodes: Vec<NodeStatus>,
    pub(crate) shards: Vec<ShardStatus>,
    /// The change of nodes or replicas that is in progress, if any.
    pub(crate) change: Option<ClusterChange>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct NodeStatus {
    pub(crate) id: u64,
    /// The address of the node's HTTP API.
    pub(crate) http: String,
    /// The address at which other nodes reach this node.
    pub(crate) peer: String,
    /// The peer address recorded in the Raft membership, if it differs from the address in the responding
    /// node's configuration.
    pub(crate) recorded_peer: Option<String>,
    pub(crate) reachable: bool,
    /// `storage` or `gateway`. Older servers omit it.
    pub(crate) role: Option<String>,
    pub(crate) zone: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct ShardStatus {
    pub(crate) id: u16,
    pub(crate) leader: Option<u64>,
    pub(crate) term: u64,
    pub(crate) members: Vec<ShardMember>,
    pub(crate) replicas: Vec<ReplicaStatus>,
}

/// A member of a shard's Raft group.
#[derive(Debug, Deserialize)]
pub(crate) struct ShardMember {
    pub(crate) node: u64,
    pub(crate) role: String,
}

/// The progress of an operation that adds or removes nodes, or reassigns replicas to nodes.
#[derive(Debug, Deserialize)]
pub(crate) struct ClusterChange {
    /// The nodes being added.
    pub(crate) nodes: Vec<NewNode>,
    /// The node being removed.
    pub(crate) node: Option<u64>,
    pub(crate) replicas: Option<u16>,
    pub(crate) done: bool,
    pub(crate) moves: Vec<ShardMove>,
    /// The condition that the change is waiting for.
    pub(crate) waiting: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct NewNode {
    pub(crate) id: u64,
}

/// The progress of moving one shard's replicas. `from` and `to` are its Raft voters before and after.
#[derive(Debug, Deserialize)]
pub(crate) struct ShardMove {
    pub(crate) shard: u16,
    pub(crate) from: Vec<u64>,
    pub(crate) to: Vec<u64>,
    pub(crate) stage: String,
    /// The number of log entries that a new replica lacks.
    pub(crate) behind: Option<u64>,
    pub(crate) reason: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct ReplacementStatus {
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
pub(crate) struct ReplicaStatus {
    pub(crate) node: u64,
    pub(crate) applied_index: u64,
    pub(crate) lag: u64,
}

#[derive(Debug, Deserialize)]
pub(crate) struct AuditReport {
    pub(crate) ok: bool,
    pub(crate) violations: Vec<String>,
    /// The nodes whose replicas were all audited.
    pub(crate) reached: Vec<u64>,
    pub(crate) not_reached: Vec<u64>,
    pub(crate) products: Vec<ProductAudit>,
    pub(crate) payments: PaymentAudit,
}

/// A product's stock, order and payment counts on one replica.
#[derive(Debug, Deserialize)]
pub(crate) struct ProductAudit {
    pub(crate) product_id: String,
    pub(crate) node: u64,
    pub(crate) total: u64,
    pub(crate) available: u64,
    pub(crate) held: u64,
    pub(crate) sold: u64,
    pub(crate) orders: u64,
    pub(crate) payments: PaymentCounts,
}

/// Audit results for payments made through the payment provider.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct PaymentAudit {
    #[serde(flatten)]
    pub(crate) counts: PaymentCounts,
    pub(crate) open_alarms: Vec<OpenAlarm>,
}

/// Counts of provider payments by state.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct PaymentCounts {
    pub(crate) orders: CaptureStatusCounts,
    /// The number of reservations with a payment in progress.
    pub(crate) paying: u64,
    pub(crate) refunds: OpenRefundCounts,
    /// Captured and refunded amounts for each currency.
    pub(crate) takings: Vec<CurrencyTotals>,
    pub(crate) alarms: AlarmCounts,
}

/// Counts of the orders paid through the provider, by capture status.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct CaptureStatusCounts {
    pub(crate) pending: u64,
    pub(crate) captured: u64,
    pub(crate) failed: u64,
}

/// Counts of refunds that have not succeeded.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct OpenRefundCounts {
    pub(crate) pending: u64,
    pub(crate) failed: u64,
}

/// Totals for one currency, in minor units.
#[derive(Debug, Deserialize)]
pub(crate) struct CurrencyTotals {
    pub(crate) currency: String,
    pub(crate) pending: u64,
    pub(crate) captured: u64,
    pub(crate) refunded: u64,
    pub(crate) refunding: u64,
}

/// Counts of open alarms by kind. An alarm marks a payment that needs an operator's attention.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct AlarmCounts {
    /// Payments whose reserved stock was released before the provider confirmed that the payment was
    /// cancelled.
    pub(crate) unsettled: u64,
    /// Payments that were captured without an order and are being refunded.
    pub(crate) compensating: u64,
    pub(crate) capture_failed: u64,
    /// Orders whose refund was rejected by the buyer's bank after the units had gone back on sale.
    pub(crate) refund_returned: u64,
    /// Orders with an open dispute. Older servers omit it.
    #[serde(default)]
    pub(crate) disputed: u64,
}

/// A payment that needs an operator's attention.
#[derive(Debug, Deserialize)]
pub(crate) struct OpenAlarm {
    /// The kind of alarm, such as `capture_failed`.
    pub(crate) alarm: String,
    pub(crate) reservation_id: String,
    pub(crate) product_id: String,
    #[serde(rename = "try")]
    pub(crate) attempt: u8,
    pub(crate) payment_id: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct SinkList {
    pub(crate) sinks: Vec<SinkStatus>,
}

/// The status of event delivery to one destination: a webhook, a PostgreSQL database or a Kafka cluster.
#[derive(Debug, Deserialize)]
pub(crate) struct SinkStatus {
    pub(crate) name: String,
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) lag_events: u64,
    pub(crate) lag_seconds: f64,
    pub(crate) missed_events: u64,
    pub(crate) shards: Vec<SinkShardStatus>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct SinkShardStatus {
    pub(crate) shard: u16,
    pub(crate) leader: Option<u64>,
    pub(crate) failures: u64,
    pub(crate) error: Option<String>,
}
