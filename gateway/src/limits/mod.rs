//! Rate limits, connection limits and load shedding.
//!
//! A request passes the checks in this order, cheapest first, each before more of the request is read:
//!
//! 1. Open connections per client ([`per_client`]).
//! 2. Request rate per client ([`buckets`]; [`proxies`] resolves the client address).
//! 3. Global request rate.
//! 4. Attempt rate per buyer.
//! 5. Queue delay at the target shard ([`load_shedder`]).

mod address;
mod announce;
mod backoff;
mod buckets;
mod client;
#[cfg(test)]
mod cost;
mod due;
mod forwarded;
mod guests;
mod limiter;
mod rate;
mod settings;
mod suspicion;
mod table;
mod valve;

pub(crate) use announce::Policy;
pub(crate) use backoff::Backoff;
pub(crate) use buckets::Taken;
pub use client::Proxies;
pub use forwarded::ForwardedBy;
pub(crate) use guests::Guest;
pub(crate) use limiter::{Admitted, Client, Limiter};
pub use rate::{NotARate, Rate};
pub use settings::Limits;
pub(crate) use table::{Keys, Table};
