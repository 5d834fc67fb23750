//! Compact storage for the optional parts of a reservation or an order.

use bincode::{Decode, Encode};

use super::access_codes::CodeUse;
use super::state_hash::DigestMixer;
use crate::codec::OmittedIfDefault;
use crate::types::cart::Line;
use crate::types::limits::ACTIVITIES_PER_ORDER;
use crate::types::operator::Activity;
use crate::types::sale::{CardHash, Tax};
use crate::types::{ExtraChargeLine, MerchantReference, Metadata, UnixMillis};

/// The optional reference (an id chosen by the merchant), metadata and edits of a reservation or an order.
/// The value is one pointer wide, and allocates nothing if all three are absent.
#[derive(Clone, Default)]
pub(crate) struct Annotations(Option<Box<StoredAnnotations>>);

#[derive(Clone)]
enum StoredAnnotations {
    ReferenceOnly(MerchantReference),
    Full(Box<FullAnnotations>),
}

#[derive(Clone)]
struct FullAnnotations {
    reference: Option<MerchantReference>,
    metadata: Metadata,
    edits: Option<Box<ReservationEdits>>,
}

const _: () = assert!(size_of::<StoredAnnotations>() == size_of::<MerchantReference>());

/// The data that edits, carts and settings add to a reservation. When the reservation becomes an order, the order keeps only
/// `sale`, `charges` and `more_lines`. Only an order has `history`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ReservationEdits {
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
    pub(crate) withdrawal_requested_at: Option<UnixMillis>,
    pub(crate) code: Option<CodeUse>,
}

/// What operators have done to an order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct OrderHistory {
    /// Newest first.
    pub(crate) activity: Vec<Activity>,
    /// Whether the cancellation of the order's sale was announced.
    pub(crate) is_cancellation_announced: bool,
    /// The round of that cancellation that last started a refund.
    pub(crate) refund_round: u32,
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
    pub(crate) hold_ms: u32,
    pub(crate) metadata: Metadata,
}

impl Annotations {
    #[inline]
    pub(crate) fn new(
        reference: Option<MerchantReference>,
        metadata: Metadata,
        edits: ReservationEdits,
    ) -> Annotations {
        let edits = (edits != ReservationEdits::default()).then(|| Box::new(edits));
        let stored = if metadata.is_empty() && edits.is_none() {
            reference.map(StoredAnnotations::ReferenceOnly)
        } else {
            Some(StoredAnnotations::Full(Box::new(FullAnnotations { reference, metadata, edits })))
        };
        Annotations(stored.map(Box::new))
    }

    #[inline]
    pub(crate) fn unedited(reference: Option<&MerchantReference>, metadata: &Metadata) -> Annotations {
        if reference.is_none() && metadata.is_empty() {
            return Annotations::default();
        }
        Annotations::new(reference.cloned(), metadata.clone(), ReservationEdits::default())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the part of a reservation's annotations that its order keeps.
    pub(crate) fn for_order(&self) -> Annotations {
        let edits = ReservationEdits {
            sale: OmittedIfDefault(self.sale()),
            charges: self.charges().map(<[_]>::to_vec),
            more_lines: OmittedIfDefault(self.more_lines().to_vec()),
            ..ReservationEdits::default()
        };
        Annotations::new(self.reference().cloned(), self.metadata(), edits)
    }

    pub(crate) fn sale(&self) -> SaleRecord {
        self.edits().map_or_else(SaleRecord::default, |edits| *edits.sale)
    }

    pub(crate) fn change_sale(&mut self, change: impl FnOnce(&mut SaleRecord)) {
        self.change_edits(|edits| change(&mut edits.sale.0));
    }

    pub(crate) fn change_edits(&mut self, change: impl FnOnce(&mut ReservationEdits)) {
        let mut edits = self.edits().cloned().unwrap_or_default();
        change(&mut edits);
        *self = Annotations::new(self.reference().cloned(), self.metadata(), edits);
    }

    pub(crate) fn history(&self) -> Option<&OrderHistory> {
        self.edits()?.history.as_deref()
    }

    pub(crate) fn change_history(&mut self, change: impl FnOnce(&mut OrderHistory)) {
        self.change_edits(|edits| change(edits.history.0.get_or_insert_default()));
    }

    /// Returns the annotations without the buyer's card, their code, and their current and original metadata.
    pub(crate) fn without_metadata(&self) -> Annotations {
        let mut edits = self.edits().cloned().unwrap_or_default();
        if let Some(original) = &mut edits.original {
            original.metadata = Metadata::default();
        }
        edits.sale.0.card = None;
        edits.sale.0.code = None;
        Annotations::new(self.reference().cloned(), Metadata::default(), edits)
    }

    pub(crate) fn reference(&self) -> Option<&MerchantReference> {
        match self.0.as_deref()? {
            StoredAnnotations::ReferenceOnly(reference) => Some(reference),
            StoredAnnotations::Full(all) => all.reference.as_ref(),
        }
    }

    pub(crate) fn metadata(&self) -> Metadata {
        self.as_full().map(|all| all.metadata.clone()).unwrap_or_default()
    }

    pub(crate) fn edits(&self) -> Option<&ReservationEdits> {
        self.as_full()?.edits.as_deref()
    }

    #[inline]
    pub(crate) fn more_lines(&self) -> &[Line] {
        self.edits().map_or(&[], |edits| &edits.more_lines)
    }

    pub(crate) fn buyer_edit_count(&self) -> u8 {
        self.edits().map_or(0, |edits| edits.buyer_edit_count)
    }

    pub(crate) fn charges(&self) -> Option<&[ExtraChargeLine]> {
        self.edits()?.charges.as_deref()
    }

    /// Adds the annotations to the hash in `mixer`. Absent metadata and edits add nothing, so that a record
    /// without them has the same hash as in earlier releases.
    pub(crate) fn mix_into(&self, mixer: DigestMixer) -> DigestMixer {
        let mixer = mixer.mix_text(self.reference().map(|reference| &**reference));
        let Some(annotations) = self.as_full() else { return mixer };
        let mixer = annotations
            .metadata
            .iter()
            .fold(mixer, |mix, (key, value)| mix.mix_text(Some(key)).mix_text(Some(value)));
        annotations.edits.as_ref().map_or(mixer, |edits| mixer.mix_encoded(edits))
    }

    fn as_full(&self) -> Option<&FullAnnotations> {
        match self.0.as_deref()? {
            StoredAnnotations::ReferenceOnly(_) => None,
            StoredAnnotations::Full(all) => Some(all),
        }
    }
}
