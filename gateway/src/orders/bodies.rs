//! The request bodies for refunding an order and returning units of an order.

use api_model::schemas;
use engine::command::{Refund, RefundLines, RestockOptions};
use engine::{OmittedIfDefault, OrderId, ProductId, limits};
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa::openapi::Object;

use crate::backend_api::ids;
use crate::handler::shared_fields::{
    QUANTITY_FIELD, deserialize_integer, deserialize_integer_or_null, deserialize_some,
};
use crate::http::body::json_body::{FieldSpec, JsonBody, JsonObject};
use crate::http::problem::Problem;

/// Parameters for creating a refund.
#[derive(Deserialize, ToSchema)]
#[schema(as = RefundRequest)]
#[serde(deny_unknown_fields)]
pub(crate) struct RefundBody {
    /// The default is the share of `lines`, or else all that is left.
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    amount: Option<u64>,
    /// Whether the units go back on sale. Units that were returned earlier can count as some of them.
    #[serde(default, deserialize_with = "deserialize_some")]
    #[schema(nullable = false)]
    restock: Option<bool>,
    /// The units to refund. They are no longer to be shipped.
    #[schema(value_type = Option<Vec<RefundLineInput>>, min_items = 1, max_items = 20)]
    lines: Option<Vec<JsonObject<RefundLineInput>>>,
}

/// A product of an order, and the units to refund.
#[derive(Deserialize, ToSchema)]
#[schema(as = RefundLineRequest)]
#[serde(deny_unknown_fields)]
struct RefundLineInput {
    #[schema(schema_with = schemas::product_id)]
    product_id: String,
    #[schema(minimum = 1, maximum = 1_000_000)]
    #[serde(deserialize_with = "deserialize_integer")]
    quantity: u32,
    /// Exactly how many of these units go back on sale, beside any that were returned earlier. Set it in every line or
    /// in none. It replaces `restock`.
    #[schema(maximum = 1_000_000)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    restock_quantity: Option<u32>,
}

impl JsonBody for RefundBody {
    const FIELDS: &'static [FieldSpec] = &[
        (
            "amount",
            "an integer in the smallest currency unit, at least 1 unless only units are refunded, or null for the \
             share of `lines` or the remaining amount",
        ),
        ("restock", "true or false"),
        ("lines", "a list of 1 to 20 objects with `product_id` and `quantity`, or null"),
        ("lines.product_id", ProductId::EXPECTED),
        ("lines.quantity", QUANTITY_FIELD.1),
        ("lines.restock_quantity", "an integer from 0 to the line's `quantity`, or null"),
    ];
}

impl RefundBody {
    pub(crate) fn validate(self, order: OrderId) -> Result<Refund, Problem> {
        let RefundBody { amount, restock, lines: inputs } = self;
        let lines = inputs.as_deref().map(Self::validate_lines).transpose()?;
        let exact_units = Self::validate_restock_quantities(inputs.as_deref().unwrap_or_default())?;

        let restocks_any = exact_units.iter().any(|&units| units > 0);
        if !exact_units.is_empty() && restock == Some(!restocks_any) {
            return Err(Problem::invalid_request(
                "`restock` contradicts the lines' `restock_quantity`; leave it out",
            ));
        }

        Ok(Refund {
            id: ids::new_refund_id(order.shard()),
            order,
            lines: OmittedIfDefault(lines),
            amount,
            extension: RestockOptions { exact_units, ignores_write_offs: false },
            restock: restock.unwrap_or(restocks_any),
        })
    }

    fn validate_restock_quantities(lines: &[JsonObject<RefundLineInput>]) -> Result<Vec<u32>, Problem> {
        let exact_units = Vec::from_iter(lines.iter().filter_map(|JsonObject(line)| line.restock_quantity));
        let missing = lines.iter().position(|JsonObject(line)| line.restock_quantity.is_none());
        match missing {
            Some(index) if !exact_units.is_empty() => Err(Problem::invalid_field(
                &format!("lines[{index}].restock_quantity"),
                "an integer, because another line has one; use 0 to put no units back on sale",
            )),
            _ => Ok(exact_units),
        }
    }

    fn validate_lines(lines: &[JsonObject<RefundLineInput>]) -> Result<Box<RefundLines>, Problem> {
        Self::check_field("lines", (1..=limits::CART_LINES_MAX).contains(&lines.len()))?;
        let mut units = Vec::new();
        for (index, JsonObject(line)) in lines.iter().enumerate() {
            units.push((
                Self::parse_field(&format!("lines[{index}].product_id"), &line.product_id)?,
                line.quantity,
            ));
        }
        Ok(Box::new(RefundLines { units, amount_step: 1 }))
    }
}

/// Parameters for returning units of an order.
#[derive(Deserialize, ToSchema)]
#[schema(as = ReturnRequest)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReturnBody {
    #[schema(minimum = 1, maximum = 1_000_000)]
    #[serde(deserialize_with = "deserialize_integer")]
    quantity: u32,
    #[schema(schema_with = product_id_or_null_schema)]
    product_id: Option<String>,
}

impl JsonBody for ReturnBody {
    const FIELDS: &'static [FieldSpec] = &[
        QUANTITY_FIELD,
        ("product_id", "the product of one of the order's `lines`, or null if it has only one"),
    ];
}

impl ReturnBody {
    /// Returns the quantity and the product.
    pub(crate) fn validate(self) -> Result<(u32, Option<ProductId>), Problem> {
        Self::check_field("quantity", (1..=limits::QUANTITY_MAX).contains(&self.quantity))?;
        Ok((self.quantity, Self::parse_optional_field("product_id", self.product_id.as_deref())?))
    }
}

fn product_id_or_null_schema() -> Object {
    schemas::or_null(schemas::product_id())
}
