//! Starts and stops the Stripe simulator. The simulator stores its state in a write-ahead log (the ledger).

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::account::Account;
use crate::audit_report::LedgerAudit;
use crate::error::Error;
use crate::options::Options;
use crate::shared_state::{InitialState, SimulatedProvider};
use crate::{api, server, webhooks};

pub struct Simulator;

/// A handle to a running simulator. Dropping it aborts the simulator's tasks without waiting for them.
pub struct RunningSimulator {
    /// The bound listen address.
    pub address: SocketAddr,
    provider: Arc<SimulatedProvider>,
    tasks: Vec<JoinHandle<()>>,
}

impl Simulator {
    /// Replays the ledger, binds the listener and serves until [`RunningSimulator::shutdown`] is called.
    ///
    /// # Errors
    ///
    /// Fails if the options are invalid, the ledger cannot be opened, the address cannot be bound or the CA
    /// certificates cannot be loaded.
    pub fn start(options: Options) -> Pin<Box<dyn Future<Output = Result<RunningSimulator, Error>> + Send>> {
        // An `async fn` would be compiled, with the whole server, in every crate that awaits it.
        Box::pin(Simulator::init(options))
    }

    async fn init(options: Options) -> Result<RunningSimulator, Error> {
        options.validate()?;
        let initial_state = InitialState::replay(&options)?;
        let listen_error = |source| Error::Listen { address: options.listen, source };
        let listener = TcpListener::bind(options.listen).await.map_err(listen_error)?;
        let address = listener.local_addr().map_err(listen_error)?;
        let webhook_client = webhooks::new_client(options.ca_file.as_deref(), options.webhooks.timeout)?;
        let provider = Arc::new(SimulatedProvider::new(options, format!("http://{address}"), initial_state));
        let tasks = vec![
            tokio::spawn(server::serve(listener, Arc::clone(&provider))),
            tokio::spawn(webhooks::run(Arc::clone(&provider), webhook_client)),
        ];
        tracing::info!(%address, "payment provider simulator listening");
        Ok(RunningSimulator { address, provider, tasks })
    }
}

impl RunningSimulator {
    /// Returns the base URL for clients, `http://<address>`.
    pub fn url(&self) -> &str {
        &self.provider.base_url
    }

    /// Returns the simulated merchant accounts and their API keys.
    pub fn accounts(&self) -> &[Account] {
        &self.provider.accounts
    }

    /// Replaces the account's webhook endpoints with a single endpoint that receives `events` at `url`
    /// (`http://` or `https://`). The event `*` stands for all.
    ///
    /// Returns the signing secret, or `None` if the account does not exist. This is not an API request, so
    /// injected faults do not affect it.
    pub fn set_webhook_endpoint(
        &self,
        account: &Account,
        url: impl Into<String>,
        events: &[&str],
    ) -> Option<String> {
        let index = self.provider.accounts.iter().position(|candidate| candidate.id == account.id)?;
        let context = self.provider.internal_context(self.provider.clock.now_ms());
        let mut state = self.provider.lock_state();
        Some(
            self.provider.transact(&mut state, index, &context, |txn| {
                api::replace_all_endpoints(txn, url.into(), events)
            }),
        )
    }

    /// Returns a report of what all accounts have stored. Time and memory use grow with the size of the
    /// ledger.
    pub fn audit(&self) -> LedgerAudit {
        self.provider.audit()
    }

    /// Returns how often each fault injection rule has fired, in the order in which the rules were given.
    pub fn fault_counts(&self) -> Vec<u64> {
        self.provider.lock_state().faults.fire_counts()
    }

    /// Returns the simulator's time in milliseconds since the Unix epoch.
    pub fn now_ms(&self) -> i64 {
        self.provider.clock.now_ms()
    }

    /// Advances a virtual clock, fires due timers and returns the new time in milliseconds. Returns `None` if
    /// the simulator uses the system clock.
    pub fn advance_clock(&self, by: Duration) -> Option<i64> {
        self.provider.advance_clock(by)
    }

    /// Stops accepting connections, waits for in-flight requests and closes the ledger. Every acknowledged
    /// change is then on disk.
    pub async fn shutdown(mut self) {
        self.provider.stop.cancel();
        for task in self.tasks.drain(..) {
            if let Err(error) = task.await {
                tracing::error!(%error, "simulator task panicked");
            }
        }
        self.provider.request_tasks.close();
        self.provider.request_tasks.wait().await;
        let provider = Arc::clone(&self.provider);
        if let Err(error) = tokio::task::spawn_blocking(move || provider.ledger.close()).await {
            tracing::error!(%error, "panic while closing the simulator ledger");
        }
    }
}

impl Drop for RunningSimulator {
    fn drop(&mut self) {
        self.provider.stop.cancel();
        for task in &self.tasks {
            task.abort();
        }
    }
}
