//! Exchanges of an order's units for those of another product (ADR 41).

use bincode::{Decode, Encode};

use super::id::OrderId;
use super::product::ProductStatus;
use super::text::ProductId;
use super::time::UnixMillis;

/// Replaces units of an order by as many of another product of its sale, at the price that was paid.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ExchangeUnits {
    pub order: OrderId,
    /// Needed if the order has several lines.
    pub from: Option<ProductId>,
    pub to: ProductId,
    pub quantity: u32,
    /// Whether the old units go back on sale at once.
    pub restock: bool,
}

/// The old units have left the order's lines, and the new ones have joined them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Exchange {
    pub from: ProductId,
    pub to: ProductId,
    pub quantity: u32,
    /// The old units that are back on sale.
    pub returned_units: u32,
    /// Whether `from` was the order's first line, and has gone.
    pub replaced_first_line: bool,
    pub created_at: UnixMillis,
}

impl Exchange {
    /// Returns the old units that still count as sold.
    pub fn awaited_units(&self) -> u32 {
        self.quantity.saturating_sub(self.returned_units)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ExchangeConflict {
    Lanes,
    UndecidedDraw,
    SaleCancelled,
    /// The shard is paused after a restore.
    Restored,
    BuyerErased,
    /// A refund is pending, or has failed and awaits an operator.
    OpenRefund,
    /// A refund has restocked the whole order, and failed afterwards.
    Restocked,
    /// The new product is a draft, archived or frozen.
    Unavailable(ProductStatus),
    OtherPrice,
    /// The order would have too many exchanges or lines.
    TooMany,
}
