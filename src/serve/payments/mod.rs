//! Connects the gateway to the payment provider.

mod port;

use std::sync::Arc;

use cashier::Cashier;
use raft::node::Node;

pub(super) use port::NodePayments;

/// Builds the gateway's payments backend. Without a payment worker, provider payments are disabled.
pub(super) fn port(node: &Arc<Node>, cashier: Option<&Cashier>) -> NodePayments {
    NodePayments { node: Arc::clone(node), till: cashier.map(|cashier| cashier.till().clone()) }
}
