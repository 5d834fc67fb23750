//! Controls which reservation fields a caller may see.

use engine::BuyerId;

/// The recipient of a rendered reservation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    /// The buyer, or a shop acting for the buyer.
    Buyer,
    /// An operator or service that is not acting for the buyer.
    Observer,
}

impl Audience {
    /// Returns the audience of a caller that acts for `buyer`, if any.
    pub(crate) fn for_buyer(buyer: Option<&BuyerId>) -> Audience {
        if buyer.is_some() { Audience::Buyer } else { Audience::Observer }
    }
}
