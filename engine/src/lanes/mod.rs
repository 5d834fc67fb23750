//! A lane is one shard's share of a product's stock. This module assigns buyers to lanes, checks whether a
//! product is sold out, and moves units between lanes.
//!
//! It does no I/O. Each shard stores its own lane and applies its side of a transfer
//! ([`crate::types::lane`]). [`Rebalancer`] takes the state of all lanes, and computes the transfers to make
//! and an upper bound on the available stock. Its state need not be saved: after a crash, a new rebalancer
//! can start from scratch.

mod assignment;
mod consistent_cut;
mod merge;
mod rebalancer;
mod totals;

pub use assignment::{home_lane, lane_shard};
pub use consistent_cut::{InconsistentLanesError, LaneReset, check_lane_consistency};
pub use merge::merge_lane_views;
pub(crate) use merge::whole_product_view;
pub use rebalancer::{LaneDemand, RebalancePlan, Rebalancer, needs_refill};
pub use totals::{StockBound, available_units, total_units};
