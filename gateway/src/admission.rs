//! Rate-limit and load checks that an attempt passes before its body is read.

use std::net::IpAddr;

use axum::response::{IntoResponse, Response};
use engine::{BuyerId, ProductId, ShardId};

use crate::backend::Ports;
use crate::context::Context;
use crate::limits::RemainingQuota;
use crate::port::Sale;
use crate::problem::Problem;

/// An attempt that has passed the admission checks.
pub(crate) struct AdmissionGuard<'c> {
    /// The product's shard.
    pub(crate) shard: ShardId,
    /// How many times over the usual attempt rate the buyer or client address has recently been.
    pub(crate) suspicion: u32,
    quota: Option<RemainingQuota<'c>>,
}

impl<'c> AdmissionGuard<'c> {
    /// Runs the admission checks for an attempt on `product`.
    ///
    /// An unauthenticated request does not count against the buyer's rate limit, or any client could exhaust
    /// it. The authentication error itself is returned later, after the body is validated. The shard's load
    /// is checked, but no permit is taken until the command is ready to send, so slow senders cannot block
    /// other buyers.
    pub(crate) fn admit<P: Ports>(
        context: &'c Context<P>,
        product: &ProductId,
        buyer: &Result<BuyerId, Problem>,
        client: Option<IpAddr>,
    ) -> Result<AdmissionGuard<'c>, Problem> {
        let suspicion = context.limiter.record_attempt(buyer.as_ref().ok(), client);
        let quota = buyer.as_ref().map_or(Ok(None), |buyer| context.limiter.admit_attempt(buyer))?;
        let shard = context.shard_of(product);
        let queue_delay = || context.ports.sale().queue_delay(shard);
        context.limiter.check_shard_capacity(shard, queue_delay)?;
        Ok(AdmissionGuard { shard, suspicion, quota })
    }

    /// Converts the result to a response and adds the buyer's `RateLimit` headers.
    pub(crate) fn finish(self, result: Result<Response, Problem>) -> Response {
        let mut response = result.into_response();
        if let Some(quota) = self.quota {
            quota.append_headers(response.headers_mut());
        }
        response
    }
}
