//! The JSON form of the plan for an import.

use api_model::ImportColumn;
use api_model::request::{Body, ProductBody, StockAdjustmentBody};
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;
use utoipa::openapi::schema::{OneOfBuilder, Schema};
use utoipa::openapi::{Object, ObjectBuilder, Ref, Type};

use super::product_body::ProductPatch;

/// The changes that importing a file would make.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct ImportPreview {
    /// The detected set of columns: `plain`, `shopify`, `woocommerce`, `vendure` or `magento`.
    pub layout: String,
    /// The text encoding. Null for a workbook.
    pub encoding: Option<String>,
    /// The first 500 columns.
    pub columns: Vec<ImportColumn>,
    /// The columns that have values but are not imported.
    pub ignored_columns: Vec<String>,
    /// The warnings about rows that can be imported.
    pub warnings: Vec<ImportWarning>,
    /// The rows that cannot be imported, in order. With `only_stock`, such a row can also be in `products`, with an
    /// adjustment that is safe however the row is corrected.
    pub invalid: Vec<InvalidImportRow>,
    /// One item for each valid row. The API requests of different rows can be sent in any order.
    pub products: Vec<ImportRow>,
    /// With `only_stock`, the number of skipped rows, whose products are unknown, archived or outside `group`.
    pub unknown_rows: Option<usize>,
    /// With `only_stock`, the IDs of the products that the file does not list.
    pub missing_products: Option<Vec<String>>,
}

/// A warning and the rows that it applies to.
#[derive(Debug, Serialize, ToSchema)]
pub struct ImportWarning {
    pub message: String,
    /// A stable name for the problem, if an option or a change to a product solves it.
    pub code: Option<&'static str>,
    pub rows: Vec<usize>,
}

/// A row that cannot be imported.
#[derive(Debug, Serialize, ToSchema)]
pub struct InvalidImportRow {
    /// The row as a spreadsheet numbers it, or the line of a JSON Lines file.
    pub row: usize,
    /// The column's header, or the field's name if the file has no such column.
    pub column: Option<String>,
    /// What is wrong with the row, and how to fix it.
    pub message: String,
    /// A stable name for the problem, if an option or a change to a product solves it.
    pub code: Option<&'static str>,
}

/// The API requests that would import a valid row.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct ImportRow {
    /// The row as a spreadsheet numbers it, or the line of a JSON Lines file.
    pub row: usize,
    /// The ID of the product.
    pub id: String,
    pub sku: Option<String>,
    #[schema(schema_with = action_schema)]
    pub action: &'static str,
    #[schema(schema_with = product_schema)]
    pub product: Option<Value>,
    /// For `update`, the revision to send in `If-Match` with `patch`.
    pub revision: Option<u64>,
    #[schema(schema_with = patch_schema)]
    pub patch: Option<Value>,
    #[schema(schema_with = adjustment_schema)]
    pub adjustment: Option<Value>,
    /// For `update`, a description of each changed field, with its old and new value.
    pub changes: Vec<String>,
}

fn action_schema() -> Object {
    ObjectBuilder::new()
        .schema_type(Type::String)
        .enum_values(Some(["create", "update", "unchanged"]))
        .build()
}

fn product_schema() -> Schema {
    body_or_null(ProductBody::declaration().name, "For `create`, the body to `PUT` with `If-None-Match: *`.")
}

fn patch_schema() -> Schema {
    body_or_null(
        ProductPatch::SCHEMA_NAME,
        "For `update`, the body of a `PATCH`. Null if only the stock changes.",
    )
}

fn adjustment_schema() -> Schema {
    body_or_null(
        StockAdjustmentBody::declaration().name,
        "For `update`, the body of a stock adjustment to send after `patch`.",
    )
}

fn body_or_null(name: &str, description: &str) -> Schema {
    let choices = OneOfBuilder::new().item(Ref::from_schema_name(name));
    Schema::OneOf(choices.item(Object::with_type(Type::Null)).description(Some(description)).build())
}
