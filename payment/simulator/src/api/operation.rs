//! The interface of a parsed API request.

use serde_json::Value;

use crate::object::error::ApiError;
use crate::render::Renderer;
use crate::store::Transaction;

/// The intent that an operation concerns. Fault rules match on its order number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TargetIntent {
    /// An intent that the operation creates and, if `confirms` is set, also confirms.
    New { confirms: bool },
    /// The intent with this id.
    Intent(String),
    /// The intent of this charge.
    Charge(String),
    /// The intent of this refund.
    Refund(String),
    /// No specific intent.
    None,
}

/// A parsed and validated API request.
pub(crate) trait Operation: Send {
    /// Executes the operation. Changes are kept even if it returns an error: a decline, for example, records
    /// a failed charge.
    fn execute(self: Box<Self>, txn: &mut Transaction<'_>) -> Result<Value, ApiError>;

    /// Returns the intent that the operation concerns.
    fn target_intent(&self) -> TargetIntent {
        TargetIntent::None
    }
}

impl Transaction<'_> {
    /// Returns a renderer over the current state of the account.
    pub(crate) fn renderer(&self) -> Renderer<'_> {
        Renderer { store: self.store, base_url: &self.context.base_url }
    }
}
