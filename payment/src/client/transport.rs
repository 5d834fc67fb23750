//! Sends requests to the payment provider. Production uses HTTP, and simulations substitute their own
//! transport.

use std::error::Error;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use tracing::{debug, warn};

use super::outcome::RetryReason;
use crate::config::Config;

/// Limits on idle connections. The timeout is shorter than the minute or so after which Stripe closes an idle
/// connection.
const IDLE_CONNECTIONS_MAX: usize = 64;
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);

pub type TransportFuture<'a> =
    Pin<Box<dyn Future<Output = Result<Response<Bytes>, RetryReason>> + Send + 'a>>;

/// Delivers requests to the provider.
pub trait Transport: fmt::Debug + Send + Sync {
    /// Sends `request` once and waits for the complete response.
    ///
    /// There is no timeout; the caller applies its own. The provider may execute the request even if the
    /// future is dropped.
    ///
    /// # Errors
    /// - [`RetryReason::Unreachable`] if nothing was sent.
    /// - [`RetryReason::Reset`] if the connection broke. The request may have been executed.
    /// - [`RetryReason::InvalidResponse`] if the response exceeds `response_bytes_max`. The request may have
    ///   been executed.
    fn round_trip(&self, request: Request<Bytes>, response_bytes_max: usize) -> TransportFuture<'_>;
}

/// Transport over pooled HTTP connections.
#[derive(Debug)]
pub struct HttpTransport {
    client: reqwest::Client,
    /// Whether the last request failed to connect. Used to log an outage only once.
    is_unreachable: AtomicBool,
}

impl HttpTransport {
    /// Builds a transport from `builder`, which supplies the trusted certificates and the proxy.
    ///
    /// The transport does not follow redirects, because a redirect could send the secret key elsewhere. It
    /// never retries, because only the payment saga knows which requests are safe to repeat.
    ///
    /// # Errors
    /// Fails if the TLS settings of `builder` are invalid.
    pub fn build(builder: reqwest::ClientBuilder, config: &Config) -> reqwest::Result<Arc<dyn Transport>> {
        let client = builder
            .redirect(reqwest::redirect::Policy::none())
            .retry(reqwest::retry::never())
            .https_only(config.base_url.is_encrypted())
            .connect_timeout(config.timeouts.connect)
            .pool_idle_timeout(IDLE_TIMEOUT)
            .pool_max_idle_per_host(IDLE_CONNECTIONS_MAX)
            .build()?;
        Ok(Arc::new(HttpTransport { client, is_unreachable: AtomicBool::new(false) }))
    }
}

impl Transport for HttpTransport {
    fn round_trip(&self, request: Request<Bytes>, response_bytes_max: usize) -> TransportFuture<'_> {
        Box::pin(async move {
            let request = request.try_into().map_err(|_| RetryReason::Unreachable)?;
            let response = self.client.execute(request).await;
            // A connect error means that nothing was sent, even if the proxy tunnel or the TLS handshake
            // failed. After any other error, the provider may have received the request.
            let is_unreachable = response.as_ref().is_err_and(reqwest::Error::is_connect);
            let was_unreachable = self.is_unreachable.swap(is_unreachable, Ordering::Relaxed);
            let response = response.map_err(|error| {
                debug!(?error, "request to the payment provider failed");
                if is_unreachable && !was_unreachable {
                    let error = root_cause(&error);
                    warn!(%error, "cannot connect to the payment provider; check the network and any `outbound.proxy`");
                }
                if is_unreachable { RetryReason::Unreachable } else { RetryReason::Reset }
            })?;
            let (head, body) = Response::from(response).into_parts();
            let body = Limited::new(body, response_bytes_max).collect().await.map_err(|error| {
                if error.is::<LengthLimitError>() { RetryReason::InvalidResponse } else { RetryReason::Reset }
            })?;
            Ok(Response::from_parts(head, body.to_bytes()))
        })
    }
}

/// Returns the innermost source of `error`, such as "connection refused".
pub fn root_cause<'e>(error: &'e (dyn Error + 'static)) -> &'e (dyn Error + 'static) {
    error.source().map_or(error, root_cause)
}
