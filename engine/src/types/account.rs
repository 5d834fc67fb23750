//! The two buyer ids that a person with a token from an identity provider can have (ADR 42).

use bincode::{Decode, Encode};

use super::text::{BuyerId, GroupId};
use super::time::UnixMillis;

/// A person's account at the identity provider, in one sale.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Account {
    pub group: GroupId,
    /// The token's `sub`.
    pub subject: BuyerId,
    /// The id of the token's verified address.
    pub email: BuyerId,
    /// Whether `email` is the buyer id. In a request, it is only the sender's preference.
    pub uses_email: bool,
}

impl Account {
    pub fn buyer(&self) -> &BuyerId {
        if self.uses_email { &self.email } else { &self.subject }
    }
}

/// Says under which id an account takes part in a sale.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AccountLink {
    /// Its `email` is the buyer id, or else the newest address.
    pub account: Account,
    /// The verified addresses that the account's tokens have had, with the newest last.
    pub addresses: Vec<BuyerId>,
    /// The link ends then unless its buyer takes part in the sale. It is 0 for a link that is not stored as it is.
    pub kept_until: UnixMillis,
}

impl AccountLink {
    /// Iterates over the ids under which the person could take part.
    pub(crate) fn ids(&self) -> impl Iterator<Item = &BuyerId> {
        [&self.account.subject].into_iter().chain(&self.addresses)
    }
}
