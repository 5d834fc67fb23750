//! OpenAPI definitions that many responses share: problems (RFC 9457 errors), objects, lists and headers.

use std::collections::BTreeMap;

use api_model::schemas;
use serde_json::{Value, json};
use utoipa::openapi::header::{Header, HeaderBuilder};
use utoipa::openapi::link::LinkBuilder;
use utoipa::openapi::schema::{AllOfBuilder, ArrayBuilder, ObjectBuilder, SchemaType, Type};
use utoipa::openapi::{Content, Object, Ref, RefOr, Response, ResponseBuilder};

use super::links::LinkTarget;
use crate::http::problem::ErrorCode;

pub(super) const JSON_MEDIA_TYPE: &str = "application/json";

pub(super) const PROBLEM_SCHEMA_NAME: &str = "Problem";

const RETRY_AFTER_CODES: [ErrorCode; 5] = [
    ErrorCode::RateLimited,
    ErrorCode::Overloaded,
    ErrorCode::SaleNotStarted,
    ErrorCode::Unavailable,
    ErrorCode::OutcomeUnknown,
];

/// Returns the schema of a problem, with all optional extension members.
pub(super) fn problem_schema() -> Object {
    let string_schema = |description: &str| {
        ObjectBuilder::new().schema_type(Type::String).description(Some(description)).build()
    };
    let boolean = || Object::with_type(Type::Boolean);
    let count_schema = |description: &str| {
        ObjectBuilder::from(schemas::integer(0, 1 << 53)).description(Some(description)).build()
    };

    let required = [
        ("type", string_schema("Path of a page that documents the error code.")),
        ("title", Object::with_type(Type::String)),
        ("status", schemas::integer(400, 599)),
        ("detail", string_schema("A human-readable explanation of the error and how to resolve it.")),
        ("code", ErrorCode::schema()),
    ];
    let optional = [
        ("policy", string_schema("The name of the limit that rejected the request.")),
        (
            "challenge",
            ObjectBuilder::new()
                .description(Some(
                    "The challenge to solve before retrying the request: an ALTCHA proof of work, or the \
                     `site_key` of a CAPTCHA service.",
                ))
                .build(),
        ),
        (
            "reason",
            string_schema("A name for the cause of some errors, such as `no_payment_provider` or `used_up`."),
        ),
        ("opens_at", schemas::time()),
        (
            "limit",
            count_schema(
                "The maximum number of units per buyer, or of entries in a queue, waitlist or draw.",
            ),
        ),
        ("in_group", boolean()),
        ("in_article", boolean()),
        ("available", count_schema("The number of units currently available.")),
        ("may_return", boolean()),
        ("line", count_schema("The position of the cart's line that was refused, from 0.")),
        ("product_id", string_schema("The product of that line.")),
        (
            "current_status",
            string_schema("The object's current status, which does not allow this operation."),
        ),
        ("mode", string_schema("The group's access mode, which does not allow this operation.")),
        ("waiting", count_schema("The number of places and entries that the change would discard.")),
        ("held", count_schema("The number of units held by reservations.")),
        ("sold", count_schema("The number of units sold.")),
        ("revision", count_schema("The product's current revision.")),
        ("amount", count_schema("The total to pay, which differs from `expected_amount`.")),
    ];

    let problem = ObjectBuilder::new().description(Some("An error response in RFC 9457 format."));
    let problem = required
        .into_iter()
        .fold(problem, |problem, (name, member)| problem.property(name, member).required(name));
    let columns = ArrayBuilder::new()
        .items(<api_model::ImportColumn as utoipa::PartialSchema>::schema())
        .description(Some("The columns of a file that needs the `map` or `ignore` option."));
    let problem = problem.property("columns", columns);
    let reservations = ArrayBuilder::new()
        .items(schemas::uuid())
        .description(Some("IDs of the buyer's active reservations."));
    let problem = problem.property("reservations", reservations);
    optional.into_iter().fold(problem, |problem, (name, member)| problem.property(name, member)).build()
}

/// Returns the schema of one result in the response to a batch of reservation or purchase requests. The
/// result holds either a reservation or the fields of an error.
pub(crate) fn batch_result_schema(reservation_schema: &str) -> Object {
    let with_description = |schema: Object, text: &str| ObjectBuilder::from(schema).description(Some(text));
    let description = "The result of one attempt. If `status` is 201, it has `reservation`, or with \
         `Prefer: return=minimal`, `reservation_id` and either `expires_at` or `order_id`. Otherwise it has `code` \
         and the other members of the error.";
    let status = "The HTTP status that the attempt would have had as a separate request.";
    let replayed = "`true` if an earlier attempt with the same idempotency key created the reservation.";
    let retry_after = "The number of seconds to wait before retrying.";
    let mut result = problem_schema();
    result.required.clear();
    with_description(result, description)
        .property("status", with_description(schemas::integer(201, 599), status))
        .required("status")
        .property("reservation", Ref::from_schema_name(reservation_schema))
        .property("reservation_id", schemas::uuid())
        .property("expires_at", schemas::time())
        .property("order_id", schemas::uuid())
        .property("replayed", with_description(Object::with_type(Type::Boolean), replayed))
        .property("retry_after", with_description(schemas::integer(0, 1 << 53), retry_after))
        .build()
}

/// Returns a response whose body has the schema `name`. `links` lists the operations that can be called with
/// values from that body.
pub(super) fn object_response(name: &str, description: &str, links: &[LinkTarget]) -> Response {
    let content = Content::new(Some(Ref::from_schema_name(name)));
    let mut response = ResponseBuilder::new().description(description).content(JSON_MEDIA_TYPE, content);
    for (operation, parameters) in links {
        let mut link = LinkBuilder::new().operation_id(*operation);
        for (name, field) in *parameters {
            link = link.parameter(*name, format!("$response.body#/{field}"));
        }
        response = response.link(*operation, link.build());
    }
    response.build()
}

/// Returns the schema of a page whose items have the schema `name`.
pub(super) fn list_page_schema(name: &str) -> Object {
    let boolean = ObjectBuilder::new().schema_type(Type::Boolean);
    let cursor = ObjectBuilder::new().schema_type(SchemaType::from_iter([Type::String, Type::Null]));
    let required = ["data", "has_more", "next_cursor"];
    let list = ObjectBuilder::new()
        .property("data", ArrayBuilder::new().items(Ref::from_schema_name(name)))
        .property("has_more", boolean)
        .property(
            "next_cursor",
            cursor.description(Some("Pass this value as `after` to retrieve the next page.")),
        );
    let list = list.description(Some(format!("A page of `{name}` objects.")));
    required.into_iter().fold(list, ObjectBuilder::required).build()
}

pub(super) fn response_header(schema: Object, description: &str) -> Header {
    HeaderBuilder::new().schema(Some(schema)).description(Some(description)).build()
}

/// Groups a route's error codes by HTTP status. Some codes have extra statuses for errors in the request
/// body, such as 413. Those statuses are included only if `has_body` is set.
pub(super) fn codes_by_status(codes: &[ErrorCode], has_body: bool) -> BTreeMap<u16, Vec<ErrorCode>> {
    let mut codes_by_status: BTreeMap<u16, Vec<ErrorCode>> = BTreeMap::new();
    for code in ErrorCode::ALL.into_iter().filter(|code| codes.contains(code)) {
        let other_statuses = code.non_default_statuses().iter().filter(|_| has_body);
        for status in other_statuses.chain([&code.status()]) {
            codes_by_status.entry(status.as_u16()).or_default().push(code);
        }
    }
    codes_by_status
}

pub(super) fn problem_component_name(codes: &[ErrorCode]) -> String {
    codes.iter().map(|code| code.as_str()).collect::<Vec<_>>().join("-")
}

pub(super) fn problem_response(codes: &[ErrorCode]) -> Response {
    let descriptions: Vec<String> = codes
        .iter()
        .map(|code| format!("[`{}`]({}): {}.", code.as_str(), code.docs_page_path(), code.title()))
        .collect();
    let code = ObjectBuilder::new().schema_type(Type::String);
    let code = code.enum_values(Some(codes.iter().map(|code| code.as_str())));
    let schema = AllOfBuilder::new()
        .item(Ref::from_schema_name(PROBLEM_SCHEMA_NAME))
        .item(ObjectBuilder::new().property("code", code));
    let mut content = Content::new(Some(RefOr::T(schema.into())));
    content.example = codes.first().copied().map(problem_example);
    let mut response = ResponseBuilder::new()
        .description(descriptions.join(" "))
        .content("application/problem+json", content);

    if codes.iter().any(|code| RETRY_AFTER_CODES.contains(code)) {
        let seconds = ObjectBuilder::new().schema_type(Type::Integer).minimum(Some(0)).build();
        response = response.header(
            "Retry-After",
            response_header(seconds, "The number of seconds to wait before retrying."),
        );
    }
    if codes.contains(&ErrorCode::RateLimited) {
        let string = || Object::with_type(Type::String);
        response = response
            .header("RateLimit-Policy", response_header(string(), "The rate limit's quota and time window."))
            .header(
                "RateLimit",
                response_header(
                    string(),
                    "The remaining quota, and the number of seconds until more is available.",
                ),
            );
    }
    response.build()
}

fn problem_example(code: ErrorCode) -> Value {
    let cause = code.explanation().cause;
    json!({
        "type": code.docs_page_path(),
        "title": code.title(),
        "status": code.status().as_u16(),
        "detail": cause.split_inclusive(". ").next().map(str::trim_end),
        "code": code.as_str(),
    })
}
