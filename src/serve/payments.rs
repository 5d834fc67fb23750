//! Gives the HTTP gateway access to the payment provider's accounts, and records the provider's webhook
//! events.

use std::sync::Arc;
use std::time::Instant;

use async_trait::async_trait;
use bytes::Bytes;
use engine::{AccountName, AmountLimits, BuyerId, Currency};
use gateway::backend_api::{
    Payer, PaymentAccount, PaymentProvider, ProviderWebhookError, ProviderWebhookOutcome, StartedPayment,
};
use node::Node;
use node::cluster::payment_announcements::PaymentAnnouncement;
use node::jobs::payments::ProviderHandle;
use node::jobs::provider_events::{self, EventOutcome};
use tracing::debug;

pub(super) struct NodePaymentProvider {
    pub(super) node: Arc<Node>,
    /// `None` if no payment provider is configured.
    pub(super) provider_handle: Option<ProviderHandle>,
}

#[async_trait]
impl PaymentProvider for NodePaymentProvider {
    fn is_configured(&self) -> bool {
        self.provider_handle.is_some()
    }

    fn account_for(&self, buyer: &BuyerId) -> Option<PaymentAccount> {
        let account = self.provider_handle.as_ref()?.provider.accounts().for_buyer(buyer);
        let name = account.name.clone();
        let publishable_key = account.publishable_key.clone();
        Some(PaymentAccount { name, publishable_key })
    }

    fn has_account(&self, name: &AccountName) -> bool {
        self.provider_handle.as_ref().is_some_and(|handle| handle.provider.accounts().get(name).is_some())
    }

    fn amount_limits(&self, currency: Currency) -> Option<AmountLimits> {
        payment::amount_limits(currency)
    }

    async fn announce_payment(&self, payment: StartedPayment) {
        let StartedPayment { payer: Payer { buyer, client_ip }, attempt } = payment;
        PaymentAnnouncement { buyer, client_ip, attempt }.send(&self.node.peers).await;
    }

    async fn next_announced_payment(&self) -> StartedPayment {
        let PaymentAnnouncement { buyer, client_ip, attempt } = self.node.payment_announcements.next().await;
        StartedPayment { payer: Payer { buyer, client_ip }, attempt }
    }

    async fn receive_webhook(
        &self,
        signature: &str,
        body: Bytes,
        deadline: Instant,
    ) -> Result<ProviderWebhookOutcome, ProviderWebhookError> {
        let Some(provider_handle) = &self.provider_handle else {
            return Err(ProviderWebhookError::NotConfigured);
        };
        let event = provider_handle
            .webhook_verifier
            .verify(signature, &body, telemetry::wall_clock::now().as_secs())
            .map_err(|rejection| {
                // Any client can send invalid events, so log them only at debug level. A metric counts them.
                debug!("rejected a provider event: {rejection}");
                ProviderWebhookError::Invalid { reason: rejection.to_string() }
            })?;

        match provider_events::record_event(
            &self.node.orders,
            &provider_handle.provider,
            &event,
            deadline.into(),
        )
        .await
        {
            Ok(EventOutcome::Recorded | EventOutcome::RecordedWithoutOrder) => {
                Ok(ProviderWebhookOutcome::Recorded)
            }
            Ok(EventOutcome::UnknownPayment) => Ok(ProviderWebhookOutcome::UnknownPayment),
            Ok(EventOutcome::Ignored) => Ok(ProviderWebhookOutcome::Ignored),
            Err(_) => Err(ProviderWebhookError::Unavailable),
        }
    }
}
