//! The body of `PUT /v1/groups/{group}/quotas/{name}`.

use api_model::schemas;
use engine::limits::{LISTED_PRODUCTS_PER_GROUP, STOCK_MAX};
use engine::quota::QuotaTerms;
use engine::{GroupId, ProductId};
use serde::Deserialize;
use serde::de::IgnoredAny;
use utoipa::ToSchema;

use crate::handler::shared_fields::deserialize_integer;
use crate::http::body::json_body::{FieldSpec, JsonBody};
use crate::http::problem::Problem;

/// Parameters for creating or replacing a quota.
#[derive(Deserialize, ToSchema)]
#[schema(as = QuotaDescription)]
#[serde(deny_unknown_fields)]
pub(crate) struct QuotaBody {
    #[schema(maximum = 1_000_000_000)]
    #[serde(deserialize_with = "deserialize_integer")]
    capacity: u64,
    #[schema(schema_with = schemas::product_ids)]
    products: Vec<String>,
    // Read-only fields, accepted so that a client can send back a quota that it retrieved.
    #[schema(ignore, value_type = Option<String>)]
    #[serde(rename = "name")]
    _name: Option<IgnoredAny>,
    #[schema(ignore, value_type = Option<String>)]
    #[serde(rename = "usage")]
    _usage: Option<IgnoredAny>,
}

impl JsonBody for QuotaBody {
    const FIELDS: &'static [FieldSpec] = &[
        ("capacity", "an integer from 0 to 1000000000"),
        ("products", "a list of 1 to 1000 ids of the group's products"),
    ];
}

impl QuotaBody {
    pub(crate) fn validate(self, group: &GroupId) -> Result<QuotaTerms, Problem> {
        Self::check_field("capacity", self.capacity <= STOCK_MAX)?;
        Self::check_field("products", (1..=LISTED_PRODUCTS_PER_GROUP).contains(&self.products.len()))?;
        let products =
            parse_group_products(group, self.products.iter().map(|id| &**id), |i| format!("products[{i}]"))?;
        Ok(QuotaTerms { capacity: self.capacity, products })
    }
}

/// Parses the ids of different products of `group`. `field` names a position of the list in errors.
pub(crate) fn parse_group_products<'a>(
    group: &GroupId,
    ids: impl Iterator<Item = &'a str>,
    field: impl Fn(usize) -> String,
) -> Result<Vec<ProductId>, Problem> {
    let mut products = Vec::new();
    for (index, id) in ids.enumerate() {
        let id: ProductId =
            id.parse().map_err(|_| Problem::invalid_field(&field(index), ProductId::EXPECTED))?;
        let fault = if id.group() != &**group {
            format!("is not in the group {group}, whose ids start with `{group}.`")
        } else if products.contains(&id) {
            "is listed twice; list each product once".to_owned()
        } else {
            products.push(id);
            continue;
        };
        return Err(Problem::invalid_request(format!("`{}`: {id} {fault}", field(index))));
    }
    Ok(products)
}
