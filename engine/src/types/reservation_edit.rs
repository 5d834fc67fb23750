//! Edits of a held reservation. An edit can also set charges, which are amounts such as shipping or tax that
//! the shop adds to the price.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use super::id::ReservationId;
use super::limits::EXTRA_CHARGE_AMOUNT_MAX;
use super::metadata::{InvalidMetadata, Metadata};
use super::money::AmountLimits;
use super::text::{BuyerId, ProductId};
use super::time::UnixMillis;
use crate::codec::OmittedIfDefault;

/// Changes a held reservation atomically. A field that is `None` keeps its value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct EditReservation {
    pub reservation: ReservationId,
    /// If set, the reservation must belong to this buyer.
    pub buyer: Option<BuyerId>,
    pub extension: EditExtension,
    /// Whether the buyer sent the request, rather than the shop. A buyer can change only the units and the
    /// metadata, and only if the product allows it.
    pub is_from_buyer: bool,
    /// Whether `metadata` holds contact details that the buyer entered on this server's built-in sale page. A
    /// buyer can set those even if the product does not allow edits by buyers.
    pub is_contact_details: bool,
    pub quantity: Option<u32>,
    pub metadata: Option<MetadataPatch>,
    pub expires_at: Option<UnixMillis>,
    /// The new charges. `Some(None)` marks them as not yet set, whereas an empty list means that there are
    /// none.
    pub charges: Option<Option<Vec<ExtraChargeLine>>>,
    /// The tax within the new total. It counts only together with new charges.
    pub included_tax: OmittedIfDefault<Option<u64>>,
    /// The amounts that the payment provider accepts in the reservation's currency. The reservation's total
    /// is checked against them only if the product is paid through the provider.
    pub provider_limits: Option<AmountLimits>,
}

crate::extension! {
    pub struct EditExtension {
        /// If it is not empty, the units to keep of each line. A line that is left out keeps none.
        1 => pub lines: Vec<(ProductId, u32)>,
    }
}

impl EditReservation {
    pub fn changes_units(&self) -> bool {
        self.quantity.is_some() || !self.extension.lines.is_empty()
    }
}

/// A change to a metadata map.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum MetadataPatch {
    /// Deletes all keys.
    Clear,
    /// Sets these keys and keeps the others. An empty value deletes its key.
    Merge(Metadata),
}

impl MetadataPatch {
    /// Returns `metadata` with this patch applied.
    ///
    /// # Errors
    /// Returns the first limit that the result exceeds.
    pub fn apply(&self, metadata: &Metadata) -> Result<Metadata, InvalidMetadata> {
        let MetadataPatch::Merge(changes) = self else { return Ok(Metadata::default()) };
        let mut entries: BTreeMap<_, _> = metadata.iter().collect();
        for (key, value) in changes.iter() {
            if value.is_empty() {
                entries.remove(key);
            } else {
                entries.insert(key, value);
            }
        }
        Metadata::new(entries.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
    }
}

/// An amount that the shop adds to the price of a reservation's units.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ExtraChargeLine {
    pub kind: ExtraChargeKind,
    /// The amount in the currency's minor units, such as cents. It is negative for a discount.
    pub amount: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ExtraChargeKind {
    Shipping,
    Tax,
    Fee,
    Discount,
}

impl ExtraChargeLine {
    /// Returns whether the amount's magnitude is at most `EXTRA_CHARGE_AMOUNT_MAX` and its sign fits `kind`.
    /// Zero is valid for every kind.
    pub fn is_valid(&self) -> bool {
        match self.kind {
            ExtraChargeKind::Discount => (-EXTRA_CHARGE_AMOUNT_MAX..=0).contains(&self.amount),
            _ => (0..=EXTRA_CHARGE_AMOUNT_MAX).contains(&self.amount),
        }
    }

    pub fn sum(charges: Option<&[ExtraChargeLine]>) -> i64 {
        charges.into_iter().flatten().map(|charge| charge.amount).fold(0, i64::saturating_add)
    }
}
