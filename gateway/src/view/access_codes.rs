//! The JSON form of access codes and their sets.

use std::sync::Arc;

use engine::access_code::{CodeProblem, CodeSetView, CodeView};
use engine::view::ProductView;
use serde::Serialize;
use utoipa::ToSchema;

use super::sale_page::{ProductStockJson, SalePageProductJson};
use crate::api_enum::ApiEnum;
use crate::json::Timestamp;
use crate::schemas;

/// Access codes with the same terms. The codes themselves are not stored.
#[derive(Serialize, ToSchema)]
#[schema(as = CodeSet)]
pub(crate) struct CodeSetJson<'a> {
    name: &'a str,
    skips_queue: bool,
    unlocks: Vec<&'a str>,
    /// The holds and orders that each code allows. Null for no limit.
    #[schema(required, format = Int64)]
    max_uses: Option<u32>,
    #[schema(schema_with = schemas::time_or_null, required)]
    valid_from: Option<Timestamp>,
    #[schema(schema_with = schemas::time_or_null, required)]
    valid_until: Option<Timestamp>,
    counts: CodeCountsJson,
}

/// The size and use of a set of codes.
#[derive(Serialize, ToSchema)]
#[schema(as = CodeCounts)]
struct CodeCountsJson {
    /// Includes the revoked codes.
    codes: u32,
    revoked: u32,
    /// The holds and orders that were made with the codes.
    uses: u64,
}

/// All sets of codes of a group.
#[derive(Serialize, ToSchema)]
#[schema(as = CodeSets)]
pub(crate) struct CodeSetListJson<'a> {
    pub(crate) data: Vec<CodeSetJson<'a>>,
}

impl<'a> From<&'a CodeSetView> for CodeSetJson<'a> {
    fn from(set @ CodeSetView { terms, .. }: &'a CodeSetView) -> CodeSetJson<'a> {
        CodeSetJson {
            name: &set.name,
            skips_queue: terms.skips_queue,
            unlocks: terms.unlocks.iter().map(|id| &**id).collect(),
            max_uses: terms.max_uses,
            valid_from: terms.valid_from.map(Timestamp),
            valid_until: terms.valid_until.map(Timestamp),
            counts: CodeCountsJson { codes: set.code_count, revoked: set.revoked_count, uses: set.use_count },
        }
    }
}

/// The result of adding or revoking codes.
#[derive(Serialize, ToSchema)]
#[schema(as = CodeChange)]
pub(crate) struct CodeChangeJson {
    /// The number of codes that were added or revoked. The others already were.
    pub(crate) changed: u32,
}

/// What an access code allows.
#[derive(Serialize, ToSchema)]
#[schema(as = CodeCheck)]
pub(crate) struct CodeJson<'a> {
    /// Why the code cannot be used now, or null if it can.
    #[schema(schema_with = schemas::enum_or_null::<CodeProblem>, required)]
    problem: Option<&'static str>,
    /// The name of the code's set. Null without an API token.
    #[schema(required)]
    set: Option<&'a str>,
    skips_queue: bool,
    /// Null for no limit.
    #[schema(required, format = Int64)]
    uses_left: Option<u32>,
    #[schema(schema_with = schemas::time_or_null, required)]
    valid_from: Option<Timestamp>,
    #[schema(schema_with = schemas::time_or_null, required)]
    valid_until: Option<Timestamp>,
    /// The hidden products that the code unlocks. Empty if it is revoked.
    products: Vec<SalePageProductJson<'a>>,
    /// Their stock, which can be about a second out of date.
    stock: Vec<ProductStockJson<'a>>,
}

impl<'a> CodeJson<'a> {
    pub(crate) fn new(code: &'a CodeView, products: &'a [Arc<ProductView>], shows_set: bool) -> CodeJson<'a> {
        let terms = &code.set.terms;
        CodeJson {
            problem: code.problem.map(ApiEnum::api_name),
            set: shows_set.then_some(&code.set.name),
            skips_queue: terms.skips_queue,
            uses_left: terms.max_uses.map(|max| max.saturating_sub(code.use_count)),
            valid_from: terms.valid_from.map(Timestamp),
            valid_until: terms.valid_until.map(Timestamp),
            products: products.iter().map(|product| SalePageProductJson::new(product)).collect(),
            stock: products.iter().map(|product| ProductStockJson::new(product)).collect(),
        }
    }
}
