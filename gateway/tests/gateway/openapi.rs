//! Tests that the OpenAPI document is self-contained and consistent with the router and `docs/reference/api.md`.

use std::collections::{BTreeMap, BTreeSet};

use gateway::{BuyerAuth, Config, ErrorCode, OperatorListener};
use serde_json::{Value, json};

use crate::api_reference::{api_reference_sections, home_page_routes};
use crate::client::TestRequest;
use crate::fixture::{ADMIN_TOKEN, GatewayFixture, gateway_without_buyer_auth, test_config};

async fn fetch_document(fixture: &GatewayFixture) -> Value {
    let response = fixture.get("/openapi.json").await;
    assert_eq!(response.header("content-type"), Some("application/json"));
    response.assert_status(200)
}

/// Returns every operation with its route, formatted as `METHOD path`.
fn operations(document: &Value) -> Vec<(String, &Value)> {
    let paths = document["paths"].as_object().expect("`paths` is an object").iter();
    let operations = paths.flat_map(|(path, item)| {
        let item = item.as_object().expect("path item is an object").iter();
        item.map(move |(method, operation)| (format!("{} {path}", method.to_uppercase()), operation))
    });
    operations.collect()
}

/// Appends to `values` the value of every field called `name`, at any depth.
fn collect_fields<'d>(value: &'d Value, name: &str, values: &mut Vec<&'d Value>) {
    match value {
        Value::Object(members) => {
            values.extend(members.get(name));
            members.values().for_each(|member| collect_fields(member, name, values));
        }
        Value::Array(items) => items.iter().for_each(|item| collect_fields(item, name, values)),
        _ => {}
    }
}

#[tokio::test]
async fn document_matches_router() {
    let document = fetch_document(&gateway_without_buyer_auth()).await;
    assert_eq!(document["openapi"], "3.1.0");
    let documented_routes: BTreeSet<String> =
        operations(&document).into_iter().map(|(route, _)| route).collect();
    assert_eq!(documented_routes, home_page_routes().await);
}

#[tokio::test]
async fn references_and_links_resolve() {
    let fixture_with_admin_listener = GatewayFixture::new(Config {
        operator_listener: OperatorListener::AdminListener,
        ..test_config(BuyerAuth::Service)
    });
    let admin_response = TestRequest::new(
        &fixture_with_admin_listener.gateway.admin_app(),
        axum::http::Method::GET,
        "/openapi.json",
    )
    .await;
    for document in [
        fetch_document(&gateway_without_buyer_auth()).await,
        fetch_document(&fixture_with_admin_listener).await,
        admin_response.assert_status(200),
    ] {
        let (mut references, mut ids, mut link_maps) = (Vec::new(), Vec::new(), Vec::new());
        collect_fields(&document, "$ref", &mut references);
        assert!(references.len() > 20);
        for reference in references {
            let pointer =
                reference.as_str().and_then(|text| text.strip_prefix('#')).expect("local reference");
            assert!(document.pointer(pointer).is_some(), "{reference}");
        }
        for (route, operation) in operations(&document) {
            ids.push(operation["operationId"].as_str().expect("valid id"));
            collect_fields(&operation["responses"], "links", &mut link_maps);
            let has_parameter = operation["parameters"]
                .as_array()
                .into_iter()
                .flatten()
                .any(|parameter| parameter["in"] == "path");
            assert_eq!(has_parameter, route.contains('{'), "{route}");
        }
        let operation_ids: BTreeSet<&str> = ids.iter().copied().collect();
        assert_eq!(operation_ids.len(), ids.len(), "operation ids are unique");
        for link in
            link_maps.into_iter().flat_map(|links| links.as_object().expect("`links` is an object").values())
        {
            assert!(operation_ids.contains(link["operationId"].as_str().expect("valid id")), "{link}");
        }
    }
}

fn error_codes(document: &Value, operation: &Value) -> BTreeSet<String> {
    let responses = operation["responses"].as_object().expect("`responses` is an object").values();
    let problems = responses.filter_map(|response| {
        let shared_response = document.pointer(response["$ref"].as_str()?.strip_prefix('#')?)?;
        let schema = shared_response.pointer("/content/application~1problem+json/schema")?;
        schema.pointer("/properties/code/anyOf/0/enum")?.as_array()
    });
    problems.flatten().filter_map(|code| code.as_str().map(str::to_owned)).collect()
}

/// Most of these bodies need a real signature, token, node or sink.
const ROUTES_WITHOUT_EXAMPLE: [&str; 5] = [
    "POST /v1/buyers/erase",
    "POST /v1/groups/{group}/draw/beacon",
    "POST /v1/session",
    "POST /v1/sinks/{name}/replay",
    "PUT /v1/cluster/nodes/{id}/replacement",
];

/// Sends each example request body in the document to its route, and checks that the body passes validation.
/// A route validates the body first, so a 404 or 409 also shows that the body is valid.
#[tokio::test]
async fn request_examples_are_accepted() {
    let (fixture, mut checked_count) = (gateway_without_buyer_auth(), 0);
    let document = fetch_document(&fixture).await;
    fixture.create_product("phone", json!({})).await;
    fixture.create_product("boot", json!({"price": {"amount": 1999, "currency": "usd"}, "stock": 100})).await;
    fixture.create_product("sample", json!({"waitlist": true})).await;
    fixture.create_product("phone.blue", json!({"stock": 0})).await;
    let order = fixture.buy("phone", "bob").await;
    for (route, operation) in operations(&document) {
        let schema = operation["requestBody"]["content"]["application/json"]["schema"]["$ref"].as_str();
        let example = schema.and_then(|schema| document.pointer(&format!("{}/examples/0", &schema[1..])));
        let Some(example) = example else {
            let is_exempt = schema.is_none() || ROUTES_WITHOUT_EXAMPLE.contains(&route.as_str());
            assert!(is_exempt, "add an example for {route} to handler/openapi/examples.rs");
            continue;
        };
        let buyer = format!("buyer-{checked_count}");
        let reservation = fixture.reserve("boot", &buyer).await;
        let (method, path) = route.split_once(' ').expect("route has a method and a path");
        let path = path
            .replace("products/{id}", "products/sample")
            .replace("orders/{id}", &format!("orders/{order}"))
            .replace("{id}", &reservation)
            .replace("{group}", "sample")
            .replace("{name}", "hall");
        let request = TestRequest::new(&fixture.app, method.parse().expect("valid method"), &path);
        let response =
            request.bearer_token(ADMIN_TOKEN).buyer(&buyer).idempotency_key(&route).json(example).await;
        assert!(![400, 415].contains(&response.status), "{route}: {}", response.text());
        checked_count += 1;
    }
    assert!(checked_count >= 16, "{checked_count}");
}

#[tokio::test]
async fn document_lists_error_codes_from_api_reference() {
    let document = fetch_document(&gateway_without_buyer_auth()).await;
    let operations = operations(&document);
    let mut checked_count = 0;
    for (route, section) in api_reference_sections() {
        let (_, operation) = operations
            .iter()
            .find(|(documented_route, _)| *documented_route == route)
            .expect("route is in the OpenAPI document");
        let codes = error_codes(&document, operation);
        // Skip the codes with status 402. They appear only inside a payment object, so no route lists them as
        // error responses.
        for code in ErrorCode::ALL.into_iter().filter(|code| code.status().as_u16() != 402) {
            let code = code.as_str();
            if section.contains(&format!("`{code}`")) {
                checked_count += 1;
                assert!(codes.contains(code), "{route} should list {code}: {codes:?}");
            }
        }
    }
    assert!(checked_count > 25, "{checked_count}");
}

/// Returns every object in `part` of the operations, and in the components that it refers to, by JSON pointer.
fn reachable_objects<'d>(document: &'d Value, part: &str) -> BTreeMap<String, &'d Value> {
    let roots = operations(document).into_iter();
    let mut pending = Vec::from_iter(roots.map(|(route, operation)| (route, &operation[part])));
    let mut objects = BTreeMap::new();

    while let Some((location, value)) = pending.pop() {
        if let Some(items) = value.as_array() {
            pending
                .extend(items.iter().enumerate().map(|(index, item)| (format!("{location}/{index}"), item)));
        }
        let Some(members) = value.as_object() else { continue };
        if objects.insert(location.clone(), value).is_some() {
            continue;
        }

        if let Some(reference) = value["$ref"].as_str() {
            pending.push((reference.to_owned(), document.pointer(&reference[1..]).expect("local reference")));
        }
        let members = members.iter().filter(|(name, _)| !name.starts_with("example"));
        pending.extend(members.map(|(name, member)| (format!("{location}/{name}"), member)));
    }
    objects
}

#[tokio::test]
async fn license_has_an_identifier() {
    let document = fetch_document(&gateway_without_buyer_auth()).await;
    assert_eq!(document["info"]["license"]["identifier"], "Apache-2.0");
}

#[tokio::test]
async fn generated_clients_omit_unset_request_fields() {
    let document = fetch_document(&gateway_without_buyer_auth()).await;

    for (location, schema) in reachable_objects(&document, "requestBody") {
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            let is_required = schema["required"].as_array().is_some_and(|names| names.contains(&json!(name)));
            assert_eq!(field["x-omitempty"] == true, !is_required, "{location}: {name}");
            assert!(
                is_required || field["type"] != "array" || field["x-nullable"] == true,
                "{location}: {name}"
            );
            // A generated client would send the default, and overwrite the stored value.
            assert!(!location.contains("Patch") || field.get("default").is_none(), "{location}: {name}");
        }
    }

    let patch = &document["components"]["schemas"]["ProductPatch"];
    assert_eq!(patch["properties"]["opens_at"]["type"], json!(["string", "null"]));
    assert_eq!(patch["additionalProperties"], false);
}

#[tokio::test]
async fn responses_can_grow_and_requests_cannot() {
    let document = fetch_document(&gateway_without_buyer_auth()).await;
    let requests = reachable_objects(&document, "requestBody");
    let responses = reachable_objects(&document, "responses");
    for (location, schema) in &requests {
        assert!(schema.get("x-later-release").is_none(), "{location}");
    }

    let mut enumeration_count = 0;
    for (location, schema) in &responses {
        assert!(schema["format"] != "int32" || schema.get("maximum").is_some(), "{location} could overflow");

        if schema["type"] == "object" && schema.get("properties").is_some() {
            assert_eq!(schema["additionalProperties"], true, "{location}");
        }

        // An enumeration with one value is the tag of a variant.
        if schema["type"] == "string" && schema["enum"].as_array().is_some_and(|values| values.len() > 1) {
            let parent = location.strip_suffix("/anyOf/0").unwrap_or_else(|| panic!("{location} is closed"));
            assert_eq!(responses[parent]["anyOf"][1]["x-later-release"], true, "{location}");
            enumeration_count += 1;
        }

        if schema.get("discriminator").is_some() {
            let last = schema["anyOf"].as_array().and_then(|variants| variants.last()?["$ref"].as_str());
            assert_eq!(responses[last.expect("a list of variants")]["x-later-release"], true, "{location}");
        }
    }
    assert!(enumeration_count > 40, "{enumeration_count}");
}
