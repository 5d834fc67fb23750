//! Compact storage for the optional parts of a reservation or an order.

use bincode::{Decode, Encode};

use super::digest::Mixer;
use crate::types::{ChargeLine, Metadata, Reference};

/// An optional reference (the shop's own id), metadata and edits. One pointer wide, and allocates nothing if
/// all are absent.
#[derive(Clone, Default)]
pub(crate) struct Annotations(Option<Box<Stored>>);

#[derive(Clone)]
enum Stored {
    Reference(Reference),
    All(Box<All>),
}

#[derive(Clone)]
struct All {
    reference: Option<Reference>,
    metadata: Metadata,
    edits: Option<Box<Edits>>,
}

const _: () = assert!(size_of::<Stored>() == size_of::<Reference>());

/// The data that edits add to a reservation. The resulting order keeps only `charges`: the amounts that the
/// shop added to the price, such as shipping.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Edits {
    pub(crate) charges: Option<Vec<ChargeLine>>,
    pub(crate) original: Option<OriginalHold>,
    pub(crate) buyer_edit_count: u8,
}

/// The values of a reservation before its first edit. A retry of an earlier request must still return them.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct OriginalHold {
    pub(crate) quantity: u32,
    pub(crate) amount: u64,
    pub(crate) hold_ms: u32,
    pub(crate) metadata: Metadata,
}

impl Annotations {
    pub(crate) fn new(reference: Option<Reference>, metadata: Metadata, edits: Edits) -> Annotations {
        let edits = (edits != Edits::default()).then(|| Box::new(edits));
        let stored = if metadata.is_empty() && edits.is_none() {
            reference.map(Stored::Reference)
        } else {
            Some(Stored::All(Box::new(All { reference, metadata, edits })))
        };
        Annotations(stored.map(Box::new))
    }

    /// Returns the part of a reservation's annotations that its order keeps.
    pub(crate) fn for_order(&self) -> Annotations {
        let edits = Edits { charges: self.charges().map(<[_]>::to_vec), ..Edits::default() };
        Annotations::new(self.reference().cloned(), self.metadata(), edits)
    }

    /// Returns the annotations without the buyer's current and original metadata.
    pub(crate) fn erased(&self) -> Annotations {
        let mut edits = self.edits().cloned().unwrap_or_default();
        edits.original.iter_mut().for_each(|original| original.metadata = Metadata::default());
        Annotations::new(self.reference().cloned(), Metadata::default(), edits)
    }

    pub(crate) fn reference(&self) -> Option<&Reference> {
        match self.0.as_deref()? {
            Stored::Reference(reference) => Some(reference),
            Stored::All(all) => all.reference.as_ref(),
        }
    }

    pub(crate) fn metadata(&self) -> Metadata {
        self.all().map(|all| all.metadata.clone()).unwrap_or_default()
    }

    pub(crate) fn edits(&self) -> Option<&Edits> {
        self.all()?.edits.as_deref()
    }

    pub(crate) fn buyer_edit_count(&self) -> u8 {
        self.edits().map_or(0, |edits| edits.buyer_edit_count)
    }

    pub(crate) fn charges(&self) -> Option<&[ChargeLine]> {
        self.edits()?.charges.as_deref()
    }

    /// Mixes the annotations into `mix`. Absent metadata and edits are skipped, so that the hash equals the
    /// hash that earlier releases compute.
    pub(crate) fn digest(&self, mix: Mixer) -> Mixer {
        let mix = mix.text(self.reference().map(|reference| &**reference));
        let Some(all) = self.all() else { return mix };
        let mix = all.metadata.iter().fold(mix, |mix, (key, value)| mix.text(Some(key)).text(Some(value)));
        all.edits.as_ref().map_or(mix, |edits| mix.encoded(edits))
    }

    fn all(&self) -> Option<&All> {
        match self.0.as_deref()? {
            Stored::Reference(_) => None,
            Stored::All(all) => Some(all),
        }
    }
}
