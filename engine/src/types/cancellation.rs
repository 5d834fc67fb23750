//! The cancellation of a group's sale, which ends its holds and refunds its orders.

use bincode::{Decode, Encode};

use super::stats::SalesStats;
use super::time::UnixMillis;

/// Why the shard cannot refund an order of a cancelled sale.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AttentionReason {
    /// A dispute is open or lost, so a refund could pay the buyer twice.
    Disputed,
    PaidExternally,
    RefundFailed,
}

/// The progress on one shard, or what a cancellation would cover.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct CancellationView {
    pub cancelled_at: Option<UnixMillis>,
    pub stats: SalesStats,
    pub attention_count: u64,
}
