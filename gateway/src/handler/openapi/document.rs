//! Builds the parts of the OpenAPI document that all routes share, and serializes the finished document.

use utoipa::openapi::security::{ApiKey, ApiKeyValue, HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::openapi::{ComponentsBuilder, InfoBuilder, LicenseBuilder, OpenApi, OpenApiBuilder, Tag};

use super::auth_requirement::{SESSION_SCHEME, TOKEN_SCHEME};
use super::operation::ApiOperation;
use super::{client_schemas, directions, examples, responses};
use crate::http::identity::BuyerAuth;

const INTRODUCTION: &str = include_str!("introduction.md");

/// Description of the security scheme for operator console sessions. The scheme declares the
/// `Flashsale-Session` header instead of the session cookie, because the cookie's name differs between
/// clusters.
const SESSION_DESCRIPTION: &str = "The operator console's session. `POST /v1/session` exchanges an API token for an \
     HttpOnly cookie with the token's role. A node accepts the cookie only on same-origin requests that have \
     the header `Flashsale-Session: 1` and no `Authorization` header.";

/// Builds the document's info, tags and security schemes, and the error responses of `operations`. The router
/// adds the paths and the remaining schemas later.
pub(crate) fn base_document(operations: &[&ApiOperation], tags: Vec<Tag>, buyer_auth: &BuyerAuth) -> OpenApi {
    let token = HttpBuilder::new().scheme(HttpAuthScheme::Bearer);
    let token = token.description(Some(token_description(buyer_auth)));
    let session_header =
        ApiKey::Header(ApiKeyValue::with_description("Flashsale-Session", SESSION_DESCRIPTION));
    let mut components = ComponentsBuilder::new()
        .security_scheme(TOKEN_SCHEME, SecurityScheme::Http(token.build()))
        .security_scheme(SESSION_SCHEME, SecurityScheme::ApiKey(session_header))
        .schema(responses::PROBLEM_SCHEMA_NAME, responses::problem_schema());
    for codes in operations.iter().flat_map(|operation| operation.error_codes_by_status().into_values()) {
        components = components
            .response(responses::problem_component_name(&codes), responses::problem_response(&codes));
    }
    // The identifier is optional, but openapi-generator rejects a document without it.
    let license = LicenseBuilder::new().name("Apache-2.0").identifier(Some("Apache-2.0")).build();
    let info = InfoBuilder::new()
        .title("flashsale")
        .version(env!("CARGO_PKG_VERSION"))
        .description(Some(introduction(buyer_auth)))
        .license(Some(license));
    OpenApiBuilder::new().info(info).components(Some(components.build())).tags(Some(tags)).build()
}

/// Adjusts the complete document for client code generators, adds examples, and serializes the result.
pub(crate) fn to_json(document: &OpenApi) -> Vec<u8> {
    let mut document = serde_json::to_value(document).expect("the document has only string keys");
    client_schemas::adjust_for_generators(&mut document);
    examples::add_to_document(&mut document);
    directions::adjust_for_each_direction(&mut document);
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
            "A buyer's JWT, whose `sub` claim is the buyer ID, or an API token with the role `viewer`, \
             `support`, `service` or `admin`."
        }
        BuyerAuth::Open | BuyerAuth::Service => {
            "An API token with the role `viewer`, `support`, `service` or `admin`."
        }
    }
}
