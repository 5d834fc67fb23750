//! A product's stock can be split over several shards. Each shard's share is called a lane.
//!
//! Lane 0 is on the shard that would hold the product without lanes. It starts with all the stock, receives
//! every edit and stock adjustment, and emits the product's events. [`SyncLane`] creates the other lanes and
//! copies edits to them.
//!
//! Each buyer uses one lane, so the buyer's limits, idempotency keys and units stay on one shard. Units move
//! to the lane that needs them. A transfer has three steps: [`Command::SendUnits`] at the source,
//! [`Command::ReceiveUnits`] at the destination, and [`Command::SettleUnits`] at the source. At most one
//! transfer is in flight from one lane to another, and its number makes each step idempotent.
//!
//! [`Command::SendUnits`]: super::command::Command::SendUnits
//! [`Command::ReceiveUnits`]: super::command::Command::ReceiveUnits
//! [`Command::SettleUnits`]: super::command::Command::SettleUnits

use bincode::{Decode, Encode};

use super::product::{ProductDetails, SaleTerms, Stock};
use super::text::ProductId;
use super::time::UnixMillis;
use crate::codec::OmittedIfDefault;

/// The part of a product that the other lanes copy from lane 0.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SharedProductState {
    pub product: ProductId,
    /// Starts at 1 and increases with each change of the other fields, including `paused` and `archived`.
    pub sync_version: u64,
    pub terms: SaleTerms,
    pub details: ProductDetails,
    /// The revision of `terms` and `details`. Pausing, resuming and archiving do not change it.
    pub revision: u64,
    pub paused: bool,
    pub archived: bool,
    /// How often the cancellation of the group's sale was requested.
    pub cancellation_round: OmittedIfDefault<u32>,
    pub created_at: UnixMillis,
}

/// Creates a lane without stock, or updates it. Has no effect if the lane already has this or a newer
/// [`SharedProductState::sync_version`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SyncLane {
    /// The index of the lane on this shard, at least 1.
    pub lane: u16,
    pub shared_state: SharedProductState,
}

/// Identifies the lane that a [`ProductView`](super::view::ProductView) shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ProductViewLane {
    pub index: u16,
    /// See [`LaneView::net_exported_units`].
    pub net_exported_units: i64,
    /// The [`SharedProductState::sync_version`] that the lane has.
    pub sync_version: u64,
}

/// The numbers of held and sold units in one lane.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct LaneUsage {
    pub lane: u16,
    pub held: u64,
    pub sold: u64,
    /// The lane's [`Stock::version`].
    pub stock_version: u64,
}

impl LaneUsage {
    pub fn new(lane: u16, stock: Stock) -> LaneUsage {
        LaneUsage { lane, held: stock.held, sold: stock.sold, stock_version: stock.version }
    }
}

impl From<&LaneView> for LaneUsage {
    fn from(view: &LaneView) -> LaneUsage {
        LaneUsage::new(view.lane, view.stock)
    }
}

/// A transfer of available units from one lane to another.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct LaneTransfer {
    pub product: ProductId,
    /// The zero-based source lane.
    pub from: u16,
    /// The destination lane.
    pub to: u16,
    /// The sequence number among transfers from `from` to `to`, starting at 1.
    pub number: u64,
    pub units: u64,
}

/// A lane's transfer state with one other lane.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct LaneTransferState {
    /// The number of the last transfer sent to the other lane.
    pub last_sent_number: u64,
    /// The units of that transfer, which the destination may already have received. Settling the transfer
    /// sets this to 0.
    pub units_in_transit: u64,
    /// The number of the last transfer received from the other lane.
    pub last_received_number: u64,
}

/// A point-in-time view of a lane.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LaneView {
    /// The zero-based lane index.
    pub lane: u16,
    /// The lane's stock. Units that the lane has sent to another lane are not included.
    pub stock: Stock,
    /// The units sent to other lanes, minus those received. Transfers do not change the sum of this field and
    /// `stock.total`. For lane 0, that sum equals the product's stock over all lanes. For the other lanes, it
    /// is zero.
    pub net_exported_units: i64,
    /// The [`SharedProductState::sync_version`] that the lane has.
    pub sync_version: u64,
    /// A counter that increases whenever units become available in this lane: from an expired or cancelled
    /// reservation, a refund, a stock adjustment or a transfer. While the counter is unchanged, available
    /// stock can only decrease.
    pub stock_increase_count: u64,
    /// The state of transfers with each other lane, by index. This lane's own entry is unused.
    pub transfer_states: Vec<LaneTransferState>,
}
