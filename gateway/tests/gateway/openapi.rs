//! The OpenAPI document is self-contained and consistent with the router and `docs/api.md`.

use std::collections::BTreeSet;

use gateway::{Buyers, Code, Config, Operators};
use serde_json::Value;

use crate::client::Call;
use crate::fixture::{Fixture, config, open};
use crate::reference::{routes, sections};

async fn document(shop: &Fixture) -> Value {
    let reply = shop.get("/openapi.json").send().await;
    assert_eq!(reply.header("content-type"), Some("application/json"));
    reply.done(200)
}

/// Returns every operation with its route, formatted as `METHOD path`.
fn operations(document: &Value) -> Vec<(String, &Value)> {
    let paths = document["`paths` is an object"].as_object().expect("`paths` is an object").iter();
    let operations = paths.flat_map(|(path, item)| {
        let item = item.as_object().expect("path item is an object").iter();
        item.map(move |(method, operation)| (format!("{} {path}", method.to_uppercase()), operation))
    });
    operations.collect()
}

/// Appends to `found` the value of every field called `name`, at any depth.
fn all<'d>(value: &'d Value, name: &str, found: &mut Vec<&'d Value>) {
    match value {
        Value::Object(members) => {
            found.extend(members.get(name));
            members.values().for_each(|member| all(member, name, found));
        }
        Value::Array(items) => items.iter().for_each(|item| all(item, name, found)),
        _ => {}
    }
}

#[tokio::test]
async fn every_route_is_described_and_no_other() {
    let document = document(&open()).await;
    assert_eq!(document["openapi"], "3.1.0");
    let described: BTreeSet<String> = operations(&document).into_iter().map(|(route, _)| route).collect();
    assert_eq!(described, routes().await);
}

#[tokio::test]
async fn whatever_the_document_refers_to_is_in_it() {
    let apart = Fixture::with(Config { operators: Operators::Apart, ..config(Buyers::Service) });
    let admin = Call::new(&apart.gateway.admin_app(), axum::http::Method::GET, "/openapi.json").send().await;
    for document in [document(&open()).await, document(&apart).await, admin.done(200)] {
        let (mut references, mut ids, mut linked) = (Vec::new(), Vec::new(), Vec::new());
        all(&document, "$ref", &mut references);
        assert!(references.len() > 20);
        for reference in references {
            let place = reference.as_str().and_then(|text| text.strip_prefix('#')).expect("local reference");
            assert!(document.pointer(place).is_some(), "{reference}");
        }
        for (route, operation) in operations(&document) {
            ids.push(operation["operationId"].as_str().expect("valid id"));
            all(&operation["responses"], "links", &mut linked);
            let has_parameter =
                operation["parameters"].as_array().into_iter().flatten().any(|one| one["in"] == "path");
            assert_eq!(has_parameter, route.contains('{'), "{route}");
        }
        let known: BTreeSet<&str> = ids.iter().copied().collect();
        assert_eq!(known.len(), ids.len(), "operation ids are unique");
        for link in
            linked.into_iter().flat_map(|links| links.as_object().expect("`links` is an object").values())
        {
            assert!(known.contains(link["operationId"].as_str().expect("valid id")), "{link}");
        }
    }
}

/// Returns the error codes that `operation` documents.
fn codes(document: &Value, operation: &Value) -> BTreeSet<String> {
    let responses =
        operation["`responses` is an object"].as_object().expect("`responses` is an object").values();
    let problems = responses.filter_map(|response| {
        let shared = document.pointer(response["$ref"].as_str()?.strip_prefix('#')?)?;
        shared.pointer("/content/application~1problem+json/schema/allOf/1/properties/code/enum")?.as_array()
    });
    problems.flatten().filter_map(|code| code.as_str().map(str::to_owned)).collect()
}

#[tokio::test]
async fn the_codes_that_the_reference_names_with_a_route_are_among_its_answers() {
    let document = document(&open()).await;
    let operations = operations(&document);
    let mut named = 0;
    for (route, said) in sections() {
        let (_, operation) = operations
            .iter()
            .find(|(described, _)| *described == route)
            .expect("route is in the OpenAPI document");
        let codes = codes(&document, operation);
        // Codes with status 402 appear only inside a payment object, never as a response.
        for code in Code::ALL.into_iter().filter(|code| code.status().as_u16() != 402) {
            let code = code.as_str();
            if said.contains(&format!("`{code}`")) {
                named += 1;
                assert!(codes.contains(code), "{route} should list {code}: {codes:?}");
            }
        }
    }
    assert!(named > 25, "{named}");
}

#[tokio::test]
async fn the_page_has_all_of_it_and_nothing_from_elsewhere() {
    let shop = open();
    let page = shop.get("/docs").send().await;
    assert_eq!((page.status, page.header("content-type")), (200, Some("text/html; charset=utf-8")));
    let document = document(&shop).await;
    for (route, operation) in operations(&document) {
        let (method, path) = route.split_once(' ').expect("route has a method and a path");
        assert!(page.text().contains(&format!("<b>{method}</b> {path}")), "{route}");
        assert!(
            page.text().contains(operation["summary"].as_str().expect("operation has a summary")),
            "{route}"
        );
    }
    for elsewhere in ["http://", "https://", "//cdn", "<script", "<link"] {
        let found = page.text().split(elsewhere).nth(1).map(|rest| rest.chars().take(60).collect::<String>());
        assert!(found.as_ref().is_none_or(|rest| rest.starts_with("shop.example")), "{elsewhere}{found:?}");
    }
}
