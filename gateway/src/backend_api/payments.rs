//! The interface through which the gateway reads the payment provider's configuration and passes on the
//! provider's webhooks.

use std::time::Instant;

use async_trait::async_trait;
use bytes::Bytes;
use engine::{AccountName, AmountLimits, BuyerId, Currency, ReservationId};

use crate::http::limits::Payer;

/// The backend's integration with a payment provider such as Stripe. A backend without a provider implements
/// it too, and returns `false` from [`Self::is_configured`].
#[async_trait]
pub trait PaymentProvider: Send + Sync + 'static {
    fn is_configured(&self) -> bool;

    /// Returns the provider account that tokenizes this buyer's cards, or `None` if no provider is
    /// configured. Adding or retiring an account can change the result.
    fn account_for(&self, buyer: &BuyerId) -> Option<PaymentAccount>;

    /// Returns whether the configuration has a provider account with this name.
    fn has_account(&self, name: &AccountName) -> bool;

    /// Returns the provider's minimum and maximum amount for one payment, or `None` if the provider does not
    /// support the currency.
    fn amount_limits(&self, currency: Currency) -> Option<AmountLimits>;

    /// Verifies and records a webhook event. After `Ok`, the provider does not need to resend it.
    ///
    /// # Errors
    /// The [`ProviderWebhookError`] variant determines whether the provider should retry.
    async fn receive_webhook(
        &self,
        signature: &str,
        body: Bytes,
        deadline: Instant,
    ) -> Result<ProviderWebhookOutcome, ProviderWebhookError>;

    /// Tells the other nodes of a payment, for their limit on declines. Gives up soon on those that do not respond.
    async fn announce_payment(&self, payment: StartedPayment);

    /// Waits for a payment that another node has announced.
    async fn next_announced_payment(&self) -> StartedPayment;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartedPayment {
    pub payer: Payer,
    /// The reservation and the number of its payment attempt, or `None` if the request ended without a result.
    pub attempt: Option<(ReservationId, u8)>,
}

/// The public details of a payment provider account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PaymentAccount {
    /// Name of the account in the configuration.
    pub name: AccountName,
    /// Key that browsers use to tokenize cards.
    pub publishable_key: String,
}

/// Outcome of an accepted provider webhook.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProviderWebhookOutcome {
    /// The cluster durably recorded that a payment or refund has changed at the provider.
    Recorded,
    /// The payment does not belong to this cluster or is no longer retained.
    UnknownPayment,
    /// The event type requires no action.
    Ignored,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProviderWebhookError {
    #[error("no payment provider is configured")]
    NotConfigured,
    /// The event has an invalid signature, is too old or cannot be parsed.
    #[error("invalid webhook event: {reason}")]
    Invalid {
        /// The cause, returned to the sender.
        reason: String,
    },
    /// The event could not be recorded durably. The provider should retry.
    #[error("the webhook event cannot be recorded at the moment")]
    Unavailable,
}
