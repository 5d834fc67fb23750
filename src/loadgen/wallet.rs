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
    AuthSucceeds,
    /// The card requires authentication, which the buyer fails.
    AuthFails,
}

/// Cards in the order in which a buyer tries them, one per allowed payment attempt. The last always succeeds.
pub(super) type Wallet = [Card; 3];

/// Returns a random wallet.
pub(super) fn random_wallet(random: &mut Random) -> Wallet {
    use Card::{AuthFails, AuthSucceeds, Declined, Good};
    match random.below(100) {
        0..70 => [Good; 3],
        70..80 => [Declined, Good, Good],
        80..85 => [Declined, Declined, Good],
        85..95 => [AuthSucceeds, Good, Good],
        _ => [AuthFails, AuthSucceeds, Good],
    }
}

impl Card {
    /// Returns the provider's payment method id.
    pub(super) fn method(self) -> &'static str {
        match self {
            Card::Good => "pm_card_visa",
            Card::Declined => "pm_card_visa_chargeDeclinedInsufficientFunds",
            Card::AuthSucceeds | Card::AuthFails => "pm_card_authenticationRequired",
        }
    }

    /// Returns the form body that the buyer submits on the authentication page.
    pub(super) fn auth_form(self) -> &'static str {
        if self == Card::AuthFails { "outcome=fail" } else { "outcome=succeed" }
    }
}
