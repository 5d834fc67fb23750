//! Fake payment provider with two accounts.

use std::time::Instant;

use async_trait::async_trait;
use axum::body::Bytes;
use engine::saga::{PaymentParams, PaymentTaskReport, ProviderResult};
use engine::{AccountName, AmountLimits, BuyerId, Command, Currency, Proposal, ReservationId};
use gateway::backend_api::{
    PaymentAccount, PaymentProvider, ProviderWebhookError, ProviderWebhookOutcome, StartedPayment,
};

use super::{FakeBackend, Fault};

/// Settings and recorded calls of the fake provider.
pub(crate) struct FakePaymentProvider {
    pub(crate) is_configured: bool,
    /// Result to return for webhooks.
    pub(crate) webhook_result: Result<ProviderWebhookOutcome, ProviderWebhookError>,
    /// Signature and body of each accepted webhook.
    pub(crate) received_webhooks: Vec<(String, Bytes)>,
}

impl Default for FakePaymentProvider {
    fn default() -> FakePaymentProvider {
        FakePaymentProvider {
            is_configured: true,
            webhook_result: Ok(ProviderWebhookOutcome::Recorded),
            received_webhooks: Vec::new(),
        }
    }
}

#[async_trait]
impl PaymentProvider for FakeBackend {
    fn is_configured(&self) -> bool {
        self.with_provider(|provider| provider.is_configured)
    }

    fn account_for(&self, buyer: &BuyerId) -> Option<PaymentAccount> {
        let name = if buyer.len().is_multiple_of(2) { "even" } else { "odd" };
        let name = AccountName::new(name).expect("valid name");
        let publishable_key = format!("pk_test_{name}");
        self.is_configured().then_some(PaymentAccount { name, publishable_key })
    }

    fn has_account(&self, name: &AccountName) -> bool {
        self.is_configured() && matches!(&**name, "even" | "odd")
    }

    fn amount_limits(&self, currency: Currency) -> Option<AmountLimits> {
        let limits = |min, step| Some(AmountLimits { min, max: 99_999_999, step });
        match currency.as_bytes() {
            b"usd" | b"eur" => limits(50, 1),
            b"isk" => limits(100, 100),
            _ => None,
        }
    }

    /// This backend is a cluster of one node.
    async fn announce_payment(&self, _payment: StartedPayment) {}

    async fn next_announced_payment(&self) -> StartedPayment {
        std::future::pending().await
    }

    async fn receive_webhook(
        &self,
        signature: &str,
        body: Bytes,
        _deadline: Instant,
    ) -> Result<ProviderWebhookOutcome, ProviderWebhookError> {
        if let Some(Fault::Hang) = self.next_fault() {
            std::future::pending::<()>().await;
        }
        self.with_provider(|provider| {
            if provider.webhook_result.is_ok() {
                provider.received_webhooks.push((signature.to_owned(), body));
            }
            provider.webhook_result.clone()
        })
    }
}

impl FakeBackend {
    pub(crate) fn with_provider<T>(&self, f: impl FnOnce(&mut FakePaymentProvider) -> T) -> T {
        f(&mut self.state().payment_provider)
    }

    /// Returns the parameters of the payment or purchase that the gateway submitted last.
    pub(crate) fn last_payment_params(&self) -> Option<PaymentParams> {
        match self.state().last_command.clone()? {
            Command::Pay(pay) => Some(pay.params),
            Command::Purchase(purchase) => Some(purchase.params),
            _ => None,
        }
    }

    /// Reports a provider result for the reservation's first payment attempt.
    pub(crate) fn report_provider_result(&self, reservation: &str, result: ProviderResult) {
        let reservation: ReservationId = reservation.parse().expect("valid id");
        // The shard numbers its requests to re-read a payment from the provider, and `PaymentObserved` is the result
        // of such a read. `u64::MAX` marks all of these requests as answered.
        let last_seen_event = if matches!(result, ProviderResult::PaymentObserved(_)) { u64::MAX } else { 0 };
        let command = Command::ReportTask(PaymentTaskReport {
            reservation,
            attempt: 1,
            marks: Default::default(),
            last_seen_event,
            result,
        });
        self.apply(reservation.shard(), vec![Proposal::new(command)]);
    }
}
