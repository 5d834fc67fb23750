//! The result of planning an import: the API requests for each valid row.

use api_model::request::StockAdjustmentBody;
use serde::Serialize;
use serde_json::Value;

use crate::plan::product::FieldChange;
use crate::report::ImportReport;
use crate::values::product_id::group_of;

/// The API requests that import a file's valid rows.
#[derive(Debug, Serialize)]
pub struct ImportPlan {
    /// Invalid rows and warnings.
    #[serde(flatten)]
    pub report: ImportReport,
    /// One entry per valid row. The entries are independent and may be executed in any order.
    pub products: Vec<PlannedProduct>,
}

/// The planned action for one row.
#[derive(Debug, Serialize)]
pub struct PlannedProduct {
    /// The row in the file.
    pub row: usize,
    pub id: String,
    pub sku: Option<String>,
    /// The requests to send.
    #[serde(flatten)]
    pub action: ImportAction,
}

/// The requests for one product.
#[derive(Debug, Serialize)]
#[serde(tag = "action", rename_all = "snake_case")]
pub enum ImportAction {
    /// The product is new.
    Create {
        /// The body of a `PUT` with `If-None-Match: *`.
        product: Value,
    },
    /// The product differs from the row.
    Update {
        /// Old and new values, for display.
        changes: Vec<FieldChange>,
        /// The product's revision when the import was planned. It is sent as `If-Match`.
        revision: u64,
        /// The body of a `PATCH`.
        patch: Option<Value>,
        /// The body of a stock adjustment, sent after the patch.
        #[serde(serialize_with = "serialize_sorted")]
        adjustment: Option<StockAdjustmentBody>,
    },
    /// The product already matches the row.
    Unchanged,
}

impl PlannedProduct {
    pub fn group(&self) -> &str {
        group_of(&self.id)
    }

    /// Returns whether the row changes what a draw fixes from its closing until it is done.
    pub fn changes_draw_terms(&self) -> bool {
        const FIELDS: [&str; 5] = ["total", "shortfall", "price", "max_per_buyer", "max_per_buyer_in_group"];
        let ImportAction::Update { changes, .. } = &self.action else { return false };
        changes.iter().any(|change| FIELDS.contains(&&*change.field))
    }
}

/// Released output has the fields of a body in alphabetical order.
fn serialize_sorted<S: serde::Serializer>(body: &impl Serialize, serializer: S) -> Result<S::Ok, S::Error> {
    serde_json::json!(body).serialize(serializer)
}
