//! Simulates the network between nodes: TCP-like connections over links with injected delay, loss, partitions
//! and resets.

mod connection;
mod dial;
mod link;
mod pipe;
mod sim_network;

pub(crate) use dial::{Dialer, peer_address};
pub(crate) use link::{LinkConditions, RETRANSMIT_DELAY_MS};
pub(crate) use sim_network::{DataDelivery, SimNetwork};
