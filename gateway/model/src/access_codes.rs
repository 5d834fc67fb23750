//! The JSON form of access codes and their sets.

use std::sync::Arc;

use engine::access_code::{CodeProblem, CodeSetView, CodeView};
use engine::view::ProductView;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{ProductStockJson, SalePageProductJson, Word, schemas, time_text};

/// Access codes with the same terms. The codes themselves are not stored.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = CodeSet)]
pub struct CodeSetJson {
    pub name: String,
    pub skips_queue: bool,
    pub unlocks: Vec<String>,
    /// Whether the codes allow to reserve before the sale opens.
    #[serde(default)]
    #[schema(required)]
    pub trial: bool,
    /// The holds and orders that each code allows. Null for no limit.
    #[schema(required, format = Int64)]
    pub max_uses: Option<u32>,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub valid_from: Option<String>,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub valid_until: Option<String>,
    /// Whether an order returns its use once it is refunded in full and all its units are back on sale.
    #[serde(default)]
    #[schema(required)]
    pub reusable_after_refund: bool,
    pub counts: CodeCountsJson,
}

/// The size and use of a set of codes.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = CodeCounts)]
pub struct CodeCountsJson {
    /// Includes the revoked codes.
    pub codes: u32,
    pub revoked: u32,
    /// The holds and orders that were made with the codes.
    pub uses: u64,
}

/// All sets of codes of a group.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = CodeSets)]
pub struct CodeSetListJson {
    pub data: Vec<CodeSetJson>,
}

impl From<&CodeSetView> for CodeSetJson {
    fn from(set @ CodeSetView { terms, .. }: &CodeSetView) -> CodeSetJson {
        CodeSetJson {
            name: set.name.to_string(),
            skips_queue: terms.skips_queue,
            trial: terms.extension.is_trial,
            unlocks: terms.unlocks.iter().map(|id| id.to_string()).collect(),
            max_uses: terms.max_uses,
            valid_from: terms.valid_from.map(time_text),
            valid_until: terms.valid_until.map(time_text),
            reusable_after_refund: *terms.is_reusable_after_refund,
            counts: CodeCountsJson { codes: set.code_count, revoked: set.revoked_count, uses: set.use_count },
        }
    }
}

/// The result of adding or revoking codes.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = CodeChange)]
pub struct CodeChangeJson {
    /// The number of codes that were added or revoked. The others already were.
    pub changed: u32,
}

/// What an access code allows.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = CodeCheck)]
pub struct CodeJson {
    /// Why the code cannot be used now, or null if it can.
    #[schema(schema_with = schemas::enum_or_null::<CodeProblem>, required)]
    pub problem: Option<Word<CodeProblem>>,
    /// The name of the code's set. Null without an API token.
    #[schema(required)]
    pub set: Option<String>,
    pub skips_queue: bool,
    /// Whether the code allows to reserve before the sale opens.
    #[serde(default)]
    #[schema(required)]
    pub trial: bool,
    /// Null for no limit.
    #[schema(required, format = Int64)]
    pub uses_left: Option<u32>,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub valid_from: Option<String>,
    #[schema(schema_with = schemas::time_or_null, required)]
    pub valid_until: Option<String>,
    /// The hidden products that the code unlocks. Empty if it is revoked.
    pub products: Vec<SalePageProductJson>,
    /// Their stock, which can be about a second out of date.
    pub stock: Vec<ProductStockJson>,
}

impl CodeJson {
    pub fn new(
        code: &CodeView,
        products: &[Arc<ProductView>],
        shows_set: bool,
        to_json: impl Fn(&ProductView) -> SalePageProductJson,
    ) -> CodeJson {
        let terms = &code.set.terms;
        CodeJson {
            problem: code.problem.map(Word::from),
            set: shows_set.then(|| code.set.name.to_string()),
            skips_queue: terms.skips_queue,
            trial: terms.extension.is_trial,
            uses_left: terms.max_uses.map(|max| max.saturating_sub(code.use_count)),
            valid_from: terms.valid_from.map(time_text),
            valid_until: terms.valid_until.map(time_text),
            products: products.iter().map(|product| to_json(product)).collect(),
            stock: products.iter().map(|product| ProductStockJson::new(product)).collect(),
        }
    }
}
