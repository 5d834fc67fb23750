//! The in-memory layout of a shard's state.
//!
//! Records live in copy-on-write pages and refer to each other by slot: an index into those pages. Slots can
//! differ between replicas, so observable behaviour must not depend on them. Indexes, timers and per-buyer
//! counters are derived from the records and are not part of snapshots.

pub(crate) mod access_codes;
pub(crate) mod access_list;
pub(crate) mod access_store;
pub(crate) mod activity;
pub(crate) mod admitted_filter;
pub(crate) mod archive;
pub(crate) mod archived_order;
pub(crate) mod buyer;
pub(crate) mod buyer_erasures;
pub(crate) mod cancellations;
pub(crate) mod gate_visitors;
pub(crate) mod idempotency;
pub(crate) mod optional_fields;
pub(crate) mod order;
pub(crate) mod order_store;
pub(crate) mod outbox;
pub(crate) mod payment_provider_events;
pub(crate) mod pending_tasks;
pub(crate) mod product;
pub(crate) mod purchase_limit_usage;
pub(crate) mod quotas;
pub(crate) mod refund;
pub(crate) mod reports;
pub(crate) mod reservation;
pub(crate) mod revocations;
pub(crate) mod saga;
pub(crate) mod sale_settings;
pub(crate) mod sales_stats;
pub(crate) mod sign_ins;
pub(crate) mod staff_tokens;
pub(crate) mod state_hash;
pub(crate) mod stock;
pub(crate) mod stock_lane;
pub(crate) mod storefront;
pub(crate) mod timers;
pub(crate) mod waiting_buyers;

/// The error for a broken stock invariant. The command that detects it leaves the stock unchanged and freezes
/// the product, which stops the product's sale.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InvariantViolation;
