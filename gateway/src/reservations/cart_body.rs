//! The body of `POST /v1/groups/{group}/reservations`.

use api_model::schemas;
use engine::limits::{CART_LINES_MAX, QUANTITY_MAX};
use engine::{GroupId, ProductId};
use serde::Deserialize;
use utoipa::ToSchema;

use super::hold_body::{ACCESS_CODE_FIELD, REFERENCE_FIELD, ReservationBody, ReservationFields};
use crate::groups::quota_body::parse_group_products;
use crate::handler::shared_fields::{METADATA_FIELD, MetadataInput, QUANTITY_FIELD, deserialize_integer};
use crate::http::body::json_body::{FieldSpec, JsonBody, JsonObject};
use crate::http::problem::Problem;

/// Parameters for reserving several products of a group.
#[derive(Deserialize, ToSchema)]
#[schema(as = Cart)]
#[serde(deny_unknown_fields)]
pub(crate) struct CartBody {
    #[schema(value_type = Vec<LineInput>, min_items = 1, max_items = 20)]
    lines: Vec<JsonObject<LineInput>>,
    #[schema(schema_with = schemas::reference_or_null)]
    reference: Option<String>,
    #[schema(schema_with = schemas::metadata_input)]
    metadata: Option<MetadataInput>,
    access_code: Option<String>,
}

/// A product and the units to reserve.
#[derive(Deserialize, ToSchema)]
#[schema(as = CartLine)]
#[serde(deny_unknown_fields)]
struct LineInput {
    #[schema(schema_with = schemas::product_id)]
    product_id: String,
    #[schema(minimum = 1, maximum = 1_000_000)]
    #[serde(deserialize_with = "deserialize_integer")]
    quantity: u32,
}

impl JsonBody for CartBody {
    const FIELDS: &'static [FieldSpec] = &[
        (
            "lines",
            "a list of 1 to 20 objects with `product_id` and `quantity`, with at most 1000000 units in total",
        ),
        ("lines.product_id", ProductId::EXPECTED),
        ("lines.quantity", QUANTITY_FIELD.1),
        REFERENCE_FIELD,
        METADATA_FIELD,
        ACCESS_CODE_FIELD,
    ];
}

impl CartBody {
    /// Returns the first line's product, and the other fields.
    pub(crate) fn validate(self, group: &GroupId) -> Result<(ProductId, ReservationFields), Problem> {
        let CartBody { lines, reference, metadata, access_code } = self;
        Self::check_field("lines", lines.len() <= CART_LINES_MAX)?;
        let ids = lines.iter().map(|line| &*line.0.product_id);
        let products = parse_group_products(group, ids, |index| format!("lines[{index}].product_id"))?;
        let quantities: Vec<u32> = lines.iter().map(|line| line.0.quantity).collect();
        if let Some(index) = quantities.iter().position(|quantity| !(1..=QUANTITY_MAX).contains(quantity)) {
            return Err(Self::invalid_field(&format!("lines[{index}].quantity")));
        }
        Self::check_field("lines", quantities.iter().sum::<u32>() <= QUANTITY_MAX)?;
        let mut lines = products.into_iter().zip(quantities);
        let (product, quantity) = lines.next().ok_or_else(|| Self::invalid_field("lines"))?;
        let mut fields = ReservationBody { quantity, reference, metadata, access_code }.validate()?;
        fields.extras.get_or_insert_default().more_lines = Some(lines.collect());
        Ok((product, fields))
    }
}
