//! Rate-limit and load checks that an attempt passes before its body is read.

use std::net::IpAddr;

use axum::response::{IntoResponse, Response};
use engine::{BuyerId, ProductId, ShardId};

use crate::context::Context;
use crate::limits::Taken;
use crate::port::Sale;
use crate::ports::Ports;
use crate::problem::Problem;

/// An attempt that has passed the admission checks.
pub(crate) struct Turn<'c> {
    /// The product's shard.
    pub(crate) shard: ShardId,
    /// How many times over the usual attempt rate the buyer or client address has recently been.
    pub(crate) too_many: u32,
    taken: Option<Taken<'c>>,
}

impl<'c> Turn<'c> {
    /// Runs the admission checks for an attempt on `product`.
    ///
    /// An unauthenticated request does not count against the buyer's rate limit, or any client could exhaust
    /// it. The authentication error itself is returned later, after the body is validated. The shard's load
    /// is checked, but no permit is taken until the command is ready to send, so slow senders cannot block
    /// other buyers.
    pub(crate) fn begin<P: Ports>(
        context: &'c Context<P>,
        product: &ProductId,
        buyer: &Result<BuyerId, Problem>,
        client: Option<IpAddr>,
    ) -> Result<Turn<'c>, Problem> {
        let too_many = context.limiter.suspect(buyer.as_ref().ok(), client);
        let taken = buyer.as_ref().map_or(Ok(None), |buyer| context.limiter.attempt(buyer))?;
        let shard = context.shard_of(product);
        let waits = || context.ports.sale().queue_delay(shard);
        context.limiter.expect_room(shard, waits)?;
        Ok(Turn { shard, too_many, taken })
    }

    /// Converts the result to a response and adds the buyer's `RateLimit` headers.
    pub(crate) fn end(self, answer: Result<Response, Problem>) -> Response {
        let mut response = answer.into_response();
        if let Some(taken) = self.taken {
            taken.tell(response.headers_mut());
        }
        response
    }
}
