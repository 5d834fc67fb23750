//! Compact storage for the optional parts of a reservation or an order.

use std::sync::LazyLock;

use bincode::{Decode, Encode};
use triomphe::Arc;

use super::access::access_codes::CodeUse;
use super::state_hash::DigestMixer;
use crate::codec::{AlsoOmitted, OmittedIfDefault};
use crate::types::cart::Line;
use crate::types::exchange::Exchange;
use crate::types::limits::ACTIVITIES_PER_ORDER;
use crate::types::operator::Activity;
use crate::types::sale::{CardHash, Tax};
use crate::types::text::CodeSetName;
use crate::types::{
    ExtraChargeLine, MerchantReference, Metadata, OrderNote, ProductId, ReservationId, UnixMillis,
};

/// The optional reference (an id chosen by the merchant), metadata and details of a reservation or an order.
/// The value is one pointer wide, and allocates nothing if all three are absent. An order usually shares its
/// reservation's allocation.
#[derive(Clone, Default)]
pub(crate) struct OptionalFields(Option<Arc<StoredFields>>);

#[derive(Clone)]
enum StoredFields {
    ReferenceOnly(MerchantReference),
    MetadataOnly(Metadata),
    /// Metadata with [`TRUSTED_EMAIL`] as the details, as in most free orders from a shop.
    TrustedEmail(Metadata),
    Full(Box<AllFields>),
}

static TRUSTED_EMAIL: LazyLock<PurchaseDetails> = LazyLock::new(|| {
    let sale = SaleRecord { is_email_trusted: OmittedIfDefault(true), ..SaleRecord::default() };
    PurchaseDetails { sale: OmittedIfDefault(sale), ..PurchaseDetails::default() }
});

#[derive(Clone)]
struct AllFields {
    reference: Option<MerchantReference>,
    metadata: Metadata,
    details: Option<Box<PurchaseDetails>>,
}

const _: () = assert!(size_of::<StoredFields>() == size_of::<MerchantReference>());

/// The data that edits, carts and settings add to a reservation. When the reservation becomes an order, the order keeps only
/// `sale`, `charges` and `more_lines`. Only an order has `history`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PurchaseDetails {
    pub(crate) sale: OmittedIfDefault<SaleRecord>,
    pub(crate) charges: Option<Vec<ExtraChargeLine>>,
    pub(crate) more_lines: OmittedIfDefault<Vec<Line>>,
    pub(crate) original: Option<OriginalHold>,
    pub(crate) history: OmittedIfDefault<Option<Box<OrderHistory>>>,
    pub(crate) buyer_edit_count: u8,
}

/// What a group's settings and the buyer's rights add to a reservation or an order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct SaleRecord {
    pub(crate) tax: Option<Tax>,
    /// Whether the shop itself gave the `email` of this free order.
    pub(crate) is_email_trusted: OmittedIfDefault<bool>,
    /// The card that paid the order, hashed with the group. Set only if the group had a limit per card.
    pub(crate) card: Option<CardHash>,
    /// The reservation that a late confirmation created in place of this expired one.
    pub(crate) replacement: OmittedIfDefault<Option<ReservationId>>,
    pub(crate) withdrawal_requested_at: Option<UnixMillis>,
    pub(crate) extension: SaleExtension,
    pub(crate) code: Option<CodeUse>,
}

crate::extension! {
    #[derive(Copy)]
    pub(crate) struct SaleExtension {
        /// For an order from a late payment, when the hold that it replaced had expired.
        1 => pub(crate) replaced_hold_expired_at: Option<UnixMillis>,
        /// For such an order, when that hold had been made. Recorded from rules 6.
        2 => pub(crate) replaced_hold_created_at: Option<UnixMillis>,
        /// Whether the reservation has returned from `Paying` to `Held`. Recorded from rules 6, and not in an order.
        3 => pub(crate) was_paying: bool,
    }
}

/// How an order came about, and what operators have done to it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct OrderHistory {
    /// Whether the sale's cancellation dropped the price of this order, which had no payment.
    pub(crate) is_waived: OmittedIfDefault<bool>,
    /// Newest first.
    pub(crate) activity: Vec<Activity>,
    /// The set of the order's access code, which may be deleted by now. Recorded from rules 4.
    pub(crate) code_set: OmittedIfDefault<Option<CodeSetName>>,
    /// It is in no view of the order, so that it reaches no buyer, event or export.
    pub(crate) note: AlsoOmitted<Option<OrderNote>>,
    pub(crate) extension: OrderHistoryExtension,
    /// Whether the cancellation of the order's sale was announced.
    pub(crate) is_cancellation_announced: bool,
    pub(crate) line_refunds: OmittedIfDefault<LineRefunds>,
    /// The round of the sale's cancellation that last started a refund.
    pub(crate) refund_round: u32,
}

crate::extension! {
    pub(crate) struct OrderHistoryExtension {
        /// Oldest first.
        1 => pub(crate) exchanges: Vec<Exchange>,
    }
}

/// What refunds of lines have done to an order. The lists have a number for each line.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct LineRefunds {
    /// The units in refunds that have not failed.
    pub(crate) units: Vec<u32>,
    /// The units that refunds have put back on sale.
    pub(crate) restocked_units: Vec<u32>,
    pub(crate) extension: LineRefundsExtension,
    /// Whether the newest refund leaves the buyer some units. They are then due even if all money is refunded.
    pub(crate) leaves_units: bool,
}

crate::extension! {
    pub(crate) struct LineRefundsExtension {
        /// As in [`OrderViewExtension`](crate::types::view::OrderViewExtension).
        1 => pub(crate) written_off_units: Vec<u32>,
        /// The returned units that were taken to be those that a refund restocks. Trailing zeros are left out.
        2 => pub(crate) matched_units: Vec<u32>,
    }
}

impl PurchaseDetails {
    pub(crate) fn erase_buyer(&mut self) {
        if let Some(original) = &mut self.original {
            original.metadata = Metadata::default();
        }
        if let Some(history) = &mut self.history.0 {
            history.note.0 = None;
        }
        self.sale.0.card = None;
        self.sale.0.code = None;
    }
}

impl OrderHistory {
    pub(crate) fn record(&mut self, activity: Activity) {
        self.activity.insert(0, activity);
        self.activity.truncate(ACTIVITIES_PER_ORDER);
    }
}

/// The values of a reservation before its first edit. If a client retries a request that it sent before the
/// edit, the response must still show these values.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct OriginalHold {
    pub(crate) quantity: u32,
    pub(crate) amount: u64,
    pub(crate) extension: OriginalHoldExtension,
    pub(crate) hold_ms: u32,
    pub(crate) metadata: Metadata,
}

crate::extension! {
    pub(crate) struct OriginalHoldExtension {
        /// A cart's first product and its further lines, once its lines have been edited.
        1 => pub(crate) cart: Option<Box<(ProductId, Vec<Line>)>>,
    }
}

impl OptionalFields {
    #[inline]
    pub(crate) fn new(
        reference: Option<MerchantReference>,
        metadata: Metadata,
        details: PurchaseDetails,
    ) -> OptionalFields {
        let details = (details != PurchaseDetails::default()).then(|| Box::new(details));
        OptionalFields::store(AllFields { reference, metadata, details })
    }

    fn store(all: AllFields) -> OptionalFields {
        let stored = match all {
            AllFields { details: None, .. } if all.metadata.is_empty() => {
                all.reference.map(StoredFields::ReferenceOnly)
            }
            AllFields { reference: None, metadata, details: None } => {
                Some(StoredFields::MetadataOnly(metadata))
            }
            AllFields { reference: None, metadata, details: Some(details) } if *details == *TRUSTED_EMAIL => {
                Some(StoredFields::TrustedEmail(metadata))
            }
            _ => Some(StoredFields::Full(Box::new(all))),
        };
        OptionalFields(stored.map(Arc::new))
    }

    #[inline]
    pub(crate) fn without_details(
        reference: Option<&MerchantReference>,
        metadata: &Metadata,
    ) -> OptionalFields {
        if reference.is_none() && metadata.is_empty() {
            return OptionalFields::default();
        }
        OptionalFields::store(AllFields {
            reference: reference.cloned(),
            metadata: metadata.clone(),
            details: None,
        })
    }

    /// Returns the part of a reservation's optional fields that its order keeps.
    pub(crate) fn for_order(&self) -> OptionalFields {
        let is_kept_whole = |details: &PurchaseDetails| {
            details.original.is_none()
                && details.history.is_none()
                && details.buyer_edit_count == 0
                && !details.sale.extension.was_paying
        };
        if self.details().is_none_or(is_kept_whole) {
            return self.clone();
        }

        let mut sale = self.sale();
        sale.extension.was_paying = false;
        let details = PurchaseDetails {
            sale: OmittedIfDefault(sale),
            charges: self.charges().map(<[_]>::to_vec),
            more_lines: OmittedIfDefault(self.more_lines().to_vec()),
            original: None,
            history: OmittedIfDefault(None),
            buyer_edit_count: 0,
        };
        OptionalFields::new(self.reference().cloned(), self.metadata(), details)
    }

    pub(crate) fn sale(&self) -> SaleRecord {
        self.details().map_or_else(SaleRecord::default, |details| *details.sale)
    }

    pub(crate) fn change_sale(&mut self, change: impl FnOnce(&mut SaleRecord)) {
        self.change_details(|details| change(&mut details.sale.0));
    }

    pub(crate) fn change_details(&mut self, change: impl FnOnce(&mut PurchaseDetails)) {
        let mut details = self.details().cloned().unwrap_or_default();
        change(&mut details);
        *self = OptionalFields::new(self.reference().cloned(), self.metadata(), details);
    }

    pub(crate) fn history(&self) -> Option<&OrderHistory> {
        self.details()?.history.as_deref()
    }

    pub(crate) fn exchanges(&self) -> &[Exchange] {
        self.history().map_or(&[], |history| &history.extension.exchanges)
    }

    pub(crate) fn change_history(&mut self, change: impl FnOnce(&mut OrderHistory)) {
        self.change_details(|details| change(details.history.0.get_or_insert_default()));
    }

    /// Returns the optional fields without the buyer's data.
    pub(crate) fn without_metadata(&self) -> OptionalFields {
        let mut details = self.details().cloned().unwrap_or_default();
        details.erase_buyer();
        OptionalFields::new(self.reference().cloned(), Metadata::default(), details)
    }

    pub(crate) fn reference(&self) -> Option<&MerchantReference> {
        match self.0.as_deref()? {
            StoredFields::ReferenceOnly(reference) => Some(reference),
            StoredFields::MetadataOnly(_) | StoredFields::TrustedEmail(_) => None,
            StoredFields::Full(all) => all.reference.as_ref(),
        }
    }

    pub(crate) fn metadata(&self) -> Metadata {
        self.stored_metadata().cloned().unwrap_or_default()
    }

    pub(crate) fn details(&self) -> Option<&PurchaseDetails> {
        match self.0.as_deref()? {
            StoredFields::ReferenceOnly(_) | StoredFields::MetadataOnly(_) => None,
            StoredFields::TrustedEmail(_) => Some(&TRUSTED_EMAIL),
            StoredFields::Full(all) => all.details.as_deref(),
        }
    }

    #[inline]
    pub(crate) fn more_lines(&self) -> &[Line] {
        self.details().map_or(&[], |details| &details.more_lines)
    }

    pub(crate) fn buyer_edit_count(&self) -> u8 {
        self.details().map_or(0, |details| details.buyer_edit_count)
    }

    pub(crate) fn charges(&self) -> Option<&[ExtraChargeLine]> {
        self.details()?.charges.as_deref()
    }

    /// Returns whether the group's rates determined the charges.
    pub(crate) fn has_computed_charges(&self) -> bool {
        self.sale().tax.is_some_and(|tax| tax.is_from_rates())
    }

    /// Adds the optional fields to the hash in `mixer`. Absent metadata and details add nothing, so that a record
    /// without them has the same hash as in earlier releases.
    pub(crate) fn mix_into(&self, mixer: DigestMixer) -> DigestMixer {
        let mixer = mixer.mix_text(self.reference().map(|reference| &**reference));
        let Some(metadata) = self.stored_metadata() else { return mixer };
        let mixer =
            metadata.iter_bytes().fold(mixer, |mix, (key, value)| mix.mix_bytes(key).mix_bytes(value));
        self.details().map_or(mixer, |details| mixer.mix_encoded(details))
    }

    fn stored_metadata(&self) -> Option<&Metadata> {
        match self.0.as_deref()? {
            StoredFields::ReferenceOnly(_) => None,
            StoredFields::MetadataOnly(metadata) | StoredFields::TrustedEmail(metadata) => Some(metadata),
            StoredFields::Full(all) => Some(&all.metadata),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_with_a_trusted_email_shares_one_small_allocation_with_its_hold() {
        let mut hold = OptionalFields::default();
        hold.change_sale(|sale| sale.is_email_trusted.0 = true);
        let order = hold.for_order();

        assert!(*order.sale().is_email_trusted);
        assert!(matches!(order.0.as_deref(), Some(StoredFields::TrustedEmail(_))));
        assert_eq!(order.0.as_ref().map(Arc::strong_count), Some(2));
    }
}
