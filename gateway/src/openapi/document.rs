//! Assembles the OpenAPI document from the routes that a listener serves.

use std::collections::BTreeSet;

use utoipa::openapi::security::{HttpAuthScheme, HttpBuilder, SecurityScheme};
use utoipa::openapi::tag::TagBuilder;
use utoipa::openapi::{
    ComponentsBuilder, HttpMethod, InfoBuilder, LicenseBuilder, OpenApi, OpenApiBuilder, PathItem,
    PathsBuilder,
};

use super::answers;
use super::caller::TOKEN;
use super::operations::{Group, described};
use crate::config::Buyers;

const SAYS: &str = "The flashsale API sells limited stock under high demand. You can send any request to any \
     node.\n\n**Idempotency.** On endpoints that accept an `Idempotency-Key` header, you can safely retry a \
     request with the same key. For 24 hours, every node returns the original response with \
     `Idempotent-Replayed: true`.\n\n**Retries.** A 503 response means that the request had no effect. A \
     504 response means that it may have succeeded: retry it with the same idempotency key to get the \
     result.\n\n**Errors.** Every error has a stable `code`, which is documented at `/problems/{code}`.";

/// Builds the document for `routes`, given as (method, path) pairs.
pub(crate) fn document(routes: &[(&str, &str)], buyers: &Buyers) -> OpenApi {
    let groups = described().into_iter().map(|group| {
        let is_here = |method: &HttpMethod, path| routes.contains(&(name(method), path));
        let operations = group.operations.into_iter().filter(|one| is_here(&one.method, one.path)).collect();
        Group { operations, ..group }
    });
    let groups: Vec<Group> = groups.filter(|group| !group.operations.is_empty()).collect();
    let ids: BTreeSet<&str> =
        groups.iter().flat_map(|group| group.operations.iter().map(|one| one.id)).collect();
    let tags =
        groups.iter().map(|group| TagBuilder::new().name(group.name).description(Some(group.says)).build());
    let tags: Vec<_> = tags.collect();

    let token = HttpBuilder::new().scheme(HttpAuthScheme::Bearer);
    let token = token.description(Some(token_says(buyers)));
    let mut components = ComponentsBuilder::new()
        .security_scheme(TOKEN, SecurityScheme::Http(token.build()))
        .schema(answers::PROBLEM, answers::any_problem());
    let mut paths = PathsBuilder::new();
    for group in groups {
        for operation in group.operations {
            for codes in operation.problems().into_values() {
                components = components.response(answers::name(&codes), answers::problem(&codes));
            }
            components = operation
                .schemas
                .iter()
                .fold(components, |components, (name, schema)| components.schema(name, schema.clone()));
            let (method, path) = (operation.method.clone(), operation.path);
            paths = paths.path(path, PathItem::new(method, operation.described(group.name, buyers, &ids)));
        }
    }
    let license = LicenseBuilder::new().name("Apache-2.0").build();
    let info = InfoBuilder::new()
        .title("flashsale")
        .version(env!("CARGO_PKG_VERSION"))
        .description(Some(SAYS))
        .license(Some(license));
    OpenApiBuilder::new()
        .info(info)
        .paths(paths)
        .components(Some(components.build()))
        .tags(Some(tags))
        .build()
}

/// Returns the description of the bearer token scheme.
fn token_says(buyers: &Buyers) -> &'static str {
    match buyers {
        Buyers::Jwt(_) => {
            "A buyer's JWT, whose `sub` claim is the buyer ID, or an API token. An API token has one of \
             three roles: `viewer` has read access, `service` can also act for buyers, and `admin` has full \
             access."
        }
        Buyers::Open | Buyers::Service => {
            "An API token with one of three roles: `viewer` has read access, `service` can also act for \
             buyers, and `admin` has full access."
        }
    }
}

/// Returns the method name as the route table spells it.
pub(super) fn name(method: &HttpMethod) -> &'static str {
    match method {
        HttpMethod::Post => "POST",
        HttpMethod::Put => "PUT",
        HttpMethod::Patch => "PATCH",
        HttpMethod::Delete => "DELETE",
        _ => "GET",
    }
}
