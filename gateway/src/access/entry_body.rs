//! The bodies of the requests that join a waitlist or enter a draw.

use api_model::schemas;
use engine::{GroupId, ProductId, limits};
use serde::Deserialize;
use utoipa::ToSchema;

use crate::handler::shared_fields::deserialize_integer_or_null;
use crate::http::body::json_body::{FieldSpec, JsonBody};
use crate::http::problem::Problem;

const QUANTITY_FIELD: FieldSpec = ("quantity", "an integer from 1 to 1000000, or null for the default of 1");

/// Parameters for joining a waitlist.
#[derive(Default, Deserialize, ToSchema)]
#[schema(as = WaitlistRequest)]
#[serde(deny_unknown_fields)]
pub(crate) struct WaitlistBody {
    #[schema(minimum = 1, maximum = 1_000_000)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    quantity: Option<u32>,
}

impl JsonBody for WaitlistBody {
    const FIELDS: &'static [FieldSpec] = &[QUANTITY_FIELD];
}

impl WaitlistBody {
    /// Checks that the quantity is in range, and returns it. The default is 1.
    pub(crate) fn validate(self) -> Result<u32, Problem> {
        let quantity = self.quantity.unwrap_or(1);
        Self::check_field("quantity", (1..=limits::QUANTITY_MAX).contains(&quantity)).map(|()| quantity)
    }
}

/// Parameters for entering a draw.
#[derive(Deserialize, ToSchema)]
#[schema(as = DrawEntryRequest)]
#[serde(deny_unknown_fields)]
pub(crate) struct DrawEntryBody {
    #[schema(schema_with = schemas::product_id)]
    product_id: String,
    #[schema(minimum = 1, maximum = 1_000_000)]
    #[serde(default, deserialize_with = "deserialize_integer_or_null")]
    quantity: Option<u32>,
}

impl JsonBody for DrawEntryBody {
    const FIELDS: &'static [FieldSpec] =
        &[("product_id", "the id of a product of the group in the path"), QUANTITY_FIELD];
}

impl DrawEntryBody {
    /// Checks that the product belongs to `group` and that the quantity is in range, and returns both.
    pub(crate) fn validate(self, group: &GroupId) -> Result<(ProductId, u32), Problem> {
        let product: ProductId = Self::parse_field("product_id", &self.product_id)?;
        Self::check_field("product_id", product.group() == &**group)?;
        Ok((product, WaitlistBody { quantity: self.quantity }.validate()?))
    }
}
