//! The `search` parameter of the lists of orders, products and groups. Its text must not reach an error or a log.

use engine::OmittedIfDefault;
use engine::record_lists::{OrderSearch, fold_text};
use engine::view::ProductView;
use utoipa::openapi::path::Parameter;
use utoipa::openapi::{ObjectBuilder, Type};

use super::api_request::ApiRequest;
use super::openapi::parameters;
use crate::http::identity::{BuyerAddress, Role};
use crate::http::list_query::QueryParams;
use crate::http::problem::Problem;

/// The length of a metadata value.
const CHARS_MAX: usize = 500;

fn parameter(description: &str) -> Parameter {
    let schema =
        ObjectBuilder::new().schema_type(Type::String).pattern(Some(r"\S")).max_length(Some(CHARS_MAX));
    let description =
        format!("{description} Letter case and accents are ignored. Requires the `viewer` role.");
    parameters::optional_query_parameter("search", schema.build(), &description)
}

pub(crate) fn orders_parameter() -> Parameter {
    parameter("Only return orders with this email address, name, payment ID, order ID or order number.")
}

pub(crate) fn products_parameter() -> Parameter {
    parameter("Only return products whose name, ID or SKU contains this text.")
}

pub(crate) fn groups_parameter() -> Parameter {
    parameter("Only return groups whose title, ID or first product's name contains this text.")
}

fn parse<T>(
    request: &ApiRequest,
    query: &QueryParams<'_>,
    parse_text: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, Problem> {
    let Some(text) = query.get("search") else { return Ok(None) };
    let search = Some(text).filter(|text| text.chars().count() <= CHARS_MAX).and_then(parse_text);
    let search =
        search.ok_or_else(|| Problem::invalid_field("search", "1 to 500 characters, and not blank"))?;
    request.unchecked_context().authenticator.authorize_role(&request.headers, Role::Viewer)?;
    Ok(Some(search))
}

pub(crate) fn parse_order_search(
    request: &ApiRequest,
    query: &QueryParams<'_>,
) -> Result<OmittedIfDefault<Option<OrderSearch>>, Problem> {
    // The address is taken from the text as typed, because an accent is part of a domain.
    let sign_in_address = |text: &str| {
        let words = text.split(|c: char| c.is_whitespace() || matches!(c, '<' | '>' | ':'));
        Some(words.rev().find_map(BuyerAddress::parse)?.buyer.id.email_address()?.to_owned())
    };
    parse(request, query, |text| OrderSearch::parse(text, sign_in_address(text))).map(OmittedIfDefault)
}

pub(crate) struct ProductSearch(String);

impl ProductSearch {
    pub(crate) fn parse(
        request: &ApiRequest,
        query: &QueryParams<'_>,
    ) -> Result<Option<ProductSearch>, Problem> {
        parse(request, query, |text| Some(ProductSearch(fold_text(text))).filter(|it| !it.0.is_empty()))
    }

    pub(crate) fn matches(&self, product: &ProductView) -> bool {
        let texts = [Some(&*product.terms.name), Some(&*product.id), product.details.sku.as_deref()];
        self.matches_any(texts.into_iter().flatten())
    }

    pub(crate) fn matches_any<'a>(&self, texts: impl IntoIterator<Item = &'a str>) -> bool {
        texts.into_iter().any(|text| fold_text(text).contains(&self.0))
    }
}
