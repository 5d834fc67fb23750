//! Carts: reservations and orders of several products of one group.
//!
//! The first line is the record's own product and quantity, so that a record with one line is stored as it was
//! before carts. Only the further lines are stored as [`Line`]s.

use bincode::{Decode, Encode};

use super::access_code::CodeHash;
use super::reservation_edit::ExtraChargeLine;
use super::text::{ProductId, Sku};
use crate::codec::OmittedIfDefault;

/// What few requests add to a [`Reserve`](super::command::Reserve).
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ReserveExtras {
    /// The product and quantity of each line after the first, if the request is a cart.
    pub more_lines: Option<Vec<(ProductId, u32)>>,
    /// Whether the shop itself gave the metadata's `email`, so that a free order's mail may go there.
    pub is_email_trusted: OmittedIfDefault<bool>,
    /// It is checked and used only if the buyer could not reserve without it.
    pub code: Option<CodeHash>,
}

/// The units of one product in a reservation or an order.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Line {
    pub product: ProductId,
    /// Set only in an order.
    pub sku: Option<Sku>,
    pub quantity: u32,
    /// The unit price at the time of the reservation, in minor units.
    pub unit_amount: u64,
    /// The units that went back on sale.
    pub returned_units: u32,
}

impl Line {
    pub fn amount(&self) -> u64 {
        self.unit_amount.saturating_mul(self.quantity.into())
    }

    pub fn sold_units(&self) -> u32 {
        self.quantity.saturating_sub(self.returned_units)
    }

    pub(crate) fn total(lines: &[Line]) -> u64 {
        lines.iter().map(Line::amount).fold(0, u64::saturating_add)
    }

    /// Returns all lines of a record, whose `total` gives the price of `first`.
    pub(crate) fn all(
        mut first: Line,
        more: &[Line],
        total: u64,
        charges: Option<&[ExtraChargeLine]>,
    ) -> Vec<Line> {
        let amount = more.iter().map(Line::amount).fold(subtotal(total, charges), u64::saturating_sub);
        first.unit_amount = amount / u64::from(first.quantity.max(1));
        std::iter::once(first).chain(more.iter().cloned()).collect()
    }
}

/// Returns the price of a record's units.
pub(crate) fn subtotal(total: u64, charges: Option<&[ExtraChargeLine]>) -> u64 {
    total.saturating_add_signed(ExtraChargeLine::sum(charges).saturating_neg())
}

/// What a product has in orders whose first line is another product.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct LineTotals {
    pub(crate) sold_units: u64,
    /// The orders' amounts are shared among their lines in proportion to the lines' prices.
    pub(crate) ordered_amount: u64,
    pub(crate) refunded_amount: u64,
}

impl LineTotals {
    pub(crate) fn combine(&mut self, other: LineTotals, op: fn(u64, u64) -> u64) {
        self.sold_units = op(self.sold_units, other.sold_units);
        self.ordered_amount = op(self.ordered_amount, other.ordered_amount);
        self.refunded_amount = op(self.refunded_amount, other.refunded_amount);
    }
}
