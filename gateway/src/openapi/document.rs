//! The parts of the OpenAPI document that all routes share, and its serialization.

use utoipa::openapi::security::{ApiKey, ApiKeyValue, HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::openapi::{ComponentsBuilder, InfoBuilder, LicenseBuilder, OpenApi, OpenApiBuilder, Tag};

use super::auth_requirement::{SESSION_SCHEME, TOKEN_SCHEME};
use super::operation::ApiOperation;
use super::{codegen, examples, responses};
use crate::identity::BuyerAuth;

const INTRODUCTION: &str = include_str!("introduction.md");

/// Description of the session's security scheme. The scheme declares the `Flashsale-Session` header instead
/// of the cookie, because the cookie's name differs between clusters.
const SESSION_DESCRIPTION: &str = "The operator console's session. `POST /v1/session` exchanges an API token for an \
     HttpOnly cookie with the token's role. A node accepts the cookie only on same-origin requests that have \
     the header `Flashsale-Session: 1` and no `Authorization` header.";

/// Builds the document for `operations`, without their paths and schemas, which the router adds.
pub(crate) fn base_document(operations: &[&ApiOperation], tags: Vec<Tag>, buyer_auth: &BuyerAuth) -> OpenApi {
    let token = HttpBuilder::new().scheme(HttpAuthScheme::Bearer);
    let token = token.description(Some(token_description(buyer_auth)));
    let session = ApiKey::Header(ApiKeyValue::with_description("Flashsale-Session", SESSION_DESCRIPTION));
    let mut components = ComponentsBuilder::new()
        .security_scheme(TOKEN_SCHEME, SecurityScheme::Http(token.build()))
        .security_scheme(SESSION_SCHEME, SecurityScheme::ApiKey(session))
        .schema(responses::PROBLEM_SCHEMA_NAME, responses::problem_schema());
    for codes in operations.iter().flat_map(|operation| operation.codes_by_status().into_values()) {
        components =
            components.response(responses::component_name(&codes), responses::problem_response(&codes));
    }
    let license = LicenseBuilder::new().name("Apache-2.0").build();
    let info = InfoBuilder::new()
        .title("flashsale")
        .version(env!("CARGO_PKG_VERSION"))
        .description(Some(introduction(buyer_auth)))
        .license(Some(license));
    OpenApiBuilder::new().info(info).components(Some(components.build())).tags(Some(tags)).build()
}

/// Serializes the complete document, adjusted for code generators and with examples.
pub(crate) fn to_json(document: &OpenApi) -> Vec<u8> {
    let mut document = serde_json::to_value(document).expect("the document has only string keys");
    codegen::adjust_for_generators(&mut document);
    examples::add_to_document(&mut document);
    document.to_string().into_bytes()
}

fn introduction(buyer_auth: &BuyerAuth) -> String {
    let setting = match buyer_auth {
        BuyerAuth::Service => "service",
        BuyerAuth::Jwt(_) => "jwt",
        BuyerAuth::Open => "open",
    };
    INTRODUCTION.replace("{buyer_auth}", setting)
}

fn token_description(buyer_auth: &BuyerAuth) -> &'static str {
    match buyer_auth {
        BuyerAuth::Jwt(_) => {
            "A buyer's JWT, whose `sub` claim is the buyer ID, or an API token. An API token has one of \
             three roles: `viewer` has read access, `service` can also act for buyers, and `admin` has full \
             access."
        }
        BuyerAuth::Open | BuyerAuth::Service => {
            "An API token with one of three roles: `viewer` has read access, `service` can also act for \
             buyers, and `admin` has full access."
        }
    }
}
