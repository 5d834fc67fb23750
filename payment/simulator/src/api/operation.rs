//! A request to the simulated Stripe API that has been parsed and is ready to run.

use serde_json::Value;

use crate::object::ApiError;
use crate::render_json::Renderer;
use crate::store::Transaction;

/// The payment intent that an operation concerns. It lets a test inject a fault into only the operations on
/// one intent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TargetIntent {
    /// An intent that the operation creates and, if `also_confirms` is set, also confirms.
    New {
        also_confirms: bool,
    },
    /// The intent with this id.
    Intent(String),
    /// The intent of this charge.
    Charge(String),
    /// The intent of this refund.
    Refund(String),
    /// The intent of this dispute.
    Dispute(String),
    None,
}

type ExecuteFn = Box<dyn FnOnce(&mut Transaction<'_>) -> Result<Value, ApiError> + Send>;

pub(crate) struct Operation {
    pub(crate) target: TargetIntent,
    /// Runs the operation. Its changes are kept even if it returns an error: a decline, for example, records
    /// a failed charge.
    pub(crate) execute: ExecuteFn,
}

impl Operation {
    pub(super) fn new(
        target: TargetIntent,
        execute: impl FnOnce(&mut Transaction<'_>) -> Result<Value, ApiError> + Send + 'static,
    ) -> Operation {
        Operation { target, execute: Box::new(execute) }
    }
}

impl Transaction<'_> {
    /// Returns a renderer that turns the objects of this transaction's Stripe account into JSON.
    pub(crate) fn renderer(&self) -> Renderer<'_> {
        Renderer { store: self.store, base_url: &self.context.base_url }
    }
}
