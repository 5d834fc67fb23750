//! The payment client's transport over the simulated provider link.

use std::future::pending;
use std::sync::Arc;

use bytes::Bytes;
use http::Request;
use payment::client::{RetryReason, Transport, TransportFuture};
use tokio::sync::oneshot;

use super::link::ProviderLink;
use crate::machine::ProcessLiveness;

/// A transport to the provider for a node or a client.
#[derive(Debug)]
pub(crate) struct ProviderTransport {
    link: ProviderLink,
    liveness: Option<Arc<ProcessLiveness>>,
}

impl ProviderTransport {
    /// Creates a transport that stops sending when the process crashes.
    pub(super) fn for_process(link: ProviderLink, liveness: Arc<ProcessLiveness>) -> ProviderTransport {
        ProviderTransport { link, liveness: Some(liveness) }
    }

    /// Creates a transport that is not tied to a process.
    pub(super) fn for_client(link: ProviderLink) -> ProviderTransport {
        ProviderTransport { link, liveness: None }
    }
}

impl Transport for ProviderTransport {
    fn round_trip(&self, request: Request<Bytes>, _response_max: usize) -> TransportFuture<'_> {
        Box::pin(async move {
            if self.liveness.as_ref().is_some_and(|liveness| !liveness.try_count_send()) {
                // A crashed process sends nothing.
                return pending().await;
            }
            let (reply, response) = oneshot::channel();
            self.link.send_request(request, reply);
            response.await.unwrap_or(Err(RetryReason::Reset))
        })
    }
}
