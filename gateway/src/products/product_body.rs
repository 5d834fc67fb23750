//! Converts the bodies of `PUT /v1/products/{id}` and `PATCH /v1/products/{id}`. The second is a JSON merge patch, and
//! the patched product is validated like the first.

use std::sync::Arc;

use api_model::ProductJson;
use api_model::request::{Body, PriceBody, ProductBody, Valid, sale_terms};
use engine::{InheritedTerms, Money, OmittedIfDefault, ProductDetails, ProductDetailsExtension, SaleTerms};
use serde_json::{Map, Value};
use utoipa::openapi::Object;

use crate::http::body::json_body::{JsonObject, parse, parse_as};
use crate::http::problem::Problem;

/// A validated `PUT` body.
#[derive(Clone)]
pub(crate) struct ValidatedProduct {
    pub(crate) terms: SaleTerms,
    pub(crate) paused: Option<bool>,
    pub(crate) total_min: Option<Money>,
    pub(crate) inherited: InheritedTerms,
    is_draft: Option<bool>,
    body: Arc<Valid<ProductBody>>,
}

impl ValidatedProduct {
    pub(crate) fn new(body: ProductBody) -> Result<ValidatedProduct, Problem> {
        // Responses always include `id`, so a body without it was not copied from one. Its sender expects every field
        // to take effect, so none may be silently ignored.
        let sent = body.to_json();
        let mut other_fields = sent.keys().filter(|&name| name != "stock" && name != "lanes");
        if let Some(problem) =
            other_fields.find_map(|name| read_only_error(name)).filter(|_| body.id.is_none())
        {
            return Err(problem);
        }

        let body = body.check()?;
        let terms = sale_terms(&body).map_err(|fault| ProductBody::invalid_field(fault.field()))?;
        Ok(ValidatedProduct {
            terms,
            paused: body.paused,
            total_min: None,
            inherited: InheritedTerms {
                opens_at: body.opens_at.is_none(),
                max_per_buyer: body.max_per_buyer.flatten().is_none(),
                max_per_buyer_in_group: body.max_per_buyer_in_group.is_none(),
                is_limit_chosen: false,
            },
            is_draft: body.draft,
            body: Arc::new(body),
        })
    }

    /// Takes the omitted times and limits from the `stored` product, so that leaving one out opens and lifts nothing.
    pub(crate) fn keep_omitted(&mut self, stored: &SaleTerms) -> Result<(), Problem> {
        let ValidatedProduct { terms, body, .. } = self;
        if body.opens_at.is_none() {
            terms.opens_at = stored.opens_at;
        }
        if body.max_per_buyer.is_none() {
            terms.max_per_buyer = stored.max_per_buyer;
        }
        terms.closes_at = body.closes_at.unwrap_or(stored.closes_at);
        terms.max_per_buyer_in_group = body.max_per_buyer_in_group.unwrap_or(stored.max_per_buyer_in_group);
        self.inherited = InheritedTerms {
            opens_at: false,
            max_per_buyer: body.max_per_buyer == Some(None),
            max_per_buyer_in_group: false,
            ..self.inherited
        };

        Ok(ProductBody::check_field("closes_at", terms.closes_at.is_none_or(|time| time > terms.opens_at))?)
    }

    /// Under rules 7, a product inherits nothing, and a draft is stored as paused.
    pub(crate) fn fit_to_rules_7(&mut self) {
        self.inherited = InheritedTerms::default();
        if self.is_draft.take() == Some(true) {
            self.paused = Some(true);
        }
    }

    /// Returns the `stored` details with this request's fields applied. An omitted field keeps its value.
    pub(crate) fn merge_details(&self, stored: ProductDetails) -> ProductDetails {
        let body = &self.body;
        ProductDetails {
            sku: body.sku.clone().unwrap_or(stored.sku),
            description: body.description.clone().unwrap_or(stored.description),
            image_url: body.image_url.clone().unwrap_or(stored.image_url),
            metadata: body.metadata.clone().map_or(stored.metadata, Option::unwrap_or_default),
            buyer_can_edit: body.buyer_can_edit.unwrap_or(stored.buyer_can_edit),
            total_min: OmittedIfDefault(self.total_min.or(*stored.total_min)),
            require_charges: body.require_charges.unwrap_or(stored.require_charges),
            extension: ProductDetailsExtension {
                is_draft: self.is_draft.unwrap_or(stored.extension.is_draft),
                former_names: Vec::new(),
            },
            has_waitlist: body.waitlist.unwrap_or(stored.has_waitlist),
            offer_duration: body.offer_seconds.unwrap_or(stored.offer_duration),
            article: body.article.clone().map_or(stored.article, OmittedIfDefault),
            position: body.position.map_or(stored.position, OmittedIfDefault),
            requires_code: body.requires_code.map_or(stored.requires_code, OmittedIfDefault),
        }
    }
}

/// Rejects a body whose `id` differs from the id in the path. Such a body describes another product, and
/// would overwrite this product's name, price and SKU.
pub(super) fn check_id(body: &ProductBody, id: &str) -> Result<(), Problem> {
    if body.id.as_ref().is_some_and(|body_id| body_id != id) {
        return Err(Problem::invalid_request(
            "`id` differs from the id in the path; correct the path, or remove the read-only fields to \
             copy the product",
        ));
    }
    Ok(())
}

/// Returns the error for a request that sets the read-only field `name`, or `None` if the field is writable.
fn read_only_error(name: &str) -> Option<Problem> {
    let remedy = match name {
        "status" => "set `paused` or `opens_at` instead",
        "stock" | "current_stock" => "use POST /v1/products/{id}/stock-adjustments",
        "revision" => "send it in the If-Match header to make the change conditional",
        "id" | "lanes" | "stream_url" | "created_at" => "remove it",
        _ => return None,
    };
    Some(Problem::invalid_request(format!("`{name}` cannot be changed here; {remedy}")))
}

pub(crate) struct ProductPatch(Map<String, Value>);

impl ProductPatch {
    pub(crate) const SCHEMA_NAME: &str = "ProductPatch";

    pub(crate) fn parse(json: &[u8]) -> Result<ProductPatch, Problem> {
        parse_as(json, ProductBody::declaration()).map(|JsonObject(fields)| ProductPatch(fields))
    }

    pub(crate) fn schema() -> Object {
        let mut price = PriceBody::declaration().schema();
        price.required.clear();

        let mut patch = ProductBody::declaration().schema();
        patch.required.clear();
        patch.description =
            Some("The fields to change. `price` and `metadata` are merged by key.".to_owned());
        patch.properties.retain(|name, _| read_only_error(name).is_none());
        patch.properties.insert("price".to_owned(), price.into());
        patch
    }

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

        let mut product = ValidatedProduct::new(parse(product.to_string().as_bytes())?)?;
        // Unlike a PUT, a patch does not send back what it has read.
        product.inherited.is_limit_chosen = self.0.contains_key("max_per_buyer");
        Ok(product)
    }
}
