//! The document, put together of what is said of the routes that a listener has.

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

const SAYS: &str = "A server that sells limited stock to a crowd. Any node answers any request.\n\n\
    **Idempotency.** Where a route takes an `Idempotency-Key`, the same request with the same key gives the first answer \
    again, with `Idempotent-Replayed: true`, at any node, for 24 hours.\n\n\
    **Unknown is not failed.** 503 says that nothing happened. 504 says that it may have: send it again with the same key.\n\n\
    **Problems** have a stable `code`, which `/problems/{code}` explains.";

/// The document of a listener with these routes, method and path each.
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

/// What can stand behind `Bearer`.
fn token_says(buyers: &Buyers) -> &'static str {
    match buyers {
        Buyers::Jwt(_) => {
            "A buyer's JWT, whose `sub` is the buyer; or a token of a role: `viewer` reads, `service` acts for buyers, `admin` does all."
        }
        Buyers::Open | Buyers::Service => {
            "A token of a role: `viewer` reads, `service` acts for buyers, `admin` does all."
        }
    }
}

/// A method as the routes have it.
pub(super) fn name(method: &HttpMethod) -> &'static str {
    match method {
        HttpMethod::Post => "POST",
        HttpMethod::Put => "PUT",
        HttpMethod::Patch => "PATCH",
        HttpMethod::Delete => "DELETE",
        _ => "GET",
    }
}
