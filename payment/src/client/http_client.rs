//! Sends a single call to the payment provider and classifies the response.

use std::sync::Arc;

use bytes::Bytes;
use http::Request;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue, USER_AGENT};
use tokio::time::timeout;

use super::call::ProviderCall;
use super::outcome::{CallOutcome, RetryReason};
use super::response;
use super::transport::Transport;
use crate::config::{Accounts, BaseUrl, Config, Timeouts};

/// The Stripe API version sent with every request. Before upgrading to 2026-09-30.endive or later, change the
/// request bodies of [`ProviderCall`]: those versions reject `payment_method_types` on payment intents.
/// Versions up to 2026-08-26.dahlia accept the current bodies.
pub const API_VERSION: &str = "2025-09-30.clover";

const USER_AGENT_VALUE: &str = concat!("flashsale/", env!("CARGO_PKG_VERSION"));

#[derive(Clone, Debug)]
pub struct ProviderClient {
    transport: Arc<dyn Transport>,
    base_url: BaseUrl,
    accounts: Arc<Accounts>,
    timeouts: Timeouts,
}

impl ProviderClient {
    pub fn new(transport: Arc<dyn Transport>, config: &Config) -> ProviderClient {
        ProviderClient {
            transport,
            base_url: config.base_url.clone(),
            accounts: Arc::new(config.accounts.clone()),
            timeouts: config.timeouts,
        }
    }

    /// Sends `call` and waits for the response, up to the endpoint's timeout.
    pub async fn send(&self, call: &ProviderCall) -> CallOutcome {
        let Some(request) = self.build_request(call) else {
            return CallOutcome::retry(RetryReason::UnknownAccount);
        };
        let round_trip = self.transport.round_trip(request, call.endpoint.response_bytes_max());
        let round_trip = timeout(call.endpoint.timeout(&self.timeouts), round_trip);
        match round_trip.await.unwrap_or(Err(RetryReason::TimedOut)) {
            Ok(response) => {
                response::classify(call.endpoint, response.status(), response.headers(), response.body())
            }
            Err(reason) => CallOutcome::retry(reason),
        }
    }

    fn build_request(&self, call: &ProviderCall) -> Option<Request<Bytes>> {
        let account = self.accounts.get(&call.account)?;
        let bearer = format!("Bearer {}", account.secret_key.expose());
        let mut bearer =
            HeaderValue::from_str(&bearer).expect("secrets contain only visible ASCII characters");
        bearer.set_sensitive(true);
        let mut request = Request::builder()
            .method(call.endpoint.method())
            .uri(format!("{}{}", self.base_url.as_str(), call.path_and_query()))
            .header(ACCEPT, "application/json")
            .header(AUTHORIZATION, bearer)
            .header(USER_AGENT, USER_AGENT_VALUE)
            .header("stripe-version", API_VERSION);
        if let Some(trace) = telemetry::traces::TraceParent::current() {
            request = request.header("traceparent", trace.to_header());
        }
        if let Some(key) = call.idempotency_key() {
            request = request
                .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
                .header("idempotency-key", key);
        }
        let body = Bytes::copy_from_slice(call.body().as_bytes());
        Some(request.body(body).expect("request parts contain only visible ASCII characters"))
    }
}
