//! Routes that read and change the shop's logo and color.

use api_model::BrandJson;
use axum::http::StatusCode;
use axum::response::Response;
use engine::storefront::{Brand, StorefrontCommand};
use serde::Deserialize;
use utoipa::ToSchema;

use crate::backend_api::SubmitError;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, patch};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::handler::sale_page_config::format_color;
use crate::handler::shared_fields::deserialize_some;
use crate::http::body::{FieldSpec, JsonBody};
use crate::http::identity::Role;
use crate::http::problem::{ErrorCode, Problem};

pub(crate) fn declare_routes(table: &mut RouteTable) {
    get("/v1/brand", "get_brand", "Retrieve the logo and color")
        .requires_auth(AuthRequirement::Role(Role::Viewer))
        .json_response::<BrandJson>(200, "Returns the brand.")
        .register(table, RouteCategory::Operator, get_brand);
    patch("/v1/brand", "update_brand", "Change the logo or color")
        .requires_auth(AuthRequirement::Role(Role::Admin))
        .description("Applies to the sale pages, the gates' waiting page and mail within about a second.")
        .request_body::<BrandPatch>()
        .json_response::<BrandJson>(200, "Returns the new brand.")
        .error_codes(&[ErrorCode::Conflict])
        .register(table, RouteCategory::Operator, update_brand);
}

impl ResponseObject for BrandJson {}

/// The values to change. An omitted field keeps its value.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct BrandPatch {
    #[serde(default, deserialize_with = "deserialize_some")]
    logo: Option<Option<String>>,
    #[serde(default, deserialize_with = "deserialize_some")]
    color: Option<Option<String>>,
}

impl JsonBody for BrandPatch {
    const FIELDS: &'static [FieldSpec] = &[
        ("logo", "an id from POST /v1/images, or null for `shop.logo_url`"),
        ("color", "a color like \"#0a7d55\" or \"rgb(10, 125, 85)\", or null for `shop.color`"),
    ];
}

impl BrandPatch {
    fn validate(self) -> Result<StorefrontCommand, Problem> {
        let to_color = |text: String| parse_color(&text).ok_or_else(|| Self::invalid_field("color"));
        Ok(StorefrontCommand::SetBrand {
            logo: self.logo.map(|id| Self::parse_optional_field("logo", id.as_deref())).transpose()?,
            color: self.color.map(|text| text.map(to_color).transpose()).transpose()?,
        })
    }
}

async fn get_brand(request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    Ok(brand_response(&context, context.current_storefront(request.deadline).await?.brand))
}

async fn update_brand(mut request: ApiRequest) -> Result<Response, Problem> {
    let command = request.parse_body::<BrandPatch>().await?.validate()?;
    let context = request.authorize()?;
    context.change_storefront(command).await?;
    let storefront =
        context.current_storefront(request.deadline).await.map_err(|_| SubmitError::OutcomeUnknown)?;
    Ok(brand_response(&context, storefront.brand))
}

fn brand_response(context: &HandlerContext, Brand { logo, color }: Brand) -> Response {
    let default = &context.waiting_page.profile;
    let brand = BrandJson {
        logo: logo.map(|id| id.to_string()),
        color: color.map(format_color),
        default_logo_url: default.logo_url.clone(),
        default_color: default.color.clone(),
    };
    json_response(StatusCode::OK, &brand)
}

/// Reads `#rrggbb` or `#rgb`, with or without `#`, or `rgb(r, g, b)`.
pub fn parse_color(text: &str) -> Option<[u8; 3]> {
    let text = text.trim().to_ascii_lowercase();
    let channels: Vec<u8> = match text.strip_prefix("rgb(").and_then(|rest| rest.strip_suffix(')')) {
        Some(list) => {
            let numbers = list.split([',', ' ']).filter(|number| !number.is_empty());
            numbers.map(|number| number.parse().ok()).collect::<Option<_>>()?
        }
        None => match text.strip_prefix('#').unwrap_or(&text) {
            short if short.len() == 3 => {
                hex::decode(short.bytes().flat_map(|digit| [digit; 2]).collect::<Vec<_>>())
            }
            digits => hex::decode(digits),
        }
        .ok()?,
    };
    channels.try_into().ok()
}
