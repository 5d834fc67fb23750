//! Connects the gateway to the payment provider.

mod backend;

use std::sync::Arc;

pub(super) use backend::NodePayments;
use node::Node;
use node::payments::PaymentWorker;

/// Builds the gateway's payments backend. Without a payment worker, provider payments are disabled.
pub(super) fn backend(node: &Arc<Node>, payment_worker: Option<&PaymentWorker>) -> NodePayments {
    NodePayments {
        node: Arc::clone(node),
        provider_handle: payment_worker.map(|payment_worker| payment_worker.provider_handle().clone()),
    }
}
