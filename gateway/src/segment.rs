//! Extractor for the id in a request path.

use std::str::FromStr;

use axum::extract::{FromRequestParts, RawPathParams};
use axum::http::request::Parts;
use engine::{GroupId, OrderId, ProductId, RefundId, ReservationId};

use crate::problem::Problem;

/// A type that can be parsed from a path parameter.
pub(crate) trait Named: FromStr {
    /// Name of the parameter in error messages.
    const NAME: &'static str;
    /// Description of a valid value, for error messages.
    const TAKES: &'static str;
}

/// The id of a node.
#[derive(Clone, Copy)]
pub(crate) struct NodeNumber(pub(crate) u64);

impl FromStr for NodeNumber {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<NodeNumber, std::num::ParseIntError> {
        text.parse::<std::num::NonZeroU32>().map(|number| NodeNumber(u64::from(number.get())))
    }
}

impl Named for NodeNumber {
    const NAME: &'static str = "node id";
    const TAKES: &'static str = "an integer from 1 to 4294967295";
}

/// The number of a shard.
#[derive(Clone, Copy)]
pub(crate) struct ShardNumber(pub(crate) u16);

impl FromStr for ShardNumber {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<ShardNumber, std::num::ParseIntError> {
        text.parse().map(ShardNumber)
    }
}

impl Named for ShardNumber {
    const NAME: &'static str = "shard number";
    const TAKES: &'static str = "an integer from 0 to 65535";
}

const UUID: &str = "a UUID, like 0193a0c0-7001-7a3b-8000-3f0c5a1d2e4f";

impl Named for ProductId {
    const NAME: &'static str = "product id";
    const TAKES: &'static str = ProductId::TAKES;
}

impl Named for GroupId {
    const NAME: &'static str = "group";
    const TAKES: &'static str = GroupId::TAKES;
}

impl Named for ReservationId {
    const NAME: &'static str = "reservation id";
    const TAKES: &'static str = UUID;
}

impl Named for OrderId {
    const NAME: &'static str = "order id";
    const TAKES: &'static str = UUID;
}

impl Named for RefundId {
    const NAME: &'static str = "refund id";
    const TAKES: &'static str = UUID;
}

/// Extracts a route's only path parameter.
pub(crate) struct Segment<T>(pub(crate) T);

impl<T: Named, S: Send + Sync> FromRequestParts<S> for Segment<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Segment<T>, Problem> {
        let malformed = || Problem::field(T::NAME, T::TAKES);
        let segments = RawPathParams::from_request_parts(parts, state).await.map_err(|_| malformed())?;
        let (_, text) = segments.iter().next().ok_or_else(malformed)?;
        text.parse().map(Segment).map_err(|_| malformed())
    }
}
