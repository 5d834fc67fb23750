//! Transport for provider requests: HTTP in production, replaceable in simulations.

use std::fmt;
use std::pin::Pin;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use tracing::debug;

use super::connect::Pool;
use super::outcome::RetryReason;

/// Future returned by [`Transport::round_trip`].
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

impl Transport for Pool {
    fn round_trip(&self, request: Request<Bytes>, response_bytes_max: usize) -> TransportFuture<'_> {
        Box::pin(async move {
            let response = self.request(request.map(Full::new)).await.map_err(|error| {
                debug!(?error, "request to the payment provider failed");
                if error.is_connect() { RetryReason::Unreachable } else { RetryReason::Reset }
            })?;
            let (head, body) = response.into_parts();
            let body = Limited::new(body, response_bytes_max).collect().await.map_err(|error| {
                if error.is::<LengthLimitError>() { RetryReason::InvalidResponse } else { RetryReason::Reset }
            })?;
            Ok(Response::from_parts(head, body.to_bytes()))
        })
    }
}
