//! The response of `GET /v1/audit`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{PaymentAudit, PaymentCounts};

/// The result of a consistency audit.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AuditReport {
    /// Whether a quorum of replicas was reached and all reached replicas are consistent.
    pub ok: bool,
    /// A human-readable description of each inconsistency.
    pub violations: Vec<String>,
    /// The damaged snapshots and log segments that the nodes have replaced since they started. One that is not
    /// replaced yet is a violation. An audit of one product leaves both out.
    #[serde(default)]
    #[schema(required)]
    pub repaired_files: Vec<String>,
    /// IDs of the reached nodes that did not finish checking those files or the journal. A later audit has their findings.
    #[serde(default)]
    #[schema(required)]
    pub files_not_checked: Vec<u64>,
    /// IDs of the nodes whose replicas were all audited. The report covers these nodes.
    pub reached: Vec<u64>,
    /// IDs of the nodes with at least one replica that could not be audited.
    pub not_reached: Vec<u64>,
    /// The counts for each product on each replica.
    pub products: Vec<ProductAudit>,
    /// The comparison of each shard's replicas.
    #[serde(default)]
    #[schema(required)]
    pub shards: Vec<ShardAudit>,
    /// Totals of the payments made through the payment provider, for all audited products.
    pub payments: PaymentAudit,
}

/// A product's stock counters on one replica, and the result of recounting its reservations and orders.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ProductAudit {
    /// The ID of the product.
    pub product_id: String,
    /// The ID of the replica's node.
    pub node: u64,
    /// The log index at which the counts were taken.
    #[serde(default)]
    #[schema(required)]
    pub index: u64,
    /// The stored total number of units.
    pub total: u64,
    /// The stored number of available units.
    pub available: u64,
    /// The stored number of held units.
    pub held: u64,
    /// The stored number of sold units.
    pub sold: u64,
    /// The number of held units, recounted from reservations.
    #[serde(default)]
    #[schema(required)]
    pub counted_held: u64,
    /// The number of sold units, recounted from orders.
    #[serde(default)]
    #[schema(required)]
    pub counted_sold: u64,
    /// The number of orders.
    pub orders: u64,
    /// Whether the product was taken off sale because of an inconsistency.
    #[serde(default)]
    #[schema(required)]
    pub frozen: bool,
    /// Totals of the product's payments made through the payment provider.
    pub payments: PaymentCounts,
}

/// The state hashes of a shard's replicas at one log index.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ShardAudit {
    /// The shard number.
    pub shard: u16,
    /// The latest log index at which the replicas could be compared.
    pub index: Option<u64>,
    /// Each replica's state hash at that index.
    pub hashes: Vec<ReplicaHash>,
}

/// The state hash of one replica.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ReplicaHash {
    /// The ID of the replica's node.
    pub node: u64,
    /// The state hash, in hexadecimal.
    pub hash: String,
}
