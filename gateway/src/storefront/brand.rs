//! Routes that read and change the shop's logo and color.

use api_model::BrandJson;
use api_model::request::BrandPatch;
use axum::http::StatusCode;
use axum::response::Response;
use engine::storefront::{Brand, StorefrontCommand};

use crate::backend_api::SubmitError;
use crate::handler::api_request::ApiRequest;
use crate::handler::context::HandlerContext;
use crate::handler::openapi::{AuthRequirement, ResponseObject, get, patch};
use crate::handler::responses::json_response;
use crate::handler::route_table::{RouteCategory, RouteTable};
use crate::handler::sale_page_config::format_color;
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

async fn get_brand(request: ApiRequest) -> Result<Response, Problem> {
    let context = request.authorize()?;
    Ok(brand_response(&context, context.current_storefront(request.deadline).await?.brand))
}

async fn update_brand(mut request: ApiRequest) -> Result<Response, Problem> {
    let body = request.parse_body::<BrandPatch>().await?;
    let context = request.authorize()?;
    context.change_storefront(StorefrontCommand::SetBrand { logo: body.logo, color: body.color }).await?;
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
