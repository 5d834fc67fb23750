//! The provider's test cards that simulated buyers pay with.

use super::random::Random;

/// A test card, and the buyer's response if it requires authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Card {
    /// The payment succeeds.
    Good,
    /// The card is declined.
    Declined,
    /// The card requires authentication, which the buyer passes.
    Approved,
    /// The card requires authentication, which the buyer fails.
    Failed,
}

/// Cards in the order in which a buyer tries them, one per allowed payment attempt. The last always succeeds.
pub(super) type Wallet = [Card; 3];

/// Returns a random wallet.
pub(super) fn wallet(random: &mut Random) -> Wallet {
    use Card::{Approved, Declined, Failed, Good};
    match random.below(100) {
        0..70 => [Good; 3],
        70..80 => [Declined, Good, Good],
        80..85 => [Declined, Declined, Good],
        85..95 => [Approved, Good, Good],
        _ => [Failed, Approved, Good],
    }
}

impl Card {
    /// Returns the provider's payment method id.
    pub(super) fn method(self) -> &'static str {
        match self {
            Card::Good => "pm_card_visa",
            Card::Declined => "pm_card_visa_chargeDeclinedInsufficientFunds",
            Card::Approved | Card::Failed => "pm_card_authenticationRequired",
        }
    }

    /// Returns the form body that the buyer submits on the authentication page.
    pub(super) fn says(self) -> &'static str {
        if self == Card::Failed { "outcome=fail" } else { "outcome=succeed" }
    }
}
