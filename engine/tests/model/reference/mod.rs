//! The reference model: the documented behaviour, implemented with plain maps and lists.
//!
//! It follows `docs/api.md` and the documentation of the engine's public types, and shares only those types
//! with the engine. It caches nothing: stock, allowances and refunded amounts are recounted on every use,
//! deadlines are found by a full scan, and a refusal is chosen from all that apply. It is slow so that it can
//! be obviously correct.

mod attempts;
mod findings;
mod holds;
mod memory;
mod objections;
mod orders;
mod payments;
mod products;
mod refunds;
mod reports;
mod sends;
mod shop;
mod spans;
mod things;
mod time;
mod tries;
mod views;

pub(crate) use findings::Leads;
pub(crate) use sends::Sent;
pub(crate) use shop::Shop;
pub(crate) use things::{Paid, Reservation};
pub(crate) use tries::{Stage, Try};
