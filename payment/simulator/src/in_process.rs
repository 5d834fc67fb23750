//! Runs the Stripe simulator inside the calling process, without a network listener or files.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};

use crate::audit_report::LedgerAudit;
use crate::error::Error;
use crate::http_message::{IncomingRequest, Reply};
use crate::ledger::Ledger;
use crate::options::Options;
use crate::server::handle;
use crate::shared_state::{InitialState, SimulatedProvider};

/// A Stripe simulator that deterministic tests call directly instead of over a network.
///
/// With a virtual clock and tokio's time paused, it does not depend on the system time. It does not deliver
/// webhooks.
pub struct InProcessSimulator {
    provider: Arc<SimulatedProvider>,
}

impl InProcessSimulator {
    /// Creates an empty simulator. The listen address only appears in generated URLs; the data directory and
    /// webhook options are ignored.
    ///
    /// # Errors
    /// Fails if the options are invalid.
    pub fn new(options: Options) -> Result<InProcessSimulator, Error> {
        options.validate()?;
        let base_url = format!("http://{}", options.listen);
        let initial_state = InitialState::empty(&options.accounts, Ledger::discarding());
        Ok(InProcessSimulator {
            provider: Arc::new(SimulatedProvider::new(options, base_url, initial_state)),
        })
    }

    /// Handles a request. Returns `None` if an injected fault resets the connection.
    ///
    /// To model a request that completes after its client has timed out, keep polling the future.
    pub async fn handle(&self, request: Request<Bytes>) -> Option<Response<Bytes>> {
        match handle(Arc::clone(&self.provider), IncomingRequest::from(request)).await {
            Reply::Respond(response) => Some(response.into_http()),
            Reply::ResetConnection => None,
        }
    }

    /// Returns a report of the payments in all accounts. Time and memory grow with the number of payments.
    pub fn audit(&self) -> LedgerAudit {
        self.provider.audit()
    }

    /// Returns a counter that grows with every new API object, event and webhook delivery. Comparing it is a
    /// cheap way to detect changes without calling [`Self::audit`].
    pub fn created_object_count(&self) -> u64 {
        self.provider.lock_state().id_counters.last_serial
    }

    /// Advances a virtual clock, fires due timers and returns the new time in milliseconds. Returns `None` if
    /// the simulator uses the system clock.
    pub fn advance_clock(&self, by: Duration) -> Option<i64> {
        self.provider.advance_clock(by)
    }
}
