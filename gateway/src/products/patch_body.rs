//! The body of `PATCH /v1/products/{id}`: a JSON merge patch. The patched product is validated like a `PUT`
//! body.

use api_model::ProductJson;
use serde::Deserialize;
use serde_json::{Map, Value};
use utoipa::openapi::{Object, RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use super::product_body::{PriceInput, ProductBody, ValidatedProduct, read_only_error};
use crate::http::body::json_body::{FieldSpec, JsonBody, parse};
use crate::http::problem::Problem;

#[derive(Deserialize)]
#[serde(transparent)]
pub(crate) struct ProductPatch(Map<String, Value>);

impl JsonBody for ProductPatch {
    const FIELDS: &'static [FieldSpec] = ProductBody::FIELDS;
}

impl ProductPatch {
    /// Returns the product that results from applying this patch to `stored_product`.
    pub(crate) fn apply(&self, stored_product: &ProductJson) -> Result<ValidatedProduct, Problem> {
        let mut product = serde_json::to_value(stored_product).map_err(|_| Problem::internal())?;
        for (name, value) in &self.0 {
            if let Some(problem) = read_only_error(name) {
                return Err(problem);
            }
            match (&mut product[name], value.clone()) {
                (Value::Object(stored_fields), Value::Object(changes)) => {
                    // As in Stripe, an empty string deletes a metadata key.
                    let empty_to_null = |(key, value)| (key, if value == "" { Value::Null } else { value });
                    stored_fields.extend(changes.into_iter().map(empty_to_null));
                }
                (stored_value, value) => *stored_value = value,
            }
        }
        parse::<ProductBody>(product.to_string().as_bytes())?.validate()
    }
}

impl PartialSchema for ProductPatch {
    fn schema() -> RefOr<Schema> {
        let mut patch = schema_without_required_fields::<ProductBody>();
        patch.description =
            Some("The fields to change. `price` and `metadata` are merged by key.".to_owned());
        patch.properties.retain(|name, _| read_only_error(name).is_none());
        patch.properties.insert("price".to_owned(), schema_without_required_fields::<PriceInput>().into());
        patch.into()
    }
}

impl ToSchema for ProductPatch {}

fn schema_without_required_fields<T: PartialSchema>() -> Object {
    let RefOr::T(Schema::Object(mut object)) = T::schema() else { unreachable!("form schemas are objects") };
    object.required.clear();
    object
}
