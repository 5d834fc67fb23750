//! The HTTP server: connection handling, the request pipeline and fault injection.

mod accept;
mod answer;
mod asked;
mod call;
mod connection;
mod cut;
mod execute;
mod understand;

pub(crate) use accept::serve;
pub(crate) use answer::{Answer, Reaction};
pub(crate) use asked::Asked;
pub(crate) use call::react;
