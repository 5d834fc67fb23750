//! Handle to the payment provider, created before the node starts.

use std::sync::Arc;

use payment::Provider;
use payment::client::{NoClient, Transport};
use payment::config::Config;
use payment::saga::Rhythm;
use payment::webhook::Verifier;
use raft::shard::gate::SharedGate;

use super::gate::Queue;

/// The provider client with its webhook verifier and retry policy. Clones share the client.
#[derive(Clone)]
pub struct Till {
    provider: Arc<Provider>,
    verifier: Verifier,
    pub(super) rhythm: Rhythm,
}

impl Till {
    /// Creates a handle from `config`. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// Returns [`NoClient`] if the provider requires TLS and no trusted root certificates are found.
    pub fn open(config: &Config) -> Result<Till, NoClient> {
        Ok(Till::of(Provider::new(config)?, config))
    }

    /// Creates a handle that sends requests over `transport`. Must be called within a tokio runtime.
    pub fn over(transport: Arc<dyn Transport>, config: &Config) -> Till {
        Till::of(Provider::over(transport, config), config)
    }

    fn of(provider: Provider, config: &Config) -> Till {
        let verifier = Verifier::new(config.webhook_secrets.clone());
        Till { provider: Arc::new(provider), verifier, rhythm: Rhythm::of(config) }
    }

    /// Returns the admission control that shard leaders consult before starting a payment.
    pub fn gate(&self) -> SharedGate {
        Arc::new(Queue(self.provider.admission()))
    }

    /// Returns the provider client.
    pub fn provider(&self) -> &Arc<Provider> {
        &self.provider
    }

    /// Returns the verifier for the provider's webhook signatures.
    pub fn verifier(&self) -> &Verifier {
        &self.verifier
    }
}
