//! Carries HTTP requests to the simulated payment provider over a simulated network link.

use std::future::pending;
use std::sync::Arc;

use bytes::Bytes;
use http::Request;
use payment::client::{RetryReason, Transport, TransportFuture};
use tokio::sync::oneshot;

use super::link::ProviderLink;
use crate::machine::ProcessLiveness;

/// The transport through which a simulated node or client calls the payment provider.
#[derive(Debug)]
pub(crate) struct ProviderTransport {
    link: ProviderLink,
    liveness: Option<Arc<ProcessLiveness>>,
}

impl ProviderTransport {
    /// Creates a transport for a node. It stops sending when the node's simulated process crashes.
    pub(super) fn for_process(link: ProviderLink, liveness: Arc<ProcessLiveness>) -> ProviderTransport {
        ProviderTransport { link, liveness: Some(liveness) }
    }

    /// Creates a transport for a simulated client, which never crashes.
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
