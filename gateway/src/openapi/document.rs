//! Assembles the OpenAPI document from the routes that a listener serves.

use std::collections::BTreeSet;

use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::openapi::tag::TagBuilder;
use utoipa::openapi::{
    ComponentsBuilder, HttpMethod, InfoBuilder, LicenseBuilder, OpenApi, OpenApiBuilder, PathItem,
    PathsBuilder,
};

use super::access::TOKEN_SCHEME;
use super::operations::{TagGroup, tag_groups};
use super::responses;
use crate::config::BuyerAuth;

const DESCRIPTION: &str = "The flashsale API sells limited stock under high demand. You can send any request to any \
     node.\n\n**Idempotency.** On endpoints that accept an `Idempotency-Key` header, you can safely retry a \
     request with the same key. For 24 hours, every node returns the original response with \
     `Idempotent-Replayed: true`.\n\n**Retries.** A 503 response means that the request had no effect. A \
     504 response means that it may have succeeded: retry it with the same idempotency key to get the \
     result.\n\n**Errors.** Every error has a stable `code`, which is documented at `/problems/{code}`.";

/// Builds the document for `routes`, given as (method, path) pairs.
pub(crate) fn document(routes: &[(&str, &str)], buyer_auth: &BuyerAuth) -> OpenApi {
    let groups = tag_groups().into_iter().map(|group| {
        let is_served = |method: &HttpMethod, path| routes.contains(&(method_name(method), path));
        let operations = group
            .operations
            .into_iter()
            .filter(|operation| is_served(&operation.method, operation.path))
            .collect();
        TagGroup { operations, ..group }
    });
    let groups: Vec<TagGroup> = groups.filter(|group| !group.operations.is_empty()).collect();
    let ids: BTreeSet<&str> =
        groups.iter().flat_map(|group| group.operations.iter().map(|operation| operation.id)).collect();
    let tags = groups
        .iter()
        .map(|group| TagBuilder::new().name(group.name).description(Some(group.description)).build());
    let tags: Vec<_> = tags.collect();

    let token = HttpBuilder::new().scheme(HttpAuthScheme::Bearer);
    let token = token.description(Some(token_description(buyer_auth)));
    let mut components = ComponentsBuilder::new()
        .security_scheme(TOKEN_SCHEME, SecurityScheme::Http(token.build()))
        .schema(responses::PROBLEM, responses::problem_schema());
    let mut paths = PathsBuilder::new();
    for group in groups {
        for operation in group.operations {
            for codes in operation.problems().into_values() {
                components =
                    components.response(responses::component_name(&codes), responses::problem(&codes));
            }
            components = operation
                .schemas
                .iter()
                .fold(components, |components, (name, schema)| components.schema(name, schema.clone()));
            let (method, path) = (operation.method.clone(), operation.path);
            paths = paths.path(path, PathItem::new(method, operation.build(group.name, buyer_auth, &ids)));
        }
    }
    let license = LicenseBuilder::new().name("Apache-2.0").build();
    let info = InfoBuilder::new()
        .title("flashsale")
        .version(env!("CARGO_PKG_VERSION"))
        .description(Some(DESCRIPTION))
        .license(Some(license));
    OpenApiBuilder::new()
        .info(info)
        .paths(paths)
        .components(Some(components.build()))
        .tags(Some(tags))
        .build()
}

/// Returns the description of the bearer token scheme.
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

/// Returns the method name as the route table spells it.
pub(super) fn method_name(method: &HttpMethod) -> &'static str {
    match method {
        HttpMethod::Post => "POST",
        HttpMethod::Put => "PUT",
        HttpMethod::Patch => "PATCH",
        HttpMethod::Delete => "DELETE",
        _ => "GET",
    }
}
