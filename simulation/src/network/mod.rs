//! The network between nodes: TCP-like connections over links with injected delay, loss, partitions and
//! resets.

mod connection;
mod dial;
mod link;
mod pipe;
mod traffic;

pub(crate) use dial::{Dialer, address};
pub(crate) use link::{RESENT_AFTER, Weather};
pub(crate) use traffic::{Delivered, Network};
