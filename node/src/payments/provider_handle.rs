//! Handle to the payment provider, created before the node starts.

use std::sync::Arc;
use std::time::Duration;

use engine::{AccountName, LogDuration};
use payment::Provider;
use payment::client::{ClientBuildError, Transport};
use payment::config::Config;
use payment::rate_limit::Admission;
use payment::saga::RetryPolicy;
use payment::webhook::WebhookVerifier;
use tokio::time::Instant;

use crate::shard::payment_admission::{PaymentAdmission, SharedPaymentAdmission};

/// The provider client with its webhook verifier and retry policy. Clones share the client.
#[derive(Clone)]
pub struct ProviderHandle {
    provider: Arc<Provider>,
    verifier: WebhookVerifier,
    pub(super) retry_policy: RetryPolicy,
}

impl ProviderHandle {
    /// Creates a handle from `config`. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// Returns [`ClientBuildError`] if the provider requires TLS and no trusted root certificates are found.
    pub fn new(config: &Config) -> Result<ProviderHandle, ClientBuildError> {
        Ok(ProviderHandle::from_provider(Provider::new(config)?, config))
    }

    /// Creates a handle that sends requests over `transport`. Must be called within a tokio runtime.
    pub fn with_transport(transport: Arc<dyn Transport>, config: &Config) -> ProviderHandle {
        ProviderHandle::from_provider(Provider::with_transport(transport, config), config)
    }

    fn from_provider(provider: Provider, config: &Config) -> ProviderHandle {
        let verifier = WebhookVerifier::new(config.webhook_secrets.clone());
        ProviderHandle {
            provider: Arc::new(provider),
            verifier,
            retry_policy: RetryPolicy::from_config(config),
        }
    }

    /// Returns the admission control that shard leaders consult before starting a payment.
    pub fn admission(&self) -> SharedPaymentAdmission {
        Arc::new(ProviderAdmission(self.provider.admission()))
    }

    /// Returns the provider client.
    pub fn provider(&self) -> &Arc<Provider> {
        &self.provider
    }

    /// Returns the verifier for the provider's webhook signatures.
    pub fn verifier(&self) -> &WebhookVerifier {
        &self.verifier
    }
}

/// Admits a payment if its provider account can serve it in time.
pub(super) struct ProviderAdmission(pub(super) Admission);

impl PaymentAdmission for ProviderAdmission {
    fn try_admit(&self, account: &AccountName, timeout: LogDuration) -> bool {
        let deadline = Instant::now() + Duration::from_millis(timeout.0);
        self.0.try_admit(account, deadline).is_ok()
    }

    fn release(&self, account: &AccountName) {
        self.0.release(account);
    }
}
